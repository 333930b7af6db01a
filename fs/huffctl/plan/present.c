/*
 * Reads the mount for the planner. After one read barrier all reads go to
 * .stale/, and need no round trips.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/mount.h"
#include "fs/huffctl/client/path.h"
#include "fs/huffctl/plan/planner.h"
#include "fs/huffctl/plan/probe.h"
#include "store/format/command.h"
#include "store/store.h"

static const char *enter(struct planner *p, const char *path)
{
	return cursor_enter(&p->present, path);
}

int present_catch_up(struct planner *p)
{
	const char *mount = p->args->mount;
	const time_t start = time(NULL);
	const int64_t revision = control_revision(mount);

	if (revision < 0) {
		return control_explain_read(mount, ".revision", (int)revision,
					    start, &p->err);
	}
	return 0;
}

int present_open(struct planner *p)
{
	const char *mount = p->args->mount;
	char root[PATH_MAX + sizeof("/.stale")];
	int rv = present_catch_up(p);

	if (rv != 0) {
		return rv;
	}
	(void)snprintf(root, sizeof(root), "%s/.stale", mount);
	rv = cursor_open(&p->present, root);
	return rv == 0 ? 0 : mount_explain(mount, ".stale", rv, &p->err);
}

int present_fail(struct planner *p, const char *path)
{
	if (errno == ENOTCONN || errno == ECONNABORTED) {
		return mount_explain(p->args->mount, ".stale", -errno, &p->err);
	}
	return source_fail(&p->source, path, strerror(errno));
}

int present_fail_probe(struct planner *p)
{
	errno = -probe_error();
	return present_fail(p, probe_error_path());
}

/* ---- Inodes ----------------------------------------------------------- */

struct old_file *present_known(const struct planner *p, uint64_t ino)
{
	struct old_file *old;

	HASH_FIND(hh, p->old_files, &ino, sizeof(ino), old);
	return old;
}

int present_find(struct planner *p, const char *path, struct old_file **out)
{
	struct old_file *old;
	struct stat st;

	*out = NULL;
	if (lstat(enter(p, path), &st) != 0) {
		return errno == ENOENT ? 0 : present_fail(p, path);
	}
	old = present_known(p, st.st_ino % STALE_FLAG);
	if (old == NULL) {
		old = source_allocate(&p->source, sizeof(*old));
		*old = (struct old_file){
			.ino = st.st_ino % STALE_FLAG,
			.attr = source_attributes_of(&st),
			.ctime_ns = source_time_of(st.st_ctim),
			.size = S_ISDIR(st.st_mode) ? 0 : (uint64_t)st.st_size,
			.links =
				S_ISDIR(st.st_mode) ? 1 : (uint32_t)st.st_nlink,
			.path = path,
		};
		HASH_ADD(hh, p->old_files, ino, sizeof(old->ino), old);
	} else if (!S_ISDIR(st.st_mode) &&
		   old->ctime_ns != source_time_of(st.st_ctim)) {
		/*
		 * The inode has changed during the comparison. A link that was
		 * moved meanwhile would be counted twice and could hide one
		 * outside DIR, so assume that there are links elsewhere.
		 */
		old->links = STORE_LINKS_MAX;
	}
	*out = old;
	return source_check_memory(&p->source);
}

bool present_is_unreadable(struct planner *p, const char *path,
			   const struct old_file *old)
{
	if ((old->attr.mode & 0444) == 0444 ||
	    faccessat(AT_FDCWD, enter(p, path), R_OK,
		      AT_EACCESS | AT_SYMLINK_NOFOLLOW) == 0) {
		return false;
	}
	probe_note_error(path, errno);
	return errno == EACCES;
}

static uint64_t read_revision(const char *file)
{
	char text[sizeof("18446744073709551615")] = "";

	if (lgetxattr(file, "user.huffleraft.rev", text, sizeof(text) - 1) <
	    0) {
		probe_note_error(file, errno);
	}
	return strtoull(text, NULL, 10);
}

uint64_t present_revision(struct planner *p, const char *path,
			  const struct old_file *old)
{
	const uint64_t revision = read_revision(enter(p, path));
	struct stat st;

	if (lstat(enter(p, path), &st) != 0) {
		probe_note_error(path, errno);
		return INT64_MAX;
	}
	if (st.st_ino % STALE_FLAG != old->ino ||
	    source_time_of(st.st_ctim) != old->ctime_ns) {
		return INT64_MAX;
	}
	return revision;
}

/* ---- Contents --------------------------------------------------------- */

/* Returns whether nothing has changed the inode since the tree in .rev. */
static bool is_unchanged(struct planner *p, const struct source_name *name,
			 const struct old_file *old, const char *path)
{
	const struct source_file *file = name->file;
	uint64_t revision;

	if (file->past_ino != old->ino || file->ctime_ns != old->ctime_ns) {
		return false;
	}
	revision = read_revision(enter(p, path));
	if (revision == 0) {
		/* Without read permission, the equal ctime has to suffice. */
		return present_is_unreadable(p, path, old);
	}
	return revision ==
	       read_revision(source_enter(&p->source, file->tree, name->path));
}

