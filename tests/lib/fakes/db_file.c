/*
 * Checksummed files for the fake database in db_map.c. Thread: any.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "store/base/check.h"
#include "tests/lib/fakes/db_file.h"

int db_file_failed(const char *dir, const char *name, int error,
		   struct err *err)
{
	int rv = error == ENOSPC                       ? -ENOSPC
		 : error == ENOENT || error == EBADMSG ? -EBADMSG
						       : -EIO;

	err_set(err, rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
		"%s/%s: %s", dir, name, strerror(error));
	return rv;
}

int db_file_write(const char *dir, const char *name, const void *bytes,
		  size_t len, struct err *err)
{
	const uint64_t sum = XXH3_64bits(bytes, len);
	char path[DB_FILE_PATH_SIZE];
	int error = 0;
	int fd;

	(void)snprintf(path, sizeof(path), "%s/%s", dir, name);
	fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (fd < 0) {
		return db_file_failed(dir, name, errno, err);
	}
	errno = ENOSPC; /* A short write does not set errno. */
	if (write(fd, bytes, len) != (ssize_t)len ||
	    write(fd, &sum, sizeof(sum)) != sizeof(sum) || fsync(fd) != 0) {
		error = errno;
	}
	(void)close(fd);
	return error == 0 ? 0 : db_file_failed(dir, name, error, err);
}

int db_file_read(const char *dir, const char *name, uint8_t **out, size_t *len,
		 struct err *err)
{
	char path[DB_FILE_PATH_SIZE];
	uint8_t *bytes;
	struct stat st;
	uint64_t sum;
	ssize_t n;
	int fd;

	(void)snprintf(path, sizeof(path), "%s/%s", dir, name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &st) != 0) {
		return db_file_failed(dir, name, errno, err);
	}
	bytes = check_malloc((size_t)st.st_size + 1);
	n = read(fd, bytes, (size_t)st.st_size);
	(void)close(fd);
	if (n >= (ssize_t)sizeof(sum)) {
		*len = (size_t)n - sizeof(sum);
		memcpy(&sum, bytes + *len, sizeof(sum));
		if (sum == XXH3_64bits(bytes, *len)) {
			*out = bytes;
			return 0;
		}
	}
	free(bytes);
	return db_file_failed(dir, name, EBADMSG, err);
}

int db_file_sync_dir(const char *dir, struct err *err)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rv = fd < 0 || fsync(fd) != 0 ? db_file_failed(dir, "", errno, err)
					  : 0;

	if (fd >= 0) {
		(void)close(fd);
	}
	return rv;
}
