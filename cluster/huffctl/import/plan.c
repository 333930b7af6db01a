/*
 * Compares the source with the mount, in a child process (deadline.h).
 *
 *   look()           finds the inode at each name, and drops devices
 *   remove_extra()   removes the entries that the source lacks
 *   update()         makes or changes each file
 *   update_link()    gives files their other names
 *   finish_dir()     sets the times of directories
 *
 * Contents are compared byte by byte, because equal sizes and times prove
 * nothing. After one read barrier all reads go to .stale/, and need no round
 * trips.
 */
#include "cluster/huffctl/import/plan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include <xxhash.h>

#include "cluster/huffctl/import/source.h"
#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/online/deadline.h"
#include "cluster/huffctl/online/mount.h"
#include "cluster/huffctl/progress.h"
#include "store/base/check.h"
#include "store/base/text.h"
#include "store/format/command.h"
#include "store/format/event_line.h"
#include "store/format/history.h"
#include "store/format/reserved.h"

/* An inode with several links that a file of the source keeps. */
struct claim {
	uint64_t ino;
	UT_hash_handle hh;
};

struct planner {
	const struct plan_request *request;
	struct plan plan;
	struct source source;
	struct claim *claims;
	bool joins; /* The next edit belongs to the previous one. */
	struct err err;
	int rv;
};

/* ---- The list --------------------------------------------------------- */

static int emit(struct planner *p, const char *path, enum event_op summary,
		struct transaction_step step, struct spool_range value)
{
	struct plan_edit edit = {
		.offset = value.offset,
		.summary = summary,
		.is_joined = p->joins,
	};
	char target[COMMAND_TARGET_MAX];
	int rv = 0;

	step.path = path[0] != '\0' ? path : ".";
	step.path_len = strlen(step.path);
	step.name_len = step.name != NULL ? strlen(step.name) : 0;
	step.value_len = value.len;
	edit.step = step;
	if (step.op == TRANSACTION_LINK || step.op == TRANSACTION_MOVE) {
		step.op = TRANSACTION_REMOVE; /* Checks only the path. */
	} else if (S_ISLNK(step.mode) && value.len <= sizeof(target)) {
		rv = spool_read(p->plan.values, target, value);
		step.value = (const uint8_t *)target;
	}
	if (rv != 0 || transaction_check_step(&step, &p->err) != 0) {
		return rv != 0 ? spool_explain(rv, &p->err) : -EINVAL;
	}
	p->joins = true;
	if (summary != 0) {
		p->plan.list_hash = XXH3_64bits_withSeed(
			step.path, step.path_len, p->plan.list_hash + summary);
	}
	p->plan.edits_n++;
	p->plan.bytes += transaction_step_size(&edit.step);
	if (fwrite(&edit, offsetof(struct plan_edit, text), 1, p->plan.edits) !=
		    1 ||
	    fprintf(p->plan.edits, "%s%s", step.path,
		    step.name != NULL ? step.name : "") < 0) {
		return spool_explain(-errno, &p->err);
	}
	return 0;
}

int plan_read(struct plan *plan, struct plan_edit *out, struct err *err)
{
	struct transaction_step *step = &out->step;

	if (fread(out, offsetof(struct plan_edit, text), 1, plan->edits) != 1 ||
	    fread(out->text, step->path_len + step->name_len, 1, plan->edits) !=
		    1) {
		return spool_explain(-EIO, err);
	}
	step->path = out->text;
	step->name = out->text + step->path_len;
	return 0;
}

int plan_print(struct plan *plan, struct err *err)
{
	char path[EVENT_LINE_MAX];
	struct plan_edit edit;
	int rv = 0;

	for (uint64_t i = 0; rv == 0 && i < plan->edits_n; i++) {
		rv = plan_read(plan, &edit, err);
		if (rv == 0 && edit.summary != 0) {
			(void)text_escape(path, sizeof(path), edit.step.path,
					  edit.step.path_len, TEXT_NAME);
			(void)printf("%s %s\n", event_op_name(edit.summary),
				     path);
		}
	}
	return rv;
}

static void note_file(struct plan_files *files, const char *path)
{
	files->n++;
	(void)snprintf(files->example, sizeof(files->example), "%s", path);
}

static struct transaction_step with_attributes(enum transaction_op op,
					       struct source_attributes attr)
{
	return (struct transaction_step){
		.op = op,
		.mode = attr.mode,
		.uid = attr.uid,
		.gid = attr.gid,
		.mtime_ns = attr.mtime_ns,
	};
}

