/* Encodes, decodes and creates log segments; see segment.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <xxhash.h>

#include "cluster/log/segment.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/random.h"
#include "store/format/entry.h"

enum {
	ALIGNMENT = 8,
	NAME_DIGITS = 16,
	ZEROS_BYTES = 64 * 1024,
	/* Offset of the epoch's low bits in a record, for a fast search. */
	RECORD_TAG = 8,
};

static const uint8_t magic[8] = {'H', 'U', 'F', 'F', 'L', 'O', 'G', '\n'};

const struct log_io log_io_real = {
	.pwrite = pwrite,
	.fdatasync = fdatasync,
	.fallocate = fallocate,
	.rename = rename,
	.unlink = unlink,
};

/* ---- Header ----------------------------------------------------------- */

uint64_t segment_random_epoch(void)
{
	uint64_t epoch = 0;

	while ((uint32_t)epoch == 0) {
		epoch = random_id();
	}
	return epoch;
}

void segment_encode_header(const struct segment_header *header, uint8_t *out)
{
	struct bytes_writer w = bytes_writer_init(out, SEGMENT_HEADER);

	memset(out, 0, SEGMENT_HEADER);
	bytes_put(&w, magic, sizeof(magic));
	bytes_put_u32(&w, SEGMENT_VERSION);
	bytes_put_u32(&w, 0);
	bytes_put_u64(&w, header->number);
	bytes_put_u64(&w, header->epoch);
	bytes_put_u64(&w, header->first_index);
	w = bytes_writer_init(out + SEGMENT_HEADER - 8, 8);
	bytes_put_u64(&w, XXH3_64bits(out, SEGMENT_HEADER - 8));
}

int segment_decode_header(const uint8_t *buf, struct segment_header *out)
{
	struct bytes_reader r = bytes_reader_init(buf, SEGMENT_HEADER);
	struct bytes_reader end =
		bytes_reader_init(buf + SEGMENT_HEADER - 8, 8);
	uint32_t version;

	if (memcmp(bytes_get(&r, sizeof(magic)), magic, sizeof(magic)) != 0 ||
	    bytes_get_u64(&end) != XXH3_64bits(buf, SEGMENT_HEADER - 8)) {
		return -EBADMSG;
	}
	version = bytes_get_u32(&r);
	if (version != SEGMENT_VERSION) {
		return version > SEGMENT_VERSION ? -EOPNOTSUPP : -EBADMSG;
	}
	(void)bytes_get_u32(&r);
	out->number = bytes_get_u64(&r);
	out->epoch = bytes_get_u64(&r);
	out->first_index = bytes_get_u64(&r);
	return (uint32_t)out->epoch == 0 || out->first_index == 0 ? -EBADMSG
								  : 0;
}

/* ---- Records ---------------------------------------------------------- */

