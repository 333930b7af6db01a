/* Reads and writes the synced file; see synced.h. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "cluster/log/synced.h"
#include "store/base/bytes.h"
#include "store/base/file.h"

enum {
	VERSION = 1,
	CHECKSUM_AT = 48,
	RECORD_BYTES = 56,
	/*
	 * The file is padded, because btrfs stores a smaller one inline and
	 * copies it on each write.
	 */
	FILE_BYTES = 4096,
};

static const uint8_t magic[8] = {'H', 'U', 'F', 'F', 'S', 'Y', 'N', '\n'};

static void encode(const struct synced *synced, uint8_t out[RECORD_BYTES])
{
	struct bytes_writer w = bytes_writer_init(out, RECORD_BYTES);

	bytes_put(&w, magic, sizeof(magic));
	bytes_put_u32(&w, VERSION);
	bytes_put_u32(&w, 0);
	bytes_put_u64(&w, synced->segment);
	bytes_put_u64(&w, synced->epoch);
	bytes_put_u32(&w, synced->end);
	bytes_put_u32(&w, synced->position);
	bytes_put_u64(&w, synced->oldest);
	bytes_put_u64(&w, XXH3_64bits(out, CHECKSUM_AT));
}

/* Encoding the fields again checks the magic, the version and the checksum. */
static int decode(const uint8_t buf[RECORD_BYTES], struct synced *out)
{
	struct bytes_reader r = bytes_reader_init(buf, RECORD_BYTES);
	uint8_t expected[RECORD_BYTES];
	struct synced synced;

	(void)bytes_get(&r, sizeof(magic) + 2 * sizeof(uint32_t));
	synced.segment = bytes_get_u64(&r);
	synced.epoch = bytes_get_u64(&r);
	synced.end = bytes_get_u32(&r);
	synced.position = bytes_get_u32(&r);
	synced.oldest = bytes_get_u64(&r);
	encode(&synced, expected);
	if (memcmp(buf, expected, RECORD_BYTES) != 0) {
		return -EBADMSG;
	}
	*out = synced;
	return 0;
}

int synced_read(const char *path, struct synced *out)
{
	/* O_NONBLOCK: opening a FIFO would wait for a writer. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	uint8_t buf[RECORD_BYTES];
	int rv;

	*out = (struct synced){0};
	if (fd < 0) {
		return -errno;
	}
	rv = file_read(fd, buf, sizeof(buf), 0);
	(void)close(fd); /* Read-only, so no data can be lost. */
	return rv == 0 ? decode(buf, out) : rv;
}

int synced_write(const struct log_io *io, int fd, const struct synced *synced)
{
	uint8_t buf[RECORD_BYTES];

	encode(synced, buf);
	return segment_write(io, fd, buf, sizeof(buf), 0);
}

int synced_create(const struct log_io *io, const char *path,
		  const struct synced *synced, int *fd)
{
	uint8_t block[FILE_BYTES] = {0};
	int opened =
		open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int rv;

	if (opened < 0) {
		return -errno;
	}
	file_disable_cow(opened);
	encode(synced, block);
	rv = segment_write_synced(io, opened, block, sizeof(block), 0);
	if (rv == 0) {
		rv = file_sync_parent(path);
	}
	if (rv != 0) {
		(void)close(opened);
		return rv;
	}
	*fd = opened;
	return 0;
}
