/*
 * Keeps `cat key` from printing nothing while `echo v > key` runs on the same
 * node.
 *
 * O_TRUNC sets the kernel's cached size to 0 until the first write, although
 * the truncation is deferred. A splice(2) or sendfile(2) then copies nothing,
 * without a request. So a "copier" such as cat (caller_is_copier()) and a
 * truncating writer take turns with a file: the second OPEN waits until the
 * turn of the first ends. A turn ends at the close, at a copier's first
 * read(2), or after OPEN_ORDER_MS.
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
