/*
 * Opening the log: what was written, what was torn, what is damaged.
 *
 *   segments in the order of their numbers, none missing
 *      header checks, epoch is the one that the CLOSE before it names
 *      records one behind the other, up to the first place with none
 *
 * A place without a record is the end, or the trace of a crash, or damage. It
 * is damage if a record stands behind it that was written after this place had
 * been synced: of a later group, or in the next segment. Otherwise nothing
 * from there on was ever reported durable; what stands there is made invalid,
 * so that it can never join records written over it later.
 *
 * A log that lost its end has no such record. Two other checks find the loss:
 * a segment has a fixed size, and the log must reach as far as the file of
 * synced.h says. Both run before recovery removes anything from the tail.
 *
 * A segment is begun in this order, each step synced: the file with its header
 * under its own name; CLOSE in the one before. So a segment that no CLOSE names
 * holds nothing, and is removed.
 *
 * What is found counts as durable from then on, so it is made that first: the
 * process before may have ended when it was in the cache only.
 *
 * Thread: any, before the log's threads run.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/file.h"
#include "cluster/log/log_i.h"
#include "store/base/check.h"

/* The work of opening. */
struct recovery {
	struct log *log;
	struct err *err;
	uint64_t *numbers;
	size_t n;
	size_t numbers_size;
	bool has_spare;
	struct synced synced;

	/* The segment that is looked at. */
	char path[LOG_PATH_MAX];
	uint8_t *buf;
	uint32_t size;
	int fd;
	struct segment_header header;
	uint32_t group; /* Where the group of its last record begins. */

	/* What the one before ended with. */
	bool closed;
	uint64_t next_epoch;
	bool seen_entry;
};

static int damaged(struct recovery *r, uint32_t offset)
{
	err_set(r->err, ERR_EXIT_CORRUPT, "%s: damaged at offset %u", r->path,
		offset);
	return -EBADMSG;
}

