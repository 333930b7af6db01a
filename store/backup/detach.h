/* Detaches a database from its cluster, so that it can begin a new one. */
#pragma once

#include "store/store.h"

struct store_detached {
	uint64_t index; /* The new applied index. */
	uint64_t term;
	uint32_t cluster_version; /* Unchanged. */
};

/*
 * Reduces the closed database in `dir` to its tree and gives it the Raft
 * configuration `members`, durably. Then checks it with fsck_run(). The call
 * can be repeated after a crash.
 *
 * The applied index, the revision and the fence rise by at least 2^32, more
 * than the former cluster can have been ahead. They also depend on the time in
 * microseconds, so that a backup that is restored twice repeats none of them.
 *
 * Errors, with `err` filled: those of store_open(); -EBADMSG also for a
 * finding.
 */
int store_detach(const char *dir, const void *members, size_t len,
		 struct store_detached *out, struct err *err) OFF_LOOP;
