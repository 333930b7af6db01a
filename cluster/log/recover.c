/*
 * Recovery of the Raft log at start-up: rebuilds the index from the segment
 * files, and distinguishes a torn write from corruption.
 *
 * Segments must have consecutive numbers and valid headers, and each must have
 * the epoch named by the CLOSE record of its predecessor. Records are read in
 * order up to the first invalid one.
 *
 * An invalid record is corruption if a later group, or the next segment, has a
 * valid record, because such a record was written only after this offset had
 * been synced. Otherwise it is the end of the log or a torn write, and nothing
 * from there on was reported durable. Any valid records beyond it are erased,
 * so that they cannot reappear after new appends.
 *
 * A log that lost its end has no such later record. Two other checks detect
 * that: a segment has a fixed size, and the log must reach as far as the synced
 * file (synced.h) says. Both run before the tail is modified.
 *
 * The writer starts a segment in two synced steps: it creates the file with its
 * header, and then appends CLOSE to the previous segment. A segment that no
 * CLOSE refers to is therefore empty, and is removed.
 *
 * Recovered entries count as durable, but the previous process may have left
 * them only in the page cache, or its sync may have failed. The start therefore
 * rewrites and syncs the last group, the last CLOSE and both slots of the vote.
 *
 * Thread: any, before the log's threads start.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/log/log_i.h"
#include "store/base/check.h"
#include "store/base/file.h"

struct recovery {
	struct log *log;
	struct err *err;
	uint64_t *numbers; /* Of the n segments in the directory, sorted. */
	size_t n;
	size_t numbers_size;
	bool has_spare;
	struct synced synced;
	struct err wrong_size; /* See read_file(). Its text may be empty. */

	/* The segment being read. */
	char path[LOG_PATH_MAX];
	uint8_t *buf;
	uint32_t size;
	int fd;
	struct segment_header header;
	uint32_t group; /* Offset of the group of its last record. */

	/* The state after the records read so far. */
	bool closed;         /* The last record was a CLOSE. */
	uint64_t next_epoch; /* The epoch named by that CLOSE. */
	bool seen_entry;     /* An entry or a BASE has set the first index. */
};

static int report_corrupt(struct recovery *r, uint32_t offset)
{
	return FAIL_WITH(-EBADMSG, r->err, ERR_EXIT_CORRUPT,
			 "%s: corrupt at offset %u", r->path, offset);
}

static int report_error(struct recovery *r, const char *path, int rv)
{
	return FAIL_WITH(rv, r->err, ERR_EXIT_FAILURE, "%s: %s", path,
			 strerror(-rv));
}

static int report_missing(struct recovery *r, uint64_t number)
{
	segment_path(r->log->dir, number, r->path);
	return FAIL_WITH(-EBADMSG, r->err, ERR_EXIT_CORRUPT, "%s: missing",
			 r->path);
}

/* ---- The synced file -------------------------------------------------- */

static int read_synced(struct recovery *r)
{
	const struct log_config *config = &r->log->config;
	int rv = config->synced == NULL
			 ? 0
			 : synced_read(config->synced, &r->synced);

	/* Only warn: a power cut can tear the file without any corruption. */
	if (rv == -EBADMSG && config->logger != NULL) {
		logger_event(
			config->logger, LOGGER_WARNING, "log-end-unchecked",
			"file=%s reason=\"invalid contents\"", config->synced);
	}
	return rv == 0 || rv == -ENOENT || rv == -EBADMSG
		       ? 0
		       : report_error(r, config->synced, rv);
}

/* Checks the segment that was just read, whose records stop at `end`. */
static int check_synced_end(struct recovery *r, uint32_t end)
{
	const struct synced *synced = &r->synced;

	if (r->header.number < synced->segment && !r->closed) {
		return FAIL_WITH(
			-EBADMSG, r->err, ERR_EXIT_CORRUPT,
			"%s: corrupt at offset %u: the log was synced up to "
			"log-%016llx",
			r->path, end, (unsigned long long)synced->segment);
	}
	if (r->header.number != synced->segment) {
		return 0;
	}
	if (r->header.epoch != synced->epoch) {
		return FAIL_WITH(-EBADMSG, r->err, ERR_EXIT_CORRUPT,
				 "%s: not the segment that %s describes",
				 r->path, r->log->config.synced);
	}
	if (end < synced->end) {
		return FAIL_WITH(
			-EBADMSG, r->err, ERR_EXIT_CORRUPT,
			"%s: corrupt at offset %u: it was synced up to offset %u",
			r->path, end, synced->end);
	}
	return 0;
}