static int failed(struct recovery *r, const char *path, int rv)
{
	err_set(r->err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	return rv;
}

static int missing(struct recovery *r, uint64_t number)
{
	segment_path(r->log->dir, number, r->path);
	err_set(r->err, ERR_EXIT_CORRUPT, "%s: missing", r->path);
	return -EBADMSG;
}

/* ---- The synced extent ------------------------------------------------ */

static int read_synced(struct recovery *r)
{
	const struct log_config *config = &r->log->config;
	int rv = config->synced == NULL
			 ? 0
			 : synced_read(config->synced, &r->synced);

	/* A power cut can tear the file, so this is not corruption. */
	if (rv == -EBADMSG && config->logger != NULL) {
		logger_event(
			config->logger, LOGGER_WARNING, "log-end-unchecked",
			"file=%s reason=\"invalid contents\"", config->synced);
	}
	return rv == 0 || rv == -ENOENT || rv == -EBADMSG
		       ? 0
		       : failed(r, config->synced, rv);
}

/* Checks the segment that was just read, whose records stop at `end`. */
static int check_synced_end(struct recovery *r, uint32_t end)
{
	const struct synced *synced = &r->synced;

	if (r->header.number < synced->segment && !r->closed) {
		err_set(r->err, ERR_EXIT_CORRUPT,
			"%s: damaged at offset %u: the log was synced up to "
			"log-%016llx",
			r->path, end, (unsigned long long)synced->segment);
		return -EBADMSG;
	}
	if (r->header.number != synced->segment) {
		return 0;
	}
	if (r->header.epoch != synced->epoch) {
		err_set(r->err, ERR_EXIT_CORRUPT,
			"%s: is not the segment that %s describes", r->path,
			r->log->config.synced);
		return -EBADMSG;
	}
	if (end < synced->end) {
		err_set(r->err, ERR_EXIT_CORRUPT,
			"%s: damaged at offset %u: it was synced up to offset %u",
			r->path, end, synced->end);
		return -EBADMSG;
	}
	return 0;
}

/*
 * Versions that do not maintain the file remove old segments too. They write at
 * least a MARK after each start, so `oldest` counts only if the log has not
 * grown since the file was written.
 */
static int check_synced_start(struct recovery *r)
{
	const struct synced *synced = &r->synced;
	const struct log *log = r->log;
	bool is_up_to_date = log->current->number == synced->segment &&
			     log->position == synced->position &&
			     log->position + LOG_RESERVED <= log->current->size;

	return is_up_to_date && r->numbers[0] > synced->oldest
		       ? missing(r, r->numbers[0] - 1)
		       : 0;
}

/* Everything that recovery found is durable by now. */
static int write_synced(struct recovery *r)
{
	struct log *log = r->log;
	int rv;

	if (log->config.synced == NULL || log->reads_only) {
		return 0;
	}
	log->synced = (struct synced){
		.segment = log->current->number,
		.epoch = log->current->epoch,
		.end = log->position,
		.position = log->position,
		.oldest = log->oldest->number,
	};
	rv = synced_create(log->io, log->config.synced, &log->synced,
			   &log->synced_fd);
	return rv == 0 ? 0 : failed(r, log->config.synced, rv);
}

/* ---- Files ------------------------------------------------------------ */

static bool must_exist(const struct recovery *r)
{
	return r->log->config.must_exist || r->synced.segment != 0;
}

static int make_dir(struct recovery *r)
{
	const char *dir = r->log->dir;
	int rv = 0;

	if (mkdir(dir, 0700) == 0) {
		rv = file_sync_parent(dir);
	} else if (errno != EEXIST) {
		rv = -errno;
	}
	return rv == 0 ? 0 : failed(r, dir, rv);
}

static uint32_t size_of_segment(const struct log *log, uint64_t number)
{
	return number == 1 && log->segment_bytes > LOG_FIRST_SEGMENT_BYTES
		       ? LOG_FIRST_SEGMENT_BYTES
		       : (uint32_t)log->segment_bytes;
}

static int compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a;
	uint64_t y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

static void note_name(struct recovery *r, const char *name)
{
	uint64_t number = segment_parse_name(name);

	if (strcmp(name, "spare") == 0) {
		r->has_spare = true;
	}
	if (number == 0) {
		return;
	}
	if (r->n == r->numbers_size) {
		r->numbers_size = r->numbers_size * 2 + 16;
		r->numbers = check_realloc(r->numbers,
					   r->numbers_size * sizeof(number));
	}
	r->numbers[r->n++] = number;
}

static int list_segments(struct recovery *r)
{
	DIR *dir = opendir(r->log->dir);
	struct dirent *entry;
	int rv;

	if (dir == NULL && (errno == ENOENT || errno == ENOTDIR)) {
		err_set(r->err, ERR_EXIT_CORRUPT, "%s: missing", r->log->dir);
		return -EBADMSG;
	}
	if (dir == NULL) {
		return failed(r, r->log->dir, -errno);
	}
	errno = 0;
	while ((entry = readdir(dir)) != NULL) {
		note_name(r, entry->d_name);
	}
	rv = -errno;
	(void)closedir(dir);
	if (rv != 0) {
		return failed(r, r->log->dir, rv);
	}
	if (r->log->io->unlink(r->log->spare_tmp_path) != 0 &&
	    errno != ENOENT) {
		return failed(r, r->log->spare_tmp_path, -errno);
	}
	if (r->n > 1) {
		qsort(r->numbers, r->n, sizeof(*r->numbers), compare);
	}
	return 0;
}

static int check_numbers(struct recovery *r)
{
	size_t i;

	for (i = 1; i < r->n; i++) {
		if (r->numbers[i] != r->numbers[i - 1] + 1) {
			return missing(r, r->numbers[i - 1] + 1);
		}
	}
	return 0;
}

/* How the files of the log are opened. */
static int open_flags(const struct recovery *r)
{
	return (r->log->reads_only ? O_RDONLY : O_RDWR) | O_CLOEXEC;
}

/* Reads all of a segment. */
static int read_file(struct recovery *r, uint32_t size)
{
	struct stat st;
	int rv;

	r->fd = open(r->path, open_flags(r));
	if (r->fd < 0 || fstat(r->fd, &st) != 0) {
		return failed(r, r->path, -errno);
	}
	if (!S_ISREG(st.st_mode) || st.st_size != (off_t)size) {
		err_set(r->err, ERR_EXIT_CORRUPT,
			"%s: damaged: %lld bytes instead of %u", r->path,
			(long long)st.st_size, size);
		return -EBADMSG;
	}
	r->size = size;
	r->buf = check_malloc(r->size);
	rv = file_read(r->fd, r->buf, r->size, 0);
	return rv == 0 ? 0 : failed(r, r->path, rv);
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
		err_set(r->err, ERR_EXIT_MISMATCH,
			"%s: of a newer version of huffleraft", r->path);
		return rv;
	}
	if (rv != 0 || r->header.number != number) {
		return damaged(r, 0);
	}
	return 0;
}

/* ---- Records ---------------------------------------------------------- */

/* There is one behind it, too, so the end of the log is a number. */
static bool is_index(uint64_t index)
{
	return index != 0 && index != UINT64_MAX;
}

