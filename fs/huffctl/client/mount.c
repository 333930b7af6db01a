/*
 * Searches the mount table. Any user can mount a FUSE file system of any type
 * and serve false control files, so the search skips other users' mounts.
 */
#include "fs/huffctl/client/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fs/huffctl/client/deadline.h"
#include "fs/huffctl/client/stranded.h"
#include "fs/huffctl/progress.h"
#include "fs/proc/mount_table.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/store.h"

enum {
	CANDIDATES_MAX = 64,
	/*
	 * The time limit of a short call. A daemon needs far less for .status.
	 */
	ANSWER_MS = 10 * 1000,
	PROBE_MS = 1000, /* How often a long call probes .status. */
};

/* ---- Calling ----------------------------------------------------------- */

/* What huffctl passes to its child process and gets back. */
struct frame {
	struct mount_call call;
	uint64_t start_ms;
	char out[];
};

static void run_frame(void *data)
{
	struct frame *f = data;

	f->call.result = f->call.run(&f->call);
	if (f->call.out != NULL) {
		memcpy(f->out, f->call.out, f->call.out_size);
	}
}

static int64_t check_alive(struct mount_call *call)
{
	char path[PATH_MAX + sizeof("/.status")];
	int fd;

	(void)snprintf(path, sizeof(path), "%s/.status", call->mount);
	fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0) {
		/*
		 * ECONNREFUSED also means a dead mount; see means_dead() in
		 * fs/mount/mountpoint.c.
		 */
		const int rv = errno == ECONNREFUSED ? -ENOTCONN : -errno;

		return mount_explain(call->mount, ".status", rv, &call->err);
	}
	(void)close(fd); /* Nothing was written. */
	return 0;
}

/*
 * Returns true if huffctl should keep waiting for the call. A call may take
 * long, so this probes the daemon, to notice soon if it has stopped.
 */
static bool may_complete(const void *data)
{
	const struct frame *f = data;
	struct mount_call probe = {.mount = f->call.mount, .run = check_alive};

	if (f->call.activity != NULL &&
	    progress_report(f->call.activity, -1, NULL) != 0) {
		return false;
	}
	return clock_ms() - f->start_ms < (uint64_t)f->call.timeout_ms &&
	       mount_call(&probe, NULL) != -ETIMEDOUT;
}

int mount_call(struct mount_call *call, struct err *err)
{
	const size_t size = sizeof(struct frame) + call->out_size;
	struct frame *f = check_calloc(1, size);
	int rv;

	f->call = *call;
	f->start_ms = clock_ms();
	rv = deadline_run(run_frame, may_complete, f, size,
			  call->timeout_ms == 0 ? ANSWER_MS : PROBE_MS);
	*call = f->call;
	if (rv == 0 && call->out != NULL) {
		memcpy(call->out, f->out, call->out_size);
	}
	free(f);
	return rv == 0 ? 0 : mount_explain(call->mount, call->file, rv, err);
}

/* ---- Searching --------------------------------------------------------- */

/* File systems, each with the first of its mount points. */
struct candidates {
	dev_t devices[CANDIDATES_MAX];
	unsigned n;
	char paths[PATH_MAX]; /* Separated by ", ". */
};

/*
 * Reads the path's device, and whether it is the root inode. FUSE answers this
 * from its cache, even if the daemon is stopped or gone.
 */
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

/*
 * Adds a mount point, unless it repeats a device or shows only a subdirectory,
 * as a bind mount may.
 */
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

static int refuse_part(const char *path, enum err_exit status, struct err *err)
{
	return FAIL_WITH(
		-EXDEV, err, status,
		"%s is not the root of its huffleraft file system, which huffctl needs; "
		"in a bind mount of a subdirectory, only system calls work, as in cat and echo",
		path);
}

/* Returns true for a bind mount of a subdirectory whose node still runs. */
static bool is_live_part(const struct mount_row *row)
{
	bool is_root = false;
	dev_t device = 0;
	struct statvfs st;

	return row->is_huffleraft &&
	       identify(row->point, &device, &is_root) == 0 &&
	       device == row->device && !is_root &&
	       statvfs(row->point, &st) == 0;
}

static int discover(const struct mount_table *table, char out[PATH_MAX],
		    struct err *err)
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
		memcpy(out, trusted.paths, PATH_MAX);
		return 0;
	}
	if (trusted.n > 1) {
		return FAIL_WITH(
			-ENOTUNIQ, err, ERR_EXIT_USAGE,
			"there are several mounts; choose one with --mount: %s",
			trusted.paths);
	}
	if (foreign.paths[0] != '\0') {
		return FAIL_WITH(
			-ENODEV, err, ERR_EXIT_USAGE,
			"only other users have mounts; choose one with "
			"--mount: %s",
			foreign.paths);
	}
	for (size_t i = 0; i < table->n; i++) {
		if (is_live_part(&table->rows[i])) {
			return refuse_part(table->rows[i].point,
					   ERR_EXIT_FAILURE, err);
		}
	}
	return FAIL_WITH(
		-ENODEV, err, ERR_EXIT_FAILURE,
		"no huffleraft file system is mounted; start the node, or see huffctl doctor");
}

