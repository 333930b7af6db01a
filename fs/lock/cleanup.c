/*
 * Errands: requests that nobody waits for.
 *
 *   any      errand_unlock(), errand_cancel()
 *   any      errand_go()       propose it
 *   any      errand_done()     told, or to be told later
 *   tick     errands_tick()    later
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
#include "fs/lock/waiter.h"
#include "fs/request/request.h"
#include "store/base/check.h"

struct errand {
	struct errand *next;
	struct command command;
	uint64_t session;
	uint64_t due_ms;
};

static void errand_go(struct request *r, int status);
static void errand_done(struct request *r, int status);

void errands_init(struct errands *errands)
{
	*errands = (struct errands){0};
	mutex_init(&errands->lock);
}

void errands_fini(struct errands *errands)
{
	struct errand *errand;

	while ((errand = errands->later) != NULL) {
		errands->later = errand->next;
		free(errand);
	}
	mutex_fini(&errands->lock);
}

static struct request *errand_new(struct fs *fs, const struct command *command,
				  uint64_t session)
{
	struct request *r = request_new(fs, NULL, VERB_LOCK, 0);

	if (r != NULL) {
		r->proposal.command = *command;
		r->proposal.fence = session;
	}
	return r;
}

void errand_unlock(struct fs *fs, const struct locker_rest *rest, bool gone)
{
	const struct command command = {
		.type = COMMAND_LOCK,
		.ino = rest->ino,
		.flags = gone ? COMMAND_LOCK_GONE : 0,
		.lock = {.owner = rest->number,
			 .end = LOCK_END_MAX,
			 .kind = rest->kind,
			 .type = LOCK_TYPE_UNLOCK},
	};
	struct request *r = errand_new(fs, &command, rest->session);

	if (r != NULL) {
		errand_go(r, 0);
	}
}

void errand_cancel(struct fs *fs, const struct command *lock, uint64_t ticket)
{
	const struct command command = {
		.type = COMMAND_LOCK_CANCEL,
		.ino = lock->ino,
		.target = lock->seq,
	};
	struct request *r = errand_new(fs, &command, lock->session);

	if (r != NULL) {
		r->wait_ticket = ticket;
		request_post(r, errand_go, 0);
	}
}

static void errand_go(struct request *r, int status)
{
	(void)status; /* Always 0. */
	request_propose(r, errand_done);
}

/* Refusals say that there is nothing to be done, ESTALE that it was. */
static bool is_to_be_told(int status)
{
	return status == -EROFS || status == -ETIMEDOUT || status == -ENOSPC;
}

static void errand_done(struct request *r, int status)
{
	struct errands *errands = &r->fs->errands;
	struct errand *errand = NULL;

	if (r->wait_ticket != 0) {
		waits_cancelled(r->fs, r->wait_ticket, status, r->value == 1);
	}
	if (is_to_be_told(status)) {
		errand = check_calloc(1, sizeof(*errand));
		errand->command = r->proposal.command;
		errand->session = r->proposal.fence;
		errand->due_ms = clock_ms() + ERRAND_RETRY_MS;
		mutex_lock(&errands->lock);
		if (!errands->closing) {
			LL_PREPEND(errands->later, errand);
			errand = NULL;
		}
		mutex_unlock(&errands->lock);
	}
	free(errand);
	request_free(r);
}

/* One that is due, or NULL. */
static struct errand *take_due(struct errands *errands, uint64_t now_ms)
{
	struct errand *found = NULL;
	struct errand *errand;

	mutex_lock(&errands->lock);
	LL_FOREACH(errands->later, errand)
	{
		if (errand->due_ms <= now_ms) {
			found = errand;
			break;
		}
	}
	if (found != NULL) {
		LL_DELETE(errands->later, found);
	}
	mutex_unlock(&errands->lock);
	return found;
}

void errands_tick(struct fs *fs)
{
	uint64_t now_ms = clock_ms();
	struct errand *errand;
	struct request *r;

	while ((errand = take_due(&fs->errands, now_ms)) != NULL) {
		r = errand_new(fs, &errand->command, errand->session);
		free(errand);
		if (r != NULL) {
			errand_go(r, 0);
		}
	}
}

void errands_end(struct fs *fs)
{
	mutex_lock(&fs->errands.lock);
	fs->errands.closing = true;
	mutex_unlock(&fs->errands.lock);
}