static int take_entry(struct recovery *r, const struct segment_record *record,
		      uint32_t offset)
{
	struct log *log = r->log;
	struct slot slot = {
		.term = record->term,
		.offset = offset,
		.len = record->len,
		.type = (enum entry_type)record->kind,
	};

	if (!is_index(record->index) ||
	    (r->seen_entry && record->index > log_end(log))) {
		return damaged(r, offset);
	}
	log_index_truncate(log, record->index);
	/*
	 * It may replace entries of which the older ones are in segments that
	 * were forgotten.
	 */
	if (!r->seen_entry || record->index < log->first) {
		r->seen_entry = true;
		log->first = record->index;
	}
	slot.at.segment = segment_ref(log->current);
	log_index_push(log, &slot);
	log_note_written(log, record->index);
	return 0;
}

static int take_record(struct recovery *r, const struct segment_record *record,
		       uint32_t offset)
{
	switch (record->kind) {
	case SEGMENT_COMMAND:
	case SEGMENT_BARRIER:
	case SEGMENT_CHANGE:
		return take_entry(r, record, offset);
	case SEGMENT_BASE:
		if (!is_index(record->index)) {
			return damaged(r, offset);
		}
		log_index_truncate(r->log, 0);
		r->log->first = record->index;
		r->seen_entry = true;
		return 0;
	case SEGMENT_CLOSE:
		r->closed = true;
		r->next_epoch = record->term;
		return 0;
	case SEGMENT_MARK:
		return 0;
	}
	return damaged(r, offset);
}

/* The records one behind the other; *end: the first place with none. */
static int take_records(struct recovery *r, uint32_t *end)
{
	struct segment_record record;
	uint32_t offset = SEGMENT_HEADER;
	int rv = 0;

	r->group = offset;
	while (rv == 0 && !r->closed &&
	       segment_decode_record(r->buf + offset, r->size - offset,
				     r->header.epoch, offset, &record) == 0) {
		rv = take_record(r, &record, offset);
		r->group = record.group;
		offset += (uint32_t)segment_record_size(record.len);
	}
	*end = offset;
	return rv;
}

/*
 * The last group, up to `end`, may not be on the disk: its writer was killed
 * before the sync, or that failed, and then no later one takes it along. So it
 * is written again.
 */
static int harden(struct recovery *r, uint32_t end)
{
	const struct log_io *io = r->log->io;
	int fd = r->log->current->fd;
	int rv;

	rv = segment_write(io, fd, r->buf + r->group, end - r->group, r->group);
	if (rv == 0 && io->fdatasync(fd) != 0) {
		rv = -errno;
	}
	return rv == 0 ? 0 : failed(r, r->path, rv);
}

/* A record behind `end` that was written when `end` had been synced. */
static bool is_proven(struct recovery *r, uint32_t end)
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

