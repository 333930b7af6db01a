/* Checks and reads a file with credentials; see credential_file.h. */
#include "cluster/net/credential_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int credential_file_fail(const struct credential_file *file, int rv,
			 const char *message, struct err *err)
{
	return FAIL_WITH(rv, err, ERR_EXIT_USAGE, "%s %s: %s", file->kind,
			 file->path, message);
}

static int fail_with_errno(const struct credential_file *file, int rv,
			   struct err *err)
{
	return credential_file_fail(file, rv, strerror(-rv), err);
}

/* Reads until the end of the file, or until `buf` is full. */
static int read_all(int fd, uint8_t *buf, size_t size, size_t *len)
{
	ssize_t n = 1;

	*len = 0;
	while (n != 0 && *len < size) {
		n = read(fd, buf + *len, size - *len);
		if (n < 0 && errno != EINTR) {
			return -errno;
		}
		*len += n > 0 ? (size_t)n : 0;
	}
	return 0;
}

/*
 * Returns true if `path` is a systemd credential (LoadCredential=). systemd
 * grants the service's user access with an ACL, whose mask stat(2) reports as
 * the group bits. No other user can enter the directory.
 */
static bool is_credential(const char *path)
{
	const char *directory = getenv("CREDENTIALS_DIRECTORY");
	size_t len = directory == NULL ? 0 : strlen(directory);
	char resolved[PATH_MAX];

	return len > 0 && realpath(path, resolved) != NULL &&
	       strncmp(resolved, directory, len) == 0 && resolved[len] == '/';
}

static int check_file(const struct credential_file *file, int fd,
		      struct err *err)
{
	mode_t others = S_IRWXG | S_IRWXO;
	struct stat stat;

	if (fstat(fd, &stat) != 0) {
		return fail_with_errno(file, -errno, err);
	}
	if (!S_ISREG(stat.st_mode)) {
		return credential_file_fail(file, -EINVAL, "not a regular file",
					    err);
	}
	if (is_credential(file->path)) {
		others &= ~(mode_t)S_IRGRP;
	}
	if (file->is_secret && (stat.st_mode & others) != 0) {
		return credential_file_fail(
			file, -EACCES,
			"other users have access to it; run chmod 600", err);
	}
	return 0;
}

int credential_file_read(const struct credential_file *file, uint8_t *buf,
			 size_t size, size_t *len, struct err *err)
{
	int fd = open(file->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	int rv;

	if (fd < 0) {
		return fail_with_errno(file, -errno, err);
	}
	rv = check_file(file, fd, err);
	if (rv == 0) {
		rv = read_all(fd, buf, size, len);
		if (rv != 0) {
			(void)fail_with_errno(file, rv, err);
		}
	}
	(void)close(fd);
	return rv;
}
