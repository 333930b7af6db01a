/*
 * Remembers the threads that could not remove a file because another node had
 * mapped it (fs/ops/claimed.h).
 *
 * A recovery removes a database's shared memory, and creates it anew. If it
 * ignores the error, and the claim then ends, it opens the old file, which may
 * lack stores. So that thread's next open for writing must fail too.
 *
 * Only the newest refusals of the last minute count, and a reload forgets them.
 *
 * Thread: any.
 */
#pragma once

#include "fs/request/request.h"

enum { REFUSALS_MAX = 1024, REFUSAL_MS = 60 * 1000 };

struct refusals {
	struct mutex lock;
	struct refused_removal {
		uint64_t ino; /* The store's. 0 once it is taken. */
		uint64_t until_ms;
		pid_t tid;
		uid_t uid; /* It stands in for a `tid` of 0. */
	} ring[REFUSALS_MAX] GUARDED_BY(lock);
	size_t added GUARDED_BY(lock);
};

void refusals_init(struct refusals *refusals);
void refusals_fini(struct refusals *refusals);

void refusals_add(struct refusals *refusals, const struct request *r,
		  uint64_t ino);
/* Forgets the file's refusals of r's caller. Returns true if it had one. */
bool refusals_take(struct refusals *refusals, const struct request *r,
		   uint64_t ino);
