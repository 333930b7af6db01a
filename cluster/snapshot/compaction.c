/*
 * Compaction.
 *
 *   in the loop   compaction_note()   enough was committed
 *   pool thread   flush_work()        store_flush(): as long as the disk takes
 *   in the loop   flush_done_cb()     the core and the log may forget
 *
 * What is forgotten lies one interval back, so that a member that was away for
 * a moment still finds in the log what it lacks. A flush that finds no room is
 * tried again after the next interval; nothing is forgotten meanwhile.
 *
 * A byte goes to the disk three times: into the log, by a flush, and when the
 * database compacts by itself. The third is not needed for it to be durable, so
 * during a burst the store is asked to put it off.
 *
 * When the disk becomes full it is flushed, while there is room for that still.
 * From then on the entries that removed something are too few to make an
 * interval, so it is flushed after any that made the content less; when that is
 * done reclaim_work() compacts it, on another pool thread: the log is not to
 * wait for it. Not at the same time: a compaction takes room before it gives
 * room back, and the flush would find none. For the same reason what nobody
 * removed from is not compacted; unless the files have grown well beyond it,
 * as they have after a compaction that failed. Nor does the database compact by
 * itself then, itself_work() tells it.
 *
 * While there is room reclaim_work() looks now and then whether much was
 * removed: RocksDB does not count that when it chooses what to compact. If the
 * disk becomes full meanwhile, it is flushed all the same: that is when there
 * still is room for both.
 *
 * Thread: loop, but for the works.
 */
#include <errno.h>
#include <string.h>

#include "cluster/replica/throttle.h"
#include "cluster/snapshot/compaction.h"
#include "store/base/check.h"

_Static_assert(COMPACTION_INTERVAL_BYTES / PACE_LAGGING < COMPACTION_BURST_MS,
	       "a burst goes on while the leader waits for a voter");

void compaction_init(struct compaction *compaction,
		     const struct compaction_config *config)
{
	memset(compaction, 0, sizeof(*compaction));
	compaction->config = *config;
	if (config->interval_bytes == 0) {
		compaction->config.interval_bytes = COMPACTION_INTERVAL_BYTES;
	}
	compaction->work.data = compaction;
	compaction->reclaim_work.data = compaction;
	compaction->reclaim_stop_work.data = compaction;
	compaction->itself_work.data = compaction;
	compaction->previous_index = store_applied_index(config->store);
}

static void forget(struct compaction *compaction) ON_LOOP;
static void tell_itself(struct compaction *compaction) ON_LOOP;

static void flush_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;

	compaction->rv = store_flush(compaction->config.store,
				     &compaction->flushed_index);
}

static void forget(struct compaction *compaction)
{
	uint64_t index = compaction->flushed_index;
	uint64_t keep_from = compaction->previous_index;
	uint64_t held = compaction->config.hold_cb(compaction->config.ctx);
	uint64_t up_to = 0;
	int rv;

	if (held != 0 && held < index) {
		index = held;
	}
	if (index <= keep_from || *compaction->config.consensus == NULL) {
		return;
	}
	rv = consensus_compact(*compaction->config.consensus, index,
			       (unsigned)(index - keep_from), &up_to,
			       uv_now(&compaction->config.loop->uv));
	if (rv != 0) {
		return; /* Installing: the next interval will do. */
	}
	compaction->previous_index = index;
	if (up_to != 0) {
		log_compact(compaction->config.log, up_to);
	}
	logger_event(compaction->config.logger, LOGGER_DEBUG, "log-compacted",
		     "flushed=%llu forgotten=%llu", (unsigned long long)index,
		     (unsigned long long)up_to);
}

static void wait_for(struct compaction *compaction, uint64_t ms) ON_LOOP;

static void wait_for(struct compaction *compaction, uint64_t ms)
{
	compaction->wait_until_ms = uv_now(&compaction->config.loop->uv) + ms;
}

static void flush_done_cb(uv_work_t *work, int status)
{
	struct compaction *compaction = work->data;

	assert_on_loop();
	compaction->running = false;
	if (compaction->closing || status != 0) {
		return;
	}
	if (compaction->rv == 0) {
		compaction->told_no_room = false;
		forget(compaction);
	} else if (compaction->rv == -ENOSPC) {
		compaction->flush_due = true;
		wait_for(compaction, COMPACTION_RETRY_MS);
		if (!compaction->told_no_room) {
			logger_event(compaction->config.logger, LOGGER_WARNING,
				     "flush-failed", "reason=\"no space\"");
		}
		compaction->told_no_room = true;
	} else {
		compaction->config.fault_cb(compaction->config.ctx,
					    compaction->rv);
	}
}

static void flush(struct compaction *compaction) ON_LOOP;

static void flush(struct compaction *compaction)
{
	if (compaction->running || compaction->closing) {
		return;
	}
	compaction->bytes = 0;
	compaction->running = true;
	CHECK(uv_queue_work(&compaction->config.loop->uv, &compaction->work,
			    flush_work, flush_done_cb) == 0);
}

static void note_interval(struct compaction *compaction) ON_LOOP;

