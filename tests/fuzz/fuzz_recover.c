/*
 * Fuzzes log recovery. A recovered log must have no more entries than its files
 * have records, and must be the same when it is opened again.
 *
 * Input:
 *
 *    1 byte       number of segments
 *    per segment  number of records, then for each record its kind and flags,
 *                 index, term, length and data
 *    rest         offsets and XOR masks of bytes to corrupt
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/log/log.h"
#include "cluster/log/segment.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum {
	SEGMENTS_MAX = 3,
	RECORDS_MAX = 32,
	FILE_BYTES = 16 * 1024,
	CHANGES_MAX = 8,
	EPOCH = 0x1000,

	HOLE = 1 << 7,        /* Leave zeros instead of the record. */
	LARGE = 1 << 6,       /* The index has eight bytes. */
	NEW_GROUP = 1 << 5,   /* The record starts a new group. */
	WRONG_EPOCH = 1 << 4, /* A CLOSE names the wrong epoch. */
	KIND = 7,
};

static const enum segment_kind kinds[KIND + 1] = {
	SEGMENT_COMMAND, SEGMENT_BARRIER, SEGMENT_CHANGE,  SEGMENT_MARK,
	SEGMENT_CLOSE,   SEGMENT_BASE,    SEGMENT_COMMAND, SEGMENT_COMMAND};

static void make_record(struct fuzz_input *in, uint8_t *buf, uint32_t *at,
			uint32_t *group, unsigned number)
{
	uint8_t flags = fuzz_u8(in);
	struct segment_record record = {.kind = kinds[flags & KIND]};
	size_t len;

	record.index = (flags & LARGE) != 0 ? fuzz_u64(in) : fuzz_u8(in);
	record.term = fuzz_u8(in);
	if (record.kind == SEGMENT_CLOSE) {
		record.term = EPOCH + number +
			      ((flags & WRONG_EPOCH) != 0 ? record.term : 1);
	}
	if (record.kind < SEGMENT_MARK) {
		record.data = fuzz_bytes(in, fuzz_u8(in), &len);
		record.len = (uint32_t)len;
	}
	if ((flags & NEW_GROUP) != 0) {
		*group = *at;
	}
	record.group = *group;
	if ((flags & HOLE) == 0) {
		segment_encode_record(&record, EPOCH + number, *at, buf + *at);
	}
	*at += (uint32_t)segment_record_size(record.len);
}

/* Builds a segment and returns its number of records. */
static unsigned make_segment(struct fuzz_input *in, uint8_t *buf,
			     unsigned number)
{
	const struct segment_header header = {
		.number = number, .epoch = EPOCH + number, .first_index = 1};
	unsigned n = fuzz_u8(in) % (RECORDS_MAX + 1);
	uint32_t at = SEGMENT_HEADER;
	uint32_t group = SEGMENT_HEADER;
	unsigned i;

	segment_encode_header(&header, buf);
	for (i = 0; i < n; i++) {
		make_record(in, buf, &at, &group, number);
	}
	CHECK(at <= FILE_BYTES);
	return n;
}

static void change_bytes(struct fuzz_input *in, uint8_t *files, size_t size)
{
	unsigned i;

	for (i = 0; i < CHANGES_MAX && in->left >= 3; i++) {
		uint16_t at = fuzz_u16(in);

		files[at % size] ^= fuzz_u8(in);
	}
}

