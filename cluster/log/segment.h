/*
 * The format of a log segment: a preallocated file of fixed size that holds a
 * header and a sequence of records.
 *
 *    0       header: magic, version, number, epoch, first index, checksum
 *    4096    record, record, ... each padded to 8 bytes
 *
 * Segment files are recycled without being erased, so each use of a file gets a
 * new random epoch. A record's checksum is seeded with the epoch and the
 * record's offset, which invalidates stale and misplaced records.
 *
 * A group is a run of records that were synced together, and each record stores
 * the offset of its group. A valid record therefore shows that everything
 * before its group had been synced: an invalid record there is corruption, not
 * a torn write.
 *
 * huffleraft-log(5) describes the bytes.
 * Thread: any, one at a time.
 */
#pragma once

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

/*
 * The system calls that modify the disk. Tests replace them with faulty ones.
 */
struct log_io {
	ssize_t (*pwrite)(int fd, const void *buf, size_t n, off_t offset);
	int (*fdatasync)(int fd);
	int (*fallocate)(int fd, int mode, off_t offset, off_t len);
	int (*rename)(const char *from, const char *to);
	int (*unlink)(const char *path);
};

extern const struct log_io log_io_real;

/* Record kinds as stored on disk. The first three match enum entry_type. */
enum segment_kind {
	SEGMENT_COMMAND = 1,
	SEGMENT_BARRIER = 2,
	SEGMENT_CHANGE = 3,
	SEGMENT_MARK = 16, /* Shows that the records before it are synced. */
	/* Ends a segment. `term` is the next one's epoch. */
	SEGMENT_CLOSE = 17,
	SEGMENT_BASE = 18, /* Empties the log, which continues at `index`. */
};

struct segment_header {
	uint64_t number;
	uint64_t epoch; /* The low 32 bits are never 0. */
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

/* Returns the padded size of a record with `len` bytes of data. */
size_t segment_record_size(uint32_t len);

/* Returns a valid epoch for a new segment. */
uint64_t segment_random_epoch(void);

/* Writes SEGMENT_HEADER bytes to `out`. */
void segment_encode_header(const struct segment_header *header, uint8_t *out);

/* Parses a header. Errors: -EBADMSG corrupt, -EOPNOTSUPP a newer version. */
int segment_decode_header(const uint8_t *buf, struct segment_header *out);

/* Encodes a record for `offset` into segment_record_size() bytes at `out`. */
void segment_encode_record(const struct segment_record *record, uint64_t epoch,
			   uint32_t offset, uint8_t *out);

/*
 * Decodes the record at `offset` of a segment. `buf` holds `size` bytes of the
 * segment starting at that offset, and out->data will point into it.
 * Errors: -EBADMSG there is no valid record.
 */
int segment_decode_record(const uint8_t *buf, size_t size, uint64_t epoch,
			  uint32_t offset, struct segment_record *out);

/*
 * Searches a whole segment in `buf` for the first valid record at or after
 * `from`. Returns its offset and fills *out, or returns 0.
 */
uint32_t segment_find_record(const uint8_t *buf, size_t size, uint64_t epoch,
			     uint32_t from, struct segment_record *out);

/* Builds the path "DIR/log-NUMBER", with 16 hexadecimal digits. */
void segment_path(const char *dir, uint64_t number, char out[SEGMENT_PATH_MAX]);

/* Returns the segment number in a file name, or 0 for any other name. */
uint64_t segment_parse_name(const char *name);

/* Writes all n bytes. Errors: -ENOSPC, -EIO... */
int segment_write(const struct log_io *io, int fd, const void *buf, size_t n,
		  uint64_t offset);

/* Like segment_write(), followed by fdatasync(2). */
int segment_write_synced(const struct log_io *io, int fd, const void *buf,
			 size_t n, uint64_t offset);

/*
 * Turns the file `fd` at path `from` into a segment of `dir`, durably: writes
 * the header, and only then gives the file its name.
 */
int segment_install(const struct log_io *io, int fd,
		    const struct segment_header *header, const char *from,
		    const char *dir);

int segment_sync_dir(const struct log_io *io, const char *dir);

/*
 * Creates a file of `size` zero bytes and syncs it, but not its directory. The
 * zeros are really written, because the first write to an extent that is only
 * allocated would cost a metadata sync.
 *
 * Errors: -ECANCELED *stop became true (`stop` may be NULL), -ENOSPC, -EIO...
 * Owns: the caller closes *fd.
 */
int segment_create_zeroed(const struct log_io *io, const char *path,
			  size_t size, const _Atomic bool *stop, int *fd);