/*
 * Detects that the oldest segment is missing. A release that does not maintain
 * the synced file may have removed that segment legitimately, but it has then
 * also written at least a MARK. `oldest` is therefore trusted only if the log
 * has not grown since the synced file was written.
 */
static int check_synced_start(struct recovery *r)
{
	const struct synced *synced = &r->synced;
	const struct log *log = r->log;
	bool is_up_to_date = log->segments.current->number == synced->segment &&
			     log->position == synced->position &&
			     log->position + LOG_TRAILER_BYTES <=
				     log->segments.current->size;

	return is_up_to_date && r->numbers[0] > synced->oldest
		       ? report_missing(r, r->numbers[0] - 1)
		       : 0;
}

/* Rewrites the synced file. Everything recovered is durable by now. */
static int write_synced(struct recovery *r)
{
	struct log *log = r->log;
	int rv;

	if (log->config.synced == NULL || log->read_only) {
		return 0;
	}
	log->synced = (struct synced){
		.segment = log->segments.current->number,
		.epoch = log->segments.current->epoch,
		.end = log->position,
		.position = log->position,
		.oldest = log->segments.oldest->number,
	};
	rv = synced_create(log->io, log->config.synced, &log->synced,
			   &log->synced_fd);
	return rv == 0 ? 0 : report_error(r, log->config.synced, rv);
}

/* ---- Files ------------------------------------------------------------ */

static bool must_exist(const struct recovery *r)
{
	return r->log->config.must_exist || r->synced.segment != 0;
}

static int create_dir(struct recovery *r)
{
	const char *dir = r->log->dir;
	int rv = 0;

	if (mkdir(dir, 0700) == 0) {
		rv = file_sync_parent(dir);
	} else if (errno != EEXIST) {
		rv = -errno;
	}
	return rv == 0 ? 0 : report_error(r, dir, rv);
}

static uint32_t size_of_segment(const struct log *log, uint64_t number)
{
	return number == 1 && log->segment_bytes > LOG_FIRST_SEGMENT_BYTES
		       ? LOG_FIRST_SEGMENT_BYTES
		       : (uint32_t)log->segment_bytes;
}