/* Linker --wrap stubs. The fuzzer never appends, so it needs no threads. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_log_writer_start(struct log *log);
void __wrap_log_writer_stop(struct log *log);

int __wrap_log_writer_start(struct log *)
{
	return 0;
}

void __wrap_log_writer_stop(struct log *)
{
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void durable_cb(void *, uint64_t, uint64_t)
{
}

static void full_cb(void *, bool full)
{
	CHECK(!full);
}

static void fault_cb(void *, const struct err *)
{
	UNREACHABLE("the disk works");
}

static int open_log(struct log **out, struct err *err)
{
	static const struct logger logger = {.fd = -1};
	static char dir[FUZZ_PATH_MAX];
	const struct log_config config = {
		.dir = dir,
		.logger = &logger,
		.segment_bytes = LOG_SEGMENT_BYTES_MIN,
		.durable_cb = durable_cb,
		.full_cb = full_cb,
		.fault_cb = fault_cb,
	};

	fuzz_path(dir, "log");
	return log_open(out, &config, err);
}

/* Checks that every entry can be read, and collects the terms. */
static void read_all(struct log *log, uint64_t terms[])
{
	uint64_t first = log_first(log);
	uint64_t n = log_last(log) + 1 - first;
	struct entry *entry;
	enum entry_type type;
	size_t n_out;
	uint64_t i;

	for (i = 0; i < n; i++) {
		CHECK(log_entry_info(log, first + i, &terms[i], &type) == 0);
		CHECK(log_read(log, first + i, 1, 1, &entry, &n_out) == 0);
		CHECK(n_out == 1 && entry->index == first + i);
		CHECK(entry->term == terms[i] && entry->type == type);
		CHECK(entry->len <= UINT8_MAX);
		entry_unref(entry);
	}
}

static void check_log(struct log *log, unsigned records)
{
	uint64_t terms[SEGMENTS_MAX * RECORDS_MAX];
	uint64_t again[SEGMENTS_MAX * RECORDS_MAX];
	uint64_t first = log_first(log);
	uint64_t n = log_last(log) + 1 - first;
	struct err err = {0};

	CHECK(n <= records);
	read_all(log, terms);
	log_close(log);
	CHECK(open_log(&log, &err) == 0);
	CHECK(log_first(log) == first && log_last(log) + 1 - first == n);
	read_all(log, again);
	CHECK(n == 0 || memcmp(terms, again, n * sizeof(terms[0])) == 0);
	log_close(log);
	fuzz_accept();
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	unsigned n = fuzz_u8(&in) % SEGMENTS_MAX + 1;
	uint8_t *files = check_calloc(n, FILE_BYTES);
	char path[SEGMENT_PATH_MAX];
	char dir[FUZZ_PATH_MAX];
	struct log *log = NULL;
	struct err err = {0};
	unsigned records = 0;
	unsigned i;
	int rv;

	fuzz_path(dir, "log");
	(void)mkdir(dir, 0700);
	fuzz_empty_dir(dir);
	for (i = 0; i < n; i++) {
		records += make_segment(&in, files + (size_t)i * FILE_BYTES,
					i + 1);
	}
	change_bytes(&in, files, (size_t)n * FILE_BYTES);
	for (i = 0; i < n; i++) {
		segment_path(dir, i + 1, path);
		fuzz_write(path, files + (size_t)i * FILE_BYTES, FILE_BYTES);
		CHECK(truncate(path, LOG_SEGMENT_BYTES_MIN) == 0);
	}
	free(files);
	rv = open_log(&log, &err);
	if (rv == 0) {
		check_log(log, records);
	} else {
		CHECK(rv == -EBADMSG || rv == -EOPNOTSUPP);
		CHECK(err.text[0] != '\0');
	}
}

void fuzz_make_seeds(void)
{
	/* Kind, index, term, length, bytes. */
	static const uint8_t one[] = {0, 5, 0,   1,   1, 3, 'a', 'b',       'c',
				      1, 2, 1,   0,   3, 0, 0,   NEW_GROUP, 3,
				      1, 2, 'x', 'y', 0, 3, 2,   0};
	static const uint8_t two[] = {1, 2, 0, 1, 1, 1,   'a', 4, 0, 0,
				      2, 0, 2, 1, 1, 'b', 3,   0, 0};
	static const uint8_t base[] = {0, 2, 5, 40, 0, 0, 40, 3, 1, 'z'};
	/* A torn end: a hole, and a record of the same group. */
	static const uint8_t torn[] = {0, 3, 0, 1, 1, 1, 'a', HOLE,
				       2, 1, 0, 0, 3, 1, 1,   'b'};

	fuzz_seed("one", one, sizeof(one));
	fuzz_seed("two", two, sizeof(two));
	fuzz_seed("base", base, sizeof(base));
	fuzz_seed("torn", torn, sizeof(torn));
}
