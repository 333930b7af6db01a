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
 * Thread: loop, except for the *_work() functions and reclaim_threshold().
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/replica/throttle.h"
#include "cluster/snapshot/compaction.h"
#include "store/base/check.h"

static_assert(COMPACTION_INTERVAL_BYTES / THROTTLE_LAGGING_RATE <
		      COMPACTION_BURST_MS,
	      "a burst must outlast an interval at the throttled write rate");

void compaction_init(struct compaction *c,
		     const struct compaction_config *config)
{
	memset(c, 0, sizeof(*c));
	c->config = *config;
	if (config->interval_bytes == 0) {
		c->config.interval_bytes = COMPACTION_INTERVAL_BYTES;
	}
	c->previous_index = store_applied_index(config->store);
}

static void update_mode(struct compaction *c) ON_LOOP;

static uint64_t now_ms(const struct compaction *c)
{
	return uv_now(&c->config.loop->uv);
}

static int flush_work(struct job *job)
{
	struct compaction *c = CONTAINER_OF(job, struct compaction, flush);

	return store_flush(c->config.store, &c->flushed_index);
}

static void compact_log(struct compaction *c) ON_LOOP
{
	uint64_t index = c->flushed_index;
	uint64_t keep_from = c->previous_index;
	uint64_t retained = c->config.retain_cb(c->config.ctx);
	uint64_t up_to = 0;
	int rv;

	if (retained != 0 && retained < index) {
		index = retained;
	}
	if (index <= keep_from || *c->config.consensus == NULL) {
		return;
	}
	rv = consensus_compact(*c->config.consensus, index,
			       (unsigned)(index - keep_from), &up_to,
			       now_ms(c));
	if (rv != 0) {
		/* A snapshot is being installed. Retry next interval. */
		return;
	}
	c->previous_index = index;
	if (up_to != 0) {
		log_compact(c->config.log, up_to);
	}
	logger_event(c->config.logger, LOGGER_DEBUG, "log-compacted",
		     "flushed=%llu forgotten=%llu", (unsigned long long)index,
		     (unsigned long long)up_to);
}

static void flush_done_cb(struct job *job, int rv) ON_LOOP
{
	struct compaction *c = CONTAINER_OF(job, struct compaction, flush);

	if (c->closing) {
		return;
	}
	if (rv == 0) {
		c->logged_no_space = false;
		compact_log(c);
	} else if (rv == -ENOSPC) {
		c->flush_due = true;
		c->wait_until_ms = now_ms(c) + COMPACTION_RETRY_MS;
		if (!c->logged_no_space) {
			logger_event(c->config.logger, LOGGER_WARNING,
				     "flush-failed", "reason=\"no space\"");
		}
		c->logged_no_space = true;
	} else {
		c->config.fault_cb(c->config.ctx, rv);
	}
}

static void flush(struct compaction *c) ON_LOOP
{
	if (c->flush.running || c->closing) {
		return;
	}
	c->bytes = 0;
	job_start(&c->flush, c->config.loop, flush_work, flush_done_cb);
}

void compaction_committed(struct compaction *c, size_t bytes)
{
	c->bytes += bytes;
	if (c->bytes >= c->config.interval_bytes) {
		c->in_burst = now_ms(c) < c->burst_until_ms;
		c->burst_until_ms = now_ms(c) + COMPACTION_BURST_MS;
		if (c->in_burst) {
			update_mode(c);
		}
		flush(c);
	}
}

/* ---- Reclaiming space ------------------------------------------------- */

/*
 * Returns how many bytes must be reclaimable to start a reclaim. It has to
 * start before writes lack the space, and while a compaction still fits, so the
 * threshold is at most half of the free space above the reserve.
 */
static uint64_t reclaim_threshold(const struct compaction *c)
{
	const struct space *space = c->config.space;
	const uint64_t free_bytes = atomic_load(&space->free_bytes);
	const uint64_t usable =
		free_bytes - MIN(free_bytes, space->config.reserve_bytes);

	if (c->reclaim_on_full || usable / 2 < COMPACTION_RECLAIM_BYTES_MIN) {
		return COMPACTION_RECLAIM_BYTES_MIN;
	}
	return MIN(usable / 2, COMPACTION_REMOVED_BYTES_MIN);
}

