/*
 * Clones a closed database. RocksDB never changes a table file, so the clone
 * can share those, and needs copies only of the small files that list them.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/db/db_i.h"

enum { COPY_BYTES = 16 * 1024 * 1024 };

static int copy_file(const char *from, const char *to)
{
	int in = open(from, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	int out = in < 0 ? -1
			 : open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
				0600);
	ssize_t n = out < 0 ? -1 : 1;
	int rv;

	while (n > 0) {
		n = sendfile(out, in, NULL, COPY_BYTES);
	}
	rv = n == 0 && fsync(out) == 0 ? 0 : -errno;
	if (out >= 0) {
		(void)close(out); /* fsync() has checked the writes. */
	}
	if (in >= 0) {
		(void)close(in);
	}
	return rv;
}

static int clone_file(const char *from, const char *to, bool temporary)
{
	const char *name = strrchr(from, '/') + 1;
	const char *ending = strrchr(name, '.');

	if (ending == NULL || strcmp(ending, ".sst") != 0) {
		const bool is_needed = strcmp(name, "CURRENT") == 0 ||
				       strncmp(name, "MANIFEST-", 9) == 0;

		return is_needed ? copy_file(from, to) : 0;
	}
	if (temporary) {
		return symlink(from, to) == 0 ? 0 : -errno;
	}
	return link(from, to) == 0 ? 0 : copy_file(from, to);
}

static int clone_files(DIR *dir, const char *from, const char *to,
		       bool temporary)
{
	char source[DB_TABLE_PATH_MAX];
	char target[DB_TABLE_PATH_MAX];
	int rv = mkdir(to, 0700) == 0 ? 0 : -errno;

	while (rv == 0) {
		const struct dirent *entry;

		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			return -errno;
		}
		(void)snprintf(source, sizeof(source), "%s/%s", from,
			       entry->d_name);
		(void)snprintf(target, sizeof(target), "%s/%s", to,
			       entry->d_name);
		rv = clone_file(source, target, temporary);
	}
	return rv;
}

int db_clone(const char *from, const char *to, bool temporary, struct err *err)
{
	DIR *dir;
	int rv;

	if (strlen(from) > DB_DIR_MAX || strlen(to) > DB_DIR_MAX) {
		rv = -ENAMETOOLONG;
	} else if ((dir = opendir(from)) == NULL) {
		rv = errno == ENOENT ? 0 : -errno;
	} else {
		rv = clone_files(dir, from, to, temporary);
		(void)closedir(dir);
	}
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE, "%s: cannot be copied to %s: %s",
			from, to, strerror(-rv));
	}
	return rv;
}
