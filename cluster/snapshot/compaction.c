/*
 * Schedules database flushes, log compaction and space reclamation.
 *
 *   loop     compaction_committed()   an interval has been committed
 *   worker   flush_work()             makes the database durable
 *   loop     flush_done_cb()          compacts the Raft log
 *
 * The log is only discarded up to the previous flush, so that a member that was
 * briefly away can catch up without a snapshot. If a flush fails with ENOSPC,
 * the log is kept and the flush is retried.
 *
 * Each byte is written three times: to the log, by a flush, and by RocksDB's
 * background compaction. Durability does not need the third write, so it is
 * postponed during a burst of writes.
 *
 * RocksDB ignores deleted data when it chooses what to compact. Therefore
 * reclaim_work() periodically checks whether much has been deleted, and if so
 * compacts the database. It runs on its own worker thread, so that it does not
 * delay log compaction.
 *
 * On a full disk:
 * - The database is flushed at once, while there is still space for that, even
 *   if a reclaim that started earlier is running.
 * - Deletions are too small to fill an interval, so each drop in usage triggers
 *   a flush and then a reclaim. The two do not overlap: a reclaim uses space
 *   before it frees any, which would make the flush fail.
 * - For the same reason, background compaction is turned off, and without a
 *   deletion a reclaim runs only if the files are much larger than their
 *   content, as they are after a failed compaction.
 *
 * Thread: loop, except for the *_work() functions.
 */
#include <errno.h>
#include <string.h>

#include "cluster/replica/throttle.h"
#include "cluster/snapshot/compaction.h"
#include "store/base/check.h"

_Static_assert(COMPACTION_INTERVAL_BYTES / THROTTLE_LAGGING_RATE <
		       COMPACTION_BURST_MS,
	       "a burst must outlast an interval at the throttled write rate");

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
	compaction->mode_work.data = compaction;
	compaction->previous_index = store_applied_index(config->store);
}

static void update_mode(struct compaction *compaction) ON_LOOP;

static void flush_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;

	compaction->rv = store_flush(compaction->config.store,
				     &compaction->flushed_index);
}

static void compact_log(struct compaction *compaction) ON_LOOP
{
	uint64_t index = compaction->flushed_index;
	uint64_t keep_from = compaction->previous_index;
	uint64_t retained =
		compaction->config.retain_cb(compaction->config.ctx);
	uint64_t up_to = 0;
	int rv;

	if (retained != 0 && retained < index) {
		index = retained;
	}
	if (index <= keep_from || *compaction->config.consensus == NULL) {
		return;
	}
	rv = consensus_compact(*compaction->config.consensus, index,
			       (unsigned)(index - keep_from), &up_to,
			       uv_now(&compaction->config.loop->uv));
	if (rv != 0) {
		/* A snapshot is being installed. Retry next interval. */
		return;
	}
	compaction->previous_index = index;
	if (up_to != 0) {
		log_compact(compaction->config.log, up_to);
	}
	logger_event(compaction->config.logger, LOGGER_DEBUG, "log-compacted",
		     "flushed=%llu forgotten=%llu", (unsigned long long)index,
		     (unsigned long long)up_to);
}

static void delay_work(struct compaction *compaction, uint64_t ms) ON_LOOP
{
	compaction->wait_until_ms = uv_now(&compaction->config.loop->uv) + ms;
}

static void flush_done_cb(uv_work_t *work, int status)
{
	struct compaction *compaction = work->data;

	assert_on_loop();
	compaction->flushing = false;
	if (compaction->closing || status != 0) {
		return;
	}
	if (compaction->rv == 0) {
		compaction->logged_no_space = false;
		compact_log(compaction);
	} else if (compaction->rv == -ENOSPC) {
		compaction->flush_due = true;
		delay_work(compaction, COMPACTION_RETRY_MS);
		if (!compaction->logged_no_space) {
			logger_event(compaction->config.logger, LOGGER_WARNING,
				     "flush-failed", "reason=\"no space\"");
		}
		compaction->logged_no_space = true;
	} else {
		compaction->config.fault_cb(compaction->config.ctx,
					    compaction->rv);
	}
}

static void flush(struct compaction *compaction) ON_LOOP
{
	if (compaction->flushing || compaction->closing) {
		return;
	}
	compaction->bytes = 0;
	compaction->flushing = true;
	CHECK(uv_queue_work(&compaction->config.loop->uv, &compaction->work,
			    flush_work, flush_done_cb) == 0);
}

