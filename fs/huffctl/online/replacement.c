/*
 * A temporary file must not outlive its put. The child process therefore
 * survives a kill of huffctl, and then removes the file instead of renaming it.
 * What a crash or an outage leaves behind is removed by a later put.
 */
#include "fs/huffctl/online/replacement.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "fs/huffctl/client/path.h"
#include "store/base/check.h"
#include "store/base/random.h"
#include "store/format/expiry.h"

#define TEMPORARY_PREFIX ".huffctl-put-"

enum { ABANDONED_S = 15 * 60, SETTING_MAX = 64 };

/* The file that the put names. */
struct target {
	int dir;
	const char *name;
	struct stat st; /* All zeros if the file does not exist. */
	int fd;         /* For reading; -1 if it cannot be opened. */
};

void replacement_init(struct replacement *out, const struct arguments *args,
		      const char *value, size_t len)
{
	*out = (struct replacement){
		.args = args, .value = value, .len = len, .parent = getpid()};
	(void)snprintf(out->temporary, sizeof(out->temporary),
		       TEMPORARY_PREFIX "%016" PRIx64, random_id());
}

static int result_of(long rv)
{
	return rv < 0 ? -errno : 0;
}

/* ---- Finding the target ----------------------------------------------- */

/* Fills t->st. Errors: -ELOOP it is a symbolic link, and those of stat(2). */
static int look_up(struct target *t, const char *name)
{
	if (fstatat(t->dir, name, &t->st, AT_SYMLINK_NOFOLLOW) != 0) {
		t->st = (struct stat){0};
		return errno == ENOENT ? 0 : -errno;
	}
	return S_ISLNK(t->st.st_mode) ? -ELOOP : 0;
}

/* Moves t->dir into a subdirectory, and creates that if necessary. */
static int enter(struct target *t, const char *name)
{
	int rv = look_up(t, name);
	int fd;

	if (rv != 0) {
		return rv;
	}
	if (t->st.st_mode == 0 && mkdirat(t->dir, name, 0777) != 0 &&
	    errno != EEXIST) {
		return -errno;
	}
	fd = path_openat(t->dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW);
	if (fd < 0) {
		return -errno;
	}
	(void)close(t->dir);
	t->dir = fd;
	return 0;
}

