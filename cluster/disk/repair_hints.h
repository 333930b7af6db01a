/*
 * Hints that help a node to replace a corrupt database with a peer's snapshot.
 *
 *    <data>/members   The member list, as of the last change that this node
 *                     knew to be committed. A corrupt database cannot supply
 *                     it, and the log may have compacted that entry.
 *    <data>/damaged   Names a database in which a read found corruption. The
 *                     next start might otherwise open it without an error.
 *
 * Both are checksummed text. They only decide whether to request a snapshot and
 * from which nodes, so a missing, corrupt or outdated hint is harmless.
 *
 * Thread: any that may block.
 */
#pragma once

#include <stdint.h>

#include "cluster/disk/datadir.h"
#include "store/base/err.h"
#include "store/base/thread.h"

enum { REPAIR_HINTS_MEMBERS_MAX = 16 };

struct repair_hints_member {
	uint64_t id;
	char address[DATADIR_ADDRESS_MAX];
};

struct repair_hints_members {
	uint64_t n;
	struct repair_hints_member members[REPAIR_HINTS_MEMBERS_MAX];
};

/* Saves the member list durably. Errors: -EIO, -ENOSPC... */
int repair_hints_save_members(
	const struct datadir *datadir,
	const struct repair_hints_members *members) OFF_LOOP;

/* Loads the member list. Errors: -ENOENT, -EBADMSG, -EIO. */
int repair_hints_load_members(const struct datadir *datadir,
			      struct repair_hints_members *out) OFF_LOOP;

/*
 * Marks the database at `db` as corrupt, ignoring errors. The file is not
 * synced, so that the call is fast. If a power cut loses it, a later read finds
 * the corruption again.
 */
void repair_hints_mark_corrupt(const struct datadir *datadir, const char *db,
			       const char *reason) ANY_THREAD;

/* Returns true if the current database is marked, with the reason in *err. */
bool repair_hints_is_corrupt(const struct datadir *datadir,
			     struct err *err) OFF_LOOP;
