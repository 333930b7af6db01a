/* Validates a deployment's directory; creates and locks its work directory. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/deploy/deployment.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/setup/deploy_unit.h"
#include "fs/proc/mount_table.h"
#include "store/base/check.h"

#define REFUSE(...) step_fail(ERR_EXIT_USAGE, __VA_ARGS__)

/* Each service has one byte of this empty file as its lock. */
#define SERVICE_LOCKS "/run/huffleraft-deploy.lock"

enum { LOCK_POLL_MS = 20, LOCK_NOTE_MS = 2000, LOCK_WAIT_MS = 10 * 60 * 1000 };

static void format_work_path(const char *directory, const char *rest,
			     char out[PATH_MAX])
{
	const char *name = strrchr(directory, '/') + 1;

	(void)snprintf(out, PATH_MAX, "%.*s.%s" WORK_SUFFIX "%s",
		       (int)(name - directory), directory, name, rest);
}

void place_find(struct deployment *d, const char *text)
{
	const char *parent = dirname(strndupa(text, PATH_MAX));
	const char *name = basename(strndupa(text, PATH_MAX));
	char resolved[PATH_MAX];

	if (strspn(name, "./") == strlen(name)) {
		REFUSE("\"%s\" does not end with the name of a directory",
		       text);
	}
	/* deploy remove must work even if the parent directory is gone. */
	if (realpath(parent, resolved) != NULL) {
		parent = strcmp(resolved, "/") == 0 ? "" : resolved;
	} else if (errno != ENOENT || parent[0] != '/') {
		step_must_syscall(-1, "find", parent);
	}
	if (snprintf(d->directory, PATH_MAX, "%s/%s", parent, name) >=
		    PATH_MAX ||
	    deploy_unit_name(d->directory) == NULL) {
		REFUSE("the directory's path is too long for the name of a unit");
	}
	format_work_path(d->directory, "", d->work);
}

static void check_mounts(const char *directory)
{
	struct mount_table table;

	step_must_errno(mount_table_read(&table), "read", "the mount table");
	for (size_t i = 0; i < table.n; i++) {
		const char *point = table.rows[i].point;

		if (table.rows[i].is_huffleraft &&
		    path_is_within(directory, point)) {
			REFUSE("%s is in the mount; a deployment needs a local directory",
			       directory);
		}
		if (path_is_within(point, directory)) {
			REFUSE("%s is a mount point, so files cannot be renamed into it; choose a directory that has none",
			       point);
		}
	}
	mount_table_free(&table);
}

static void check_parents(const char *directory)
{
	char path[PATH_MAX];
	char base[PATH_MAX];
	struct stat st;

	(void)snprintf(path, sizeof(path), "%s", directory);
	while (strcmp(dirname(path), "/") != 0) {
		step_must_syscall(lstat(path, &st), "find", path);
		if (st.st_uid != 0 ||
		    ((st.st_mode & 022) != 0 && (st.st_mode & S_ISVTX) == 0)) {
			REFUSE("users other than root can change %s, and could redirect the copy; choose another place",
			       path);
		}
		format_work_path(path, "/" WORK_BASE, base);
		if (access(base, F_OK) == 0) {
			REFUSE("%s overlaps the deployment %s", directory,
			       path);
		}
	}
}

void place_check(const struct deployment *d)
{
	static const char *const own[] = {DEPLOY_UNIT_DIR, "/etc/huffleraft",
					  "/var/lib/huffleraft"};
	struct stat st;

	if (strcmp(d->directory, "/etc") == 0) {
		REFUSE("/etc holds this machine's identity; deploy the directory of one service");
	}
	for (size_t i = 0; i < ARRAY_SIZE(own); i++) {
		if (path_is_within(d->directory, own[i]) ||
		    path_is_within(own[i], d->directory)) {
			REFUSE("%s overlaps huffleraft's own files in %s",
			       d->directory, own[i]);
		}
	}
	check_mounts(d->directory);
	check_parents(d->directory);
	if (lstat(d->directory, &st) != 0 || S_ISDIR(st.st_mode)) {
		return;
	}
	if (S_ISLNK(st.st_mode)) {
		REFUSE("%s is a symbolic link; put a directory in its place",
		       d->directory);
	}
	REFUSE("%s is a file; deploy a directory that has a copy of it, with --reload 'cp %s %s'",
	       d->directory, strrchr(d->directory, '/') + 1, d->directory);
}

