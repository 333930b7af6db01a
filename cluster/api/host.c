/* The handlers for exit() and fork(); see host.h. */
#include "cluster/api/host.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <openssl/crypto.h>
#include <utlist.h>

#include "cluster/api/handle_i.h"
#include "store/base/check.h"

enum { EXIT_WAIT_MS = 60000, CALLBACK_WAIT_MS = 5000, POLL_MS = 100 };

enum phase {
	RUNNING,
	STOPPING, /* The exit handler waits for stop_all(). */
	STOPPED,  /* stop_all() has finished. */
	SKIPPED,  /* The exit handler has returned without waiting for it. */
};

static struct {
	struct mutex lock;
	struct cond cond; /* Signals a change of `closes` or `phase`. */
	struct huffle_node *open GUARDED_BY(lock);
	unsigned closes GUARDED_BY(lock); /* Running calls of host_close(). */
	unsigned stops GUARDED_BY(lock);  /* Running calls of handle_stop(). */
	atomic_int callbacks; /* Running callbacks of the program. */
	enum phase phase GUARDED_BY(lock);
} host;

static bool is_child; /* Written only while the process has one thread. */
static thread_local bool is_worker;

bool host_is_child(void)
{
	return is_child;
}

void host_count_callback(int change)
{
	atomic_fetch_add(&host.callbacks, change);
}

void host_mark_worker(void)
{
	is_worker = true;
}

int host_check_blocking(void)
{
	if (is_child) {
		return -ECHILD;
	}
	return is_worker || thread_role() != NULL ? -EDEADLK : 0;
}

const char *host_describe_error(int rv)
{
	return rv == -ECHILD
		       ? "this process was forked from one that had opened a node"
		       : "a callback must not block";
}

int host_check_wait(unsigned timeout_ms)
{
	return timeout_ms > 0 || is_child ? host_check_blocking() : 0;
}

static void drain_node(struct huffle_node *h) REQUIRES(host.lock)
{
	mutex_unlock(&host.lock);
	handle_drain(h);
	mutex_lock(&host.lock);
}

/*
 * Returns false without stopping the node if the exit handler has given up,
 * because RocksDB's destructors may have run since.
 */
static bool stop_node(struct huffle_node *h) REQUIRES(host.lock)
{
	if (host.phase == SKIPPED) {
		return false;
	}
	host.stops++;
	mutex_unlock(&host.lock);
	handle_stop(h);
	mutex_lock(&host.lock);
	host.stops--;
	return true;
}

/* Drains all nodes before it stops any: a call may need the other nodes. */
static void *stop_all(void *unused)
{
	mutex_lock(&host.lock);
	for (struct huffle_node *h = host.open;
	     h != NULL && host.phase == STOPPING; h = h->next_open) {
		drain_node(h);
	}
	for (struct huffle_node *h = host.open; h != NULL; h = h->next_open) {
		(void)stop_node(h);
	}
	while (host.closes > 0) {
		cond_wait(&host.cond, &host.lock);
	}
	host.phase = STOPPED;
	cond_broadcast(&host.cond);
	mutex_unlock(&host.lock);
	return unused;
}

static void wait_for_stop(void) REQUIRES(host.lock)
{
	const uint64_t start_ms = clock_ms();
	uint64_t idle_ms = start_ms; /* The last time without a callback. */

	while (host.phase == STOPPING) {
		const uint64_t now_ms = clock_ms();

		if (atomic_load(&host.callbacks) == 0) {
			idle_ms = now_ms;
		}
		if (now_ms - start_ms >= EXIT_WAIT_MS ||
		    (now_ms - idle_ms >= CALLBACK_WAIT_MS && host.stops == 0)) {
			return;
		}
		(void)cond_wait_until(&host.cond, &host.lock, now_ms + POLL_MS);
	}
}

static void stop_at_exit(void)
{
	pthread_t thread = {0};

	if (is_child) {
		return;
	}
	mutex_lock(&host.lock);
	host.phase = STOPPING;
	if ((host.open != NULL || host.closes > 0) &&
	    host_check_blocking() == 0 &&
	    thread_start(&thread, "api-exit", stop_all, NULL) == 0) {
		wait_for_stop();
	}
	if (host.phase == STOPPED) {
		(void)pthread_join(thread, NULL);
	} else {
		host.phase = SKIPPED;
		cond_broadcast(&host.cond);
	}
	mutex_unlock(&host.lock);
}

static void note_child(void)
{
	is_child = true;
}

static void register_handlers(void)
{
	mutex_init(&host.lock);
	cond_init(&host.cond);
	/* Registers OpenSSL's handler now, in case a later node has TLS. */
	(void)OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CRYPTO_STRINGS, NULL);
	CHECK(pthread_atfork(NULL, NULL, note_child) == 0);
	CHECK(atexit(stop_at_exit) == 0);
}

void host_add(struct huffle_node *h)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	CHECK(pthread_once(&once, register_handlers) == 0);
	mutex_lock(&host.lock);
	if (host.phase == RUNNING) {
		LL_PREPEND2(host.open, h, next_open);
	}
	mutex_unlock(&host.lock);
}

bool host_close(struct huffle_node *h)
{
	bool has_stopped;

	mutex_lock(&host.lock);
	while (host.phase == STOPPING) {
		cond_wait(&host.cond, &host.lock);
	}
	if (host.phase != RUNNING) {
		mutex_unlock(&host.lock);
		return false;
	}
	LL_DELETE2(host.open, h, next_open);
	host.closes++;
	drain_node(h);
	has_stopped = stop_node(h);
	host.closes--;
	cond_broadcast(&host.cond);
	mutex_unlock(&host.lock);
	return has_stopped;
}
