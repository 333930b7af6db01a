/*
 * Errands: requests that nobody waits for.
 *
 *   any   cleanup_unlock()   or cleanup_cancel()
 *   any   cleanup_propose()  proposes the command
 *   any   cleanup_done()     finishes, or schedules a retry
 *   tick  cleanups_tick()    retries
 *
 * Commands of a session may be applied in another order than they were
 * proposed in, if one was lost on its way and is told again. That does no harm:
 * an owner's number is not used any more when it is unlocked by errand, and a
 * cancel names its request.
 *
 * Failure modes: no memory: it is left out, and the lock goes with the session.
 * Thread: any.
 */
#include "fs/lock/cleanup.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/file/lock_owner.h"
#include "fs/request/request.h"
#include "store/base/check.h"

struct cleanup {
	struct cleanup *next;
	struct command command;
	uint64_t session;
	uint64_t due_ms;
};

/* One attempt. */
struct cleanup_request {
	struct request base;
	struct cleanups *cleanups;
	uint64_t waiter_id; /* For cancelled_cb; 0: do not call it. */
};

static struct cleanup_request *attempt_of(struct request *r)
{
	return CONTAINER_OF(r, struct cleanup_request, base);
}

static void cleanup_propose(struct request *r, int status);
static void cleanup_done(struct request *r, int status);

void cleanups_init(struct cleanups *cleanups, struct requests *requests,
		   cleanup_cancelled_cb cancelled_cb, void *ctx)
{
	*cleanups = (struct cleanups){
		.requests = requests,
		.cancelled_cb = cancelled_cb,
		.ctx = ctx,
	};
	mutex_init(&cleanups->lock);
}

void cleanups_fini(struct cleanups *cleanups)
{
	struct cleanup *cleanup;

	while ((cleanup = cleanups->retries) != NULL) {
		cleanups->retries = cleanup->next;
		free(cleanup);
	}
	mutex_fini(&cleanups->lock);
}

static struct request *cleanup_new(struct cleanups *cleanups,
				   const struct command *command,
				   uint64_t session)
{
	struct request *r =
		request_new_embedded(cleanups->requests, NULL, VERB_LOCK,
				     sizeof(struct cleanup_request), 0);

	if (r != NULL) {
		attempt_of(r)->cleanups = cleanups;
		r->proposal.command = *command;
		r->proposal.fence = session;
	}
	return r;
}

void cleanup_unlock(struct cleanups *cleanups,
		    const struct lock_identity *identity, bool gone)
{
	const struct command command = {
		.type = COMMAND_LOCK,
		.ino = identity->ino,
		.flags = gone ? COMMAND_LOCK_OWNER_GONE : 0,
		.lock = {.owner = identity->id,
			 .end = LOCK_END_MAX,
			 .kind = identity->kind,
			 .type = LOCK_TYPE_UNLOCK},
	};
	struct request *r = cleanup_new(cleanups, &command, identity->session);

	if (r != NULL) {
		cleanup_propose(r, 0);
	}
}

void cleanup_cancel(struct cleanups *cleanups, const struct command *lock,
		    uint64_t id)
{
	const struct command command = {
		.type = COMMAND_LOCK_CANCEL,
		.ino = lock->ino,
		.target = lock->seq,
	};
	struct request *r = cleanup_new(cleanups, &command, lock->session);

	if (r != NULL) {
		attempt_of(r)->waiter_id = id;
		request_post(r, cleanup_propose, 0);
	}
}

static void cleanup_propose(struct request *r, int status)
{
	(void)status; /* Always 0. */
	request_propose(r, cleanup_done);
}

/* Refusals say that there is nothing to be done, ESTALE that it was. */
static bool needs_retry(int status)
{
	return status == -EROFS || status == -ETIMEDOUT || status == -ENOSPC;
}

static void cleanup_done(struct request *r, int status)
{
	struct cleanups *cleanups = attempt_of(r)->cleanups;
	uint64_t id = attempt_of(r)->waiter_id;
	struct cleanup *cleanup = NULL;

	if (id != 0) {
		cleanups->cancelled_cb(cleanups->ctx, id, status,
				       r->value == 1);
	}
	if (needs_retry(status)) {
		cleanup = check_calloc(1, sizeof(*cleanup));
		cleanup->command = r->proposal.command;
		cleanup->session = r->proposal.fence;
		cleanup->due_ms = clock_ms() + CLEANUP_RETRY_MS;
		mutex_lock(&cleanups->lock);
		if (!cleanups->closing) {
			LL_PREPEND(cleanups->retries, cleanup);
			cleanup = NULL;
		}
		mutex_unlock(&cleanups->lock);
	}
	free(cleanup);
	request_free(r);
}

/* One that is due, or NULL. */
static struct cleanup *take_due(struct cleanups *cleanups, uint64_t now_ms)
{
	struct cleanup *found = NULL;
	struct cleanup *cleanup;

	mutex_lock(&cleanups->lock);
	LL_FOREACH(cleanups->retries, cleanup)
	{
		if (cleanup->due_ms <= now_ms) {
			found = cleanup;
			break;
		}
	}
	if (found != NULL) {
		LL_DELETE(cleanups->retries, found);
	}
	mutex_unlock(&cleanups->lock);
	return found;
}

void cleanups_tick(struct cleanups *cleanups)
{
	uint64_t now_ms = clock_ms();
	struct cleanup *cleanup;
	struct request *r;

	while ((cleanup = take_due(cleanups, now_ms)) != NULL) {
		r = cleanup_new(cleanups, &cleanup->command, cleanup->session);
		free(cleanup);
		if (r != NULL) {
			cleanup_propose(r, 0);
		}
	}
}

void cleanups_shutdown(struct cleanups *cleanups)
{
	mutex_lock(&cleanups->lock);
	cleanups->closing = true;
	mutex_unlock(&cleanups->lock);
}
