/* The loop and the thread share a lookup, and the last of them frees it. */
#include "cluster/net/lookup.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/net/address.h"
#include "store/base/check.h"

enum { THREADS_MAX = 256 }; /* Those of abandoned lookups included. */

struct lookup {
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	lookup_cb cb;
	void *ctx;
	uv_async_t done;
	atomic_uint refs;

	struct mutex lock;
	bool is_abandoned GUARDED_BY(lock); /* The loop may be gone. */
	int status GUARDED_BY(lock);
	struct addrinfo *found GUARDED_BY(lock);
};

static atomic_uint threads_n;

static struct addrinfo *take_result(struct lookup *lookup, int *status)
{
	struct addrinfo *found;

	mutex_lock(&lookup->lock);
	*status = lookup->status;
	found = lookup->found;
	lookup->found = NULL;
	mutex_unlock(&lookup->lock);
	return found;
}

static void unref(struct lookup *lookup)
{
	int status;

	if (atomic_fetch_sub(&lookup->refs, 1) == 1) {
		uv_freeaddrinfo(take_result(lookup, &status));
		mutex_fini(&lookup->lock);
		free(lookup);
	}
}

static void *lookup_thread(void *arg)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
				       .ai_flags = AI_NUMERICSERV};
	struct lookup *lookup = arg;
	struct addrinfo *found = NULL;
	const int status =
		getaddrinfo(lookup->host, lookup->port, &hints, &found);

	mutex_lock(&lookup->lock);
	lookup->status = status;
	lookup->found = status == 0 ? found : NULL;
	if (!lookup->is_abandoned) {
		CHECK(uv_async_send(&lookup->done) == 0);
	}
	mutex_unlock(&lookup->lock);
	unref(lookup);
	threads_n--;
	return NULL;
}

static void closed_cb(uv_handle_t *handle)
{
	unref(handle->data);
}

void lookup_cancel(struct lookup *lookup)
{
	mutex_lock(&lookup->lock);
	lookup->is_abandoned = true;
	mutex_unlock(&lookup->lock);
	uv_close((uv_handle_t *)&lookup->done, closed_cb);
}

static void done_cb(uv_async_t *handle)
{
	struct lookup *lookup = handle->data;
	int status;
	struct addrinfo *found = take_result(lookup, &status);

	uv_close((uv_handle_t *)handle, closed_cb);
	lookup->cb(lookup->ctx, status, found);
}

struct lookup *lookup_start(uv_loop_t *uv, const char *host, const char *port,
			    lookup_cb cb, void *ctx)
{
	struct lookup *lookup = check_calloc(1, sizeof(*lookup));
	pthread_t thread;

	(void)snprintf(lookup->host, sizeof(lookup->host), "%s", host);
	(void)snprintf(lookup->port, sizeof(lookup->port), "%s", port);
	lookup->cb = cb;
	lookup->ctx = ctx;
	atomic_init(&lookup->refs, 2);
	mutex_init(&lookup->lock);
	CHECK(uv_async_init(uv, &lookup->done, done_cb) == 0);
	lookup->done.data = lookup;
	if (++threads_n > THREADS_MAX ||
	    thread_start(&thread, "lookup", lookup_thread, lookup) != 0) {
		threads_n--;
		lookup->refs--;
		lookup_cancel(lookup);
		return NULL;
	}
	(void)pthread_detach(thread);
	return lookup;
}
