/*
 * The file operations that bench_mount measures, and the files they need.
 *
 * Thread: any. Each thread uses its own struct thread_dir.
 */
#include "tests/bench/operations.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { BIG_LEN = 1024 * 1024, LIST_LEN = 1000, NAME_SIZE = 64 };

static const char zeros[BIG_LEN];

static void put(int dir_fd, const char *path, int flags, size_t len)
{
	int fd = openat(dir_fd, path, O_WRONLY | O_CLOEXEC | flags, 0644);

	if (fd < 0 || write(fd, zeros, len) != (ssize_t)len || close(fd) != 0) {
		tool_die(errno, "%s", path);
	}
}

static void remove_file(int dir_fd, const char *path)
{
	if (unlinkat(dir_fd, path, 0) != 0) {
		tool_die(errno, "%s", path);
	}
}

/* ---- The operations ------------------------------------------------- */

static bool overwrite(struct thread_dir *td)
{
	put(td->dir_fd, "key", O_TRUNC, OPERATION_VALUE_LEN);
	return true;
}

static bool write_open(struct thread_dir *td)
{
	if (pwrite(td->fd, zeros, OPERATION_VALUE_LEN, 0) !=
	    OPERATION_VALUE_LEN) {
		tool_die(errno, "write");
	}
	return true;
}

static bool create(struct thread_dir *td)
{
	char name[NAME_SIZE];

	(void)snprintf(name, sizeof(name), "new-%" PRIu64, td->created++);
	put(td->dir_fd, name, O_CREAT | O_TRUNC, OPERATION_VALUE_LEN);
	return true;
}

static bool append(struct thread_dir *td)
{
	put(td->dir_fd, "log", O_APPEND, OPERATION_VALUE_LEN);
	return true;
}

static bool unlink_created(struct thread_dir *td)
{
	char name[NAME_SIZE];

	if (td->removed == td->created) {
		return false;
	}
	(void)snprintf(name, sizeof(name), "new-%" PRIu64, td->removed++);
	remove_file(td->dir_fd, name);
	return true;
}

static bool read_key(struct thread_dir *td)
{
	char buf[OPERATION_VALUE_LEN];
	int fd = openat(td->dir_fd, "key", O_RDONLY | O_CLOEXEC);

	if (fd < 0 || read(fd, buf, sizeof(buf)) <= 0 || close(fd) != 0) {
		tool_die(errno, "key");
	}
	return true;
}

static bool stat_key(struct thread_dir *td)
{
	struct stat st;

	if (fstatat(td->dir_fd, "key", &st, 0) != 0) {
		tool_die(errno, "key");
	}
	return true;
}

static bool replace(struct thread_dir *td)
{
	put(td->dir_fd, "key.new", O_CREAT | O_EXCL, OPERATION_VALUE_LEN);
	if (renameat(td->dir_fd, "key.new", td->dir_fd, "key") != 0) {
		tool_die(errno, "rename");
	}
	return true;
}

static bool lock(struct thread_dir *td)
{
	if (flock(td->fd, LOCK_EX) != 0 || flock(td->fd, LOCK_UN) != 0) {
		tool_die(errno, "flock");
	}
	return true;
}

static bool put_big(struct thread_dir *td)
{
	put(td->dir_fd, "big", O_CREAT | O_TRUNC, BIG_LEN);
	return true;
}

static bool list(struct thread_dir *td)
{
	int fd = openat(td->dir_fd, "../t0/list",
			O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry;
	struct stat st;
	unsigned n = 0;

	if (dir == NULL) {
		tool_die(errno, "list");
	}
	while ((entry = readdir(dir)) != NULL) {
		if (fstatat(fd, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
			tool_die(errno, "%s", entry->d_name);
		}
		n++;
	}
	(void)closedir(dir);
	if (n != LIST_LEN + 2) {
		tool_die(0, "list: %u entries", n);
	}
	return true;
}

static const struct {
	const char *name;
	bool (*perform)(struct thread_dir *td);
} operations[OPERATIONS] = {
	[OPERATION_OVERWRITE] = {"overwrite", overwrite},
	[OPERATION_WRITE] = {"write", write_open},
	[OPERATION_CREATE] = {"create", create},
	[OPERATION_APPEND] = {"append", append},
	[OPERATION_UNLINK] = {"unlink", unlink_created},
	[OPERATION_READ] = {"read", read_key},
	[OPERATION_STAT] = {"stat", stat_key},
	[OPERATION_REPLACE] = {"replace", replace},
	[OPERATION_LOCK] = {"lock", lock},
	[OPERATION_BIG] = {"big", put_big},
	[OPERATION_LIST] = {"list", list},
};

const char *operation_name(enum operation operation)
{
	return operations[operation].name;
}

bool operation_perform(enum operation operation, struct thread_dir *td)
{
	return operations[operation].perform(td);
}

/* ---- Setup and cleanup ---------------------------------------------- */

void thread_dir_open(struct thread_dir *td, const char *dir, unsigned number)
{
	*td = (struct thread_dir){0};
	(void)snprintf(td->dir, sizeof(td->dir), "%s/t%u", dir, number);
	if (mkdir(td->dir, 0755) != 0) {
		tool_die(errno, "%s", td->dir);
	}
	td->dir_fd = open(td->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (td->dir_fd < 0) {
		tool_die(errno, "%s", td->dir);
	}
	put(td->dir_fd, "key", O_CREAT, OPERATION_VALUE_LEN);
	put(td->dir_fd, "log", O_CREAT, OPERATION_VALUE_LEN);
	put(td->dir_fd, "open", O_CREAT, OPERATION_VALUE_LEN);
	td->fd = openat(td->dir_fd, "open", O_WRONLY | O_CLOEXEC);
	if (td->fd < 0) {
		tool_die(errno, "%s/open", td->dir);
	}
}

void thread_dir_close(struct thread_dir *td)
{
	(void)close(td->fd); /* All writes have completed. */
	while (unlink_created(td)) {
	}
	remove_file(td->dir_fd, "key");
	remove_file(td->dir_fd, "log");
	remove_file(td->dir_fd, "open");
	if (unlinkat(td->dir_fd, "big", 0) != 0 && errno != ENOENT) {
		tool_die(errno, "%s/big", td->dir);
	}
	(void)close(td->dir_fd);
	if (rmdir(td->dir) != 0) {
		tool_die(errno, "%s", td->dir);
	}
}

void thread_dir_create_list(struct thread_dir *td)
{
	char name[NAME_SIZE];

	if (mkdirat(td->dir_fd, "list", 0755) != 0) {
		tool_die(errno, "%s/list", td->dir);
	}
	for (unsigned i = 0; i < LIST_LEN; i++) {
		(void)snprintf(name, sizeof(name), "list/file-%u", i);
		put(td->dir_fd, name, O_CREAT, OPERATION_VALUE_LEN);
	}
}

void thread_dir_remove_list(struct thread_dir *td)
{
	char name[NAME_SIZE];

	for (unsigned i = 0; i < LIST_LEN; i++) {
		(void)snprintf(name, sizeof(name), "list/file-%u", i);
		remove_file(td->dir_fd, name);
	}
	if (unlinkat(td->dir_fd, "list", AT_REMOVEDIR) != 0) {
		tool_die(errno, "%s/list", td->dir);
	}
}
