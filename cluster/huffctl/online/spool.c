/* Keeps the contents in a memfd; see spool.h. */
#include "cluster/huffctl/online/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { CHUNK_BYTES = 128 * 1024 };

int spool_open(struct spool *spool)
{
	const int fd = memfd_create("huffctl", MFD_CLOEXEC);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	/* The child closes the standard descriptors, and `fd` may be one. */
	*spool = (struct spool){
		.fd = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)};
	rv = spool->fd < 0 ? -errno : 0;
	(void)close(fd);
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
	/* A mapping cannot be empty. */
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
