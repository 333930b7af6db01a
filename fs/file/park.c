/* The list of parked requests; see park.h. */
#include "fs/file/park.h"

#include <errno.h>

/* Keeps the IDs of parked requests apart from those that the node assigns. */
static const uint64_t parked_bit = UINT64_C(1) << 63;

/* Ends the wait with -EINTR. Nothing was proposed, so `abandon` is unused. */
static void park_cancel(void *ctx, uint64_t id, bool)
{
	struct files *files = ctx;
	struct request *r = NULL;
	struct work **at;

	mutex_lock(&files->lock);
	for (at = &files->parked; *at != NULL; at = &(*at)->next) {
		r = CONTAINER_OF(*at, struct request, work);
		if (r->id == id) {
			*at = r->work.next;
			break;
		}
		r = NULL;
	}
	mutex_unlock(&files->lock);
	if (r != NULL) {
		request_wake(r, -EINTR);
	}
}

void park(struct files *files, const void *on, struct request *r,
	  request_step step)
{
	request_park(r, step, parked_bit | ++files->last_park_id,
		     (struct request_cancel){park_cancel, files});
	r->parked_on = on;
	LL_PREPEND(files->parked, &r->work);
}

struct work *park_take(struct files *files, const void *on)
{
	struct work **at = &files->parked;
	struct work *taken = NULL;

	while (*at != NULL) {
		struct work *work = *at;
		const struct request *r =
			CONTAINER_OF(work, struct request, work);

		if (r->parked_on == on) {
			*at = work->next;
			LL_PREPEND(taken, work);
		} else {
			at = &work->next;
		}
	}
	return taken;
}

void park_wake(struct work *waiters, int status)
{
	while (waiters != NULL) {
		struct request *r = CONTAINER_OF(waiters, struct request, work);

		waiters = waiters->next;
		request_wake(r, status);
	}
}

void park_sleep(struct files *files, struct request *r, request_step step)
{
	mutex_lock(&files->lock);
	park(files, NULL, r, step);
	mutex_unlock(&files->lock);
	request_watch(r);
}
