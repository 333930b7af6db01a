/*
 * The record {term, vote} that a node may never forget: two slots of 4 KiB in
 * one file, both written by each save, one after the other, so that a torn
 * write leaves one whole.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), figure 3.1
 * (currentTerm and votedFor are on stable storage before answering).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/base/thread.h"

struct vote;

/*
 * Opens the file, or makes it with term 0 and no vote.
 * Errors, with `err` filled: -EBADMSG damaged beyond what a torn write can do
 * (ERR_EXIT_CORRUPT), -EOPNOTSUPP newer format, -EIO, -ENOSPC.
 */
int vote_open(struct vote **out, const char *path, struct err *err) OFF_LOOP;

/*
 * Reads the file that a node has made, and changes nothing. *torn: one of the
 * two copies is damaged, or older, as a crash can leave it; vote_open() mends
 * that. Only vote_term(), vote_voted_for() and vote_close() may follow.
 * Errors, with `err` filled: those of vote_open(); -ENOENT (ERR_EXIT_CORRUPT).
 */
int vote_look(struct vote **out, const char *path, bool *torn,
	      struct err *err) OFF_LOOP;

/* NULL is accepted. */
void vote_close(struct vote *vote);

uint64_t vote_term(const struct vote *vote);
uint64_t vote_voted_for(const struct vote *vote); /* 0: nobody. */

/*
 * Makes {term, voted_for} durable before it returns: the one disk write that
 * the loop waits for, a few times an election. Space was allocated at open.
 * Errors: -EIO, -ENOSPC...: the process must stop, it may not try again.
 * Thread: loop.
 */
int vote_save(struct vote *vote, uint64_t term, uint64_t voted_for) ON_LOOP;
