/*
 * Keeps the names of the source, and reads a directory. The walk opens each
 * name relative to its parent, so it follows no link that appears meanwhile.
 */
#include "cluster/huffctl/import/source.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "store/base/check.h"
#include "store/format/expiry.h"
#include "store/format/transaction.h"
#include "store/store.h"

enum { NS_PER_S = 1000000000 };

/* A file of the source directory that has several links. */
struct source_inode {
	uint64_t id[2]; /* The device and the inode number. */
	struct source_file *file;
	UT_hash_handle hh;
};

/* ---- Names ------------------------------------------------------------ */

int source_fail(struct source *source, const char *path, const char *why)
{
	err_set(source->err, ERR_EXIT_FAILURE, "\"%.300s\": %s", path, why);
	return -EINVAL;
}

int source_join(struct source *source, char path[PATH_MAX], const char *name)
{
	const size_t len = strlen(path);

	if (len + 1 + strlen(name) >= PATH_MAX) {
		return source_fail(source, path, strerror(ENAMETOOLONG));
	}
	(void)snprintf(path + len, PATH_MAX - len, "%s%s", len > 0 ? "/" : "",
		       name);
	return 0;
}

struct source_name *source_find(const struct source *source, const char *path)
{
	struct source_name *name;

	HASH_FIND_STR(source->names, path, name);
	return name;
}

/* Finds or adds the first `len` bytes of a valid path. */
static struct source_name *intern(struct source *source, const char *path,
				  size_t len)
{
	const char *slash = memrchr(path, '/', len);
	struct source_name *name;

	HASH_FIND(hh, source->names, path, len, name);
	if (name != NULL) {
		return name;
	}
	name = check_calloc(1, sizeof(*name) + len + 1);
	memcpy(name->path, path, len);
	if (len > 0) {
		name->parent =
			intern(source, path,
			       slash != NULL ? (size_t)(slash - path) : 0);
	}
	HASH_ADD_KEYPTR(hh, source->names, name->path, len, name);
	return name;
}

int source_add(struct source *source, const char *path,
	       struct source_file *file)
{
	const struct transaction_step step = {
		.op = TRANSACTION_REMOVE,
		.path = path,
		.path_len = strlen(path),
	};
	int rv = path[0] == '\0' ? 0
				 : transaction_check_step(&step, source->err);

	if (rv == 0) {
		intern(source, path, step.path_len)->file = file;
	}
	return rv;
}

struct source_attributes source_attributes_of(const struct stat *st)
{
	const int64_t limit = INT64_MAX / NS_PER_S - 1;

	return (struct source_attributes){
		.mode = S_ISLNK(st->st_mode) ? S_IFLNK | 0777 : st->st_mode,
		.uid = st->st_uid,
		.gid = st->st_gid,
		.mtime_ns =
			MAX(MIN(st->st_mtim.tv_sec, limit), -limit) * NS_PER_S +
			st->st_mtim.tv_nsec,
	};
}

bool source_expires(const char *path)
{
	return lgetxattr(path, EXPIRY_TTL_XATTR, NULL, 0) >= 0 ||
	       lgetxattr(path, EXPIRY_EPHEMERAL_XATTR, NULL, 0) >= 0;
}

bool source_copies_xattr(const struct source *source, const char *name)
{
	return transaction_allows_xattr(name, strlen(name)) &&
	       (source->is_past || !store_xattr_is_trusted(name));
}

int source_add_xattr(struct source *source, struct source_file *file,
		     const char *name, const void *value, size_t len)
{
	struct source_xattr *xattr;
	int rv;

	if (!source_copies_xattr(source, name) ||
	    !store_xattr_allowed(file->attr.mode, name, strlen(name))) {
		return 0;
	}
	xattr = check_malloc(sizeof(*xattr) + strlen(name) + 1);
	memcpy(xattr->name, name, strlen(name) + 1);
	xattr->next = file->xattrs;
	file->xattrs = xattr;
	rv = spool_append(&source->spool, value, len, &xattr->value);
	return rv == 0 ? 0 : spool_explain(rv, source->err);
}

