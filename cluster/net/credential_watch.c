/*
 * Reloads credentials; see credential_watch.h.
 *
 *   loop   timer_cb()    starts the job
 *   pool   poll_work()   compares the stamps, and loads the files if due
 *   loop   polled_cb()   replaces the credentials, or logs why not
 */
#include "cluster/net/credential_watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <openssl/crypto.h>

#include "store/base/check.h"

/* A result of poll_work() that credentials_load() does not have. */
enum { NOT_DUE = -EALREADY };

static struct credential_stamp stamp_of(const struct credentials_source *source)
{
	struct credential_stamp stamp = {0};
	struct stat s;

	for (size_t i = 0; i < CREDENTIALS_PATHS; i++) {
		if (source->paths[i] != NULL &&
		    stat(source->paths[i], &s) == 0) {
			stamp.files[i].device = s.st_dev;
			stamp.files[i].inode = s.st_ino;
			stamp.files[i].size = s.st_size;
			stamp.files[i].changed_s = s.st_ctim.tv_sec;
			stamp.files[i].changed_ns = s.st_ctim.tv_nsec;
		}
	}
	return stamp;
}

static bool is_same(const struct credential_stamp *a,
		    const struct credential_stamp *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

/* Returns whether a file has changed since the last call. */
static bool notices_change(struct credential_watch *watch)
{
	const struct credential_stamp before = watch->seen;

	watch->seen = stamp_of(&watch->source);
	return !is_same(&before, &watch->seen);
}

static int poll_work(struct job *job)
{
	struct credential_watch *watch =
		CONTAINER_OF(job, struct credential_watch, job);
	int rv;

	if (notices_change(watch) || is_same(&watch->seen, &watch->tried)) {
		return NOT_DUE;
	}
	rv = credentials_load(&watch->next, &watch->source, watch->logger,
			      &watch->err);
	/* This thread outlives OpenSSL's clean-up at exit. */
	OPENSSL_thread_stop();
	if (notices_change(watch)) {
		credentials_fini(&watch->next);
		return NOT_DUE;
	}
	watch->tried = watch->seen;
	return rv;
}

static void polled_cb(struct job *job, int rv)
{
	struct credential_watch *watch =
		CONTAINER_OF(job, struct credential_watch, job);

	assert_on_loop();
	if (rv == 0) {
		watch->next.generation = watch->current.generation + 1;
		credentials_fini(&watch->current);
		watch->current = watch->next;
		OPENSSL_cleanse(&watch->next, sizeof(watch->next));
		logger_event(watch->logger, LOGGER_INFO, "credentials-loaded",
			     "tokens=%u certificate=%d",
			     watch->current.n_secrets,
			     watch->current.certificate_context != NULL);
	} else if (rv != NOT_DUE) {
		logger_event(watch->logger, LOGGER_ERROR, "credentials-kept",
			     "reason=\"%s\"", watch->err.text);
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct credential_watch *watch =
		CONTAINER_OF(timer, struct credential_watch, timer);

	assert_on_loop();
	if (!watch->job.running) {
		job_start(&watch->job, watch->loop, poll_work, polled_cb);
	}
}

int credential_watch_open(struct credential_watch *watch,
			  const struct credentials_source *source,
			  const struct logger *logger, struct err *err)
{
	watch->logger = logger;
	watch->source.token = source->token;
	for (size_t i = 0; i < CREDENTIALS_PATHS; i++) {
		if (source->paths[i] != NULL && source->paths[i][0] != '\0') {
			watch->source.paths[i] = strdup(source->paths[i]);
			CHECK(watch->source.paths[i] != NULL);
			watch->has_files = true;
		}
	}
	watch->seen = stamp_of(&watch->source);
	watch->tried = watch->seen;
	return credentials_load(&watch->current, &watch->source, logger, err);
}

void credential_watch_start(struct credential_watch *watch, struct loop *loop)
{
	if (watch->has_files) {
		watch->loop = loop;
		CHECK(uv_timer_init(&loop->uv, &watch->timer) == 0);
		CHECK(uv_timer_start(&watch->timer, timer_cb,
				     CREDENTIAL_WATCH_MS,
				     CREDENTIAL_WATCH_MS) == 0);
	}
}

void credential_watch_stop(struct credential_watch *watch)
{
	if (watch->has_files) {
		uv_close((uv_handle_t *)&watch->timer, NULL);
	}
}

void credential_watch_close(struct credential_watch *watch)
{
	credentials_fini(&watch->current);
	for (size_t i = 0; i < CREDENTIALS_PATHS; i++) {
		free((void *)watch->source.paths[i]);
	}
	OPENSSL_cleanse(&watch->source, sizeof(watch->source));
}
