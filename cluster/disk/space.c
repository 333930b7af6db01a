/*
 * statvfs(3) by a pool thread: at the first write after a pause, after
 * SPACE_BYTES were written, else every SPACE_PERIOD_MS while anything is
 * written or the disk is full. An idle node does not look.
 *
 *   looked_cb()       too little is free, and there is ballast
 *     give_work()     its room is given back
 *     gave_cb()       look again, before anybody is told
 *   looked_cb()       there is room for the reserve and the ballast
 *     take_work()     it is made
 *     took_cb()       the disk is not full, or no longer
 *
 * Once the ballast has given its room the disk counts as full until there is
 * room for it again: else what it gave would be written full, and there would
 * be nothing to give the next time.
 *
 * Thread: loop, but for the works.
 */
#include <errno.h>
#include <string.h>

#include "cluster/disk/space.h"
#include "store/base/check.h"
#include "store/base/disk.h"

static void look(struct space *space) ON_LOOP;
static void tell(struct space *space, bool full) ON_LOOP;

static void timer_cb(uv_timer_t *timer)
{
	assert_on_loop();
	look(timer->data);
}

/* ---- Ballast ---------------------------------------------------------- */

static void give_work(uv_work_t *work)
{
	struct space *space = work->data;

	space->rv = ballast_give(space->ballast);
}

static void gave_cb(uv_work_t *work, int status)
{
	struct space *space = work->data;

	(void)status; /* It was never cancelled. */
	assert_on_loop();
	space->running = false;
	/* One that cannot be given is of no use; another may be made. */
	space->ballast->state = space->rv == 0 ? BALLAST_GIVEN : BALLAST_NONE;
	look(space);
}

static void take_work(uv_work_t *work)
{
	struct space *space = work->data;

	space->rv = ballast_take(space->ballast);
}

static void took_cb(uv_work_t *work, int status)
{
	struct space *space = work->data;
	struct ballast *ballast = space->ballast;

	(void)status;
	assert_on_loop();
	space->running = false;
	if (space->rv == 0) {
		ballast->state = BALLAST_HELD;
		(void)atomic_fetch_sub(&space->free_bytes, ballast->bytes);
	} else if (!disk_is_full(space->rv) && space->rv != -EINTR) {
		ballast->state = BALLAST_NONE;
		ballast->bytes = 0; /* Not on this file system. */
	}
	if (!space->closing) {
		tell(space, ballast->state == BALLAST_GIVEN);
	}
}

static bool has_room_for_ballast(const struct space *space, uint64_t free_bytes)
{
	return free_bytes >= space->reserve_bytes &&
	       free_bytes - space->reserve_bytes >= SPACE_MARGIN_BYTES &&
	       free_bytes - space->reserve_bytes - SPACE_MARGIN_BYTES >=
		       space->ballast->bytes;
}

/* Whether there is something to do for it first. */
static bool move_ballast(struct space *space, uint64_t free_bytes) ON_LOOP;

static bool move_ballast(struct space *space, uint64_t free_bytes)
{
	const struct ballast *ballast = space->ballast;
	/* `watched`: the log has found no room. */
	bool short_of_room =
		free_bytes < space->reserve_bytes || space->watched;

	if (ballast->state == BALLAST_HELD && short_of_room) {
		CHECK(uv_queue_work(&space->loop->uv, &space->work, give_work,
				    gave_cb) == 0);
		return true;
	}
	if (ballast->state != BALLAST_HELD && ballast->bytes > 0 &&
	    !short_of_room && has_room_for_ballast(space, free_bytes)) {
		CHECK(uv_queue_work(&space->loop->uv, &space->work, take_work,
				    took_cb) == 0);
		return true;
	}
	return false;
}

/* ---- Looking ---------------------------------------------------------- */

static void tell(struct space *space, bool full)
{
	if (full || space->full || space->watched) {
		space->full = full;
		space->looked_cb(space->ctx);
	}
	if ((full || space->watched) &&
	    !uv_is_active((uv_handle_t *)&space->timer)) {
		CHECK(uv_timer_start(&space->timer, timer_cb, SPACE_PERIOD_MS,
				     0) == 0);
	}
}

static void look_work(uv_work_t *work)
{
	struct space *space = work->data;

	space->rv = disk_free_bytes(space->path, &space->found_bytes);
}

static void looked_cb(uv_work_t *work, int status)
{
	struct space *space = work->data;
	uint64_t free_bytes = space->found_bytes;
	bool full = space->full;
	bool moves = false;

	(void)status;
	assert_on_loop();
	if (space->rv == 0) {
		atomic_store(&space->free_bytes, free_bytes);
		full = free_bytes < space->reserve_bytes ||
		       (space->ballast->state == BALLAST_GIVEN &&
			!has_room_for_ballast(space, free_bytes));
		moves = !space->closing && move_ballast(space, free_bytes);
	} else if (space->rv == -ENODATA) {
		/* Only a write that fails shows that such a disk is full. */
		atomic_store(&space->free_bytes, SPACE_UNLIMITED);
		full = false;
	}
	space->running = moves;
	if (!moves && !space->closing) {
		tell(space, full);
	}
}

static void look(struct space *space)
{
	if (space->running || space->closing) {
		return;
	}
	space->running = true;
	space->bytes = 0;
	space->looked_ms = uv_now(&space->loop->uv);
	(void)uv_timer_stop(&space->timer);
	CHECK(uv_queue_work(&space->loop->uv, &space->work, look_work,
			    looked_cb) == 0);
}

void space_init(struct space *space, const struct space_config *config)
{
	memset(space, 0, sizeof(*space));
	space->loop = config->loop;
	space->path = config->path;
	space->reserve_bytes = config->reserve_bytes;
	space->ballast = config->ballast;
	space->looked_cb = config->looked_cb;
	space->ctx = config->ctx;
	CHECK(uv_timer_init(&space->loop->uv, &space->timer) == 0);
	space->timer.data = space;
	/* As it was when the ballast was given. */
	space->full = config->ballast->state == BALLAST_GIVEN;
	space->work.data = space;
	look(space);
}

void space_note(struct space *space, size_t bytes)
{
	space->bytes += bytes;
	if (space->bytes >= SPACE_BYTES ||
	    uv_now(&space->loop->uv) >= space->looked_ms + SPACE_PERIOD_MS) {
		look(space);
	} else if (!uv_is_active((uv_handle_t *)&space->timer) &&
		   !space->running && !space->closing) {
		CHECK(uv_timer_start(&space->timer, timer_cb, SPACE_PERIOD_MS,
				     0) == 0);
	}
}

void space_watch(struct space *space, bool watched)
{
	space->watched = watched;
	if (watched) {
		look(space);
	}
}

void space_stop(struct space *space)
{
	space->closing = true;
	uv_close((uv_handle_t *)&space->timer, NULL);
}