/* ---- Reading a directory ---------------------------------------------- */

struct walk {
	struct source *source;
	const char *root;
	size_t root_len;     /* The part of `path` that `root` stands for. */
	char path[PATH_MAX]; /* Where the current file goes. */
	char names[XATTR_LIST_MAX];
	char value[XATTR_SIZE_MAX];
};

/* Names the current file by its path in the source. */
static int fail(struct walk *w, const char *why)
{
	const char *below = w->path + w->root_len;

	below += below[0] == '/' ? 1 : 0;
	err_set(w->source->err, ERR_EXIT_FAILURE, "%.200s%s%.200s: %s", w->root,
		below[0] != '\0' ? "/" : "", below, why);
	return -EIO;
}

/* Goes by the name, because a link or a socket cannot be opened. */
static int read_xattrs(struct walk *w, int dir, const char *entry,
		       struct source_file *file)
{
	const ssize_t len = fchdir(dir) != 0 ? -1
					     : llistxattr(entry, w->names,
							  sizeof(w->names));
	int rv = len >= 0 || errno == ENOTSUP ? 0 : fail(w, strerror(errno));

	file->expires = rv == 0 && w->source->is_past && source_expires(entry);
	for (const char *name = w->names; rv == 0 && name - w->names < len;
	     name += strlen(name) + 1) {
		ssize_t n;

		if (!source_copies_xattr(w->source, name)) {
			continue;
		}
		n = lgetxattr(entry, name, w->value, sizeof(w->value));
		rv = n < 0 ? fail(w, strerror(errno))
			   : source_add_xattr(w->source, file, name, w->value,
					      (size_t)n);
	}
	return rv;
}

static int read_contents(struct walk *w, int fd, const struct stat *st,
			 struct source_file *file)
{
	struct spool *spool = &w->source->spool;
	const struct spool_range all = {0, (uint64_t)st->st_size};
	int failed = spool->fd;
	struct stat after;
	int rv = spool_reserve(spool, all.len, &file->value);

	if (rv == 0) {
		rv = spool_copy(fd, all, spool->fd, file->value.offset,
				&failed);
	}
	if (rv != 0 && rv != -ENODATA) {
		return failed == fd ? fail(w, strerror(-rv))
				    : spool_explain(rv, w->source->err);
	}
	if (rv != 0 || fstat(fd, &after) != 0 || after.st_ino != st->st_ino ||
	    after.st_size != st->st_size ||
	    source_attributes_of(&after).mtime_ns != file->attr.mtime_ns) {
		return fail(w, "it changed while it was read");
	}
	return 0;
}

static int read_target(struct walk *w, int dir, const char *name,
		       struct source_file *file)
{
	const ssize_t n = readlinkat(dir, name, w->value, sizeof(w->value));
	int rv;

	if (n < 0) {
		return fail(w, strerror(errno));
	}
	rv = spool_append(&w->source->spool, w->value, (size_t)n, &file->value);
	return rv == 0 ? 0 : spool_explain(rv, w->source->err);
}

static int read_name(struct walk *w, int dir, const char *name);

/* Closes `fd`. source_add() limits the depth. */
static int read_entries(struct walk *w, int fd)
{
	const size_t len = strlen(w->path);
	DIR *dir = fdopendir(fd);
	int rv = 0;

	if (dir == NULL) {
		return fail(w, strerror(errno));
	}
	while (rv == 0) {
		const struct dirent *entry;

		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			rv = errno == 0 ? 0 : fail(w, strerror(errno));
			break;
		}
		if (strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0) {
			rv = source_join(w->source, w->path, entry->d_name);
			rv = rv != 0 ? rv : read_name(w, fd, entry->d_name);
			w->path[len] = '\0';
		}
	}
	(void)closedir(dir);
	return rv;
}

