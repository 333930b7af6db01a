/*
 * Writing the log.
 *
 *   writer     takes all that is queued; records into the staging buffer, the
 *              buffer into the segment; one sync; then the index, durable_cb,
 *              and what may be forgotten
 *              nothing to do for LOG_IDLE_MS: a marker, synced, once
 *   preparer   keeps one segment ready ahead of need, unless one that was
 *              forgotten is to be written again; finds out early that the disk
 *              is full, and when it is no longer
 *
 * The writer never writes behind what it has not synced, but for the group
 * under way: recover.c rests on that. A write that finds no room waits and is
 * tried again; any other error, and each of a sync, ends the log. After each
 * sync the writer records the new end of the log in the file of synced.h.
 *
 * Thread: writer, and preparer where a function says so.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/file.h"
#include "cluster/log/log_i.h"
#include "store/base/check.h"
#include "store/base/disk.h"

static int switch_segment(struct log *log, uint64_t next_index) ON_LOG_WRITER;
static int forget(struct log *log) ON_LOG_WRITER;

/* ---- Errors ----------------------------------------------------------- */

/* Thread: writer, preparer, or who reads. */
void log_die(struct log *log, const struct err *err)
{
	mutex_lock(&log->full_lock);
	if (!log->failed) {
		log->failed = true;
		log->config.fault_cb(log->config.ctx, err);
	}
	mutex_unlock(&log->full_lock);
}

/* Thread: writer or preparer. */
static void die(struct log *log, const char *path, int rv)
{
	struct err err;

	err_set(&err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	log_die(log, &err);
}

static bool is_dead(struct log *log)
{
	bool failed;

	mutex_lock(&log->full_lock);
	failed = log->failed;
	mutex_unlock(&log->full_lock);
	return failed;
}

/* Thread: writer or preparer. */
static void set_full(struct log *log, bool full)
{
	mutex_lock(&log->full_lock);
	if (log->full != full) {
		log->full = full;
		log->config.full_cb(log->config.ctx, full);
	}
	mutex_unlock(&log->full_lock);
}

/*
 * Waits a moment for room. Errors: -ECANCELED the log is being closed.
 * Thread: writer or preparer.
 */
static int wait_for_room(struct log *log)
{
	uint64_t deadline_ms = clock_ms() + LOG_RETRY_MS;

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
 * An attempt that fails takes all room first, for a moment in which the
 * database may need some. Thread: writer or preparer.
 */
static bool has_room_for_spare(const struct log *log)
{
	uint64_t free_bytes;

	return disk_free_bytes(log->dir, &free_bytes) != 0 ||
	       free_bytes >= log->segment_bytes + LOG_LEFT_FREE_BYTES;
}

/* ---- The synced extent ------------------------------------------------ */

static int save_synced(struct log *log, bool durably) ON_LOG_WRITER;

/*
 * On a full copy-on-write file system even this overwrite can fail, and the
 * writer must go on to free segments. An outdated `oldest` would then be a
 * false alarm, so the file is removed until the next start.
 * Errors: the log is dead.
 */
static int save_synced(struct log *log, bool durably)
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
	if (rv != 0) {
		die(log, path, rv);
	}
	return rv;
}

/* ---- Records ---------------------------------------------------------- */

/* The staged bytes into the segment. Errors: -ECANCELED, or the log is dead. */
static int write_staged(struct log *log) ON_LOG_WRITER;

static int write_staged(struct log *log)
{
	bool waited = false;
	int rv;

	do {
		rv = segment_write(log->io, log->current->fd, log->staging,
				   log->staged, log->staged_at);
		waited = waited || disk_is_full(rv);
	} while (disk_is_full(rv) && (rv = wait_for_room(log)) == 0);
	if (rv != 0) {
		if (rv != -ECANCELED) {
			die(log, log->current->path, rv);
		}
		return rv;
	}
	if (waited) {
		set_full(log, false);
	}
	log->staged_at += log->staged;
	log->staged = 0;
	return 0;
}

static int sync_current(struct log *log) ON_LOG_WRITER;

static int sync_current(struct log *log)
{
	int rv = write_staged(log);

	if (rv != 0) {
		return rv;
	}
	if (log->io->fdatasync(log->current->fd) != 0) {
		rv = -errno;
		die(log, log->current->path, rv);
		return rv;
	}
	log->group = log->position;
	log->synced.segment = log->current->number;
	log->synced.epoch = log->current->epoch;
	log->synced.position = log->position;
	if (!log->marked) { /* Losing a marker loses no entry. */
		log->synced.end = log->position;
	}
	return save_synced(log, false);
}

static int stage(struct log *log,
		 const struct segment_record *record) ON_LOG_WRITER;

/* There is room for it in the segment. */
static int stage(struct log *log, const struct segment_record *record)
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
	placed.group = log->group;
	segment_encode_record(&placed, log->current->epoch, log->position,
			      log->staging + log->staged);
	log->staged += (uint32_t)size;
	log->position += (uint32_t)size;
	log->marked = record->kind == SEGMENT_MARK;
	return 0;
}