static void note_interval(struct compaction *compaction)
{
	uint64_t now_ms = uv_now(&compaction->config.loop->uv);

	compaction->bursts = now_ms < compaction->burst_until_ms;
	compaction->burst_until_ms = now_ms + COMPACTION_BURST_MS;
	if (compaction->bursts) {
		tell_itself(compaction);
	}
}

void compaction_note(struct compaction *compaction, size_t bytes)
{
	compaction->bytes += bytes;
	if (compaction->bytes >= compaction->config.interval_bytes) {
		note_interval(compaction);
		flush(compaction);
	}
}

/* ---- Room ----------------------------------------------------------- */

static void reclaim_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;
	struct store *store = compaction->config.store;
	uint64_t left_alone = compaction->reclaims_full
				      ? COMPACTION_RECLAIM_BYTES_MIN
				      : COMPACTION_REMOVED_BYTES_MIN;
	bool is_wanted = compaction->removed ||
			 store_reclaimable(store) >
				 left_alone + store_disk_bytes(store) / 4;

	if (is_wanted && store_reclaim(store)) {
		compaction->removed = false;
	}
}

static void reclaim_done_cb(uv_work_t *work, int status)
{
	struct compaction *compaction = work->data;

	(void)status; /* It was never cancelled. */
	assert_on_loop();
	compaction->reclaiming = false;
	if (!compaction->reclaim_due) {
		compaction->reclaim_due =
			compaction->removed && compaction->full;
		wait_for(compaction, compaction->reclaim_due
					     ? COMPACTION_RETRY_MS
					     : COMPACTION_RECLAIM_MS);
	}
}

static void reclaim(struct compaction *compaction) ON_LOOP;

static void reclaim(struct compaction *compaction)
{
	compaction->reclaims_full = compaction->full;
	compaction->removed = compaction->reclaim_due;
	compaction->reclaim_due = false;
	compaction->reclaiming = true;
	CHECK(uv_queue_work(&compaction->config.loop->uv,
			    &compaction->reclaim_work, reclaim_work,
			    reclaim_done_cb) == 0);
}

/* What is due since it was told the last time. */
static void note_full(struct compaction *compaction, uint64_t usage) ON_LOOP;

static void note_full(struct compaction *compaction, uint64_t usage)
{
	if (!compaction->full) {
		compaction->full = true;
		compaction->flush_due = true;
		compaction->reclaim_due = false;
		compaction->wait_until_ms = 0;
	} else if (usage < compaction->full_usage) {
		compaction->flush_due = true;
		compaction->reclaim_due = true;
		compaction->wait_until_ms = 0;
	}
	compaction->full_usage = usage;
}

static void itself_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;

	store_set_auto_compaction(compaction->config.store, compaction->itself);
}

static void itself_told_cb(uv_work_t *work, int status)
{
	struct compaction *compaction = work->data;

	(void)status;
	assert_on_loop();
	compaction->telling = false;
	tell_itself(compaction);
}

static void tell_itself(struct compaction *compaction)
{
	enum store_auto_compaction wanted = STORE_COMPACT_ON;

	if (compaction->full) {
		wanted = STORE_COMPACT_OFF;
	} else if (compaction->bursts && uv_now(&compaction->config.loop->uv) <
						 compaction->burst_until_ms) {
		wanted = STORE_COMPACT_DEFERRED;
	}
	if (compaction->telling || compaction->closing ||
	    (compaction->told && compaction->itself == wanted)) {
		return;
	}
	compaction->itself = wanted;
	compaction->told = true;
	compaction->telling = true;
	CHECK(uv_queue_work(&compaction->config.loop->uv,
			    &compaction->itself_work, itself_work,
			    itself_told_cb) == 0);
}

void compaction_disk_full(struct compaction *compaction, bool full)
{
	struct store_usage usage;

	if (full) {
		store_usage(compaction->config.store, &usage);
		/* What has no name goes a while after it was removed. */
		note_full(compaction, usage.bytes + usage.orphan_bytes);
	} else if (compaction->full) {
		compaction->full = false;
		compaction->told_no_room = false;
	}
	if (compaction->itself == STORE_COMPACT_ON &&
	    store_throttle_rate(compaction->config.store) != 0) {
		compaction->told = false; /* It may have caught up. */
	}
	tell_itself(compaction);
	if (compaction->running || compaction->closing ||
	    (compaction->reclaiming && compaction->reclaims_full) ||
	    uv_now(&compaction->config.loop->uv) < compaction->wait_until_ms) {
		return;
	}
	if (compaction->flush_due) {
		compaction->flush_due = false;
		flush(compaction);
	} else if (!compaction->reclaiming) {
		reclaim(compaction);
	}
}

static void reclaim_stop_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;

	store_reclaim_stop(compaction->config.store);
}

static void reclaim_stopped_cb(uv_work_t *work, int status)
{
	(void)work;
	(void)status;
}

void compaction_installed(struct compaction *compaction, uint64_t index)
{
	compaction->previous_index = index;
	compaction->bytes = 0;
	compaction->told = false;
	tell_itself(compaction);
}

void compaction_stop(struct compaction *compaction)
{
	compaction->closing = true;
	if (compaction->reclaiming) {
		CHECK(uv_queue_work(&compaction->config.loop->uv,
				    &compaction->reclaim_stop_work,
				    reclaim_stop_work,
				    reclaim_stopped_cb) == 0);
	}
}
