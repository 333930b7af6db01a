/*
 * The replicated log: its calls, and the index of what it holds.
 *
 *   log_append()   into the index at once (the entry itself until it is
 *                  written), and into the queue of the writer (writer.c)
 *   log_read()     from the queue's entries, or from the segment by the index
 *   log_open()     recover.c fills the index
 *
 * Thread: see log.h. `lock` is held for moments only, never over disk work.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/file.h"
#include "cluster/log/log_i.h"
#include "store/base/check.h"
#include "store/base/random.h"

enum { RING_SIZE_MIN = 1024 };

/* ---- Index ------------------------------------------------------------ */

struct slot *log_slot(const struct log *log, uint64_t index)
{
	return &log->ring[index & (log->ring_size - 1)];
}

uint64_t log_end(const struct log *log)
{
	return log->first + log->n;
}

static void resize(struct log *log, size_t size)
{
	struct slot *old = log->ring;
	size_t old_size = log->ring_size;
	uint64_t index;

	log->ring = check_malloc(size * sizeof(*log->ring));
	log->ring_size = size;
	for (index = log->first; index < log_end(log); index++) {
		*log_slot(log, index) = old[index & (old_size - 1)];
	}
	free(old);
}

/* Lets go of what a slot holds. */
static void slot_clear(struct slot *slot)
{
	if (slot->offset != 0) {
		segment_unref(slot->at.segment);
	}
}

void log_index_truncate(struct log *log, uint64_t index)
{
	while (log->n > 0 && log_end(log) > index) {
		slot_clear(log_slot(log, log_end(log) - 1));
		log->n--;
	}
}

static void log_index_forget(struct log *log, uint64_t index)
{
	while (log->n > 0 && log->first <= index) {
		slot_clear(log_slot(log, log->first));
		log->first++;
		log->n--;
	}
	if (log->first <= index) {
		log->first = index + 1;
	}
	if (log->ring_size > RING_SIZE_MIN && log->n < log->ring_size / 8) {
		resize(log, log->ring_size / 4);
	}
}

void log_index_push(struct log *log, const struct slot *slot)
{
	if (log->n == log->ring_size) {
		resize(log, log->ring_size * 2);
	}
	log->n++;
	*log_slot(log, log_end(log) - 1) = *slot;
}

/* ---- Segments --------------------------------------------------------- */

struct segment *segment_ref(struct segment *segment)
{
	(void)atomic_fetch_add(&segment->refs, 1);
	return segment;
}

void segment_unref(struct segment *segment)
{
	if (atomic_fetch_sub(&segment->refs, 1) == 1) {
		(void)close(segment->fd); /* It was synced, or is forgotten. */
		free(segment);
	}
}

struct segment *log_add_segment(struct log *log, uint64_t number,
				uint64_t epoch, int fd, uint32_t size)
{
	struct segment *segment = check_calloc(1, sizeof(*segment));

	atomic_init(&segment->refs, 1);
	segment->fd = fd;
	segment->number = number;
	segment->epoch = epoch;
	segment->size = size;
	segment_path(log->dir, number, segment->path);
	if (log->current == NULL) {
		log->oldest = segment;
	} else {
		log->current->next = segment;
	}
	log->current = segment;
	(void)atomic_fetch_add(&log->disk_bytes, size);
	return segment;
}

void log_note_written(struct log *log, uint64_t index)
{
	struct segment *segment;

	/* It replaces what is behind it, wherever that is. */
	for (segment = log->oldest;
	     segment != NULL && index <= log->written_last;
	     segment = segment->next) {
		if (segment->last_index >= index) {
			segment->last_index = index - 1;
		}
	}
	log->current->last_index = index;
	log->written_last = index;
}

uint64_t log_random_epoch(void)
{
	uint64_t epoch = 0;

	while ((uint32_t)epoch == 0) {
		epoch = random_id();
	}
	return epoch;
}

/* ---- Opening and closing ---------------------------------------------- */

static struct log *log_new(const struct log_config *config)
{
	struct log *log = check_calloc(1, sizeof(*log));

	log->config = *config;
	log->io = config->io == NULL ? &log_io_real : config->io;
	log->segment_bytes = config->segment_bytes == 0 ? LOG_SEGMENT_BYTES
							: config->segment_bytes;
	CHECK(log->segment_bytes >= LOG_SEGMENT_BYTES_MIN);
	(void)snprintf(log->dir, sizeof(log->dir), "%s", config->dir);
	log->config.dir = log->dir;
	if (config->synced != NULL) {
		CHECK(snprintf(log->synced_path, LOG_PATH_MAX, "%s",
			       config->synced) < LOG_PATH_MAX);
		log->config.synced = log->synced_path;
	}
	log->synced_fd = -1;
	mutex_init(&log->lock);
	mutex_init(&log->full_lock);
	cond_init(&log->work_cond);
	cond_init(&log->spare_cond);
	log->queue_end = &log->queue;
	log->spare_fd = -1;
	log->ring_size = RING_SIZE_MIN;
	log->ring = check_malloc(RING_SIZE_MIN * sizeof(*log->ring));
	log->first = 1;
	log->staging = check_malloc(LOG_STAGING_BYTES);
	return log;
}

