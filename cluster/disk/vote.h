/*
 * Stable storage for Raft's current term and vote. The file has two 4 KiB
 * slots. Each save writes both, one after the other, so a torn write always
 * leaves one intact.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), figure 3.1
 * (currentTerm and votedFor are on stable storage before answering).
 */
#pragma once

#include <stdint.h>

#include "store/base/err.h"
#include "store/base/thread.h"

struct vote;

/* Replaces the file atomically, with no vote. Errors: -EIO, -ENOSPC... */
int vote_create(const char *path, uint64_t term) OFF_LOOP;

/*
 * Opens the file, or creates it with term 0 and no vote. Errors, with `err`
 * filled: -EBADMSG both slots are invalid or the size is wrong
 * (ERR_EXIT_CORRUPT), -EOPNOTSUPP a newer format, -EIO, -ENOSPC.
 */
int vote_open(struct vote **out, const char *path, struct err *err) OFF_LOOP;

/*
 * Reads an existing file without modifying it; vote_save() must not be called
 * on the result. Sets *torn if one slot is invalid or outdated, which a crash
 * can cause and vote_open() repairs. Errors, with `err` filled: those of
 * vote_open(); -ENOENT (ERR_EXIT_CORRUPT).
 */
int vote_open_read_only(struct vote **out, const char *path, bool *torn,
			struct err *err) OFF_LOOP;

/* Closes the file. Accepts NULL. */
void vote_close(struct vote *vote);

uint64_t vote_term(const struct vote *vote);
uint64_t vote_voted_for(const struct vote *vote); /* 0 means no vote. */

/*
 * Saves the term and vote durably. This is the only disk write that the loop
 * waits for, a few times per election. The space was allocated at open.
 * Errors: -EIO, -ENOSPC... The process must then stop, and must not retry.
 */
int vote_save(struct vote *vote, uint64_t term, uint64_t voted_for) ON_LOOP;