/* Begins a new segment if a record of this size does not fit. */
static int make_room(struct log *log, size_t size,
		     uint64_t next_index) ON_LOG_WRITER;

static int make_room(struct log *log, size_t size, uint64_t next_index)
{
	if (log->position + size + LOG_RESERVED <= log->current->size) {
		return 0;
	}
	CHECK(SEGMENT_HEADER + size + LOG_RESERVED <= log->segment_bytes);
	return switch_segment(log, next_index);
}

/* ---- Segments --------------------------------------------------------- */

/* What a log_forget() says, unless the log is to begin anew before it. */
static uint64_t find_forgotten(const struct work *work, bool *is_anew)
{
	uint64_t index = 0;

	for (; work != NULL && !*is_anew; work = work->next) {
		*is_anew = work->base;
		if (work->job == 0 && !work->base && work->index > index) {
			index = work->index;
		}
	}
	return index;
}

static bool is_forgotten(const struct log *log,
			 const struct segment *segment) ON_LOG_WRITER;

static bool is_forgotten(const struct log *log, const struct segment *segment)
{
	return segment != log->current && segment->last_index <= log->forgotten;
}

/* Of all that was told, is under way or queued. The lock is held. */
static uint64_t forgotten_early(const struct log *log) ON_LOG_WRITER;

static uint64_t forgotten_early(const struct log *log)
{
	bool is_anew = false;
	uint64_t taken = find_forgotten(log->taken, &is_anew);
	uint64_t queued = find_forgotten(log->queue, &is_anew);
	uint64_t early = taken > queued ? taken : queued;

	return early > log->forgotten ? early : log->forgotten;
}

static int take_spare(struct log *log, int *fd, uint32_t *size) ON_LOG_WRITER;

/*
 * On a full disk there may never be another segment but the oldest one. So what
 * is to be forgotten behind the entries under way goes before them.
 * Errors: -ECANCELED, or the log is dead.
 */
static int take_spare(struct log *log, int *fd, uint32_t *size)
{
	int rv = 0;

	mutex_lock(&log->lock);
	while (rv == 0 && log->spare_fd < 0 && !atomic_load(&log->stopping)) {
		log->forgotten = forgotten_early(log);
		if (!is_forgotten(log, log->oldest)) {
			cond_wait(&log->spare_cond, &log->lock);
			continue;
		}
		mutex_unlock(&log->lock);
		rv = forget(log);
		mutex_lock(&log->lock);
	}
	if (rv == 0 && log->spare_fd < 0) {
		rv = -ECANCELED;
	} else if (rv == 0) {
		*fd = log->spare_fd;
		*size = log->spare_size;
		log->spare_fd = -1;
		log->renaming = true;
	}
	mutex_unlock(&log->lock);
	return rv;
}

/* The name "spare" is free for the next one. */
static void done_renaming(struct log *log)
{
	mutex_lock(&log->lock);
	log->renaming = false;
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
}

