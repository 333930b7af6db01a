/*
 * Remembers the threads whose system call the kernel is repeating.
 *
 * After ESTALE the kernel looks every name of the path up again and repeats the
 * call, but only once. The daemon can therefore use ESTALE to refresh a cached
 * name only if the thread has not just had one. Requests do not say so.
 *
 * Thread: any. The lock is a leaf.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/base/thread.h"

enum { RETRIES_MAX = 1024, RETRIES_FORGET_MS = 60 * 1000 };

struct retries {
	struct mutex lock;
	struct retry {
		pid_t tid;
		uint64_t noted_ms;
	} threads[RETRIES_MAX] GUARDED_BY(lock);
	unsigned n GUARDED_BY(lock);
};

void retries_init(struct retries *retries);
void retries_fini(struct retries *retries);

/* Notes that the thread gets ESTALE. Returns false if that is not possible. */
bool retries_begin(struct retries *retries, pid_t tid);

/* Forgets the thread, and returns whether it was noted. */
bool retries_end(struct retries *retries, pid_t tid);