static void detect_burst(struct compaction *compaction) ON_LOOP
{
	uint64_t now_ms = uv_now(&compaction->config.loop->uv);

	compaction->in_burst = now_ms < compaction->burst_until_ms;
	compaction->burst_until_ms = now_ms + COMPACTION_BURST_MS;
	if (compaction->in_burst) {
		update_mode(compaction);
	}
}

void compaction_committed(struct compaction *compaction, size_t bytes)
{
	compaction->bytes += bytes;
	if (compaction->bytes >= compaction->config.interval_bytes) {
		detect_burst(compaction);
		flush(compaction);
	}
}

/* ---- Reclaiming space ------------------------------------------------- */

static void reclaim_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;
	struct store *store = compaction->config.store;
	uint64_t threshold = compaction->reclaim_on_full
				     ? COMPACTION_RECLAIM_BYTES_MIN
				     : COMPACTION_REMOVED_BYTES_MIN;
	bool is_wanted = compaction->removed ||
			 store_reclaimable(store) >
				 threshold + store_disk_bytes(store) / 4;

	if (is_wanted && store_reclaim(store)) {
		compaction->removed = false;
	}
}

static void reclaim_done_cb(uv_work_t *work, int status)
{
	struct compaction *compaction = work->data;

	(void)status; /* Never cancelled. */
	assert_on_loop();
	compaction->reclaiming = false;
	if (!compaction->reclaim_due) {
		compaction->reclaim_due =
			compaction->removed && compaction->full;
		delay_work(compaction, compaction->reclaim_due
					       ? COMPACTION_RETRY_MS
					       : COMPACTION_RECLAIM_MS);
	}
}

static void reclaim(struct compaction *compaction) ON_LOOP
{
	compaction->reclaim_on_full = compaction->full;
	compaction->removed = compaction->reclaim_due;
	compaction->reclaim_due = false;
	compaction->reclaiming = true;
	CHECK(uv_queue_work(&compaction->config.loop->uv,
			    &compaction->reclaim_work, reclaim_work,
			    reclaim_done_cb) == 0);
}

/*
 * Schedules a flush when the disk has just become full, and a flush and a
 * reclaim when usage has dropped since the last call.
 */
static void schedule_when_full(struct compaction *compaction,
			       uint64_t usage) ON_LOOP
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

static void mode_work(uv_work_t *work)
{
	struct compaction *compaction = work->data;

	store_set_auto_compaction(compaction->config.store, compaction->mode);
}

static void mode_done_cb(uv_work_t *work, int status)
{
	struct compaction *compaction = work->data;

	(void)status;
	assert_on_loop();
	compaction->setting_mode = false;
	update_mode(compaction);
}

/*
 * Sets RocksDB's background compaction: off on a full disk, postponed during a
 * burst, and otherwise on.
 */
static void update_mode(struct compaction *compaction)
{
	enum store_auto_compaction wanted = STORE_COMPACT_ON;

	if (compaction->full) {
		wanted = STORE_COMPACT_OFF;
	} else if (compaction->in_burst &&
		   uv_now(&compaction->config.loop->uv) <
			   compaction->burst_until_ms) {
		wanted = STORE_COMPACT_DEFERRED;
	}
	if (compaction->setting_mode || compaction->closing ||
	    (compaction->mode_is_set && compaction->mode == wanted)) {
		return;
	}
	compaction->mode = wanted;
	compaction->mode_is_set = true;
	compaction->setting_mode = true;
	CHECK(uv_queue_work(&compaction->config.loop->uv,
			    &compaction->mode_work, mode_work,
			    mode_done_cb) == 0);
}

void compaction_disk_full(struct compaction *compaction, bool full)
{
	struct store_usage usage;

	if (full) {
		store_usage(compaction->config.store, &usage);
		/* Orphan inodes are freed some time after their unlink. */
		schedule_when_full(compaction,
				   usage.bytes + usage.orphan_bytes);
	} else if (compaction->full) {
		compaction->full = false;
		compaction->logged_no_space = false;
	}
	if (compaction->mode == STORE_COMPACT_ON &&
	    store_throttle_rate(compaction->config.store) != 0) {
		compaction->mode_is_set =
			false; /* Refresh the throttle rate. */
	}
	update_mode(compaction);
	if (compaction->flushing || compaction->closing ||
	    (compaction->reclaiming && compaction->reclaim_on_full) ||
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
	compaction->mode_is_set = false;
	update_mode(compaction);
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
