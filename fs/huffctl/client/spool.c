/* Reads, writes and copies ranges of files; see spool.h. */
#include "fs/huffctl/client/spool.h"

#include <errno.h>
#include <limits.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/huffctl/client/deadline.h"
#include "store/base/file.h"
#include "store/format/command.h"

enum { CHUNK_BYTES = 128 * 1024 };

/* Prefers /var/tmp, because /tmp is often in memory. */
static const char *directory(void)
{
	const char *dir = getenv("TMPDIR");

	if (dir != NULL && dir[0] != '\0') {
		return dir;
	}
	return access("/var/tmp", W_OK | X_OK) == 0 ? "/var/tmp" : P_tmpdir;
}

int spool_open(struct spool *spool)
{
	const int fd = memfd_create("huffctl", MFD_CLOEXEC);

	*spool = (struct spool){.fd = fd < 0 ? -errno : deadline_keep_fd(fd)};
	return MIN(spool->fd, 0);
}

int spool_create_file(void)
{
	char path[PATH_MAX];
	int fd;

	(void)snprintf(path, sizeof(path), "%s/huffctl-XXXXXX", directory());
	fd = mkstemp(path);
	if (fd < 0) {
		return -errno;
	}
	(void)unlink(path);
	return deadline_keep_fd(fd);
}

int spool_explain(int rv, struct err *err)
{
	return FAIL_WITH(
		rv, err, ERR_EXIT_FAILURE,
		"a temporary file in %s: %s; TMPDIR selects another directory",
		directory(), strerror(-rv));
}

int spool_rewind(FILE *stream, struct err *err)
{
	return fseeko(stream, 0, SEEK_SET) == 0 ? 0
						: spool_explain(-errno, err);
}

int spool_reserve(struct spool *spool, uint64_t len, struct spool_range *out)
{
	off_t end;

	if (ckd_add(&end, spool->len, len)) {
		return -EFBIG;
	}
	*out = (struct spool_range){spool->len, len};
	spool->len = (uint64_t)end;
	return ftruncate(spool->fd, end) == 0 ? 0 : -errno;
}

int spool_append(struct spool *spool, const void *data, size_t len,
		 struct spool_range *out)
{
	int rv = spool_reserve(spool, len, out);

	return rv != 0 ? rv : spool_write(spool->fd, data, *out);
}

int spool_read(int fd, void *buf, struct spool_range range)
{
	const int rv = file_read(fd, buf, range.len, range.offset);

	return rv == -EBADMSG ? -ENODATA : rv;
}

int spool_write(int fd, const void *buf, struct spool_range range)
{
	return file_write(fd, buf, range.len, range.offset);
}

/* Returns the next range of data from `at` on. It is empty at `end`. */
static struct spool_range next_data(int fd, uint64_t at, uint64_t end)
{
	const off_t data = lseek(fd, (off_t)at, SEEK_DATA);
	off_t hole;

	if (data < 0) {
		return (struct spool_range){at, errno == ENXIO ? 0 : end - at};
	}
	at = MIN((uint64_t)data, end);
	hole = lseek(fd, data, SEEK_HOLE);
	return (struct spool_range){
		at, (hole > data ? MIN((uint64_t)hole, end) : end) - at};
}

uint64_t spool_data_bytes(int fd, uint64_t len)
{
	struct spool_range data = {0};
	uint64_t bytes = 0;

	do {
		data = next_data(fd, data.offset + data.len, len);
		bytes += data.len;
	} while (data.len > 0 && data.offset + data.len < len);
	return bytes;
}

int spool_copy(int from, struct spool_range range, int to, uint64_t offset,
	       int *failed)
{
	static char buf[COMMAND_DATA_MAX];
	const uint64_t end = range.offset + range.len;
	struct spool_range data = next_data(from, range.offset, end);
	int rv = 0;

	while (rv == 0 && data.len > 0) {
		struct spool_range piece = {data.offset,
					    MIN(data.len, sizeof(buf))};

		*failed = from;
		rv = spool_read(from, buf, piece);
		if (rv == 0) {
			*failed = to;
			piece.offset = offset + (data.offset - range.offset);
			rv = spool_write(to, buf, piece);
		}
		data.offset += piece.len;
		data.len -= piece.len;
		if (data.len == 0 && data.offset < end) {
			data = next_data(from, data.offset, end);
		}
	}
	return rv;
}

int spool_fill(const struct spool *spool, int fd)
{
	char chunk[CHUNK_BYTES];
	off_t len = 0;
	ssize_t n;

	while ((n = read(fd, chunk, sizeof(chunk))) > 0) {
		if (pwrite(spool->fd, chunk, (size_t)n, len) != n) {
			return -ENOMEM;
		}
		len += n;
	}
	return n < 0 || ftruncate(spool->fd, len) != 0 ? -errno : 0;
}

int spool_map(struct spool *spool)
{
	struct stat st;
	void *data;

	if (fstat(spool->fd, &st) != 0) {
		return -errno;
	}
	/* Map one more byte, because a mapping cannot be empty. */
	data = mmap(NULL, (size_t)st.st_size + 1, PROT_READ, MAP_PRIVATE,
		    spool->fd, 0);
	if (data == MAP_FAILED) {
		return -errno;
	}
	spool->data = data;
	spool->len = (size_t)st.st_size;
	return 0;
}

void spool_close(struct spool *spool)
{
	if (spool->data != NULL) {
		(void)munmap(spool->data, spool->len + 1);
	}
	(void)close(spool->fd);
}
