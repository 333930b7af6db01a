/*
 * Searches the mount table. Any user can mount a FUSE file system of any type
 * and serve false control files, so the search skips other users' mounts.
 */
#include "fs/huffctl/online/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fs/huffctl/online/deadline.h"
#include "fs/proc/mount_table.h"
#include "store/store.h"

enum { CANDIDATES_MAX = 64 };

struct search {
	char path[PATH_MAX]; /* Empty until a mount is chosen. */
	struct err err;
	int rv;
};

/* File systems, each with the first of its mount points. */
struct candidates {
	dev_t devices[CANDIDATES_MAX];
	unsigned n;
	char paths[PATH_MAX]; /* Separated by ", ". */
};

/* FUSE answers this from its cache, even if the daemon is stopped or gone. */
static int identify(const char *path, dev_t *device, bool *is_root)
{
	struct statx st;

	if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) != 0) {
		return -errno;
	}
	*device = makedev(st.stx_dev_major, st.stx_dev_minor);
	*is_root = st.stx_ino == STORE_ROOT_INO;
	return 0;
}

static void add_path(struct candidates *c, const char *path)
{
	size_t len = strlen(c->paths);

	(void)snprintf(c->paths + len, sizeof(c->paths) - len, "%s%s",
		       len == 0 ? "" : ", ", path);
}

/* A bind mount repeats a device, and may show only a subdirectory. */
static void add_candidate(struct candidates *c, const char *path)
{
	bool is_root = false;
	dev_t device = 0;

	if (c->n == CANDIDATES_MAX || identify(path, &device, &is_root) != 0 ||
	    !is_root) {
		return;
	}
	for (unsigned i = 0; i < c->n; i++) {
		if (c->devices[i] == device) {
			return;
		}
	}
	c->devices[c->n++] = device;
	add_path(c, path);
}

static int discover(struct search *s, const struct mount_table *table)
{
	struct candidates trusted = {0};
	struct candidates foreign = {0};

	for (size_t i = 0; i < table->n; i++) {
		const struct mount_row *row = &table->rows[i];

		if (!row->is_huffleraft) {
			continue;
		}
		if (row->owner == 0 || row->owner == geteuid()) {
			add_candidate(&trusted, row->point);
		} else {
			add_path(&foreign, row->point);
		}
	}
	if (trusted.n == 1) {
		memcpy(s->path, trusted.paths, sizeof(s->path));
		return 0;
	}
	if (trusted.n > 1) {
		err_set(&s->err, ERR_EXIT_USAGE,
			"there are several mounts; choose one with --mount: %s",
			trusted.paths);
		return -ENOTUNIQ;
	}
	if (foreign.paths[0] != '\0') {
		err_set(&s->err, ERR_EXIT_USAGE,
			"only other users have mounts; choose one with "
			"--mount: %s",
			foreign.paths);
	} else {
		err_set(&s->err, ERR_EXIT_FAILURE,
			"no huffleraft file system is mounted; start the node");
	}
	return -ENODEV;
}

static int check_given(struct search *s, const struct mount_table *table)
{
	bool is_root = false;
	dev_t device = 0;
	int rv = identify(s->path, &device, &is_root);

	if (rv != 0) {
		err_set(&s->err,
			rv == -EACCES ? ERR_EXIT_DENIED : ERR_EXIT_USAGE,
			"%s: %s", s->path, strerror(-rv));
		return rv == -ENOENT ? -ENODEV : rv;
	}
	for (size_t i = 0; is_root && i < table->n; i++) {
		if (table->rows[i].is_huffleraft &&
		    table->rows[i].device == device) {
			return 0;
		}
	}
	err_set(&s->err, ERR_EXIT_USAGE,
		"%s is not the root of a huffleraft mount; is the node running?",
		s->path);
	return -ENODEV;
}

static int check_alive(struct search *s)
{
	char path[PATH_MAX + sizeof("/.status")];
	int fd;

	(void)snprintf(path, sizeof(path), "%s/.status", s->path);
	fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0) {
		return mount_explain(s->path, ".status", -errno, &s->err);
	}
	(void)close(fd); /* Nothing was written. */
	return 0;
}

static void run_search(void *data)
{
	struct search *s = data;
	struct mount_table table;

	s->rv = mount_table_read(&table);
	if (s->rv != 0) {
		err_set(&s->err, ERR_EXIT_FAILURE, MOUNT_TABLE_PATH ": %s",
			strerror(-s->rv));
	} else if (s->path[0] == '\0') {
		s->rv = discover(s, &table);
	} else {
		s->rv = check_given(s, &table);
	}
	mount_table_free(&table);
	if (s->rv == 0) {
		s->rv = check_alive(s);
	}
}

int mount_find(const char *given, char out[PATH_MAX], struct err *err)
{
	struct search s = {.path = ""};
	int rv;

	if (given != NULL && given[0] == '\0') {
		err_set(err, ERR_EXIT_USAGE, "--mount needs a value");
		return -EINVAL;
	}
	if (given != NULL) {
		(void)snprintf(s.path, sizeof(s.path), "%s", given);
	}
	rv = deadline_run(run_search, NULL, &s, sizeof(s), MOUNT_TIMEOUT_MS);
	if (rv != 0) {
		return mount_explain(given != NULL ? given : "the mount",
				     ".status", rv, err);
	}
	if (s.rv != 0) {
		*err = s.err;
		return s.rv;
	}
	memcpy(out, s.path, PATH_MAX);
	return 0;
}

bool mount_may_appear(int rv)
{
	return rv == -ENODEV || rv == -ENOTCONN || rv == -ECONNABORTED ||
	       rv == -ETIMEDOUT;
}

bool mount_is_listed(const char *path)
{
	struct mount_table table;
	bool found = false;

	(void)mount_table_read(&table);
	for (size_t i = 0; !found && i < table.n; i++) {
		found = table.rows[i].is_huffleraft &&
			strcmp(table.rows[i].point, path) == 0;
	}
	mount_table_free(&table);
	return found;
}

int mount_explain(const char *mount, const char *name, int rv, struct err *err)
{
	if (rv == -ETIMEDOUT) {
		err_set(err, ERR_EXIT_UNAVAILABLE,
			"the daemon of %s does not answer; it may be stopped "
			"or blocked",
			mount);
	} else if (rv == -ENOTCONN || rv == -ECONNABORTED) {
		err_set(err, ERR_EXIT_FAILURE,
			"the daemon of %s has exited; start it again", mount);
	} else {
		err_set(err, rv == -EACCES ? ERR_EXIT_DENIED : ERR_EXIT_FAILURE,
			"%s/%s: %s", mount, name, strerror(-rv));
	}
	return rv;
}
