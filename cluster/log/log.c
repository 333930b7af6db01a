/*
 * The public functions of the Raft log (log.h).
 *
 *    log_open()     recover.c builds the index from the segment files
 *    log_append()   adds entries to the index at once, and queues them for
 *                   writer.c
 *    log_read()     returns a queued entry, or reads it from its segment
 *
 * `lock` is never held during disk I/O.
 */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/log/log_i.h"
#include "store/base/check.h"
#include "store/base/file.h"

/* ---- Opening and closing ---------------------------------------------- */

/* Allocates an empty log. Returns NULL, with `err` filled, for a long path. */
static struct log *log_new(const struct log_config *config, struct err *err)
{
	struct log *log;

	if (strlen(config->dir) + 32 >= LOG_PATH_MAX) {
		err_set(err, ERR_EXIT_USAGE, "%.200s...: path too long",
			config->dir);
		return NULL;
	}
	log = check_calloc(1, sizeof(*log));
	log->config = *config;
	log->io = config->io == NULL ? &log_io_real : config->io;
	log->segment_bytes = config->segment_bytes == 0 ? LOG_SEGMENT_BYTES
							: config->segment_bytes;
	CHECK(log->segment_bytes >= LOG_SEGMENT_BYTES_MIN);
	(void)snprintf(log->dir, sizeof(log->dir), "%s", config->dir);
	log->config.dir = log->dir;
	CHECK(snprintf(log->spare_path, LOG_PATH_MAX, "%s/spare", config->dir) <
	      LOG_PATH_MAX);
	CHECK(snprintf(log->spare_tmp_path, LOG_PATH_MAX, "%s/spare.tmp",
		       config->dir) < LOG_PATH_MAX);
	if (config->synced != NULL) {
		CHECK(snprintf(log->synced_path, LOG_PATH_MAX, "%s",
			       config->synced) < LOG_PATH_MAX);
		log->config.synced = log->synced_path;
	}
	log->synced_fd = -1;
	mutex_init(&log->lock);
	mutex_init(&log->callback_lock);
	cond_init(&log->work_cond);
	cond_init(&log->spare_cond);
	log->queue_end = &log->queue;
	log->spare_fd = -1;
	log_index_init(&log->index);
	log->staging = check_malloc(LOG_STAGING_BYTES);
	return log;
}

