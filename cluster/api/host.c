/* The handlers for exit() and fork(); see host.h. */
#include "cluster/api/host.h"

#include <errno.h>
#include <stdlib.h>

#include <openssl/crypto.h>
#include <utlist.h>

#include "cluster/api/handle_i.h"
#include "store/base/check.h"

/* A leader takes up to four seconds to transfer leadership. */
enum { EXIT_WAIT_MS = 5000 };

enum phase {
	RUNNING,
	STOPPING, /* The exit handler waits for stop_all(). */
	STOPPED,  /* stop_all() has finished. */
	SKIPPED,  /* The exit handler has returned without that. */
};

static struct {
	struct mutex lock;
	struct cond cond; /* Signals a change of `closes` or `phase`. */
	struct huffle_node *open GUARDED_BY(lock);
	unsigned closes GUARDED_BY(lock); /* Running calls of host_close(). */
	enum phase phase GUARDED_BY(lock);
} host;

static bool is_child; /* Written only while the process has one thread. */
static _Thread_local bool is_worker;

bool host_is_child(void)
{
	return is_child;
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

int host_check_wait(unsigned timeout_ms)
{
	return timeout_ms > 0 || is_child ? host_check_blocking() : 0;
}

/* Calls `step` for each node, until the handler gives up and RocksDB may go. */
static void for_each_node(void (*step)(struct huffle_node *h))
	REQUIRES(host.lock)
{
	for (struct huffle_node *h = host.open;
	     h != NULL && host.phase == STOPPING; h = h->next_open) {
		mutex_unlock(&host.lock);
		step(h);
		mutex_lock(&host.lock);
	}
}

/* The calls in flight end first, because they may need the other nodes. */
static void *stop_all(void *unused)
{
	mutex_lock(&host.lock);
	for_each_node(handle_drain);
	for_each_node(handle_stop);
	while (host.closes > 0) {
		cond_wait(&host.cond, &host.lock);
	}
	host.phase = STOPPED;
	cond_broadcast(&host.cond);
	mutex_unlock(&host.lock);
	return unused;
}

static void stop_at_exit(void)
{
	const uint64_t deadline_ms = clock_ms() + EXIT_WAIT_MS;
	pthread_t thread = {0};
	bool has_thread;
	int rv = 0;

	if (is_child) {
		return;
	}
	mutex_lock(&host.lock);
	host.phase = STOPPING;
	has_thread = (host.open != NULL || host.closes > 0) &&
		     host_check_blocking() == 0 &&
		     thread_start(&thread, "api-exit", stop_all, NULL) == 0;
	while (has_thread && rv == 0 && host.phase == STOPPING) {
		rv = cond_wait_until(&host.cond, &host.lock, deadline_ms);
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
	mutex_unlock(&host.lock);

	handle_drain(h);
	handle_stop(h);

	mutex_lock(&host.lock);
	host.closes--;
	cond_broadcast(&host.cond);
	mutex_unlock(&host.lock);
	return true;
}