/* The spare becomes a segment with a name and a header, durably. */
static int name_spare(struct log *log, int fd,
		      const struct segment_header *header, const char *path)
{
	uint8_t *block = check_malloc(SEGMENT_HEADER);
	int rv;

	segment_encode_header(header, block);
	rv = segment_write(log->io, fd, block, SEGMENT_HEADER, 0);
	free(block);
	if (rv == 0 && log->io->fdatasync(fd) != 0) {
		rv = -errno;
	}
	if (rv == 0 && log->io->rename(log->spare_path, path) != 0) {
		rv = -errno;
	}
	return rv == 0 ? segment_sync_dir(log->io, log->dir) : rv;
}

/* See recover.c for the order. */
static int switch_segment(struct log *log, uint64_t next_index)
{
	struct segment_record close_record = {.kind = SEGMENT_CLOSE};
	struct segment_header header = {
		.number = log->current->number + 1,
		.epoch = log_random_epoch(),
		.first_index = next_index,
	};
	char path[LOG_PATH_MAX];
	uint32_t size = 0;
	int fd = -1;
	int rv;

	rv = sync_current(log);
	if (rv == 0) {
		rv = take_spare(log, &fd, &size);
	}
	if (rv != 0) {
		return rv;
	}
	segment_path(log->dir, header.number, path);
	rv = name_spare(log, fd, &header, path);
	done_renaming(log);
	if (rv != 0) {
		(void)close(fd);
		die(log, path, rv);
		return rv;
	}
	close_record.term = header.epoch;
	rv = stage(log, &close_record);
	if (rv == 0) {
		rv = sync_current(log);
	}
	if (rv != 0) {
		(void)close(fd);
		return rv;
	}
	(void)log_add_segment(log, header.number, header.epoch, fd, size);
	/* It was counted as the spare already. */
	(void)atomic_fetch_sub(&log->disk_bytes, size);
	log->position = SEGMENT_HEADER;
	log->group = SEGMENT_HEADER;
	log->staged_at = SEGMENT_HEADER;
	return 0;
}

/*
 * Whether the oldest segment, which is forgotten, stays until the spare is in
 * use, to be the next one: that takes no new zeros. One is enough.
 */
static bool may_keep_oldest(struct log *log) ON_LOG_WRITER;

static bool may_keep_oldest(struct log *log)
{
	bool has_spare;

	mutex_lock(&log->lock);
	has_spare = log->spare_fd >= 0;
	mutex_unlock(&log->lock);
	return has_spare && log->oldest->size == log->segment_bytes &&
	       !is_forgotten(log, log->oldest->next) && has_room_for_spare(log);
}

/* The preparer makes none meanwhile. */
static void set_keeping(struct log *log, bool keeping)
{
	mutex_lock(&log->lock);
	log->keeping = keeping;
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
}

/* As the spare, if there is none and nobody reads it any more. */
static bool recycle(struct log *log, struct segment *segment, int *rv)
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
		log->spare_size = segment->size;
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

static int remove_oldest(struct log *log) ON_LOG_WRITER;

static int remove_oldest(struct log *log)
{
	struct segment *segment = log->oldest;
	int rv;

	/* Recovery takes an unannounced removal for a lost segment. */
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
		/* Before the next one goes: a gap would look like damage. */
		rv = segment_sync_dir(log->io, log->dir);
	}
	if (rv != 0) {
		die(log, segment->path, rv);
		return rv;
	}
	log->oldest = segment->next;
	segment_unref(segment);
	return 0;
}

static int forget(struct log *log)
{
	bool keeps = false;
	int rv = 0;

	while (rv == 0 && !keeps && is_forgotten(log, log->oldest)) {
		keeps = may_keep_oldest(log);
		rv = keeps ? 0 : remove_oldest(log);
	}
	set_keeping(log, keeps);
	return rv;
}

/* ---- Groups ----------------------------------------------------------- */

/* Where an entry of the group went. */
struct place {
	struct entry *entry;
	struct segment *segment;
	uint32_t offset;
};

struct group {
	struct place *places;
	size_t n;
	size_t size;
	size_t bytes;
	uint64_t job;  /* The highest, and */
	uint64_t last; /* the last index of that append. */
	uint64_t forgotten;
};