static int emit_attributes(struct planner *p, const char *path,
			   enum event_op summary, struct source_attributes attr)
{
	return emit(p, path, summary,
		    with_attributes(TRANSACTION_SETATTR, attr),
		    (struct spool_range){0});
}

/* ---- Reading the mount ------------------------------------------------ */

/*
 * Returns a name for the path in system calls, valid until the next call. The
 * kernel looks up each component anew, so the process moves to the parent.
 */
static const char *in_mount(const struct planner *p, const char *path)
{
	static char full[3 * PATH_MAX];
	static char current[sizeof(full)];
	char *slash;

	(void)snprintf(full, sizeof(full), "%s/.stale/%s", p->request->mount,
		       path[0] != '\0' ? path : ".");
	slash = strrchr(full, '/');
	*slash = '\0';
	if (strcmp(full, current) != 0 && chdir(full) != 0) {
		*slash = '/';
		return full; /* The caller gets the error. */
	}
	memcpy(current, full, (size_t)(slash - full) + 1);
	return slash + 1;
}

static int fail_errno(struct planner *p, const char *path)
{
	if (errno == ENOTCONN || errno == ECONNABORTED) {
		return mount_explain(p->request->mount, ".stale", -errno,
				     &p->err);
	}
	return source_fail(&p->source, path, strerror(errno));
}

static bool is_dir(const struct source_name *name)
{
	return name->file == NULL || S_ISDIR(name->file->attr.mode);
}

/*
 * A file that expires belongs to a running program, so a revert of its
 * directory neither removes nor restores it.
 */
static bool expires(const struct planner *p, const char *path)
{
	return p->request->is_revert && source_expires(in_mount(p, path));
}

/* Call it for each file that the plan removes or overwrites. */
static void note_loss(struct planner *p, const char *path)
{
	struct stat st;

	if (p->request->is_revert && lstat(in_mount(p, path), &st) == 0 &&
	    S_ISREG(st.st_mode) && st.st_size > HISTORY_FILE_BYTES_MAX) {
		note_file(&p->plan.unkept, path);
	}
}

static bool is_above_dir(const struct planner *p,
			 const struct source_name *name)
{
	return strlen(name->path) < strlen(p->source.dir);
}

static int look(struct planner *p, struct source_name *name)
{
	const bool leads_to_dir =
		p->request->is_revert
			? is_above_dir(p, name)
			: strlen(name->path) <= strlen(p->source.dir);
	struct source_file *file = name->file;
	struct stat st = {0};

	if (name->parent != NULL && !is_dir(name->parent)) {
		return source_fail(&p->source, name->path,
				   "its parent in the archive is no directory");
	}
	if ((name->parent == NULL || name->parent->was_dir) &&
	    lstat(in_mount(p, name->path), &st) != 0 && errno != ENOENT) {
		return fail_errno(p, name->path);
	}
	name->old_ino = st.st_ino;
	name->was_dir = S_ISDIR(st.st_mode);
	if (leads_to_dir &&
	    (!is_dir(name) || (st.st_ino != 0 && !name->was_dir))) {
		return source_fail(&p->source, name->path,
				   S_ISLNK(st.st_mode)
					   ? "symbolic links are not followed"
					   : "it is not a directory");
	}
	if (file == NULL || (name->was_dir && is_above_dir(p, name))) {
		name->file = NULL; /* A parent that exists stays as it is. */
		return 0;
	}
	/* Leaving out the name of a permanent file would remove that file. */
	if (S_ISCHR(file->attr.mode) || S_ISBLK(file->attr.mode) ||
	    (file->expires && strcmp(name->path, p->source.dir) != 0 &&
	     (st.st_ino == 0 || expires(p, name->path)))) {
		note_file(&p->plan.left_out, name->path);
		HASH_DEL(p->source.names, name);
		return 0;
	}
	if (file->first == NULL ||
	    (file->first->old_ino == 0 && st.st_ino != 0)) {
		file->first = name;
		file->links_found = 0;
	}
	file->links_found += name->old_ino == file->first->old_ino;
	return 0;
}

