/*
 * The two threads that write the Raft log.
 *
 * The writer performs group commit. It takes all queued requests, encodes their
 * records into a staging buffer, writes them to the current segment and syncs
 * once. It then updates the synced file (synced.h) and the index, calls
 * durable_cb, and removes compacted segments. After IDLE_MS without work it
 * appends one MARK record. The writer is a role: the writer thread has it, or a
 * thread that called log_borrow().
 *
 * The preparer keeps a zero-filled spare segment ready, unless a compacted
 * segment is about to be recycled. It thereby detects a full disk before the
 * writer needs the space.
 *
 * The writer starts a group only after the previous one is synced; recover.c
 * relies on that. A write that fails on a full disk is retried until there is
 * space. Any other write error, and any sync error, fails the log. A function
 * here that returns an error has already failed the log, except for -ECANCELED,
 * which means that the log is closing, and where noted.
 *
 * Both threads use the helpers for errors, free space and spare segments, so
 * those must not touch the fields that the writer owns.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/log/log_i.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "store/base/file.h"

enum {
	RETRY_MS = 500, /* Interval of retries on a full disk. */
	IDLE_MS = 50,
};

/* ---- Errors ----------------------------------------------------------- */

void log_fail(struct log *log, const struct err *err)
{
	mutex_lock(&log->callback_lock);
	if (!log->failed) {
		log->failed = true;
		log->config.fault_cb(log->config.ctx, err);
	}
	mutex_unlock(&log->callback_lock);
}