static int check_given(const struct mount_table *table, const char *path,
		       struct err *err)
{
	bool is_root = false;
	dev_t device = 0;
	int rv = identify(path, &device, &is_root);

	if (rv != 0) {
		err_set(err, rv == -EACCES ? ERR_EXIT_DENIED : ERR_EXIT_USAGE,
			"%s: %s", path, strerror(-rv));
		return rv == -ENOENT ? -ENODEV : rv;
	}
	for (size_t i = 0; i < table->n; i++) {
		if (table->rows[i].is_huffleraft &&
		    table->rows[i].device == device) {
			return is_root ? 0
				       : refuse_part(path, ERR_EXIT_USAGE, err);
		}
	}
	return FAIL_WITH(
		-ENODEV, err, ERR_EXIT_USAGE,
		"%s is not the root of a huffleraft mount; is the node running?",
		path);
}

/* What mount_find() passes to search() and gets back. */
struct found {
	char path[PATH_MAX];
	bool was_slave; /* See stranded.h. */
};

/* Like check_alive(), but also tells a mount that cannot return. */
static int check_found(struct mount_call *call, const struct mount_table *table)
{
	struct found *found = call->out;
	const struct mount_row *row = NULL;
	struct statx st;
	const int rv = (int)check_alive(call);

	if (statx(AT_FDCWD, found->path, AT_STATX_DONT_SYNC, STATX_MNT_ID,
		  &st) == 0) {
		row = mount_table_find(table, st.stx_mnt_id);
	}
	if (row == NULL || !row->is_huffleraft) {
		return rv;
	}
	if (rv == -ENOTCONN &&
	    mount_is_stranded(table, row, found->was_slave)) {
		return FAIL_WITH(
			-ESHUTDOWN, &call->err, ERR_EXIT_FAILURE,
			"%s is a dead mount that cannot return in this sandbox or container; restart the service or container",
			found->path);
	}
	found->was_slave |= row->is_slave;
	return rv;
}

/* Checks the mount in call->out, or if that is empty finds one to put there. */
static int64_t search(struct mount_call *call)
{
	char *path = ((struct found *)call->out)->path;
	struct mount_table table; /* Exit frees it. */
	int rv = mount_table_read(&table);

	if (rv != 0) {
		return FAIL_WITH(rv, &call->err, ERR_EXIT_FAILURE,
				 MOUNT_TABLE_PATH ": %s", strerror(-rv));
	}
	rv = path[0] == '\0' ? discover(&table, path, &call->err)
			     : check_given(&table, path, &call->err);
	call->mount = path;
	return rv != 0 ? rv : check_found(call, &table);
}

int mount_find(const char *given, char out[PATH_MAX], struct err *err)
{
	static struct found found; /* It remembers the last search. */
	struct mount_call call = {
		.mount = given != NULL ? given : "the mount",
		.file = ".status",
		.run = search,
		.out = &found,
		.out_size = sizeof(found),
	};
	int rv;

	if (given != NULL && given[0] == '\0') {
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "--mount needs a value");
	}
	if (given == NULL || strcmp(given, found.path) != 0) {
		found.was_slave = false;
		(void)snprintf(found.path, PATH_MAX, "%s",
			       given != NULL ? given : "");
	}
	rv = mount_call(&call, err);
	memcpy(out, found.path, PATH_MAX);
	if (call.result != 0) {
		*err = call.err;
	}
	return rv != 0 ? rv : (int)call.result;
}

bool mount_may_appear(int rv)
{
	return rv == -ENODEV || rv == -ENOTCONN || rv == -ECONNABORTED ||
	       rv == -ETIMEDOUT;
}

int mount_is_listed(const char *path)
{
	struct mount_table table;
	const int rv = mount_table_read(&table);
	bool found = false;

	for (size_t i = 0; !found && i < table.n; i++) {
		found = table.rows[i].is_huffleraft &&
			strcmp(table.rows[i].point, path) == 0;
	}
	mount_table_free(&table);
	return rv != 0 && rv != -ENOENT ? rv : found;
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
	} else if (rv == -ECHILD) {
		err_set(err, ERR_EXIT_FAILURE,
			"the child process that read %s was killed", mount);
	} else {
		err_set(err, rv == -EACCES ? ERR_EXIT_DENIED : ERR_EXIT_FAILURE,
			"%s/%s: %s", mount, name, strerror(-rv));
	}
	return rv;
}
