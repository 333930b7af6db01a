/*
 * Locks, as lock.c and its neighbours see each other. Private to fs/.
 */
#pragma once

#include "fs/ops/context.h"

struct request;

/*
 * A LOCK has ended: 0 with r->value LOCK_GRANTED or LOCK_BUSY, or what a
 * proposal ends with; or after a wait 0 (granted), -EINTR (it waits no more),
 * -ETIMEDOUT, -ESTALE or -EROFS. Answers. Thread: any.
 */
void lock_end(struct request *r, int status);

/*
 * The process that the kernel calls `owner` closes one of its descriptors of
 * the file, and so its POSIX locks go. True: step(r, status) comes later;
 * false: it has none, r is the caller's.
 */
bool lock_flush(struct request *r, uint64_t owner,
		void (*step)(struct request *r, int status));