void place_enter(struct deployment *d)
{
	struct stat st;
	int fd;

	if (mkdir(d->work, 0700) != 0 && errno != EEXIST) {
		step_must_syscall(-1, "create", d->work);
	}
	fd = step_must_errno(path_open("/", d->work + 1, O_PATH), "find",
			     d->work);
	step_must_syscall(fstat(fd, &st), "find", d->work);
	if (!S_ISDIR(st.st_mode) || st.st_uid != 0 || (st.st_mode & 077) != 0) {
		REFUSE("%s must be a directory that only root can use; move it away",
		       d->work);
	}
	step_must_syscall(fchdir(fd), "enter", d->work);
	(void)close(fd);
	d->lock_fd = step_must_syscall(
		open(WORK_LOCK, O_RDWR | O_CREAT | O_CLOEXEC, 0600), "write to",
		d->work);
}

/*
 * Waits for an fcntl(2) lock on one byte. Children do not inherit such locks,
 * so a step that hangs in the mount cannot keep this one.
 */
static void lock_byte(int fd, off_t byte, int wait_ms, const char *subject)
{
	struct flock lock = {.l_type = F_WRLCK, .l_start = byte, .l_len = 1};

	for (int ms = 0; fcntl(fd, F_SETLK, &lock) != 0; ms += LOCK_POLL_MS) {
		if (ms == wait_ms) {
			step_fail(
				ERR_EXIT_IN_USE,
				"another huffctl is deploying %s; stop it first",
				subject);
		}
		if (ms == LOCK_NOTE_MS) {
			output_note("Waiting for another huffctl deploy of %s.",
				    subject);
		}
		(void)poll(NULL, 0, LOCK_POLL_MS);
	}
}

void place_lock(const struct deployment *d, enum place_lock which)
{
	struct stat held;
	struct stat named;
	char path[PATH_MAX];

	format_work_path(d->directory, "/" WORK_LOCK, path);
	lock_byte(d->lock_fd, which, which == LOCK_RUN ? 0 : LOCK_WAIT_MS,
		  d->directory);
	/*
	 * Check that the lock file is still at its path. A file system that is
	 * mounted late can hide the work directory.
	 */
	if (fstat(d->lock_fd, &held) != 0 || stat(path, &named) != 0 ||
	    named.st_dev != held.st_dev || named.st_ino != held.st_ino) {
		step_fail(ERR_EXIT_UNAVAILABLE,
			  "%s was removed meanwhile; repeat the command",
			  d->work);
	}
}

void place_unlock(const struct deployment *d)
{
	struct flock lock = {
		.l_type = F_UNLCK, .l_start = LOCK_ATTEMPT, .l_len = 1};

	(void)fcntl(d->lock_fd, F_SETLK, &lock);
}

/*
 * Identifies a service by its unit's real name, or else by its reload command.
 * If /run is not writable, goes on without the lock. That can wrongly blame an
 * edit, but the edit is then still retried (deployment.h, rule 18).
 */
int place_lock_service(const struct deployment *d)
{
	const char *name = d->service[0] != '\0'
				   ? reload_property(d->service, "Id")
				   : d->reload;
	int fd;

	if (name[0] == '\0') {
		return -1;
	}
	fd = open(SERVICE_LOCKS, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (fd >= 0) {
		lock_byte(fd, (off_t)(XXH3_64bits(name, strlen(name)) >> 2),
			  LOCK_WAIT_MS, "the same service");
	}
	return fd;
}

int place_open(const struct deployment *d)
{
	return path_open("/", d->directory + 1, O_RDONLY | O_DIRECTORY);
}

struct list place_scan(const struct deployment *d, enum list_detail detail)
{
	const struct list local =
		list_scan(place_open(d), d->directory, detail);

	LIST_EACH (it, &local) {
		if (work_is_marker(it->path)) {
			REFUSE("%s overlaps the deployment that uses %s%s",
			       d->directory, d->directory,
			       dirname(it->path) + 1);
		}
	}
	return local;
}