/* Fails the log if `rv` is an error. Returns `rv`. */
static int check_io(struct log *log, const char *path, int rv)
{
	struct err err;

	if (rv != 0) {
		err_set(&err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
		log_fail(log, &err);
	}
	return rv;
}

static bool has_failed(struct log *log)
{
	bool failed;

	mutex_lock(&log->callback_lock);
	failed = log->failed;
	mutex_unlock(&log->callback_lock);
	return failed;
}

static void set_full(struct log *log, bool full)
{
	mutex_lock(&log->callback_lock);
	if (log->full != full) {
		log->full = full;
		log->config.full_cb(log->config.ctx, full);
	}
	mutex_unlock(&log->callback_lock);
}

/* Reports the disk as full and sleeps for RETRY_MS, or until the log closes. */
static int wait_for_space(struct log *log)
{
	uint64_t deadline_ms = clock_ms() + RETRY_MS;

	set_full(log, true);
	mutex_lock(&log->lock);
	while (!atomic_load(&log->stopping) &&
	       cond_wait_until(&log->spare_cond, &log->lock, deadline_ms) ==
		       0) {
	}
	mutex_unlock(&log->lock);
	return atomic_load(&log->stopping) ? -ECANCELED : 0;
}

/*
 * Returns true if a spare fits on the disk. It is checked in advance, because a
 * failing allocation would briefly consume all free space, which the database
 * may need.
 */
static bool has_space_for_spare(const struct log *log)
{
	uint64_t free_bytes;

	return disk_free_bytes(log->dir, &free_bytes) != 0 ||
	       free_bytes >= log->segment_bytes + LOG_DISK_HEADROOM_BYTES;
}

/* ---- The synced file -------------------------------------------------- */

/*
 * Updates the synced file. On a full copy-on-write file system even this
 * overwrite can fail, but the writer must go on in order to free segments. The
 * file is then removed until the next start, because its outdated `oldest`
 * would make a freed segment look lost.
 */
static int save_synced(struct log *log, bool durably) ON_LOG_WRITER
{
	const char *path = log->config.synced;
	int rv;

	if (log->synced_fd < 0) {
		return 0;
	}
	rv = synced_write(log->io, log->synced_fd, &log->synced);
	if (rv == 0 && durably && log->io->fdatasync(log->synced_fd) != 0) {
		rv = -errno;
	}
	if (disk_is_full(rv)) {
		logger_event(log->config.logger, LOGGER_WARNING,
			     "log-end-unchecked", "file=%s reason=\"%s\"", path,
			     strerror(-rv));
		(void)close(log->synced_fd);
		log->synced_fd = -1;
		rv = log->io->unlink(path) == 0 ? file_sync_parent(path)
						: -errno;
	}
	return check_io(log, path, rv);
}

/* ---- Records ---------------------------------------------------------- */

/* Writes the staging buffer to the segment, waiting for space if necessary. */
static int write_staged(struct log *log) ON_LOG_WRITER
{
	bool waited = false;
	int rv;

	do {
		rv = segment_write(log->io, log->segments.current->fd,
				   log->staging, log->staged, log->staged_at);
		waited = waited || disk_is_full(rv);
	} while (disk_is_full(rv) && (rv = wait_for_space(log)) == 0);
	if (rv == -ECANCELED ||
	    check_io(log, log->segments.current->path, rv) != 0) {
		return rv;
	}
	if (waited) {
		set_full(log, false);
	}
	log->staged_at += log->staged;
	log->staged = 0;
	return 0;
}

static void record_sync(struct log *log, uint64_t duration_us) ON_LOG_WRITER
{
	histogram_record(&log->sync_durations, duration_us);
	atomic_store_explicit(&log->recent_syncs_us[log->next_sync],
			      MAX(duration_us, 1), memory_order_relaxed);
	log->next_sync = (log->next_sync + 1) % LOG_RECENT_SYNCS;
}

/* Ends the current group: writes and syncs it, and updates the synced file. */
static int sync_current(struct log *log) ON_LOG_WRITER
{
	int rv = write_staged(log);
	uint64_t began_us;

	if (rv != 0) {
		return rv;
	}
	began_us = histogram_clock_us();
	if (log->io->fdatasync(log->segments.current->fd) != 0) {
		return check_io(log, log->segments.current->path, -errno);
	}
	record_sync(log, histogram_clock_us() - began_us);
	log->group_start = log->position;
	log->synced.segment = log->segments.current->number;
	log->synced.epoch = log->segments.current->epoch;
	log->synced.position = log->position;
	if (!log->marked) { /* `end` omits MARKs: losing one loses no entry. */
		log->synced.end = log->position;
	}
	return save_synced(log, false);
}

/* Adds a record to the staging buffer. The record must fit in the segment. */
static int stage(struct log *log,
		 const struct segment_record *record) ON_LOG_WRITER
{
	struct segment_record placed = *record;
	size_t size = segment_record_size(record->len);
	int rv;

	if (log->staged + size > LOG_STAGING_BYTES) {
		rv = write_staged(log);
		if (rv != 0) {
			return rv;
		}
	}
	placed.group = log->group_start;
	segment_encode_record(&placed, log->segments.current->epoch,
			      log->position, log->staging + log->staged);
	log->staged += (uint32_t)size;
	log->position += (uint32_t)size;
	log->marked = record->kind == SEGMENT_MARK;
	return 0;
}

/* ---- Segments --------------------------------------------------------- */

/*
 * Returns the highest compaction index in a list of requests. Stops at a
 * request that empties the log, and sets *emptied.
 */
static uint64_t find_compaction(const struct work *work, bool *emptied)
{
	uint64_t index = 0;

	for (; work != NULL && !*emptied; work = work->next) {
		*emptied = work->empties;
		if (work->job == 0 && !work->empties && work->index > index) {
			index = work->index;
		}
	}
	return index;
}

static bool is_compacted(const struct log *log,
			 const struct segment *segment) ON_LOG_WRITER
{
	return segment != log->segments.current &&
	       segment->last_index <= log->compacted;
}

/*
 * Returns the compaction index, counting requests that are still in the batch
 * or the queue. Requires `lock`.
 */
static uint64_t pending_compaction(const struct log *log) ON_LOG_WRITER
{
	bool emptied = false;
	uint64_t batched = find_compaction(log->batch, &emptied);
	uint64_t queued = find_compaction(log->queue, &emptied);

	return MAX(log->compacted, MAX(batched, queued));
}

/*
 * Returns true if the compacted oldest segment should stay until the current
 * spare is used. Recycling it then avoids writing a new file of zeros. At most
 * one segment is retained.
 */
static bool should_retain_oldest(struct log *log) ON_LOG_WRITER
{
	bool has_spare;

	mutex_lock(&log->lock);
	has_spare = log->spare_fd >= 0;
	mutex_unlock(&log->lock);
	return has_spare && log->segments.oldest->size == log->segment_bytes &&
	       !is_compacted(log, log->segments.oldest->next) &&
	       has_space_for_spare(log);
}

/* Sets `preparing`, `renaming` or `retaining`, and wakes the other thread. */
static void set_spare_flag(struct log *log, bool *flag, bool value)
{
	mutex_lock(&log->lock);
	*flag = value;
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
}

/*
 * Renames a compacted segment to be the spare, if there is none and no reader
 * uses the segment. Returns true if it tried, with the result in *rv for the
 * caller to handle.
 */
static bool recycle(struct log *log, struct segment *segment,
		    int *rv) ON_LOG_WRITER
{
	int fd = -1;

	mutex_lock(&log->lock);
	if (log->spare_fd < 0 && !log->preparing &&
	    atomic_load(&segment->refs) == 1 &&
	    segment->size == log->segment_bytes) {
		fd = fcntl(segment->fd, F_DUPFD_CLOEXEC, 0);
	}
	log->renaming = fd >= 0;
	mutex_unlock(&log->lock);
	if (fd < 0) {
		return false;
	}
	*rv = log->io->rename(segment->path, log->spare_path) == 0 ? 0 : -errno;
	mutex_lock(&log->lock);
	log->renaming = false;
	if (*rv == 0) {
		log->spare_fd = fd;
	}
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
	if (*rv != 0) {
		(void)close(fd);
	} else {
		set_full(log, false);
	}
	return true;
}

static int remove_oldest(struct log *log) ON_LOG_WRITER
{
	struct segment *segment = log->segments.oldest;
	int rv;

	/* Save `oldest` first, or recovery would report a lost segment. */
	log->synced.oldest = segment->number + 1;
	rv = save_synced(log, true);
	if (rv != 0) {
		return rv;
	}
	if (!recycle(log, segment, &rv)) {
		rv = log->io->unlink(segment->path) == 0 ? 0 : -errno;
		(void)atomic_fetch_sub(&log->disk_bytes, segment->size);
	}
	if (rv == 0) {
		/* Sync each removal: a gap would look like corruption. */
		rv = segment_sync_dir(log->io, log->dir);
	}
	if (check_io(log, segment->path, rv) != 0) {
		return rv;
	}
	log->segments.oldest = segment->next;
	segment_unref(segment);
	return 0;
}

/* Removes or recycles the segments that hold only compacted entries. */
static int remove_compacted(struct log *log) ON_LOG_WRITER
{
	bool retain = false;
	int rv = 0;

	while (rv == 0 && !retain && is_compacted(log, log->segments.oldest)) {
		retain = should_retain_oldest(log);
		rv = retain ? 0 : remove_oldest(log);
	}
	set_spare_flag(log, &log->retaining, retain);
	return rv;
}

/*
 * Waits for a spare and takes it. On a full disk, recycling the oldest segment
 * may be the only way to get one, so compactions that are queued after the
 * current entries are carried out first.
 */
static int take_spare(struct log *log, int *fd) ON_LOG_WRITER
{
	int rv = 0;

	mutex_lock(&log->lock);
	while (rv == 0 && log->spare_fd < 0 && !atomic_load(&log->stopping)) {
		log->compacted = pending_compaction(log);
		if (!is_compacted(log, log->segments.oldest)) {
			cond_wait(&log->spare_cond, &log->lock);
			continue;
		}
		mutex_unlock(&log->lock);
		rv = remove_compacted(log);
		mutex_lock(&log->lock);
	}
	if (rv == 0 && log->spare_fd < 0) {
		rv = -ECANCELED;
	} else if (rv == 0) {
		*fd = log->spare_fd;
		log->spare_fd = -1;
		log->renaming = true;
	}
	mutex_unlock(&log->lock);
	return rv;
}

/*
 * Continues the log in a new segment. The new file must be durable under its
 * name before the CLOSE record refers to it; see recover.c.
 */
static int switch_segment(struct log *log, uint64_t next_index) ON_LOG_WRITER
{
	struct segment_record close_record = {.kind = SEGMENT_CLOSE};
	struct segment_header header = {
		.number = log->segments.current->number + 1,
		.epoch = segment_random_epoch(),
		.first_index = next_index,
	};
	char path[LOG_PATH_MAX];
	int fd = -1;
	int rv = sync_current(log);

	if (rv == 0) {
		rv = take_spare(log, &fd);
	}
	if (rv != 0) {
		return rv;
	}
	segment_path(log->dir, header.number, path);
	rv = segment_install(log->io, fd, &header, log->spare_path, log->dir);
	set_spare_flag(log, &log->renaming, false);
	if (check_io(log, path, rv) == 0) {
		close_record.term = header.epoch;
		rv = stage(log, &close_record);
	}
	if (rv == 0) {
		rv = sync_current(log);
	}
	if (rv != 0) {
		(void)close(fd);
		return rv;
	}
	/* disk_bytes already includes the file, as the spare. */
	segment_list_add(&log->segments, log->dir, &header, fd,
			 (uint32_t)log->segment_bytes);
	log->position = SEGMENT_HEADER;
	log->group_start = SEGMENT_HEADER;
	log->staged_at = SEGMENT_HEADER;
	return 0;
}

/* Starts a new segment if a record of this size does not fit. */
static int ensure_fits(struct log *log, size_t size,
		       uint64_t next_index) ON_LOG_WRITER
{
	if (log->position + size + LOG_TRAILER_BYTES <=
	    log->segments.current->size) {
		return 0;
	}
	CHECK(SEGMENT_HEADER + size + LOG_TRAILER_BYTES <= log->segment_bytes);
	return switch_segment(log, next_index);
}

/* ---- Groups ----------------------------------------------------------- */

/* Where an entry of the group was written. */
struct location {
	struct entry *entry;
	struct segment *segment;
	uint32_t offset;
};

struct group {
	struct location *locations;
	size_t n;
	size_t size;
	size_t bytes;
	uint64_t job;  /* Job number of the last append. */
	uint64_t last; /* Last index of the last append. */
	uint64_t compacted;
};

static int write_entry(struct log *log, struct group *group,
		       struct entry *entry) ON_LOG_WRITER
{
	struct segment_record record = {
		.kind = (enum segment_kind)entry->type,
		.index = entry->index,
		.term = entry->term,
		.data = entry->data,
		.len = entry->len,
	};
	uint32_t offset;
	int rv;

	rv = ensure_fits(log, segment_record_size(entry->len), entry->index);
	if (rv != 0) {
		return rv;
	}
	offset = log->position;
	rv = stage(log, &record);
	if (rv != 0) {
		return rv;
	}
	segment_list_add_entry(&log->segments, entry->index);
	check_grow((void **)&group->locations, group->n, &group->size,
		   sizeof(*group->locations));
	group->locations[group->n++] =
		(struct location){entry, log->segments.current, offset};
	return 0;
}

static int write_base(struct log *log, uint64_t index) ON_LOG_WRITER
{
	struct segment_record record = {.kind = SEGMENT_BASE, .index = index};
	int rv = ensure_fits(log, SEGMENT_RECORD_HEADER, index);

	return rv == 0 ? stage(log, &record) : rv;
}

static int write_work(struct log *log, struct group *group,
		      const struct work *work) ON_LOG_WRITER
{
	int rv = 0;

	if (work->job == 0) {
		group->compacted = work->index;
		return work->empties ? write_base(log, work->index + 1) : 0;
	}
	for (size_t i = 0; rv == 0 && i < work->n; i++) {
		rv = write_entry(log, group, work->entries[i]);
	}
	group->job = work->job;
	group->last = work->entries[work->n - 1]->index;
	group->bytes += work->bytes;
	return rv;
}

/* Points the slots of the group's entries at their records on disk. */
static void update_index(struct log *log, const struct group *group)
{
	mutex_lock(&log->lock);
	for (size_t i = 0; i < group->n; i++) {
		const struct location *location = &group->locations[i];
		uint64_t index = location->entry->index;
		struct slot *slot = log_index_find(&log->index, index);

		/* The entry may have been replaced or compacted meanwhile. */
		if (slot != NULL && slot->offset == 0 &&
		    slot->at.entry == location->entry) {
			slot->at.segment = segment_ref(location->segment);
			slot->offset = location->offset;
		}
	}
	mutex_unlock(&log->lock);
}

/* Calls durable_cb, unless any thread has failed the log. */
static void report_durable(struct log *log, const struct group *group)
{
	mutex_lock(&log->callback_lock);
	if (group->job != 0 && !log->failed) {
		log->config.durable_cb(log->config.ctx, group->job,
				       group->last);
	}
	mutex_unlock(&log->callback_lock);
}

void log_free_work(struct work *list)
{
	struct work *work;

	while ((work = list) != NULL) {
		list = work->next;
		for (size_t i = 0; i < work->n; i++) {
			entry_unref(work->entries[i]);
		}
		free(work);
	}
}

/* Performs one group commit for all requests of the batch. */
static int write_group(struct log *log) ON_LOG_WRITER
{
	const struct segment *before = log->segments.current;
	struct group group = {0};
	struct work *work;
	int rv = 0;

	for (work = log->batch; rv == 0 && work != NULL; work = work->next) {
		rv = write_work(log, &group, work);
	}
	if (rv == 0) {
		rv = sync_current(log);
	}
	if (rv == 0) {
		update_index(log, &group);
		(void)atomic_fetch_sub(&log->queued_bytes, group.bytes);
		report_durable(log, &group);
		if (group.compacted != 0) {
			log->compacted = group.compacted;
		}
		/* After a switch, a retained segment can be recycled. */
		if (group.compacted != 0 || log->segments.current != before) {
			rv = remove_compacted(log);
		}
		if (log->config.after_durable_cb != NULL) {
			log->config.after_durable_cb(log->config.ctx);
		}
		log_free_work(log->batch);
		log->batch = NULL;
	}
	free(group.locations);
	return rv;
}

/* ---- Threads ---------------------------------------------------------- */

/* Appends a MARK, which shows recovery that the last group was synced. */
static int write_mark(struct log *log) ON_LOG_WRITER
{
	struct segment_record record = {.kind = SEGMENT_MARK};
	int rv;

	/* Start the writeback that the kernel would delay by 30 seconds. */
	if (log->synced_fd >= 0) {
		(void)sync_file_range(log->synced_fd, 0, 0,
				      SYNC_FILE_RANGE_WRITE);
	}
	rv = stage(log, &record);
	return rv == 0 ? sync_current(log) : rv;
}

/* Moves the queued requests to the batch. Requires `lock`. */
static void take_queue(struct log *log) ON_LOG_WRITER
{
	log->batch = log->queue;
	log->queue = NULL;
	log->queue_end = &log->queue;
}

/* Returns whether the writer thread has work now. Requires `lock`. */
static bool is_work_due(const struct log *log)
{
	return log->queue != NULL || log->write_ended ||
	       atomic_load(&log->stopping) ||
	       (log->mark_ms != 0 && log->mark_ms <= clock_ms());
}

/* Gives up the role of the writer, whose last result was `rv`. */
static void end_writing(struct log *log, int rv) ON_LOG_WRITER
{
	const bool ended = rv != 0 || has_failed(log);

	mutex_lock(&log->lock);
	log->writing = false;
	log->write_ended = ended;
	log->mark_ms = log->marked ? 0 : clock_ms() + IDLE_MS;
	if (is_work_due(log) || (log->mark_ms != 0 && !log->awaits_mark)) {
		cond_signal(&log->work_cond);
	}
	mutex_unlock(&log->lock);
}

bool log_borrow(struct log *log)
{
	bool borrowed;

	mutex_lock(&log->lock);
	borrowed = !log->writing && !is_work_due(log);
	log->writing = log->writing || borrowed;
	mutex_unlock(&log->lock);
	return borrowed;
}

void log_run_borrowed(struct log *log)
{
	const struct thread_role *role = thread_role();

	thread_become_log_writer();
	mutex_lock(&log->lock);
	take_queue(log);
	mutex_unlock(&log->lock);
	end_writing(log, log->batch == NULL ? 0 : write_group(log));
	thread_set_role(role);
}

enum writer_task { WRITE_GROUP, WRITE_MARK, STOP, ABORT };

/* Waits until there is work, and takes the role of the writer. */
static enum writer_task next_task(struct log *log) ON_LOG_WRITER
{
	enum writer_task task;

	mutex_lock(&log->lock);
	while (log->writing || !is_work_due(log)) {
		log->awaits_mark = log->mark_ms > clock_ms();
		if (log->awaits_mark) {
			(void)cond_wait_until(&log->work_cond, &log->lock,
					      log->mark_ms);
		} else if (log->writing || log->mark_ms == 0) {
			cond_wait(&log->work_cond, &log->lock);
		}
	}
	log->writing = true;
	if (log->write_ended) {
		task = ABORT;
	} else if (log->queue != NULL) {
		take_queue(log);
		task = WRITE_GROUP;
	} else {
		task = log->marked ? STOP : WRITE_MARK;
	}
	mutex_unlock(&log->lock);
	return task;
}

static void *writer_main(void *arg)
{
	struct log *log = arg;
	enum writer_task task;

	thread_become_log_writer();
	/* If recovery left no room for a MARK, act as if one were written. */
	log->marked =
		log->position + LOG_TRAILER_BYTES > log->segments.current->size;
	end_writing(log, 0);
	while ((task = next_task(log)) == WRITE_GROUP || task == WRITE_MARK) {
		end_writing(log, task == WRITE_GROUP ? write_group(log)
						     : write_mark(log));
	}
	if (task == STOP && !has_failed(log)) {
		(void)save_synced(log, true); /* It reports its own error. */
	}
	return NULL;
}

/* Creates a spare. The caller handles errors. */
static int create_spare(struct log *log)
{
	int fd;
	int rv;

	if (!has_space_for_spare(log)) {
		return -ENOSPC;
	}
	rv = segment_create_zeroed(log->io, log->spare_tmp_path,
				   log->segment_bytes, &log->stopping, &fd);
	if (rv != 0) {
		return rv;
	}
	if (log->io->rename(log->spare_tmp_path, log->spare_path) != 0) {
		rv = -errno;
	} else {
		rv = segment_sync_dir(log->io, log->dir);
	}
	if (rv != 0) {
		(void)close(fd);
		return rv;
	}
	(void)atomic_fetch_add(&log->disk_bytes, log->segment_bytes);
	mutex_lock(&log->lock);
	log->spare_fd = fd;
	mutex_unlock(&log->lock);
	set_full(log, false);
	return 0;
}

/* Waits until a spare is needed. Returns false if the log is closing. */
static bool wait_until_spare_needed(struct log *log)
{
	bool needed;

	mutex_lock(&log->lock);
	while (!atomic_load(&log->stopping) &&
	       (log->spare_fd >= 0 || log->renaming || log->retaining)) {
		cond_wait(&log->spare_cond, &log->lock);
	}
	needed = !atomic_load(&log->stopping);
	log->preparing = needed;
	mutex_unlock(&log->lock);
	return needed;
}

static void *preparer_main(void *arg)
{
	struct log *log = arg;
	int rv = 0;

	while (rv == 0 && wait_until_spare_needed(log)) {
		rv = create_spare(log);
		set_spare_flag(log, &log->preparing, false);
		if (disk_is_full(rv)) {
			rv = wait_for_space(log);
		}
	}
	if (rv != -ECANCELED) {
		(void)check_io(log, log->spare_tmp_path, rv);
	}
	return NULL;
}

int log_writer_start(struct log *log)
{
	int rv;

	log->writing = true; /* Until the thread has started. */
	rv = thread_start(&log->writer, "log-writer", writer_main, log);
	log->writer_started = rv == 0;
	if (rv == 0) {
		rv = thread_start(&log->preparer, "log-preparer", preparer_main,
				  log);
		log->preparer_started = rv == 0;
	}
	return rv;
}

void log_writer_stop(struct log *log)
{
	mutex_lock(&log->lock);
	atomic_store(&log->stopping, true);
	cond_broadcast(&log->work_cond);
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
	if (log->writer_started) {
		(void)pthread_join(log->writer, NULL);
	}
	if (log->preparer_started) {
		(void)pthread_join(log->preparer, NULL);
	}
}
