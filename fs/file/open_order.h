/*
 * Keeps `cat key` and `echo v > key` on one node apart.
 *
 * O_TRUNC sets the kernel's cached size to 0 until the first write, although
 * the truncation is deferred. A splice(2) or sendfile(2) then copies nothing,
 * without a request. So if a copier (caller_is_copier()) and a truncating
 * writer open the same file, the second OPEN waits until the turn of the first
 * ends: at its close, at a copier's first read(2), or after OPEN_ORDER_MS.
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/file/handle.h"

enum { OPEN_ORDER_MS = 200 };

/*
 * Returns true if the OPEN of r->handle with these flags waits. The step then
 * gets 0 and must call this again, or -EINTR if the time has run out.
 */
bool open_order_wait(struct files *files, struct request *r, int flags,
		     request_step step);

/* Resumes the OPENs that wait for the handle. */
void open_order_end_turn(struct files *files, struct handle *handle);
