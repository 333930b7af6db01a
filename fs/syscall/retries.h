/*
 * Remembers the threads whose system call the kernel is repeating.
 *
 * After ESTALE the kernel looks every name of the path up again and repeats the
 * call, but only once. The daemon can therefore use ESTALE to refresh a cached
 * name only if the thread has not just received an ESTALE. A request does not
 * show whether it is such a repeat, so this module notes the threads.
 *
 * The daemon cannot see when a repeated stat(2) ends, so a note may outlive its
 * call. Each note therefore also has the inode that the repeated call has
 * reached: an OPEN of any other inode belongs to a new call.
 *
 * Thread: any. The lock is a leaf.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "store/base/thread.h"

enum { RETRIES_MAX = 1024, RETRIES_FORGET_MS = 60 * 1000 };

struct retries {
	struct mutex lock;
	struct retry {
		pid_t tid;
		uint64_t ino;
		uint64_t noted_ms;
	} threads[RETRIES_MAX] GUARDED_BY(lock);
	unsigned n GUARDED_BY(lock);
};

void retries_init(struct retries *retries);
void retries_fini(struct retries *retries);

/*
 * Notes that the thread gets ESTALE for `ino`. Returns false if the thread has
 * no ID or the list is full.
 */
bool retries_begin(struct retries *retries, pid_t tid, uint64_t ino);

/* If the thread is noted, records the inode that its LOOKUP has found. */
void retries_found(struct retries *retries, pid_t tid, uint64_t ino);

/* Forgets the thread. Returns the inode that it was noted with, or 0. */
uint64_t retries_end(struct retries *retries, pid_t tid);
