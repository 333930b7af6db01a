/*
 * Replaces libuv's timers, thread pool and name resolution. TCP is in
 * sim_net.c.
 *
 * A pool job takes two events: one does the work, and a later one runs the
 * completion callback. The host may crash before or between them, or at a file
 * operation during the work (sim_files.c).
 */
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "cluster/net/lookup.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "tests/sim/sim_uv.h"

enum { CLOSE_US = 1 };

/* ---- Handles ------------------------------------------------------------ */

struct sim_host *sim_uv_host(const uv_loop_t *loop)
{
	return loop->data;
}

struct sim_timer {
	struct sim_timer *next; /* In the host's list. */
	uv_timer_t *handle;
	struct sim_event event;
	uint64_t due_ms;
	uint64_t repeat_ms;
	uv_timer_cb cb;
	bool closing;
};

static struct sim_timer *timer_of(const uv_timer_t *handle)
{
	return handle->u.reserved[0];
}

uint64_t uv_now(const uv_loop_t *loop)
{
	return sim_host_ms(sim_uv_host(loop));
}

void uv_update_time(uv_loop_t *)
{
}

int uv_timer_init(uv_loop_t *loop, uv_timer_t *handle)
{
	struct sim_timer *timer = check_calloc(1, sizeof(*timer));

	handle->loop = loop;
	handle->type = UV_TIMER;
	handle->u.reserved[0] = timer;
	timer->handle = handle;
	timer->next = sim_uv_host(loop)->timers;
	sim_uv_host(loop)->timers = timer;
	sim_uv_host(loop)->handles++;
	return 0;
}

static void timer_due(struct sim_event *event);

static void schedule_timer(struct sim_timer *timer)
{
	struct sim_host *host = sim_uv_host(timer->handle->loop);

	sim_schedule(&timer->event, sim_until_host_ms(host, timer->due_ms),
		     timer_due, host);
}

static void timer_due(struct sim_event *event)
{
	struct sim_timer *timer = CONTAINER_OF(event, struct sim_timer, event);

	if (timer->repeat_ms > 0) {
		timer->due_ms = uv_now(timer->handle->loop) + timer->repeat_ms;
		schedule_timer(timer);
	}
	timer->cb(timer->handle);
}

int uv_timer_start(uv_timer_t *handle, uv_timer_cb cb, uint64_t timeout,
		   uint64_t repeat)
{
	struct sim_timer *timer = timer_of(handle);

	if (timer->closing) {
		return UV_EINVAL;
	}
	timer->cb = cb;
	timer->repeat_ms = repeat;
	timer->due_ms = uv_now(handle->loop) + timeout;
	schedule_timer(timer);
	return 0;
}

void sim_clock_changed(struct sim_host *host)
{
	struct sim_timer *timer;

	for (timer = host->timers; timer != NULL; timer = timer->next) {
		if (!timer->closing && timer->event.heap_index != 0) {
			schedule_timer(timer);
		}
	}
}

uint64_t uv_timer_get_due_in(const uv_timer_t *handle)
{
	const uint64_t due_ms = timer_of(handle)->due_ms;
	const uint64_t now_ms = uv_now(handle->loop);

	return due_ms > now_ms ? due_ms - now_ms : 0;
}

int uv_timer_stop(uv_timer_t *handle)
{
	sim_cancel(&timer_of(handle)->event);
	return 0;
}

static void timer_closed(struct sim_event *event)
{
	struct sim_timer *timer = CONTAINER_OF(event, struct sim_timer, event);
	uv_timer_t *handle = timer->handle;
	struct sim_timer **at = &sim_uv_host(handle->loop)->timers;

	while (*at != timer) {
		at = &(*at)->next;
	}
	*at = timer->next;
	sim_uv_host(handle->loop)->handles--;
	if (handle->close_cb != NULL) {
		handle->close_cb((uv_handle_t *)handle);
	}
	free(timer);
}

int uv_is_active(const uv_handle_t *handle)
{
	CHECK(handle->type == UV_TIMER);
	return timer_of((const uv_timer_t *)handle)->event.heap_index != 0 &&
	       !timer_of((const uv_timer_t *)handle)->closing;
}

int uv_is_closing(const uv_handle_t *handle)
{
	return handle->type == UV_TIMER
		       ? timer_of((const uv_timer_t *)handle)->closing
		       : sim_net_is_closing(handle);
}

void uv_close(uv_handle_t *handle, uv_close_cb close_cb)
{
	struct sim_timer *timer;

	CHECK(!uv_is_closing(handle));
	handle->close_cb = close_cb;
	if (handle->type == UV_TIMER) {
		timer = timer_of((uv_timer_t *)handle);
		timer->closing = true;
		sim_schedule(&timer->event, CLOSE_US, timer_closed,
			     sim_uv_host(handle->loop));
	} else {
		sim_net_close(handle);
	}
}

/* ---- The thread pool ---------------------------------------------------- */

struct sim_work {
	struct sim_event event;
	uv_work_t *request;
};

static void work_ended(struct sim_event *event)
{
	struct sim_work *work = CONTAINER_OF(event, struct sim_work, event);
	uv_work_t *request = work->request;

	sim_uv_host(request->loop)->handles--;
	free(work);
	request->after_work_cb(request, 0);
}

static void do_work(struct sim_event *event)
{
	struct sim_work *work = CONTAINER_OF(event, struct sim_work, event);
	struct sim_host *host = sim_uv_host(work->request->loop);

	work->request->work_cb(work->request);
	if (sim.worked_cb != NULL && !host->powered_off) {
		sim.worked_cb(host);
	}
	sim_schedule(event, sim_random_below(host->disk_max_us), work_ended,
		     host);
}

int uv_queue_work(uv_loop_t *loop, uv_work_t *request, uv_work_cb work_cb,
		  uv_after_work_cb after_work_cb)
{
	struct sim_host *host = sim_uv_host(loop);
	struct sim_work *work = check_calloc(1, sizeof(*work));

	request->loop = loop;
	request->work_cb = work_cb;
	request->after_work_cb = after_work_cb;
	work->request = request;
	host->handles++;
	sim_schedule_off_loop(&work->event,
			      sim_random_below(2 * host->disk_max_us), do_work,
			      host);
	return 0;
}

/* ---- Name resolution and free space ------------------------------------- */

/* Simulated hosts have only numeric addresses, so every lookup fails. */
struct lookup *lookup_start(uv_loop_t *, const char *, const char *, lookup_cb,
			    void *)
{
	return NULL;
}

void lookup_cancel(struct lookup *)
{
	UNREACHABLE("no lookup has started");
}

int disk_free_bytes(const char *, uint64_t *out)
{
	*out = sim.host->disk_full
		       ? 0
		       : (uint64_t)1 << (sim.host->disk_low ? 24 : 40);
	return 0;
}

uint64_t disk_size_bytes(const char *)
{
	return (uint64_t)1 << 40;
}

uv_buf_t uv_buf_init(char *base, unsigned len)
{
	return (uv_buf_t){.base = base, .len = len};
}

bool disk_is_btrfs(const char *)
{
	return false;
}