/* What stands behind the end of the last segment: a proof, or a trace. */
static int judge_tail(struct recovery *r, uint32_t end)
{
	static const uint8_t zeros[SEGMENT_RECORD_HEADER];
	struct log *log = r->log;
	struct segment_record record;
	uint32_t offset = end;
	int rv;

	if (is_proven(r, end)) {
		return damaged(r, end); /* And left as it is. */
	}
	while ((offset = segment_find_record(r->buf, r->size, r->header.epoch,
					     offset, &record)) != 0) {
		rv = segment_write(log->io, log->current->fd, zeros,
				   sizeof(zeros), offset);
		if (rv != 0) {
			return failed(r, r->path, rv);
		}
		offset += SEGMENT_RECORD_HEADER;
	}
	return harden(r, end);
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

static int sync_names(struct recovery *r)
{
	int rv = segment_sync_dir(r->log->io, r->log->dir);

	return rv == 0 ? 0 : failed(r, r->log->dir, rv);
}

/*
 * The segment behind one that was not closed, at `end`: nothing was written to
 * it, or the end of the one before is damaged.
 */
static int drop_unused(struct recovery *r, const char *before, uint32_t end)
{
	struct segment_record record;

	if (segment_find_record(r->buf, r->size, r->header.epoch,
				SEGMENT_HEADER, &record) != 0) {
		(void)snprintf(r->path, sizeof(r->path), "%s", before);
		return damaged(r, end);
	}
	if (r->log->io->unlink(r->path) != 0) {
		return failed(r, r->path, -errno);
	}
	return sync_names(r);
}

static int take_segment(struct recovery *r, uint32_t *end)
{
	struct log *log = r->log;
	int rv;

	if (log->current != NULL && r->header.epoch != r->next_epoch) {
		return damaged(r, 0);
	}
	if (log->current == NULL) {
		log->first = r->header.first_index;
	}
	(void)log_add_segment(log, r->header.number, r->header.epoch, r->fd,
			      r->size);
	r->fd = -1;
	r->closed = false;
	rv = take_records(r, end);
	return rv == 0 ? check_synced_end(r, *end) : rv;
}

static int take_segments(struct recovery *r)
{
	uint32_t end = 0;
	size_t i;
	int rv = 0;

	for (i = 0; rv == 0 && i < r->n; i++) {
		rv = read_segment(r, r->numbers[i]);
		if (rv == 0 && i > 0 && !r->closed) {
			if (i + 1 < r->n) {
				(void)snprintf(r->path, sizeof(r->path), "%s",
					       r->log->current->path);
				rv = damaged(r, end);
			} else {
				rv = drop_unused(r, r->log->current->path, end);
			}
			release_buffers(r);
			break;
		}
		if (rv == 0) {
			rv = take_segment(r, &end);
		}
		/* The last one may have no record yet that proves its CLOSE. */
		if (rv == 0 && r->closed && i + 2 == r->n) {
			rv = harden(r, end);
		}
		release_buffers(r);
	}
	r->log->position = end;
	if (rv == 0 && r->closed) {
		return missing(r, r->numbers[r->n - 1] + 1);
	}
	if (rv == 0) {
		rv = check_synced_start(r);
	}
	if (rv == 0) {
		rv = read_segment(r, r->log->current->number);
	}
	if (rv == 0) {
		rv = judge_tail(r, end);
	}
	return rv == 0 ? sync_names(r) : rv;
}

/* A new log: one segment, made under another name. */
static int create(struct recovery *r)
{
	struct segment_header header = {
		.number = 1,
		.epoch = log_random_epoch(),
		.first_index = 1,
	};
	struct log *log = r->log;
	uint32_t size = size_of_segment(log, header.number);
	uint8_t *block = check_malloc(SEGMENT_HEADER);
	int rv;

	rv = segment_make_zeros(log->io, log->spare_tmp_path, size, NULL,
				&r->fd);
	segment_encode_header(&header, block);
	segment_path(log->dir, header.number, r->path);
	if (rv == 0) {
		rv = segment_write(log->io, r->fd, block, SEGMENT_HEADER, 0);
	}
	free(block);
	if (rv == 0 && log->io->fdatasync(r->fd) != 0) {
		rv = -errno;
	}
	if (rv == 0 && log->io->rename(log->spare_tmp_path, r->path) != 0) {
		rv = -errno;
	}
	if (rv == 0) {
		rv = segment_sync_dir(log->io, log->dir);
	}
	if (rv != 0) {
		release_buffers(r);
		return failed(r, r->path, rv);
	}
	(void)log_add_segment(log, header.number, header.epoch, r->fd, size);
	r->fd = -1;
	log->position = SEGMENT_HEADER;
	return 0;
}

/* One that was ready when the process ended. */
static int take_spare(struct recovery *r)
{
	struct log *log = r->log;
	struct stat st;
	int fd;

	if (!r->has_spare) {
		return 0;
	}
	fd = open(log->spare_path, open_flags(r));
	if (fd < 0 || fstat(fd, &st) != 0) {
		return failed(r, log->spare_path, -errno);
	}
	if (!S_ISREG(st.st_mode) || st.st_size != (off_t)log->segment_bytes) {
		(void)close(fd);
		return log->io->unlink(log->spare_path) == 0
			       ? 0
			       : failed(r, log->spare_path, -errno);
	}
	log->spare_fd = fd;
	log->spare_size = (uint32_t)st.st_size;
	(void)atomic_fetch_add(&log->disk_bytes, log->spare_size);
	return 0;
}

static int no_segment(struct recovery *r)
{
	if (r->synced.segment != 0) {
		segment_path(r->log->dir, r->synced.segment, r->path);
		err_set(r->err, ERR_EXIT_CORRUPT,
			"%s: no segment is there; the newest was %s",
			r->log->dir, r->path);
		return -EBADMSG;
	}
	err_set(r->err, ERR_EXIT_CORRUPT, "%s: no segment is there",
		r->log->dir);
	return -EBADMSG;
}

int log_recover(struct log *log, struct err *err)
{
	struct recovery r = {.log = log, .err = err, .fd = -1};
	int rv;

	rv = read_synced(&r);
	if (rv == 0 && !must_exist(&r)) {
		rv = make_dir(&r);
	}
	if (rv == 0) {
		rv = list_segments(&r);
	}
	if (rv == 0) {
		rv = check_numbers(&r);
	}
	if (rv == 0) {
		rv = take_spare(&r);
	}
	if (rv == 0 && r.n > 0) {
		rv = take_segments(&r);
	} else if (rv == 0) {
		rv = must_exist(&r) ? no_segment(&r) : create(&r);
	}
	if (rv == 0) {
		rv = write_synced(&r);
	}
	release_buffers(&r);
	free(r.numbers);
	log->group = log->position;
	log->staged_at = log->position;
	return rv;
}
