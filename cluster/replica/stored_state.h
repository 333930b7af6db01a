/*
 * Reads what a new consensus core starts from: the vote, the log, and the
 * applied index and membership of the store. A node does this when it opens and
 * after it has installed a snapshot.
 */
#pragma once

#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "cluster/raft/consensus.h"
#include "store/store.h"

/*
 * No entry may be appended or applied meanwhile. Errors: -EBADMSG, -EIO.
 * Owns: stored_state_free() the result, also after an error.
 */
int stored_state_load(struct consensus_start *out, const struct vote *vote,
		      struct log *log, struct store *store) OFF_LOOP;
void stored_state_free(struct consensus_start *stored);
