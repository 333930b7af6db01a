/*
 * Reloads credentials; see credential_watch.h.
 *
 *   loop   timer_cb()    starts the job
 *   pool   poll_work()   compares the stamps; if due, examines the certificate
 *                        in use and loads the files
 *   loop   polled_cb()   replaces the credentials, or logs why not
 */
#include "cluster/net/credential_watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include <openssl/crypto.h>

#include "cluster/net/credential_file.h"
#include "store/base/check.h"

/* Results of poll_work() that credentials_load() does not have. */
enum { NOT_DUE = 1, ONLY_EXAMINED };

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

/* Returns whether `flaw` is set, and differs from `known`. */
static bool is_new_flaw(const char *flaw, const char *known)
{
	return flaw != NULL && (known == NULL || strcmp(flaw, known) != 0);
}

static int load_next(struct credential_watch *watch)
{
	const struct credential_file file = {
		"certificate file", watch->source.paths[CREDENTIALS_CERT],
		false};
	int rv = credentials_load(&watch->next, &watch->source, &watch->err);

	if (rv == 0 &&
	    is_new_flaw(watch->next.verdict.flaw, watch->verdict.flaw)) {
		rv = credential_file_fail(&file, -EKEYREJECTED,
					  watch->next.verdict.flaw,
					  &watch->err);
	}
	return rv;
}

static int poll_work(struct job *job)
{
	struct credential_watch *watch =
		CONTAINER_OF(job, struct credential_watch, job);
	int rv = ONLY_EXAMINED;

	if (notices_change(watch) ||
	    (is_same(&watch->seen, &watch->tried) && !watch->is_retry)) {
		return NOT_DUE;
	}
	if (watch->current.certificate_context != NULL) {
		watch->verdict =
			tls_examine(watch->current.certificate_context);
	}
	if (!is_same(&watch->seen, &watch->tried) || watch->kept[0] != '\0') {
		rv = load_next(watch);
	}
	/*
	 * Free OpenSSL's state for this pool thread now, because the thread
	 * outlives OpenSSL's clean-up at exit.
	 */
	OPENSSL_thread_stop();
	return notices_change(watch) ? NOT_DUE : rv;
}

/* Logs a flaw of the certificate in use, unless it is the `known` one. */
static void log_flaw(const struct credential_watch *watch, const char *known)
{
	if (is_new_flaw(watch->current.verdict.flaw, known)) {
		logger_event(watch->logger, LOGGER_WARNING,
			     "certificate-invalid", "file=%s reason=\"%s\"",
			     watch->source.paths[CREDENTIALS_CERT],
			     watch->current.verdict.flaw);
	}
}

static void use_next(struct credential_watch *watch)
{
	watch->next.generation = watch->current.generation + 1;
	credentials_fini(&watch->current);
	watch->current = watch->next;
	OPENSSL_cleanse(&watch->next, sizeof(watch->next));
	watch->kept[0] = '\0';
	logger_event(watch->logger, LOGGER_INFO, "credentials-loaded",
		     "tokens=%u certificate=%d", watch->current.n_secrets,
		     watch->current.certificate_context != NULL);
}

static void keep_current(struct credential_watch *watch)
{
	if (!is_same(&watch->seen, &watch->tried) ||
	    strcmp(watch->kept, watch->err.text) != 0) {
		logger_event(watch->logger, LOGGER_ERROR, "credentials-kept",
			     "reason=\"%s\"", watch->err.text);
	}
	memcpy(watch->kept, watch->err.text, sizeof(watch->kept));
}

static void polled_cb(struct job *job, int rv)
{
	struct credential_watch *watch =
		CONTAINER_OF(job, struct credential_watch, job);
	const char *known = watch->current.verdict.flaw;

	assert_on_loop();
	if (rv != NOT_DUE) {
		watch->current.verdict = watch->verdict;
		if (rv == 0) {
			use_next(watch);
		} else if (rv != ONLY_EXAMINED) {
			keep_current(watch);
		}
		log_flaw(watch, known);
		watch->tried = watch->seen;
		watch->examined_ms = uv_now(&watch->loop->uv);
	}
	credentials_fini(&watch->next);
}

/* Returns whether time alone may change what the last attempt has found. */
static bool may_be_outdated(const struct credential_watch *watch)
{
	const struct tls_verdict *verdict = &watch->current.verdict;

	return watch->kept[0] != '\0' || verdict->flaw != NULL ||
	       (watch->current.certificate_context != NULL &&
		time(NULL) >=
			MIN(verdict->cert_expiry_s, verdict->ca_expiry_s));
}

static void timer_cb(uv_timer_t *timer)
{
	struct credential_watch *watch =
		CONTAINER_OF(timer, struct credential_watch, timer);

	assert_on_loop();
	if (!watch->job.running) {
		watch->is_retry = may_be_outdated(watch) &&
				  uv_now(timer->loop) - watch->examined_ms >=
					  CREDENTIAL_WATCH_RETRY_MS;
		job_start(&watch->job, watch->loop, poll_work, polled_cb);
	}
}

int credential_watch_open(struct credential_watch *watch,
			  const struct credentials_source *source,
			  const struct logger *logger, struct err *err)
{
	int rv;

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
	rv = credentials_load(&watch->current, &watch->source, err);
	log_flaw(watch, NULL);
	return rv;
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