/* Errors: -ENAMETOOLONG, with `err` filled. */
static int prepare(struct log **out, const struct log_config *config,
		   struct err *err)
{
	struct log *log;
	int rv;

	if (strlen(config->dir) + 32 >= LOG_PATH_MAX) {
		err_set(err, ERR_EXIT_USAGE, "%.200s...: path too long",
			config->dir);
		return -ENAMETOOLONG;
	}
	log = log_new(config);
	rv = snprintf(log->spare_path, LOG_PATH_MAX, "%s/spare", config->dir);
	CHECK(rv < LOG_PATH_MAX);
	rv = snprintf(log->spare_tmp_path, LOG_PATH_MAX, "%s/spare.tmp",
		      config->dir);
	CHECK(rv < LOG_PATH_MAX);
	*out = log;
	return 0;
}

int log_open(struct log **out, const struct log_config *config, struct err *err)
{
	struct log *log;
	int rv = prepare(&log, config, err);

	if (rv != 0) {
		return rv;
	}
	rv = log_recover(log, err);
	if (rv == 0) {
		rv = log_start_threads(log);
		if (rv != 0) {
			err_set(err, ERR_EXIT_FAILURE, "log: no thread: %s",
				strerror(-rv));
		}
	}
	if (rv != 0) {
		log_close(log);
		return rv;
	}
	*out = log;
	return 0;
}

static ssize_t keep_pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	(void)fd;
	(void)buf;
	(void)offset;
	return (ssize_t)n;
}

static int keep_fdatasync(int fd)
{
	(void)fd;
	return 0;
}

static int keep_unlink(const char *path)
{
	(void)path;
	return 0;
}

int log_verify(const struct log_config *config, struct log_range *out,
	       struct err *err)
{
	/* What recovery mends, but not on disk. It makes and moves nothing. */
	static const struct log_io keep = {
		.pwrite = keep_pwrite,
		.fdatasync = keep_fdatasync,
		.unlink = keep_unlink,
	};
	const struct log_config read_only = {
		.dir = config->dir,
		.must_exist = true,
		.synced = config->synced,
		.segment_bytes = config->segment_bytes,
		.io = &keep,
	};
	enum entry_type type;
	struct log *log;
	int rv = prepare(&log, &read_only, err);

	if (rv != 0) {
		return rv;
	}
	log->reads_only = true;
	rv = log_recover(log, err);
	if (rv == 0) {
		*out = (struct log_range){log_first(log), log_last(log), 0};
		(void)log_entry_info(log, out->last, &out->last_term, &type);
	}
	log_close(log);
	return rv;
}

static void free_works(struct work *works)
{
	struct work *work;
	size_t i;

	while ((work = works) != NULL) {
		works = work->next;
		for (i = 0; i < work->n; i++) {
			entry_unref(work->entries[i]);
		}
		free(work);
	}
}

void log_close(struct log *log)
{
	struct segment *segment;

	if (log == NULL) {
		return;
	}
	log_stop_threads(log);
	log_index_truncate(log, 0);
	free_works(log->taken); /* Of a log that died, or had no room. */
	free_works(log->queue);
	while ((segment = log->oldest) != NULL) {
		log->oldest = segment->next;
		segment_unref(segment);
	}
	if (log->spare_fd >= 0) {
		(void)close(log->spare_fd);
	}
	if (log->synced_fd >= 0) {
		(void)close(log->synced_fd);
	}
	free(log->staging);
	free(log->ring);
	cond_fini(&log->spare_cond);
	cond_fini(&log->work_cond);
	mutex_fini(&log->full_lock);
	mutex_fini(&log->lock);
	free(log);
}

/* ---- Calls ------------------------------------------------------------ */

uint64_t log_first(const struct log *log)
{
	struct mutex *lock = (struct mutex *)&log->lock;
	uint64_t first;

	mutex_lock(lock);
	first = log->first;
	mutex_unlock(lock);
	return first;
}

uint64_t log_last(const struct log *log)
{
	struct mutex *lock = (struct mutex *)&log->lock;
	uint64_t last;

	mutex_lock(lock);
	last = log_end(log) - 1;
	mutex_unlock(lock);
	return last;
}

size_t log_queued_bytes(const struct log *log)
{
	return atomic_load(&log->queued_bytes);
}

uint64_t log_disk_bytes(const struct log *log)
{
	return atomic_load(&log->disk_bytes);
}

/* The lock is held. */
static void enqueue(struct log *log, struct work *work)
{
	*log->queue_end = work;
	log->queue_end = &work->next;
	(void)atomic_fetch_add(&log->queued_bytes, work->bytes);
	cond_signal(&log->work_cond);
}