/* A file that cannot be read counts as different. */
static bool has_value(struct planner *p, const char *path,
		      const struct stat *st, struct spool_range value)
{
	static char ours[2 * COMMAND_XATTR_MAX];
	static char theirs[sizeof(ours)];
	bool is_same = (uint64_t)st->st_size == value.len;
	int fd;

	if (!is_same || value.len == 0) {
		return is_same;
	}
	if (S_ISLNK(st->st_mode)) {
		return readlink(in_mount(p, path), theirs, sizeof(theirs)) ==
			       st->st_size &&
		       spool_read(p->plan.values, ours, value) == 0 &&
		       memcmp(ours, theirs, value.len) == 0;
	}
	fd = open(in_mount(p, path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
	if (fd < 0) {
		return false;
	}
	for (uint64_t at = 0; is_same && at < value.len; at += sizeof(ours)) {
		const uint64_t len = MIN(value.len - at, sizeof(ours));

		is_same = spool_read(fd, theirs,
				     (struct spool_range){at, len}) == 0 &&
			  spool_read(p->plan.values, ours,
				     (struct spool_range){value.offset + at,
							  len}) == 0 &&
			  memcmp(ours, theirs, len) == 0;
	}
	(void)close(fd);
	return is_same;
}

/* ---- Extended attributes ---------------------------------------------- */

static bool has_xattr(struct planner *p, const char *path,
		      const struct source_xattr *xattr)
{
	static char ours[COMMAND_XATTR_MAX];
	static char theirs[sizeof(ours)];
	const ssize_t n = lgetxattr(in_mount(p, path), xattr->name, theirs,
				    sizeof(theirs));

	return n == (ssize_t)xattr->value.len &&
	       spool_read(p->plan.values, ours, xattr->value) == 0 &&
	       memcmp(ours, theirs, (size_t)n) == 0;
}

static bool wants_xattr(const struct source_file *file, const char *name)
{
	const struct source_xattr *xattr = file->xattrs;

	while (xattr != NULL && strcmp(xattr->name, name) != 0) {
		xattr = xattr->next;
	}
	return xattr != NULL;
}

enum xattr_job {
	XATTRS_COMPARE, /* Returns 1 if any differs. */
	XATTRS_UPDATE,
	XATTRS_ADD, /* To a new inode. */
};

static int visit_xattrs(struct planner *p, const struct source_name *name,
			enum xattr_job job)
{
	static char names[XATTR_LIST_MAX];
	const ssize_t len = job == XATTRS_ADD
				    ? 0
				    : llistxattr(in_mount(p, name->path), names,
						 sizeof(names));
	int rv = len < 0 ? fail_errno(p, name->path) : 0;

	for (const char *old = names; rv == 0 && old - names < len;
	     old += strlen(old) + 1) {
		const struct transaction_step step = {
			.op = TRANSACTION_REMOVEXATTR, .name = old};

		if (source_copies_xattr(&p->source, old) &&
		    !wants_xattr(name->file, old)) {
			rv = job == XATTRS_COMPARE
				     ? 1
				     : emit(p, name->path, 0, step,
					    (struct spool_range){0});
		}
	}
	for (const struct source_xattr *xattr = name->file->xattrs;
	     rv == 0 && xattr != NULL; xattr = xattr->next) {
		const struct transaction_step step = {
			.op = TRANSACTION_SETXATTR, .name = xattr->name};

		if (len == 0 || !has_xattr(p, name->path, xattr)) {
			rv = job == XATTRS_COMPARE ? 1
						   : emit(p, name->path, 0,
							  step, xattr->value);
		}
	}
	return rv;
}

/* ---- Removing --------------------------------------------------------- */

static int emit_removal(struct planner *p, const char *path)
{
	note_loss(p, path);
	return emit(p, path, EVENT_DELETE,
		    (struct transaction_step){.op = TRANSACTION_REMOVE},
		    (struct spool_range){0});
}

/*
 * Removes the entries of a directory that the source lacks, with all that is
 * below them. `known` is the directory's name in the source, or NULL. PATH_MAX
 * limits the depth.
 */
static int remove_entries(struct planner *p, char path[PATH_MAX],
			  struct source_name *known)
{
	const size_t len = strlen(path);
	DIR *dir = opendir(in_mount(p, path));
	int rv = 0;

	if (dir == NULL) {
		return fail_errno(p, path);
	}
	while (rv == 0) {
		const struct dirent *entry;
		const char *name;

		path[len] = '\0';
		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			rv = errno == 0 ? 0 : fail_errno(p, path);
			break;
		}
		name = entry->d_name;
		if (!command_is_name(name, strlen(name)) ||
		    (len == 0 && reserved_in_root(name, strlen(name)))) {
			continue;
		}
		if (!p->request->deletes) {
			rv = source_fail(&p->source, path,
					 "a file replaces a directory that is "
					 "not empty only with --delete");
			break;
		}
		rv = source_join(&p->source, path, name);
		if (rv != 0 || source_find(&p->source, path) != NULL) {
			continue;
		}
		if (known != NULL && is_dir(known) && !p->source.is_absent &&
		    expires(p, path)) {
			note_file(&p->plan.left_out, path);
			continue;
		}
		if (known != NULL) {
			known->is_touched = true;
		}
		if (entry->d_type == DT_DIR) {
			rv = remove_entries(p, path, NULL);
		}
		p->joins = false;
		rv = rv != 0 ? rv : emit_removal(p, path);
	}
	(void)closedir(dir);
	return rv;
}

static int remove_extra(struct planner *p, struct source_name *name)
{
	char path[PATH_MAX];

	if (!name->was_dir || is_above_dir(p, name) ||
	    (is_dir(name) && !p->request->deletes)) {
		return 0;
	}
	(void)snprintf(path, sizeof(path), "%s", name->path);
	return remove_entries(p, path, name);
}

/* ---- Making and changing ---------------------------------------------- */

/* Like rsync(1), a user other than root gives no files away. */
static void limit_owner(struct source_attributes *attr, const struct stat *old)
{
	if (geteuid() == 0) {
		return;
	}
	attr->uid = old->st_ino != 0 ? old->st_uid : geteuid();
	if (group_member(attr->gid) == 0) {
		attr->gid = old->st_ino != 0 ? old->st_gid : getegid();
	}
}

/* Frees the name for a new inode. */
static int vacate(struct planner *p, struct source_name *name)
{
	name->parent->is_touched = true;
	return name->old_ino != 0 ? emit_removal(p, name->path) : 0;
}

static int make_parent(struct planner *p, struct source_name *name)
{
	const struct stat st = {
		.st_mode = S_IFDIR | 0755,
		.st_uid = geteuid(),
		.st_gid = getegid(),
		.st_mtim.tv_sec = time(NULL),
	};
	int rv = vacate(p, name);

	return rv != 0 ? rv
		       : emit(p, name->path, EVENT_CREATE,
			      with_attributes(TRANSACTION_MAKE,
					      source_attributes_of(&st)),
			      (struct spool_range){0});
}

/* Leaves room for the removal that may precede it. */
static bool fits(const struct source_name *name)
{
	const struct transaction_step make = {
		.op = TRANSACTION_MAKE,
		.path_len = strlen(name->path),
		.value_len = name->file->value.len,
	};
	const struct transaction_step removal = {
		.op = TRANSACTION_REMOVE,
		.path_len = make.path_len,
	};

	return transaction_step_size(&removal) + transaction_step_size(&make) <=
	       COMMAND_DATA_MAX;
}

static int make_large(struct planner *p, struct source_name *name)
{
	const bool replaces = name->old_ino != 0 && !name->was_dir;
	int rv = replaces ? 0 : vacate(p, name);

	name->parent->is_touched = true;
	source_find(&p->source, "")->is_touched = true; /* By the upload. */
	if (replaces) {
		note_loss(p, name->path);
	}
	if (rv == 0) {
		rv = emit(p, name->path, replaces ? EVENT_MODIFY : EVENT_CREATE,
			  (struct transaction_step){.op = TRANSACTION_MOVE},
			  name->file->value);
	}
	return rv != 0 ? rv
		       : emit_attributes(p, name->path, 0, name->file->attr);
}

static int make(struct planner *p, struct source_name *name)
{
	const struct source_file *file = name->file;
	int rv;

	if (fits(name) || !S_ISREG(file->attr.mode)) {
		rv = vacate(p, name);
		if (rv == 0) {
			rv = emit(p, name->path, EVENT_CREATE,
				  with_attributes(TRANSACTION_MAKE, file->attr),
				  file->value);
		}
	} else {
		rv = make_large(p, name);
	}
	return rv != 0 ? rv : visit_xattrs(p, name, XATTRS_ADD);
}

/* Returns false if another file of the source has kept the inode. */
static bool claim(struct planner *p, uint64_t ino)
{
	struct claim *claim;

	HASH_FIND(hh, p->claims, &ino, sizeof(ino), claim);
	if (claim != NULL) {
		return false;
	}
	claim = check_calloc(1, sizeof(*claim));
	claim->ino = ino;
	HASH_ADD(hh, p->claims, ino, sizeof(ino), claim);
	return true;
}

/* Keeps an inode of the right type, if it can be changed in place. */
static int change(struct planner *p, struct source_name *name,
		  const struct stat *st)
{
	const struct source_attributes old = source_attributes_of(st);
	struct source_file *file = name->file;
	const bool is_shared =
		!is_dir(name) && st->st_nlink > file->links_found;
	const bool same_value =
		is_dir(name) || has_value(p, name->path, st, file->value);
	const int xattrs = visit_xattrs(p, name, XATTRS_COMPARE);
	const bool is_same =
		same_value && xattrs == 0 && old.mode == file->attr.mode &&
		old.uid == file->attr.uid && old.gid == file->attr.gid &&
		old.mtime_ns == file->attr.mtime_ns;
	int rv;

	if (xattrs < 0) {
		return xattrs;
	}
	/* A change would also reach the other links, even outside DIR. */
	if ((is_shared && (!is_same || !claim(p, st->st_ino))) ||
	    (!same_value && (!S_ISREG(old.mode) || !fits(name)))) {
		return make(p, name);
	}
	file->is_kept = true;
	if (is_same) {
		return 0;
	}
	if (!same_value) {
		note_loss(p, name->path);
	}
	rv = same_value
		     ? emit_attributes(p, name->path, EVENT_ATTRIB, file->attr)
		     : emit(p, name->path, EVENT_MODIFY,
			    with_attributes(TRANSACTION_MAKE, file->attr),
			    file->value);
	return rv != 0 || xattrs == 0 ? rv
				      : visit_xattrs(p, name, XATTRS_UPDATE);
}

static int update(struct planner *p, struct source_name *name)
{
	struct source_file *file = name->file;
	struct stat st = {0};

	p->joins = false;
	if (p->source.is_absent) {
		return is_above_dir(p, name) ? 0 : vacate(p, name);
	}
	if (file == NULL) {
		return name->was_dir ? 0 : make_parent(p, name);
	}
	if (name != file->first) {
		return 0;
	}
	if (name->old_ino != 0 && lstat(in_mount(p, name->path), &st) != 0 &&
	    errno != ENOENT) {
		return fail_errno(p, name->path);
	}
	if (!p->request->is_revert) {
		limit_owner(&file->attr, &st);
	}
	/* Only a new inode is rid of an expiry that the file did not have. */
	return (st.st_mode & S_IFMT) == (file->attr.mode & S_IFMT) &&
			       (file->expires || !expires(p, name->path))
		       ? change(p, name, &st)
		       : make(p, name);
}

static int update_link(struct planner *p, struct source_name *name)
{
	const struct source_name *first =
		name->file != NULL ? name->file->first : name;
	struct spool_range value;
	int rv;

	if (name == first ||
	    (name->file->is_kept && name->old_ino == first->old_ino)) {
		return 0;
	}
	p->joins = false;
	rv = spool_append(&p->source.spool, first->path, strlen(first->path),
			  &value);
	rv = rv != 0 ? spool_explain(rv, &p->err) : vacate(p, name);
	return rv != 0 ? rv
		       : emit(p, name->path, EVENT_CREATE,
			      (struct transaction_step){.op = TRANSACTION_LINK},
			      value);
}

static int finish_dir(struct planner *p, struct source_name *name)
{
	p->joins = false;
	return name->is_touched && name->file != NULL && is_dir(name) &&
			       !p->source.is_absent
		       ? emit_attributes(p, name->path, 0, name->file->attr)
		       : 0;
}

/* ---- The child process ------------------------------------------------ */

/* Returns what follows `parent` and a slash in `path`, or NULL. */
static const char *below(const char *parent, const char *path)
{
	const size_t len = strcmp(parent, "/") == 0 ? 0 : strlen(parent);

	return strncmp(parent, path, len) == 0 && path[len] == '/'
		       ? path + len + 1
		       : NULL;
}

/* An import that overwrites its own source could not be repeated. */
static int check_overlap(struct planner *p)
{
	const char *dir = p->source.dir;
	char source[PATH_MAX];
	char target[2 * PATH_MAX];
	const char *rest;

	if (realpath(p->request->source, source) == NULL) {
		return 0; /* Reading it reports the error. */
	}
	(void)snprintf(target, sizeof(target), "%s%s%s", p->request->mount,
		       dir[0] != '\0' ? "/" : "", dir);
	rest = below(target, source);
	if (below(source, target) != NULL ||
	    (rest != NULL &&
	     (dir[0] != '\0' || !reserved_in_root(rest, strcspn(rest, "/"))))) {
		err_set(&p->err, ERR_EXIT_USAGE,
			"neither SOURCE nor DIR may contain the other");
		return -EINVAL;
	}
	return 0;
}

static int read_source(struct planner *p)
{
	const struct plan_request *request = p->request;
	struct source *source = &p->source;
	int rv = source_add(source, source->dir, NULL);
	const unsigned above_n = HASH_COUNT(source->names);

	if (rv == 0 && request->is_revert) {
		rv = source_read_past(source, request->source);
	} else if (rv == 0 && request->source == NULL) {
		rv = source_read_archive(source, request->archive);
		p->plan.is_archive_empty = HASH_COUNT(source->names) == above_n;
	} else if (rv == 0 && (rv = check_overlap(p)) == 0) {
		rv = source_read_directory(source, request->source);
	}
	return rv;
}

/* Afterwards, .stale/ shows every change that was complete before. */
static int await_barrier(struct planner *p)
{
	const time_t start = time(NULL);
	const int64_t rv = control_revision(p->request->mount);

	return rv >= 0 ? 0
		       : control_explain_read(p->request->mount, ".revision",
					      (int)rv, start, &p->err);
}

/* A revert of a path that neither tree has is most likely a typing error. */
static int check_known(struct planner *p)
{
	struct stat st;

	if (p->plan.edits_n > 0 || p->plan.left_out.n > 0 ||
	    lstat(in_mount(p, p->source.dir), &st) == 0) {
		return 0;
	}
	err_set(&p->err, ERR_EXIT_FAILURE,
		"%s: no such file, now or in that tree", p->source.dir);
	return -ENOENT;
}

static int by_path(const struct source_name *a, const struct source_name *b)
{
	return strcmp(a->path, b->path);
}

static void run_child(void *data)
{
	static int (*const passes[])(struct planner *, struct source_name *) = {
		look, remove_extra, update, update_link, finish_dir,
	};
	struct planner *p = data;
	const char *dir = p->request->dir;

	p->source = (struct source){
		.dir = strcmp(dir, ".") == 0 ? "" : dir,
		.is_past = p->request->is_revert,
		.spool.fd = p->plan.values,
		.err = &p->err,
	};
	p->rv = read_source(p);
	if (p->rv == 0) {
		HASH_SORT(p->source.names, by_path);
		p->rv = await_barrier(p);
	}
	for (size_t i = 0; i < ARRAY_SIZE(passes); i++) {
		struct source_name *next = p->source.names;

		while (p->rv == 0 && next != NULL) {
			struct source_name *name = next;

			next = name->hh.next;
			p->rv = passes[i](p, name);
		}
	}
	if (p->rv == 0 && p->request->is_revert) {
		p->rv = check_known(p);
	}
	if (p->rv == 0 && fflush(p->plan.edits) != 0) {
		p->rv = spool_explain(-errno, &p->err);
	}
}

/* A source may take any time, but a stopped daemon must be noticed. */
static bool may_complete(const void *data)
{
	const struct planner *p = data;
	struct report report;

	return progress_report("comparing", -1, NULL) == 0 &&
	       control_report(p->request->mount, &report, NULL, NULL) !=
		       -ETIMEDOUT;
}

int plan_make(const struct plan_request *request, struct plan *out,
	      struct err *err)
{
	struct planner p = {.request = request};
	const int fd = spool_create_file();
	int rv;

	*out = (struct plan){.values = fd};
	if (fd >= 0) {
		out->edits = fdopen(fd, "w+");
		CHECK(out->edits != NULL);
		out->values = spool_create_file();
	}
	if (out->values < 0) {
		return spool_explain(out->values, err);
	}
	p.plan = *out;
	rv = deadline_run(run_child, may_complete, &p, sizeof(p),
			  MOUNT_PROBE_MS);
	if (progress_report("comparing", -1, err) != 0) {
		return -EINTR;
	}
	if (rv != 0) {
		return mount_explain(request->mount, ".stale", rv, err);
	}
	*out = p.plan;
	*err = p.err;
	rewind(out->edits);
	return p.rv;
}

void plan_close(struct plan *plan)
{
	if (plan->edits != NULL) {
		(void)fclose(plan->edits);
	}
	if (plan->values >= 0) {
		(void)close(plan->values);
	}
}