static int reclaim_work(struct job *job)
{
	struct compaction *c = CONTAINER_OF(job, struct compaction, reclaim);
	struct store *store = c->config.store;
	uint64_t threshold = reclaim_threshold(c);
	bool is_wanted = c->has_deletions ||
			 store_reclaimable(store) >
				 threshold + store_disk_bytes(store) / 4;

	if (is_wanted && store_reclaim(store)) {
		c->has_deletions = false;
	}
	store_compact_names(store);
	return 0;
}

static void reclaim_done_cb(struct job *job, int) ON_LOOP
{
	struct compaction *c = CONTAINER_OF(job, struct compaction, reclaim);

	if (!c->reclaim_due) {
		c->reclaim_due = c->has_deletions && c->full;
		c->wait_until_ms =
			now_ms(c) + (c->reclaim_due ? COMPACTION_RETRY_MS
						    : COMPACTION_RECLAIM_MS);
	}
}

static void reclaim(struct compaction *c) ON_LOOP
{
	c->reclaim_on_full = c->full;
	c->has_deletions = c->reclaim_due;
	c->reclaim_due = false;
	job_start(&c->reclaim, c->config.loop, reclaim_work, reclaim_done_cb);
}

void compaction_reclaim_soon(struct compaction *c)
{
	c->flush_due = true;
	c->reclaim_due = true;
	c->wait_until_ms = 0;
}

/*
 * Schedules a flush when the disk has just become full, and a flush and a
 * reclaim when usage has dropped since the last call.
 */
static void schedule_when_full(struct compaction *c, uint64_t usage) ON_LOOP
{
	if (!c->full) {
		c->full = true;
		c->flush_due = true;
		c->reclaim_due = false;
		c->wait_until_ms = 0;
	} else if (usage < c->full_usage) {
		compaction_reclaim_soon(c);
	}
	c->full_usage = usage;
}

static int mode_work(struct job *job)
{
	struct compaction *c = CONTAINER_OF(job, struct compaction, set_mode);

	store_set_auto_compaction(c->config.store, c->mode);
	return 0;
}

static void mode_done_cb(struct job *job, int rv) ON_LOOP
{
	(void)rv;
	update_mode(CONTAINER_OF(job, struct compaction, set_mode));
}

/*
 * Sets RocksDB's background compaction: off on a full disk, postponed during a
 * burst, and otherwise on.
 */
static void update_mode(struct compaction *c)
{
	enum store_auto_compaction wanted = STORE_COMPACT_ON;

	if (c->full) {
		wanted = STORE_COMPACT_OFF;
	} else if (c->in_burst && now_ms(c) < c->burst_until_ms) {
		wanted = STORE_COMPACT_DEFERRED;
	}
	if (c->set_mode.running || c->closing ||
	    (c->mode_is_set && c->mode == wanted)) {
		return;
	}
	c->mode = wanted;
	c->mode_is_set = true;
	job_start(&c->set_mode, c->config.loop, mode_work, mode_done_cb);
}

void compaction_disk_full(struct compaction *c, bool full)
{
	struct store_usage usage;

	if (full) {
		store_usage(c->config.store, &usage);
		/* Count orphans too: they are freed after the unlink. */
		schedule_when_full(c, usage.bytes + usage.orphan_bytes +
					      usage.history_bytes);
	} else if (c->full) {
		c->full = false;
		c->logged_no_space = false;
	}
	if (c->mode == STORE_COMPACT_ON &&
	    store_throttle_rate(c->config.store) != 0) {
		c->mode_is_set = false; /* Refresh the throttle rate. */
	}
	update_mode(c);
	if (c->flush.running || c->closing ||
	    (c->reclaim.running && c->reclaim_on_full) ||
	    now_ms(c) < c->wait_until_ms) {
		return;
	}
	if (c->flush_due) {
		c->flush_due = false;
		flush(c);
	} else if (!c->reclaim.running) {
		reclaim(c);
	}
}

static int reclaim_stop_work(struct job *job)
{
	struct compaction *c =
		CONTAINER_OF(job, struct compaction, stop_reclaim);

	store_reclaim_stop(c->config.store);
	return 0;
}

static void reclaim_stopped_cb(struct job *, int) ON_LOOP
{
}

void compaction_installed(struct compaction *c, uint64_t index)
{
	c->previous_index = index;
	c->bytes = 0;
	c->mode_is_set = false;
	update_mode(c);
}

void compaction_stop(struct compaction *c)
{
	c->closing = true;
	if (c->reclaim.running) {
		job_start(&c->stop_reclaim, c->config.loop, reclaim_stop_work,
			  reclaim_stopped_cb);
	}
}
