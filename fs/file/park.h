/*
 * Lets a request wait for an open file without holding a thread ("parks" it).
 * An address, the argument `on`, names what the request waits for:
 *
 *   on             until
 *   a file         any commit of it ends
 *   its `writes`   that number is 0
 *   a handle       its turn ends; see open_order.h
 *   its `flight`   its own commit ends
 *
 * At its deadline or an interrupt, the request's step receives -EINTR.
 *
 * Thread: any.
 */
#pragma once

#include "fs/file/handle.h"

/* Parks r. request_watch() must follow, without the lock. */
void park(struct files *files, const void *on, struct request *r,
	  request_step step) REQUIRES(files->lock);

/* Removes the requests that wait for `on` and returns them, oldest first. */
struct work *park_take(struct files *files, const void *on)
	REQUIRES(files->lock);

/* Resumes the requests from park_take(). Call it without files->lock. */
void park_wake(struct work *waiters, int status);

/* Parks r until its deadline or an interrupt. */
void park_sleep(struct files *files, struct request *r, request_step step);