int log_open(struct log **out, const struct log_config *config, struct err *err)
{
	struct log *log = log_new(config, err);
	int rv;

	if (log == NULL) {
		return -ENAMETOOLONG;
	}
	rv = log_recover(log, err);
	if (rv == 0) {
		rv = log_writer_start(log);
		if (rv != 0) {
			err_set(err, ERR_EXIT_FAILURE,
				"log: cannot start a thread: %s",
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

int log_create(const struct log_config *config, struct err *err)
{
	struct log *log = log_new(config, err);
	int rv = log == NULL ? -ENAMETOOLONG : log_recover(log, err);

	log_close(log);
	return rv;
}

static ssize_t noop_pwrite(int, const void *, size_t n, off_t)
{
	return (ssize_t)n;
}

static int noop_fdatasync(int)
{
	return 0;
}

static int noop_unlink(const char *)
{
	return 0;
}

/* A read-only log needs no callback, because log_read() returns the error. */
static void noop_fault_cb(void *, const struct err *)
{
}

int log_open_read_only(struct log **out, const struct log_config *config,
		       struct err *err)
{
	/*
	 * These turn the repairs of recovery into no-ops. fallocate and rename
	 * are left out, because recovery calls them only to create a new log.
	 */
	static const struct log_io noop_io = {
		.pwrite = noop_pwrite,
		.fdatasync = noop_fdatasync,
		.unlink = noop_unlink,
	};
	const struct log_config read_only = {
		.dir = config->dir,
		.must_exist = true,
		.synced = config->synced,
		.segment_bytes = config->segment_bytes,
		.io = &noop_io,
		.fault_cb = noop_fault_cb,
	};

	*out = log_new(&read_only, err);
	if (*out == NULL) {
		return -ENAMETOOLONG;
	}
	(*out)->read_only = true;
	return log_recover(*out, err);
}

void log_close(struct log *log)
{
	struct segment *segment;

	if (log == NULL) {
		return;
	}
	log_writer_stop(log);
	log_index_fini(&log->index);
	/* Requests remain if the log has failed or the disk is full. */
	log_free_work(log->batch);
	log_free_work(log->queue);
	while ((segment = log->segments.oldest) != NULL) {
		log->segments.oldest = segment->next;
		segment_unref(segment);
	}
	if (log->spare_fd >= 0) {
		(void)close(log->spare_fd);
	}
	if (log->synced_fd >= 0) {
		(void)close(log->synced_fd);
	}
	free(log->staging);
	cond_fini(&log->spare_cond);
	cond_fini(&log->work_cond);
	mutex_fini(&log->callback_lock);
	mutex_fini(&log->lock);
	free(log);
}

/* ---- Entries ---------------------------------------------------------- */

uint64_t log_first(const struct log *log)
{
	struct mutex *lock = (struct mutex *)&log->lock;
	uint64_t first;

	mutex_lock(lock);
	first = log->index.first;
	mutex_unlock(lock);
	return first;
}

uint64_t log_last(const struct log *log)
{
	struct mutex *lock = (struct mutex *)&log->lock;
	uint64_t last;

	mutex_lock(lock);
	last = log_index_end(&log->index) - 1;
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

bool log_is_deleted(const char *dir)
{
	DIR *stream = opendir(dir);
	const struct dirent *entry;
	bool is_deleted;

	if (stream == NULL) {
		return errno == ENOENT;
	}
	do {
		errno = 0;
		entry = readdir(stream);
	} while (entry != NULL && segment_parse_name(entry->d_name) == 0);
	is_deleted = entry == NULL && errno == 0;
	(void)closedir(stream);
	return is_deleted;
}

const struct histogram *log_sync_durations(const struct log *log)
{
	return &log->sync_durations;
}

uint64_t log_typical_sync_us(const struct log *log)
{
	uint64_t sorted[LOG_RECENT_SYNCS] = {0};
	unsigned n;

	for (n = 0; n < LOG_RECENT_SYNCS; n++) {
		const uint64_t duration_us =
			atomic_load(&log->recent_syncs_us[n]);
		unsigned at = n;

		if (duration_us == 0) {
			break;
		}
		for (; at > 0 && sorted[at - 1] > duration_us; at--) {
			sorted[at] = sorted[at - 1];
		}
		sorted[at] = duration_us;
	}
	return sorted[n / 2];
}

/* Requires `lock`. */
static void enqueue(struct log *log, struct work *work)
{
	*log->queue_end = work;
	log->queue_end = &work->next;
	(void)atomic_fetch_add(&log->queued_bytes, work->bytes);
	if (!log->writing) {
		cond_signal(&log->work_cond);
	}
}

uint64_t log_append(struct log *log, struct entry *const *entries, size_t n)
{
	struct work *work =
		check_calloc(1, sizeof(*work) + n * sizeof(struct entry *));
	uint64_t index = entries[0]->index;

	CHECK(n > 0);
	work->job = ++log->next_job;
	work->n = n;
	mutex_lock(&log->lock);
	if (log->index.n == 0) {
		CHECK(index >= 1);
		log->index.first = index;
	}
	CHECK(index >= log->index.first && index <= log_index_end(&log->index));
	log_index_truncate(&log->index, index);
	for (size_t i = 0; i < n; i++) {
		struct slot slot = {
			.term = entries[i]->term,
			.at.entry = entries[i],
			.len = entries[i]->len,
			.type = entries[i]->type,
		};

		CHECK(entries[i]->index == log_index_end(&log->index));
		log_index_push(&log->index, &slot);
		work->entries[i] = entry_ref(entries[i]);
		work->bytes += segment_record_size(entries[i]->len);
	}
	enqueue(log, work);
	mutex_unlock(&log->lock);
	return log->next_job;
}

void log_compact(struct log *log, uint64_t index)
{
	struct work *work;

	mutex_lock(&log->lock);
	if (index >= log->index.first) {
		work = check_calloc(1, sizeof(*work));
		work->index = index;
		work->empties = index >= log_index_end(&log->index) - 1;
		log_index_compact(&log->index, index);
		enqueue(log, work);
		/* A writer that waits for a spare may now recycle a segment. */
		cond_broadcast(&log->spare_cond);
	}
	mutex_unlock(&log->lock);
}

void log_reset(struct log *log, uint64_t index)
{
	struct work *work = check_calloc(1, sizeof(*work));

	mutex_lock(&log->lock);
	CHECK(index + 1 >= log->index.first);
	work->index = index;
	work->empties = true;
	log_index_truncate(&log->index, log->index.first);
	log->index.first = index + 1;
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
	slot = log_index_find(&log->index, index);
	if (slot != NULL) {
		*term = slot->term;
		*type = slot->type;
		rv = 0;
	}
	mutex_unlock(lock);
	return rv;
}

/*
 * Copies the slot of an entry and takes a reference to its segment, or to the
 * entry itself if that is still queued.
 */
static int copy_slot(struct log *log, uint64_t index, struct slot *out)
{
	const struct slot *slot;
	int rv = -ENOENT;

	mutex_lock(&log->lock);
	slot = log_index_find(&log->index, index);
	if (slot != NULL) {
		*out = *slot;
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
 * Fails the log because a record that was valid can no longer be read. If the
 * log carried on, Raft would request the entry for ever, and the next start
 * would reject the log anyway.
 */
static void fail_unreadable(struct log *log, const struct slot *slot, int rv)
{
	const char *path = slot->at.segment->path;
	struct err err;

	if (rv == -EBADMSG) {
		err_set(&err, ERR_EXIT_CORRUPT, "%s: corrupt at offset %u",
			path, slot->offset);
	} else {
		err_set(&err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	}
	log_fail(log, &err);
}

/* Gets the entry of a copied slot, and consumes the slot's reference. */
static int load_entry(struct log *log, uint64_t index, struct slot *slot,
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
		fail_unreadable(log, slot, rv);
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
			if (slot.offset != 0) {
				segment_unref(slot.at.segment);
			} else {
				entry_unref(slot.at.entry);
			}
			break;
		}
		rv = load_entry(log, first + i, &slot, &out[i]);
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