/* Cuts `path` into names. The descriptors stay open until the child exits. */
static int find_target(const char *mount, char *path, struct target *t)
{
	int rv;

	t->dir = open(mount, O_PATH | O_DIRECTORY);
	rv = result_of(t->dir);
	while (rv == 0 && strchr(path, '/') != NULL) {
		rv = enter(t, strsep(&path, "/"));
	}
	t->name = path;
	if (rv == 0) {
		rv = look_up(t, t->name);
	}
	if (rv != 0 || t->st.st_mode == 0) {
		return rv;
	}
	if (!S_ISREG(t->st.st_mode)) {
		return S_ISDIR(t->st.st_mode) ? -EISDIR : -EEXIST;
	}
	t->fd = openat(t->dir, t->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
	return t->fd >= 0 || errno == EACCES || errno == ENOENT ? 0 : -errno;
}

/* ---- Expiry ----------------------------------------------------------- */

/* Sets an attribute to `value`, or else to the one that `old_fd` has. */
static int set_setting(int fd, const char *name, const char *value, int old_fd)
{
	char old[SETTING_MAX] = "";

	if (value == NULL && old_fd >= 0 &&
	    fgetxattr(old_fd, name, old, sizeof(old) - 1) < 0 &&
	    errno != ENODATA && errno != ESTALE) {
		return -errno;
	}
	value = value != NULL ? value : old;
	return value[0] == '\0' ? 0
				: result_of(fsetxattr(fd, name, value,
						      strlen(value), 0));
}

static int set_expiry(const struct arguments *args, int fd, int old_fd)
{
	int rv = set_setting(fd, EXPIRY_TTL_XATTR, args->ttl, old_fd);

	return rv != 0 ? rv
		       : set_setting(fd, EXPIRY_EPHEMERAL_XATTR,
				     args->ephemeral ? "1" : NULL, old_fd);
}

/*
 * Renews a file that has the value already, so that its watchers see no new
 * file. Returns false if it must be replaced, also because it has just expired.
 */
static bool renew(const struct replacement *r, const struct target *t)
{
	struct stat st;
	char *old;
	bool is_same;

	if (t->fd < 0 || r->args->ttl == NULL) {
		return false;
	}
	old = check_malloc(r->len + 1);
	is_same = read(t->fd, old, r->len + 1) == (ssize_t)r->len &&
		  memcmp(old, r->value, r->len) == 0;
	free(old);
	return is_same && set_expiry(r->args, t->fd, -1) == 0 &&
	       fstat(t->fd, &st) == 0 && st.st_nlink > 0;
}

/* ---- Replacing -------------------------------------------------------- */

static bool is_random_id(const char *text)
{
	return strlen(text) == 16 && strspn(text, "0123456789abcdef") == 16;
}

/* A mount lists names in byte order, so the search ends early. */
static void remove_abandoned(int dir)
{
	const size_t len = strlen(TEMPORARY_PREFIX);
	DIR *list = fdopendir(openat(dir, ".", O_RDONLY | O_DIRECTORY));
	const struct dirent *entry;
	struct stat st;
	int order = 0;

	while (list != NULL && order <= 0 && (entry = readdir(list)) != NULL) {
		order = strncmp(entry->d_name, TEMPORARY_PREFIX, len);
		if (order == 0 && is_random_id(entry->d_name + len) &&
		    fstatat(dir, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) ==
			    0 &&
		    st.st_mtime < time(NULL) - ABANDONED_S) {
			(void)unlinkat(dir, entry->d_name, 0);
		}
	}
	if (list != NULL) {
		(void)closedir(list);
	}
}

/* Keeps an old file's mode, but grants nothing to a different group. */
static int set_mode(int fd, const struct stat *old, mode_t mask)
{
	mode_t mode = old->st_mode == 0 ? 0666 & ~mask : old->st_mode & 0777;

	if (old->st_mode != 0 && fchown(fd, (uid_t)-1, old->st_gid) != 0) {
		if (errno != EPERM) {
			return -errno;
		}
		mode &= ~(mode_t)S_IRWXG | (mode & S_IRWXO) << 3;
	}
	return result_of(fchmod(fd, mode));
}

/* Sets the expiry first, so that it also removes an abandoned file. */
static int fill(const struct replacement *r, const struct target *t, int fd,
		mode_t mask)
{
	int rv = set_expiry(r->args, fd, t->fd);

	for (size_t done = 0; rv == 0 && done < r->len;) {
		ssize_t n = write(fd, r->value + done, r->len - done);

		rv = result_of(n);
		done += (size_t)n;
	}
	return rv != 0 ? rv : set_mode(fd, &t->st, mask);
}

/* Leaves the process group, which a kill may hit as a whole. */
static void outlive_parent(void)
{
	(void)signal(SIGTERM, SIG_IGN);
	(void)setsid();
	(void)prctl(PR_SET_PDEATHSIG, 0);
}

/* Creates the complete temporary file. */
static int prepare(const struct replacement *r, const struct target *t)
{
	const mode_t mask = umask(0);
	int fd;
	int rv;

	remove_abandoned(t->dir);
	outlive_parent();
	fd = openat(t->dir, r->temporary, O_WRONLY | O_CREAT | O_EXCL, 0600);
	if (fd < 0) {
		return -errno;
	}
	rv = fill(r, t, fd, mask);
	if (close(fd) != 0 && rv == 0) {
		rv = -errno;
	}
	return rv == 0 && getppid() != r->parent ? -EINTR : rv;
}

static int explain(const struct replacement *r, int rv, struct err *err)
{
	static const struct {
		int rv;
		const char *text;
	} reasons[] = {
		{-EACCES, "this user may not write to its directory"},
		{-EPERM, "this user may not replace it"},
		{-ELOOP, "put does not follow symbolic links"},
		{-ENOTDIR, "a parent is not a directory"},
		{-EISDIR, "it is a directory"},
		{-EEXIST, "put cannot replace a FIFO or a socket"},
		{-ENOENT, "the new file was removed before it was complete; "
			  "use a longer TTL"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(reasons); i++) {
		if (reasons[i].rv == rv) {
			err_set(err,
				rv == -EACCES || rv == -EPERM
					? ERR_EXIT_DENIED
					: ERR_EXIT_FAILURE,
				"not applied: \"%.200s\": %s", r->args->path,
				reasons[i].text);
		}
	}
	return rv == -ETIMEDOUT ? -EROFS : rv;
}

int replacement_run(const void *ctx, struct err *err)
{
	const struct replacement *r = ctx;
	struct target t = {.fd = -1};
	char path[PATH_MAX];
	bool is_unknown = false;
	int rv;

	(void)snprintf(path, sizeof(path), "%s", r->args->path);
	rv = find_target(r->args->mount, path, &t);
	if (rv != 0 || renew(r, &t)) {
		return explain(r, rv, err);
	}
	rv = prepare(r, &t);
	if (rv == 0) {
		rv = result_of(renameat(t.dir, r->temporary, t.dir, t.name));
		is_unknown = rv == -ETIMEDOUT;
	}
	if (rv != 0) {
		(void)unlinkat(t.dir, r->temporary, 0);
	}
	return is_unknown ? rv : explain(r, rv, err);
}