static int write_entry(struct log *log, struct group *group,
		       struct entry *entry) ON_LOG_WRITER;

static int write_entry(struct log *log, struct group *group,
		       struct entry *entry)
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

	rv = make_room(log, segment_record_size(entry->len), entry->index);
	if (rv != 0) {
		return rv;
	}
	offset = log->position;
	rv = stage(log, &record);
	if (rv != 0) {
		return rv;
	}
	log_note_written(log, entry->index);
	if (group->n == group->size) {
		group->size = group->size * 2 + 64;
		group->places = check_realloc(
			group->places, group->size * sizeof(*group->places));
	}
	group->places[group->n++] = (struct place){entry, log->current, offset};
	return 0;
}

static int write_base(struct log *log, uint64_t index) ON_LOG_WRITER;

static int write_base(struct log *log, uint64_t index)
{
	struct segment_record record = {
		.kind = SEGMENT_BASE,
		.index = index,
	};
	int rv = make_room(log, SEGMENT_RECORD_HEADER, index);

	return rv == 0 ? stage(log, &record) : rv;
}

static int write_work(struct log *log, struct group *group,
		      const struct work *work) ON_LOG_WRITER;

static int write_work(struct log *log, struct group *group,
		      const struct work *work)
{
	size_t i;
	int rv = 0;

	if (work->job == 0) {
		group->forgotten = work->index;
		return work->base ? write_base(log, work->index + 1) : 0;
	}
	for (i = 0; rv == 0 && i < work->n; i++) {
		rv = write_entry(log, group, work->entries[i]);
	}
	group->job = work->job;
	group->last = work->entries[work->n - 1]->index;
	group->bytes += work->bytes;
	return rv;
}

/* From now on they are read from the segments. */
static void update_index(struct log *log, const struct group *group)
{
	size_t i;

	mutex_lock(&log->lock);
	for (i = 0; i < group->n; i++) {
		const struct place *place = &group->places[i];
		uint64_t index = place->entry->index;
		struct slot *slot = log_slot(log, index);

		/* It may have been replaced or forgotten since. */
		if (index >= log->first && index < log_end(log) &&
		    slot->offset == 0 && slot->at.entry == place->entry) {
			slot->at.segment = segment_ref(place->segment);
			slot->offset = place->offset;
		}
	}
	mutex_unlock(&log->lock);
}

/* Not after the log has failed, for whatever reason. */
static void report(struct log *log, const struct group *group)
{
	mutex_lock(&log->full_lock);
	if (group->job != 0 && !log->failed) {
		log->config.durable_cb(log->config.ctx, group->job,
				       group->last);
	}
	mutex_unlock(&log->full_lock);
}

static void free_taken(struct log *log) ON_LOG_WRITER;

static void free_taken(struct log *log)
{
	struct work *work;
	size_t i;

	while ((work = log->taken) != NULL) {
		log->taken = work->next;
		for (i = 0; i < work->n; i++) {
			entry_unref(work->entries[i]);
		}
		free(work);
	}
}

/* Everything taken: written, synced, told. */
static int write_group(struct log *log) ON_LOG_WRITER;

static int write_group(struct log *log)
{
	const struct segment *before = log->current;
	struct group group = {0};
	struct work *work;
	int rv = 0;

	for (work = log->taken; rv == 0 && work != NULL; work = work->next) {
		rv = write_work(log, &group, work);
	}
	if (rv == 0) {
		rv = sync_current(log);
	}
	if (rv == 0) {
		update_index(log, &group);
		(void)atomic_fetch_sub(&log->queued_bytes, group.bytes);
		report(log, &group);
		if (log->config.told_cb != NULL) {
			log->config.told_cb(log->config.ctx);
		}
		free_taken(log);
		if (group.forgotten != 0) {
			log->forgotten = group.forgotten;
		}
		/* The spare may be in use: what was kept is the next one. */
		if (group.forgotten != 0 || log->current != before) {
			rv = forget(log);
		}
	}
	free(group.places);
	return rv;
}

/* ---- Threads ---------------------------------------------------------- */

