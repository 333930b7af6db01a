/*
 * One segment of the log: a file of fixed size, zeroed ahead of need, with
 * records one behind the other.
 *
 *   0       header: magic, version, number, epoch, first index, checksum
 *   4096    record, record, ... each padded to 8 bytes
 *
 * The epoch is random and new each time a file is taken into use. The checksum
 * of a record depends on it and on the record's place: bytes of an earlier
 * life of the file, or of another place, are no records.
 *
 * Each record carries the place at which its group (what was synced together)
 * begins. So a record that checks proves that all before its group had been
 * synced: what does not check there is damage, not the trace of a crash.
 *
 * The bytes are in huffleraft-log(5). Thread: any, one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/base/err.h"

enum {
	SEGMENT_VERSION = 1,
	SEGMENT_HEADER = 4096,
	SEGMENT_RECORD_HEADER = 40,
	SEGMENT_PATH_MAX = 4096 + 64,
};

/* The calls that change the disk, so that a test can make each of them fail. */
struct log_io {
	ssize_t (*pwrite)(int fd, const void *buf, size_t n, off_t offset);
	int (*fdatasync)(int fd);
	int (*fallocate)(int fd, int mode, off_t offset, off_t len);
	int (*rename)(const char *from, const char *to);
	int (*unlink)(const char *path);
};

extern const struct log_io log_io_real;

/* These numbers are on disk. The first three are those of enum entry_type. */
enum segment_kind {
	SEGMENT_COMMAND = 1,
	SEGMENT_BARRIER = 2,
	SEGMENT_CHANGE = 3,
	SEGMENT_MARK = 16,  /* All before it is synced. */
	SEGMENT_CLOSE = 17, /* Goes on in the next segment; term: its epoch. */
	SEGMENT_BASE = 18,  /* The log is empty; index: of the next entry. */
};

struct segment_header {
	uint64_t number;
	uint64_t epoch; /* Not 0 in its low 32 bits. */
	uint64_t first_index;
};

struct segment_record {
	enum segment_kind kind;
	uint64_t index;
	uint64_t term;
	const uint8_t *data;
	uint32_t len;
	uint32_t group; /* Offset at which its group begins. */
};

/* Bytes that a record with `len` bytes of data takes. */
size_t segment_record_size(uint32_t len);

/* Fills SEGMENT_HEADER bytes at out. */
void segment_encode_header(const struct segment_header *header, uint8_t *out);

/*
 * Errors: -EBADMSG damaged, -EOPNOTSUPP a newer version.
 */
int segment_decode_header(const uint8_t *buf, struct segment_header *out);

/* Fills segment_record_size() bytes at out, for this place in the file. */
void segment_encode_record(const struct segment_record *record, uint64_t epoch,
			   uint32_t offset, uint8_t *out);

/*
 * The record at `offset` of a segment of which buf holds `size` bytes from
 * `offset` on. out->data points into buf. Errors: -EBADMSG there is none.
 */
int segment_decode_record(const uint8_t *buf, size_t size, uint64_t epoch,
			  uint32_t offset, struct segment_record *out);

/*
 * Looks for a record behind `from` in a whole segment (buf, size). Returns its
 * offset, or 0. *out is filled.
 */
uint32_t segment_find_record(const uint8_t *buf, size_t size, uint64_t epoch,
			     uint32_t from, struct segment_record *out);

/* "log-" and the number in 16 hexadecimal digits. */
void segment_path(const char *dir, uint64_t number, char out[SEGMENT_PATH_MAX]);

/* The number in a file name, or 0: it is no segment's. */
uint64_t segment_parse_name(const char *name);

/* pwrite(2), all of it. Errors: -ENOSPC, -EIO... */
int segment_write(const struct log_io *io, int fd, const void *buf, size_t n,
		  uint64_t offset);

/* Makes the names in a directory durable. */
int segment_sync_dir(const struct log_io *io, const char *dir);

/*
 * Makes a file of `size` bytes of zeros, on disk and not merely allocated (the
 * first write to an allocated but unwritten place costs a sync of metadata),
 * durable but for its name. *stop: give up with -ECANCELED when it becomes
 * true. Owns: the caller closes *fd.
 */
int segment_make_zeros(const struct log_io *io, const char *path, size_t size,
		       const _Atomic bool *stop, int *fd);
