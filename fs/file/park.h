/*
 * Requests that wait until what is under way with a file has ended: its
 * creation, or a truncation that is being published.
 *
 *   any         park()            under files->lock
 *   the same    request_watch()   without it: now it can be interrupted
 *   any         park_take()       under files->lock: that has ended
 *   the same    park_wake()       without it
 *   any         park_withdraw()   or it does not wait any longer
 *   helper      step()
 *
 * Thread: any.
 */
#pragma once

#include "fs/request/request.h"

/* Without a file, only park_withdraw() ends the wait. */
void park(struct files *files, const struct file *file, struct request *r,
	  request_step step) REQUIRES(files->lock);

/*
 * Those that wait for the file, oldest first; with a handle, of its requests
 * only.
 */
struct work *park_take(struct files *files, const struct file *file,
		       const struct handle *handle) REQUIRES(files->lock);
void park_wake(struct work *waiters, int status);

/*
 * Interrupts the request with this ticket: -EINTR, nothing was sent. False: it
 * is no ticket of a parked one.
 */
bool park_withdraw(struct fs *fs, uint64_t ticket);
