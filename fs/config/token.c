/*
 * Thread: main, before there are others.
 */
#include "fs/config/token.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/config/parse.h"

static int complain(struct err *err, const char *path, int rv, const char *why)
{
	err_set(err, ERR_EXIT_USAGE, "--cluster-token-file: %s: %s", path, why);
	return rv;
}

/* All of the file, one byte more at most than there may be. */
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
 * What systemd gives a service (LoadCredential=). Its user may read it by an
 * access control list, whose mask stat(2) shows as the bits of the group; and
 * nobody else can enter the directory.
 */
static bool is_credential(const char *path)
{
	const char *directory = getenv("CREDENTIALS_DIRECTORY");

	return directory != NULL && value_path_is_below(path, directory);
}

static int check(int fd, const char *path, struct err *err)
{
	mode_t others = S_IRWXG | S_IRWXO;
	struct stat stat;

	if (fstat(fd, &stat) != 0) {
		return complain(err, path, -errno, strerror(errno));
	}
	if (!S_ISREG(stat.st_mode)) {
		return complain(err, path, -EINVAL, "is not a file");
	}
	if (is_credential(path)) {
		others &= ~(mode_t)S_IRGRP;
	}
	if ((stat.st_mode & others) != 0) {
		return complain(err, path, -EACCES,
				"others than its owner may use it (chmod 600)");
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
		return complain(err, path, -errno, strerror(errno));
	}
	rv = check(fd, path, err);
	if (rv == 0) {
		rv = read_all(fd, buf, sizeof(buf), &n);
		if (rv != 0) {
			(void)complain(err, path, rv, strerror(-rv));
		}
	}
	(void)close(fd);
	if (rv != 0) {
		return rv;
	}
	n -= n > 0 && buf[n - 1] == '\n' ? 1 : 0;
	if (n < TOKEN_MIN || n > TOKEN_MAX) {
		return complain(err, path, -EINVAL,
				"a token has 16 to 4096 bytes");
	}
	memcpy(token, buf, n);
	*len = n;
	return 0;
}