/* What is synced is known from a record behind it. */
static int write_marker(struct log *log) ON_LOG_WRITER;

static int write_marker(struct log *log)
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

enum writer_task { WRITE_GROUP, WRITE_MARKER, END };

/* Waits for something to do, and takes it. */
static enum writer_task next_task(struct log *log) ON_LOG_WRITER;

static enum writer_task next_task(struct log *log)
{
	uint64_t deadline_ms = clock_ms() + LOG_IDLE_MS;
	enum writer_task task = WRITE_GROUP;
	int rv = 0;

	mutex_lock(&log->lock);
	while (log->queue == NULL && !atomic_load(&log->stopping) && rv == 0) {
		if (log->marked) {
			cond_wait(&log->work_cond, &log->lock);
		} else {
			rv = cond_wait_until(&log->work_cond, &log->lock,
					     deadline_ms);
		}
	}
	if (log->queue != NULL) {
		log->taken = log->queue;
		log->queue = NULL;
		log->queue_end = &log->queue;
	} else if (!log->marked) {
		task = WRITE_MARKER;
	} else {
		task = END;
	}
	mutex_unlock(&log->lock);
	return task;
}

static void *writer_main(void *arg)
{
	struct log *log = arg;
	enum writer_task task;
	int rv = 0;

	thread_become_log_writer();
	/* A segment that recovery left without any room for a marker. */
	log->marked = log->position + LOG_RESERVED > log->current->size;
	while (rv == 0 && !is_dead(log)) {
		task = next_task(log);
		if (task == END) {
			break;
		}
		rv = task == WRITE_GROUP ? write_group(log) : write_marker(log);
	}
	if (rv == 0 && !is_dead(log)) {
		(void)save_synced(log, true); /* It reports its own error. */
	}
	return NULL;
}

/* Thread: preparer. Errors: -ECANCELED, -ENOSPC... */
static int prepare(struct log *log)
{
	int fd;
	int rv;

	if (!has_room_for_spare(log)) {
		return -ENOSPC;
	}
	rv = segment_make_zeros(log->io, log->spare_tmp_path,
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
	log->spare_size = (uint32_t)log->segment_bytes;
	mutex_unlock(&log->lock);
	set_full(log, false);
	return 0;
}

/* Thread: preparer. False: the log is being closed. */
static bool wait_until_wanted(struct log *log)
{
	bool wanted;

	mutex_lock(&log->lock);
	while (!atomic_load(&log->stopping) &&
	       (log->spare_fd >= 0 || log->renaming || log->keeping)) {
		cond_wait(&log->spare_cond, &log->lock);
	}
	wanted = !atomic_load(&log->stopping);
	log->preparing = wanted;
	mutex_unlock(&log->lock);
	return wanted;
}

static void done_preparing(struct log *log)
{
	mutex_lock(&log->lock);
	log->preparing = false;
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
}

static void *preparer_main(void *arg)
{
	struct log *log = arg;
	int rv = 0;

	while (rv == 0 && wait_until_wanted(log)) {
		rv = prepare(log);
		done_preparing(log);
		if (disk_is_full(rv)) {
			rv = wait_for_room(log);
		}
	}
	if (rv != 0 && rv != -ECANCELED) {
		die(log, log->spare_tmp_path, rv);
	}
	return NULL;
}

int log_start_threads(struct log *log)
{
	int rv;

	rv = thread_start(&log->writer, "log-writer", writer_main, log);
	log->writer_runs = rv == 0;
	if (rv == 0) {
		rv = thread_start(&log->preparer, "log-preparer", preparer_main,
				  log);
		log->preparer_runs = rv == 0;
	}
	return rv;
}

void log_stop_threads(struct log *log)
{
	mutex_lock(&log->lock);
	atomic_store(&log->stopping, true);
	cond_broadcast(&log->work_cond);
	cond_broadcast(&log->spare_cond);
	mutex_unlock(&log->lock);
	if (log->writer_runs) {
		(void)pthread_join(log->writer, NULL);
	}
	if (log->preparer_runs) {
		(void)pthread_join(log->preparer, NULL);
	}
}