size_t segment_record_size(uint32_t len)
{
	size_t size = SEGMENT_RECORD_HEADER + (size_t)len;

	return (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
}

/* Covers everything after the checksum field, including the padding. */
static uint64_t checksum(const uint8_t *record, size_t size, uint64_t epoch,
			 uint32_t offset)
{
	return XXH3_64bits_withSeed(record + 8, size - 8, epoch + offset);
}

void segment_encode_record(const struct segment_record *record, uint64_t epoch,
			   uint32_t offset, uint8_t *out)
{
	size_t size = segment_record_size(record->len);
	struct bytes_writer w = bytes_writer_init(out, size);

	memset(out + size - ALIGNMENT, 0, ALIGNMENT);
	bytes_put_u64(&w, 0);
	bytes_put_u32(&w, (uint32_t)epoch);
	bytes_put_u32(&w, record->len);
	bytes_put_u64(&w, record->index);
	bytes_put_u64(&w, record->term);
	bytes_put_u32(&w, record->group);
	bytes_put_u8(&w, (uint8_t)record->kind);
	bytes_put(&w, (const uint8_t[3]){0}, 3);
	bytes_put(&w, record->data, record->len);
	CHECK(!w.failed);
	w = bytes_writer_init(out, 8);
	bytes_put_u64(&w, checksum(out, size, epoch, offset));
}

static bool is_kind(uint8_t kind)
{
	return kind == SEGMENT_COMMAND || kind == SEGMENT_BARRIER ||
	       kind == SEGMENT_CHANGE || kind == SEGMENT_MARK ||
	       kind == SEGMENT_CLOSE || kind == SEGMENT_BASE;
}

int segment_decode_record(const uint8_t *buf, size_t size, uint64_t epoch,
			  uint32_t offset, struct segment_record *out)
{
	struct bytes_reader r = bytes_reader_init(buf, size);
	struct segment_record record;
	uint64_t sum = bytes_get_u64(&r);
	uint8_t kind;

	if (bytes_get_u32(&r) != (uint32_t)epoch) {
		return -EBADMSG;
	}
	record.len = bytes_get_u32(&r);
	record.index = bytes_get_u64(&r);
	record.term = bytes_get_u64(&r);
	record.group = bytes_get_u32(&r);
	kind = bytes_get_u8(&r);
	(void)bytes_get(&r, 3);
	record.data = bytes_get(&r, record.len);
	if (r.failed || record.len > ENTRY_LEN_MAX ||
	    segment_record_size(record.len) > size ||
	    sum != checksum(buf, segment_record_size(record.len), epoch,
			    offset) ||
	    !is_kind(kind) || record.group > offset) {
		return -EBADMSG;
	}
	record.kind = (enum segment_kind)kind;
	*out = record;
	return 0;
}

uint32_t segment_find_record(const uint8_t *buf, size_t size, uint64_t epoch,
			     uint32_t from, struct segment_record *out)
{
	uint8_t wanted[4];
	struct bytes_writer w = bytes_writer_init(wanted, sizeof(wanted));

	bytes_put_u32(&w, (uint32_t)epoch);
	for (size_t offset = from; offset + SEGMENT_RECORD_HEADER <= size;
	     offset += ALIGNMENT) {
		if (memcmp(buf + offset + RECORD_TAG, wanted, sizeof(wanted)) ==
			    0 &&
		    segment_decode_record(buf + offset, size - offset, epoch,
					  (uint32_t)offset, out) == 0) {
			return (uint32_t)offset;
		}
	}
	return 0;
}

/* ---- Files ------------------------------------------------------------ */

void segment_path(const char *dir, uint64_t number, char out[SEGMENT_PATH_MAX])
{
	(void)snprintf(out, SEGMENT_PATH_MAX, "%s/log-%016llx", dir,
		       (unsigned long long)number);
}

uint64_t segment_parse_name(const char *name)
{
	const char *digits = name + 4;

	if (strncmp(name, "log-", 4) != 0 || strlen(digits) != NAME_DIGITS ||
	    strspn(digits, "0123456789abcdef") != NAME_DIGITS) {
		return 0;
	}
	return strtoull(digits, NULL, 16);
}

int segment_write(const struct log_io *io, int fd, const void *buf, size_t n,
		  uint64_t offset)
{
	return file_write_with(io->pwrite, fd, buf, n, offset);
}

int segment_write_synced(const struct log_io *io, int fd, const void *buf,
			 size_t n, uint64_t offset)
{
	int rv = segment_write(io, fd, buf, n, offset);

	return rv == 0 && io->fdatasync(fd) != 0 ? -errno : rv;
}

int segment_install(const struct log_io *io, int fd,
		    const struct segment_header *header, const char *from,
		    const char *dir)
{
	uint8_t block[SEGMENT_HEADER];
	char path[SEGMENT_PATH_MAX];
	int rv;

	segment_encode_header(header, block);
	segment_path(dir, header->number, path);
	rv = segment_write_synced(io, fd, block, sizeof(block), 0);
	if (rv == 0 && io->rename(from, path) != 0) {
		rv = -errno;
	}
	return rv == 0 ? segment_sync_dir(io, dir) : rv;
}

int segment_sync_dir(const struct log_io *io, const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	rv = io->fdatasync(fd) == 0 ? 0 : -errno;
	(void)close(fd); /* Nothing was written through it. */
	return rv;
}

static int write_zeros(const struct log_io *io, int fd, size_t size,
		       const _Atomic bool *stop)
{
	uint8_t *zeros = check_calloc(1, ZEROS_BYTES);
	int rv = 0;

	/* Without fallocate(2), writing the zeros allocates the space. */
	if (io->fallocate(fd, 0, 0, (off_t)size) != 0 && errno != EOPNOTSUPP) {
		rv = -errno;
	}
	for (size_t at = 0; rv == 0 && at < size; at += ZEROS_BYTES) {
		if (stop != NULL && atomic_load(stop)) {
			rv = -ECANCELED;
			break;
		}
		rv = segment_write(io, fd, zeros, MIN(size - at, ZEROS_BYTES),
				   at);
	}
	if (rv == 0 && io->fdatasync(fd) != 0) {
		rv = -errno;
	}
	free(zeros);
	return rv;
}

int segment_create_zeroed(const struct log_io *io, const char *path,
			  size_t size, const _Atomic bool *stop, int *fd)
{
	int created = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	int rv;

	if (created < 0) {
		return -errno;
	}
	file_disable_cow(created);
	rv = write_zeros(io, created, size, stop);
	if (rv != 0) {
		(void)close(created);
		(void)unlink(path);
		return rv;
	}
	*fd = created;
	return 0;
}
