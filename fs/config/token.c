/* Checks and reads the file of --cluster-token-file; see token.h. */
#include "fs/config/token.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/config/parse.h"

static int fail(struct err *err, const char *path, int rv, const char *message)
{
	err_set(err, ERR_EXIT_USAGE, "--cluster-token-file: %s: %s", path,
		message);
	return rv;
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

	return directory != NULL && parse_path_is_within(path, directory);
}

static int check_file(int fd, const char *path, struct err *err)
{
	mode_t others = S_IRWXG | S_IRWXO;
	struct stat stat;

	if (fstat(fd, &stat) != 0) {
		return fail(err, path, -errno, strerror(errno));
	}
	if (!S_ISREG(stat.st_mode)) {
		return fail(err, path, -EINVAL, "not a regular file");
	}
	if (is_credential(path)) {
		others &= ~(mode_t)S_IRGRP;
	}
	if ((stat.st_mode & others) != 0) {
		return fail(err, path, -EACCES,
			    "other users have access to it; run chmod 600");
	}
	return 0;
}

int token_read(const char *path, uint8_t token[TOKEN_MAX], size_t *len,
	       struct err *err)
{
	uint8_t buf[TOKEN_MAX + 2];
	size_t n = 0;
	int fd;
	int rv;

	*len = 0;
	if (path[0] == '\0') {
		return 0;
	}
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0) {
		return fail(err, path, -errno, strerror(errno));
	}
	rv = check_file(fd, path, err);
	if (rv == 0) {
		rv = read_all(fd, buf, sizeof(buf), &n);
		if (rv != 0) {
			(void)fail(err, path, rv, strerror(-rv));
		}
	}
	(void)close(fd);
	if (rv != 0) {
		return rv;
	}
	n -= n > 0 && buf[n - 1] == '\n' ? 1 : 0;
	if (n < TOKEN_MIN || n > TOKEN_MAX) {
		return fail(err, path, -EINVAL,
			    "the token must be 16 to 4096 bytes long");
	}
	memcpy(token, buf, n);
	*len = n;
	return 0;
}