int present_open_file(struct planner *p, const char *path)
{
	const int fd = open(enter(p, path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK);

	if (fd < 0) {
		probe_note_error(path, errno);
	}
	return fd;
}

bool present_read(const char *path, int fd, void *buf, struct spool_range range)
{
	const int rv = fd < 0 ? -ENODATA : spool_read(fd, buf, range);

	if (rv != 0) {
		probe_note_error(path, -rv);
	}
	return rv == 0;
}

/* Equal sizes and times prove nothing, so this compares every byte. */
static bool has_bytes(struct planner *p, const char *path, uint32_t mode,
		      int source, struct spool_range value)
{
	static char ours[2 * COMMAND_XATTR_MAX];
	static char theirs[sizeof(ours)];
	bool is_same = true;
	int fd;

	if (S_ISLNK(mode)) {
		const ssize_t n =
			readlink(enter(p, path), theirs, sizeof(theirs));

		if (n < 0 && errno != EINVAL) { /* EINVAL: no longer a link. */
			probe_note_error(path, errno);
		}
		return n == (ssize_t)value.len &&
		       present_read(path, source, ours, value) &&
		       memcmp(ours, theirs, value.len) == 0;
	}
	fd = present_open_file(p, path);
	for (uint64_t at = 0; is_same && at < value.len; at += sizeof(ours)) {
		const uint64_t len = MIN(value.len - at, sizeof(ours));

		is_same = present_read(path, fd, theirs,
				       (struct spool_range){at, len}) &&
			  present_read(path, source, ours,
				       (struct spool_range){value.offset + at,
							    len}) &&
			  memcmp(ours, theirs, len) == 0;
	}
	(void)close(fd);
	return is_same;
}

int present_has_value(struct planner *p, const struct source_name *name,
		      const struct old_file *old, const char *path)
{
	bool is_same;
	int fd;

	if (old->size != name->file->value.len) {
		return 0;
	}
	if (old->size == 0 || is_unchanged(p, name, old, path)) {
		return 1;
	}
	fd = source_open(&p->source, name->file, name->path);
	if (fd < 0) {
		return fd;
	}
	is_same = has_bytes(p, path, old->attr.mode, fd, name->file->value);
	(void)close(fd);
	return is_same;
}

/* ---- Extended attributes ---------------------------------------------- */

static char xattr_names[XATTR_LIST_MAX];
static char xattr_value[COMMAND_XATTR_MAX];

/* Fills xattr_names. Returns its length or an error. */
static int list_xattrs(struct planner *p, const char *path)
{
	const ssize_t len =
		llistxattr(enter(p, path), xattr_names, sizeof(xattr_names));

	if (len < 0) {
		return errno == ENOENT ? 0 : present_fail(p, path);
	}
	return (int)len;
}

/* Fills xattr_value. Returns what the attribute takes of the quota. */
static uint64_t read_xattr(struct planner *p, const char *path,
			   const char *name)
{
	const ssize_t n = lgetxattr(enter(p, path), name, xattr_value,
				    sizeof(xattr_value));

	if (n < 0) {
		probe_note_error(path, errno);
		return 0;
	}
	return strlen(name) + (uint64_t)n;
}

static void add_xattr_edit(struct planner *p, struct source_name *name,
			   const char *key, const struct source_xattr *wanted,
			   uint64_t old_bytes)
{
	struct xattr_edit *edit =
		source_allocate(&p->source, sizeof(*edit) + strlen(key) + 1);

	edit->wanted = wanted;
	edit->old_bytes = old_bytes;
	memcpy(edit->name, key, strlen(key));
	LL_PREPEND(name->xattr_edits, edit);
}

static bool wants_xattr(const struct source_file *file, const char *name)
{
	const struct source_xattr *xattr = file->xattrs;

	while (xattr != NULL && strcmp(xattr->name, name) != 0) {
		xattr = xattr->next;
	}
	return xattr != NULL;
}

int present_compare_xattrs(struct planner *p, struct source_name *name,
			   const char *path)
{
	static char ours[sizeof(xattr_value)];
	const int len = path == NULL ? 0 : list_xattrs(p, path);
	size_t list_len = name->file->xattr_list_len;

	name->xattr_edits = NULL;
	for (const struct source_xattr *x = name->file->xattrs; x != NULL;
	     x = x->next) {
		const uint64_t bytes =
			len > 0 ? read_xattr(p, path, x->name) : 0;

		if (bytes != strlen(x->name) + x->value.len ||
		    !present_read(name->path, p->plan.values, ours, x->value) ||
		    memcmp(ours, xattr_value, x->value.len) != 0) {
			add_xattr_edit(p, name, x->name, x, bytes);
		}
	}
	/*
	 * The removals are prepended last, so they run first, and make room in
	 * the file's list of attribute names.
	 */
	for (const char *old = xattr_names; old - xattr_names < len;
	     old += strlen(old) + 1) {
		if (!source_copies_xattr(&p->source, old)) {
			list_len += strlen(old) + 1;
		} else if (!wants_xattr(name->file, old)) {
			add_xattr_edit(p, name, old, NULL,
				       read_xattr(p, path, old));
		}
	}
	if (list_len > STORE_XATTR_LIST_MAX) {
		return source_fail(&p->source, name->path,
				   "the names of a file's extended attributes "
				   "may have 64 KiB in all");
	}
	return MIN(len, 0);
}

int present_note_removal(struct planner *p, struct old_file *old,
			 const char *path, uint64_t parent, enum stay stay)
{
	const int len = old->links_removed++ == 0 ? list_xattrs(p, path) : 0;

	for (const char *name = xattr_names; name - xattr_names < len;
	     name += strlen(name) + 1) {
		old->xattr_bytes += read_xattr(p, path, name);
	}
	if (stay > old->stay) {
		old->path = path;
		old->parent = parent;
		old->stay = stay;
	}
	return MIN(len, 0);
}
