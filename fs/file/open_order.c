/* Finds the handle that an OPEN must wait for; see open_order.h. */
#include "fs/file/open_order.h"

#include <fcntl.h>

#include "fs/file/park.h"

enum { RIVALS_MAX = 32 }; /* Bounds the reads of /proc for one OPEN. */

struct rival {
	uint64_t id;
	uint64_t until_ms;
	pid_t tid;
};

/*
 * Lists the handles that this OPEN may have to wait for. These "rivals" were
 * opened shortly before it, and differ from it in the use of O_TRUNC.
 */
static unsigned list_rivals(struct files *files, struct handle *handle,
			    int flags, struct rival rivals[RIVALS_MAX])
{
	const struct handle *h;
	uint64_t now_ms;
	unsigned n = 0;

	mutex_lock(&files->lock);
	now_ms = clock_ms();
	/*
	 * Set this at each attempt, so that waiting does not shorten the turn.
	 */
	handle->arrived_ms = now_ms;
	if (handle->arrival == 0) {
		handle->arrival = files->next_id++;
		handle->opened_to_truncate = (flags & O_TRUNC) != 0;
	}
	DL_FOREACH (file_real(handle->file)->handles, h) {
		const uint64_t until_ms = h->arrived_ms + OPEN_ORDER_MS;

		if (now_ms < until_ms && h->arrival < handle->arrival &&
		    h->opened_to_truncate != handle->opened_to_truncate &&
		    n < RIVALS_MAX) {
			rivals[n++] = (struct rival){h->id, until_ms, h->tid};
		}
	}
	mutex_unlock(&files->lock);
	return n;
}

/* Parks r until the turn of handle `id` ends. Returns false if it is over. */
static bool await_turn(struct files *files, uint64_t id, struct request *r,
		       request_step step)
{
	struct handle *handle;
	bool parked;

	mutex_lock(&files->lock);
	HASH_FIND(hh, files->by_id, &id, sizeof(id), handle);
	parked = handle != NULL && handle->arrived_ms != 0;
	if (parked) {
		park(files, handle, r, step);
	}
	mutex_unlock(&files->lock);
	if (parked) {
		request_watch(r);
	}
	return parked;
}

void open_order_end_turn(struct files *files, struct handle *handle)
{
	struct work *waiters;

	mutex_lock(&files->lock);
	handle->arrived_ms = 0; /* Nobody can begin to wait now. */
	waiters = park_take(files, handle);
	mutex_unlock(&files->lock);
	park_wake(waiters, 0);
}

bool open_order_wait(struct files *files, struct request *r, int flags,
		     request_step step)
{
	struct rival rivals[RIVALS_MAX];
	const unsigned n = list_rivals(files, r->handle, flags, rivals);
	const bool truncates = (flags & O_TRUNC) != 0;

	if (n == 0 || (!truncates && !caller_is_copier(r->tid))) {
		return false;
	}
	for (unsigned i = 0; i < n; i++) {
		r->deadline_ms = rivals[i].until_ms;
		if ((!truncates || caller_is_copier(rivals[i].tid)) &&
		    await_turn(files, rivals[i].id, r, step)) {
			return true;
		}
	}
	return false;
}