uint64_t log_append(struct log *log, struct entry *const *entries, size_t n)
{
	struct work *work =
		check_calloc(1, sizeof(*work) + n * sizeof(struct entry *));
	uint64_t index = entries[0]->index;
	size_t i;

	CHECK(n > 0);
	work->job = ++log->next_job;
	work->n = n;
	mutex_lock(&log->lock);
	if (log->n == 0) {
		CHECK(index >= 1);
		log->first = index;
	}
	CHECK(index >= log->first && index <= log_end(log));
	log_index_truncate(log, index);
	for (i = 0; i < n; i++) {
		struct slot slot = {
			.term = entries[i]->term,
			.at.entry = entries[i],
			.len = entries[i]->len,
			.type = entries[i]->type,
		};

		CHECK(entries[i]->index == log_end(log));
		log_index_push(log, &slot);
		work->entries[i] = entry_ref(entries[i]);
		work->bytes += segment_record_size(entries[i]->len);
	}
	enqueue(log, work);
	mutex_unlock(&log->lock);
	return log->next_job;
}

void log_forget(struct log *log, uint64_t index)
{
	struct work *work;

	mutex_lock(&log->lock);
	if (index >= log->first) {
		work = check_calloc(1, sizeof(*work));
		work->index = index;
		work->base = index >= log_end(log) - 1;
		log_index_forget(log, index);
		enqueue(log, work);
		/* The writer may wait for a segment. */
		cond_broadcast(&log->spare_cond);
	}
	mutex_unlock(&log->lock);
}

void log_reset(struct log *log, uint64_t index)
{
	struct work *work = check_calloc(1, sizeof(*work));

	mutex_lock(&log->lock);
	CHECK(index + 1 >= log->first);
	work->index = index;
	work->base = true;
	log_index_truncate(log, log->first);
	log->first = index + 1;
	enqueue(log, work);
	mutex_unlock(&log->lock);
}

int log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
		   enum entry_type *type)
{
	struct mutex *lock = (struct mutex *)&log->lock;
	const struct slot *slot;
	int rv = -ENOENT;

	mutex_lock(lock);
	if (index >= log->first && index < log_end(log)) {
		slot = log_slot(log, index);
		*term = slot->term;
		*type = slot->type;
		rv = 0;
	}
	mutex_unlock(lock);
	return rv;
}

/*
 * Takes a copy of what is known of an entry, with a reference of its own to
 * the segment, or to the entry itself while that is not written.
 */
static int copy_slot(struct log *log, uint64_t index, struct slot *out)
{
	int rv = -ENOENT;

	mutex_lock(&log->lock);
	if (index >= log->first && index < log_end(log)) {
		*out = *log_slot(log, index);
		if (out->offset != 0) {
			(void)segment_ref(out->at.segment);
		} else {
			(void)entry_ref(out->at.entry);
		}
		rv = 0;
	}
	mutex_unlock(&log->lock);
	return rv;
}

/*
 * It was whole when it was written, or when the log was opened. Who needs it
 * would ask for ever, and the next start refuses the log in any case.
 */
static void die_of(struct log *log, const struct slot *slot, int rv)
{
	const char *path = slot->at.segment->path;
	struct err err;

	if (rv == -EBADMSG) {
		err_set(&err, ERR_EXIT_CORRUPT, "%s: damaged at offset %u",
			path, slot->offset);
	} else {
		err_set(&err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	}
	log_die(log, &err);
}

/* Consumes the slot's reference. */
static int load(struct log *log, uint64_t index, struct slot *slot,
		struct entry **out)
{
	size_t size = segment_record_size(slot->len);
	struct segment *segment = slot->at.segment;
	struct segment_record record;
	uint8_t *buf;
	int rv;

	if (slot->offset == 0) {
		*out = slot->at.entry;
		return 0;
	}
	buf = check_malloc(size);
	rv = file_read(segment->fd, buf, size, slot->offset);
	if (rv == 0) {
		rv = segment_decode_record(buf, size, segment->epoch,
					   slot->offset, &record);
	}
	if (rv == 0 && (record.index != index || record.term != slot->term ||
			record.len != slot->len)) {
		rv = -EBADMSG;
	}
	if (rv == 0) {
		*out = entry_new(slot->type, slot->len);
		(*out)->index = index;
		(*out)->term = slot->term;
		memcpy((*out)->data, record.data, slot->len);
	} else {
		die_of(log, slot, rv);
	}
	free(buf);
	segment_unref(segment);
	return rv;
}

int log_read(struct log *log, uint64_t first, size_t n, size_t max_bytes,
	     struct entry **out, size_t *n_out)
{
	size_t bytes = 0;
	struct slot slot;
	size_t i;
	int rv = -ENOENT;

	for (i = 0; i < n; i++) {
		rv = copy_slot(log, first + i, &slot);
		if (rv != 0) {
			break;
		}
		bytes += slot.len;
		if (i > 0 && bytes > max_bytes) {
			slot_clear(&slot);
			if (slot.offset == 0) {
				entry_unref(slot.at.entry);
			}
			break;
		}
		rv = load(log, first + i, &slot, &out[i]);
		if (rv != 0) {
			break;
		}
	}
	if (rv != 0 && rv != -ENOENT) {
		while (i > 0) {
			entry_unref(out[--i]);
		}
	}
	if (i == 0) {
		return rv;
	}
	*n_out = i;
	return 0;
}
