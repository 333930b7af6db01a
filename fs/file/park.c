/*
 * Requests that wait for what is under way with a file.
 *
 * Their tickets are not the node's, which knows nothing of them.
 *
 * Failure modes: none of its own.
 * Thread: any.
 */
#include "fs/file/park.h"

#include <errno.h>

#include "store/base/check.h"

static const uint64_t parked_bit = UINT64_C(1) << 63;

void park(struct files *files, const struct file *file, struct request *r,
	  request_step step)
{
	files->parks++;
	request_park(r, step, parked_bit | files->parks);
	r->waits_for = file;
	r->work.next = files->parked;
	files->parked = &r->work;
}

struct work *park_take(struct files *files, const struct file *file,
		       const struct handle *handle)
{
	struct work **at = &files->parked;
	struct work *taken = NULL;

	while (*at != NULL) {
		struct work *work = *at;
		const struct request *r =
			CONTAINER_OF(work, struct request, work);

		if (r->waits_for == file &&
		    (handle == NULL || r->handle == handle)) {
			*at = work->next;
			work->next = taken;
			taken = work;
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

bool park_withdraw(struct fs *fs, uint64_t ticket)
{
	struct request *r = NULL;
	struct work **at;

	if ((ticket & parked_bit) == 0) {
		return false;
	}
	mutex_lock(&fs->files.lock);
	for (at = &fs->files.parked; *at != NULL; at = &(*at)->next) {
		r = CONTAINER_OF(*at, struct request, work);
		if (r->ticket == ticket) {
			*at = r->work.next;
			break;
		}
		r = NULL;
	}
	mutex_unlock(&fs->files.lock);
	if (r != NULL) {
		request_wake(r, -EINTR);
	}
	return true;
}