static int compare_numbers(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a;
	uint64_t y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

/* Lists the segments, which must have consecutive numbers. */
static int list_segments(struct recovery *r)
{
	DIR *dir = opendir(r->log->dir);
	struct dirent *entry;
	int rv;

	if (dir == NULL && (errno == ENOENT || errno == ENOTDIR)) {
		return FAIL_WITH(-EBADMSG, r->err, ERR_EXIT_CORRUPT,
				 "%s: missing", r->log->dir);
	}
	if (dir == NULL) {
		return report_error(r, r->log->dir, -errno);
	}
	errno = 0;
	while ((entry = readdir(dir)) != NULL) {
		uint64_t number = segment_parse_name(entry->d_name);

		if (number != 0) {
			check_grow((void **)&r->numbers, r->n, &r->numbers_size,
				   sizeof(number));
			r->numbers[r->n++] = number;
		} else if (strcmp(entry->d_name, "spare") == 0) {
			r->has_spare = true;
		}
	}
	rv = -errno;
	(void)closedir(dir);
	if (rv != 0) {
		return report_error(r, r->log->dir, rv);
	}
	if (r->log->io->unlink(r->log->spare_tmp_path) != 0 &&
	    errno != ENOENT) {
		return report_error(r, r->log->spare_tmp_path, -errno);
	}
	if (r->n > 1) {
		qsort(r->numbers, r->n, sizeof(*r->numbers), compare_numbers);
	}
	for (size_t i = 1; i < r->n; i++) {
		if (r->numbers[i] != r->numbers[i - 1] + 1) {
			return report_missing(r, r->numbers[i - 1] + 1);
		}
	}
	return 0;
}

static int open_flags(const struct recovery *r)
{
	return (r->log->read_only ? O_RDONLY : O_RDWR) | O_CLOEXEC;
}

/*
 * Opens r->path, checks its size and reads it into r->buf. If the size is
 * wrong, a read-only log reads on and fails only at the end of recovery, so
 * that an export still gets its entries.
 */
static int read_file(struct recovery *r, uint32_t size)
{
	struct stat st;
	int rv;

	r->fd = open(r->path, open_flags(r));
	if (r->fd < 0 || fstat(r->fd, &st) != 0) {
		return report_error(r, r->path, -errno);
	}
	if (!S_ISREG(st.st_mode) || st.st_size != (off_t)size) {
		err_set(&r->wrong_size, ERR_EXIT_CORRUPT,
			"%s: corrupt: %lld bytes instead of %u", r->path,
			(long long)st.st_size, size);
		if (!S_ISREG(st.st_mode) || !r->log->read_only) {
			return -EBADMSG;
		}
	}
	r->size = size;
	r->buf = check_calloc(1, r->size);
	rv = file_read(r->fd, r->buf, (size_t)MIN(st.st_size, (off_t)size), 0);
	return rv == 0 ? 0 : report_error(r, r->path, rv);
}

static int read_segment(struct recovery *r, uint64_t number)
{
	int rv;

	segment_path(r->log->dir, number, r->path);
	rv = read_file(r, size_of_segment(r->log, number));
	if (rv != 0) {
		return rv;
	}
	rv = segment_decode_header(r->buf, &r->header);
	if (rv == -EOPNOTSUPP) {
		return FAIL_WITH(rv, r->err, ERR_EXIT_MISMATCH,
				 "%s: written by a newer version of huffleraft",
				 r->path);
	}
	if (rv != 0 || r->header.number != number) {
		return report_corrupt(r, 0);
	}
	return 0;
}

/* ---- Records ---------------------------------------------------------- */

/* Excludes UINT64_MAX, so that the end of the log does not overflow. */
static bool is_valid_index(uint64_t index)
{
	return index != 0 && index != UINT64_MAX;
}

static int replay_entry(struct recovery *r, const struct segment_record *record,
			uint32_t offset)
{
	struct log *log = r->log;
	struct slot slot = {
		.term = record->term,
		.offset = offset,
		.len = record->len,
		.type = (enum entry_type)record->kind,
	};

	if (!is_valid_index(record->index) ||
	    (r->seen_entry && record->index > log_index_end(&log->index))) {
		return report_corrupt(r, offset);
	}
	log_index_truncate(&log->index, record->index);
	/*
	 * An entry can lie before the first one seen so far: it replaces
	 * entries whose segments have since been compacted.
	 */
	if (!r->seen_entry || record->index < log->index.first) {
		r->seen_entry = true;
		log->index.first = record->index;
	}
	slot.at.segment = segment_ref(log->segments.current);
	log_index_push(&log->index, &slot);
	segment_list_add_entry(&log->segments, record->index);
	return 0;
}

static int replay_record(struct recovery *r,
			 const struct segment_record *record, uint32_t offset)
{
	switch (record->kind) {
	case SEGMENT_COMMAND:
	case SEGMENT_BARRIER:
	case SEGMENT_CHANGE:
		return replay_entry(r, record, offset);
	case SEGMENT_BASE:
		if (!is_valid_index(record->index)) {
			return report_corrupt(r, offset);
		}
		log_index_truncate(&r->log->index, 0);
		r->log->index.first = record->index;
		r->seen_entry = true;
		return 0;
	case SEGMENT_CLOSE:
		r->closed = true;
		r->next_epoch = record->term;
		return 0;
	case SEGMENT_MARK:
		return 0;
	}
	return report_corrupt(r, offset);
}

/* Replays the records of a segment. Sets *end to the offset after the last. */
static int replay_records(struct recovery *r, uint32_t *end)
{
	struct segment_record record;
	uint32_t offset = SEGMENT_HEADER;
	int rv = 0;

	r->group = offset;
	while (rv == 0 && !r->closed &&
	       segment_decode_record(r->buf + offset, r->size - offset,
				     r->header.epoch, offset, &record) == 0) {
		rv = replay_record(r, &record, offset);
		r->group = record.group;
		offset += (uint32_t)segment_record_size(record.len);
	}
	*end = offset;
	return rv;
}

/*
 * Rewrites and syncs the last group, up to `end`. The previous process may have
 * been killed before its sync, or the sync may have failed. After a failed sync
 * the kernel treats the pages as clean, so syncing alone is not enough.
 */
static int resync_last_group(struct recovery *r, uint32_t end)
{
	const struct log_io *io = r->log->io;
	int fd = r->log->segments.current->fd;
	int rv = segment_write_synced(io, fd, r->buf + r->group, end - r->group,
				      r->group);

	return rv == 0 ? 0 : report_error(r, r->path, rv);
}

/* Returns true if a record of a later group shows that `end` was synced. */
static bool was_synced(struct recovery *r, uint32_t end)
{
	struct segment_record record;
	uint32_t offset = end;

	while ((offset = segment_find_record(r->buf, r->size, r->header.epoch,
					     offset, &record)) != 0) {
		if (record.group > end) {
			return true;
		}
		offset += SEGMENT_RECORD_HEADER;
	}
	return false;
}

/*
 * Checks what follows the last valid record of the log, and erases the remains
 * of a torn group.
 */
static int recover_tail(struct recovery *r, uint32_t end)
{
	static const uint8_t zeros[SEGMENT_RECORD_HEADER];
	struct log *log = r->log;
	struct segment_record record;
	uint32_t offset = end;
	int rv;

	if (was_synced(r, end)) {
		return report_corrupt(r, end); /* Leave the file unchanged. */
	}
	while ((offset = segment_find_record(r->buf, r->size, r->header.epoch,
					     offset, &record)) != 0) {
		rv = segment_write(log->io, log->segments.current->fd, zeros,
				   sizeof(zeros), offset);
		if (rv != 0) {
			return report_error(r, r->path, rv);
		}
		offset += SEGMENT_RECORD_HEADER;
	}
	return resync_last_group(r, end);
}

/* ---- Segments --------------------------------------------------------- */

static void release_buffers(struct recovery *r)
{
	free(r->buf);
	r->buf = NULL;
	if (r->fd >= 0) {
		(void)close(r->fd);
		r->fd = -1;
	}
}

/* Makes the open file the log's current segment. */
static void add_segment(struct recovery *r, const struct segment_header *header,
			uint32_t size)
{
	segment_list_add(&r->log->segments, r->log->dir, header, r->fd, size);
	(void)atomic_fetch_add(&r->log->disk_bytes, size);
	r->fd = -1;
}

static int sync_dir(struct recovery *r)
{
	int rv = segment_sync_dir(r->log->io, r->log->dir);

	return rv == 0 ? 0 : report_error(r, r->log->dir, rv);
}

/*
 * Removes the segment just read, whose predecessor ends at `end` without a
 * CLOSE. If the segment has records or a successor, this reports the
 * predecessor as corrupt instead.
 */
static int remove_unused_segment(struct recovery *r, uint32_t end)
{
	struct segment_record record;

	if (r->header.number != r->numbers[r->n - 1] ||
	    segment_find_record(r->buf, r->size, r->header.epoch,
				SEGMENT_HEADER, &record) != 0) {
		(void)snprintf(r->path, sizeof(r->path), "%s",
			       r->log->segments.current->path);
		return report_corrupt(r, end);
	}
	if (r->log->io->unlink(r->path) != 0) {
		return report_error(r, r->path, -errno);
	}
	return sync_dir(r);
}

static int replay_segment(struct recovery *r, uint32_t *end)
{
	struct log *log = r->log;
	int rv;

	if (log->segments.current != NULL && r->header.epoch != r->next_epoch) {
		return report_corrupt(r, 0);
	}
	if (log->segments.current == NULL) {
		log->index.first = r->header.first_index;
	}
	add_segment(r, &r->header, r->size);
	r->closed = false;
	rv = replay_records(r, end);
	return rv == 0 ? check_synced_end(r, *end) : rv;
}

static int replay_segments(struct recovery *r)
{
	uint32_t end = 0;
	int rv = 0;

	for (size_t i = 0; rv == 0 && i < r->n; i++) {
		rv = read_segment(r, r->numbers[i]);
		if (rv == 0 && i > 0 && !r->closed) {
			rv = remove_unused_segment(r, end);
			release_buffers(r);
			break;
		}
		if (rv == 0) {
			rv = replay_segment(r, &end);
		}
		/*
		 * Sync the last CLOSE again: if the segment after it is empty,
		 * nothing shows that the CLOSE was synced.
		 */
		if (rv == 0 && r->closed && i + 2 == r->n) {
			rv = resync_last_group(r, end);
		}
		release_buffers(r);
	}
	r->log->position = end;
	if (rv == 0 && r->closed) {
		return report_missing(r, r->numbers[r->n - 1] + 1);
	}
	if (rv == 0) {
		rv = check_synced_start(r);
	}
	if (rv == 0) {
		rv = read_segment(r, r->log->segments.current->number);
	}
	if (rv == 0) {
		rv = recover_tail(r, end);
	}
	return rv == 0 ? sync_dir(r) : rv;
}

/* Creates the first segment of a new log, atomically. */
static int create_first_segment(struct recovery *r)
{
	struct segment_header header = {
		.number = 1,
		.epoch = segment_random_epoch(),
		.first_index = 1,
	};
	struct log *log = r->log;
	uint32_t size = size_of_segment(log, header.number);
	int rv;

	rv = segment_create_zeroed(log->io, log->spare_tmp_path, size, NULL,
				   &r->fd);
	segment_path(log->dir, header.number, r->path);
	if (rv == 0) {
		rv = segment_install(log->io, r->fd, &header,
				     log->spare_tmp_path, log->dir);
	}
	if (rv != 0) {
		release_buffers(r);
		return report_error(r, r->path, rv);
	}
	add_segment(r, &header, size);
	log->position = SEGMENT_HEADER;
	return 0;
}

/* Adopts the spare of the previous run, or removes it if its size is wrong. */
static int adopt_spare(struct recovery *r)
{
	struct log *log = r->log;
	struct stat st;
	int fd;

	if (!r->has_spare) {
		return 0;
	}
	fd = open(log->spare_path, open_flags(r));
	if (fd < 0) {
		return report_error(r, log->spare_path, -errno);
	}
	if (fstat(fd, &st) != 0) {
		int rv = report_error(r, log->spare_path, -errno);

		(void)close(fd);
		return rv;
	}
	if (!S_ISREG(st.st_mode) || st.st_size != (off_t)log->segment_bytes) {
		(void)close(fd);
		return log->io->unlink(log->spare_path) == 0
			       ? 0
			       : report_error(r, log->spare_path, -errno);
	}
	log->spare_fd = fd;
	(void)atomic_fetch_add(&log->disk_bytes, log->segment_bytes);
	return 0;
}

static int report_no_segment(struct recovery *r)
{
	const char *dir = r->log->dir;

	if (r->synced.segment == 0) {
		err_set(r->err, ERR_EXIT_CORRUPT, "%s: no segment found", dir);
	} else {
		segment_path(dir, r->synced.segment, r->path);
		err_set(r->err, ERR_EXIT_CORRUPT,
			"%s: no segment found; the newest was %s", dir,
			r->path);
	}
	return -EBADMSG;
}

int log_recover(struct log *log, struct err *err)
{
	struct recovery r = {.log = log, .err = err, .fd = -1};
	int rv = read_synced(&r);

	if (rv == 0 && !must_exist(&r)) {
		rv = create_dir(&r);
	}
	if (rv == 0) {
		rv = list_segments(&r);
	}
	if (rv == 0) {
		rv = adopt_spare(&r);
	}
	if (rv == 0 && r.n > 0) {
		rv = replay_segments(&r);
	} else if (rv == 0) {
		rv = must_exist(&r) ? report_no_segment(&r)
				    : create_first_segment(&r);
	}
	if (r.wrong_size.text[0] != '\0') {
		rv = FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT, "%s",
			       r.wrong_size.text);
	}
	if (rv == 0) {
		rv = write_synced(&r);
	}
	release_buffers(&r);
	free(r.numbers);
	log->group_start = log->position;
	log->staged_at = log->position;
	return rv;
}