/* Closes `fd`, a parent of source->dir, and reads only the way to that. */
static int read_towards_dir(struct walk *w, int fd)
{
	const char *rest = w->source->dir + strlen(w->path);
	char name[NAME_MAX + 1];
	struct stat st;
	int rv;

	rest += rest[0] == '/' ? 1 : 0;
	(void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(rest, "/"),
		       rest);
	rv = source_join(w->source, w->path, name);
	if (rv == 0 && fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
		w->source->is_absent = true;
		rv = errno == ENOENT ? 0 : fail(w, strerror(errno));
	} else if (rv == 0) {
		w->source->is_absent =
			strchr(rest, '/') != NULL && !S_ISDIR(st.st_mode);
		rv = w->source->is_absent ? 0 : read_name(w, fd, name);
	}
	(void)close(fd);
	return rv;
}

static int read_file(struct walk *w, int dir, const char *name,
		     const struct stat *st, struct source_file *file)
{
	int fd;
	int rv;

	file->attr = source_attributes_of(st);
	rv = read_xattrs(w, dir, name, file);
	if (rv == 0 && S_ISLNK(st->st_mode)) {
		return read_target(w, dir, name, file);
	}
	if (rv != 0 || (!S_ISREG(st->st_mode) && !S_ISDIR(st->st_mode))) {
		return rv;
	}
	fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
	if (fd < 0) {
		return fail(w,
			    errno == EFBIG && w->source->is_past
				    ? "the history keeps no file above 16 MiB"
				    : strerror(errno));
	}
	if (S_ISDIR(st->st_mode)) {
		return strlen(w->path) < strlen(w->source->dir)
			       ? read_towards_dir(w, fd)
			       : read_entries(w, fd);
	}
	rv = read_contents(w, fd, st, file);
	(void)close(fd);
	return rv;
}

static int read_name(struct walk *w, int dir, const char *name)
{
	struct source *source = w->source;
	struct source_inode *inode;
	struct source_file *file;
	uint64_t id[2];
	struct stat st;
	int rv;

	if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
		return fail(w, strerror(errno));
	}
	memset(id, 0, sizeof(id)); /* uthash reads the key as bytes. */
	id[0] = st.st_dev;
	id[1] = st.st_ino;
	HASH_FIND(hh, source->inodes, id, sizeof(id), inode);
	if (inode != NULL && st.st_nlink > 1) {
		return source_add(source, w->path, inode->file);
	}
	file = check_calloc(1, sizeof(*file));
	if (st.st_nlink > 1 && !S_ISDIR(st.st_mode)) {
		inode = check_malloc(sizeof(*inode));
		*inode = (struct source_inode){{id[0], id[1]}, .file = file};
		HASH_ADD(hh, source->inodes, id, sizeof(id), inode);
	}
	rv = source_add(source, w->path, file);
	return rv != 0 ? rv : read_file(w, dir, name, &st, file);
}

/* Reads the directory `path` as the name `start`. */
static int walk(struct source *source, const char *path, const char *start)
{
	struct walk *w = check_calloc(1, sizeof(*w));
	const int fd = open(path, O_PATH | O_DIRECTORY);
	int rv;

	w->source = source;
	w->root = path;
	w->root_len = strlen(start);
	(void)snprintf(w->path, sizeof(w->path), "%s", start);
	if (fd >= 0) {
		rv = read_name(w, fd, ".");
		(void)close(fd);
	} else {
		rv = fail(w, errno == ENOTDIR ? "not a directory; an archive "
						"goes to standard input"
					      : strerror(errno));
	}
	free(w);
	return rv;
}

int source_read_directory(struct source *source, const char *path)
{
	return walk(source, path, source->dir);
}

int source_read_past(struct source *source, const char *tree)
{
	return walk(source, tree, "");
}
