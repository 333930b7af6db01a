/* Applies the stage to the candidate and the directory; see rules 5 to 9. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"
#include "store/base/file.h"

/* From this size on, the next check reuses the candidate. */
enum { REUSED_FILES_MIN = 1000 };

/* Directories grow by new names, and saved copies need their parents. */
enum {
	RESERVE_BYTES = 64 * 1024,
	RESERVE_FOR_NAME = 512,
	RESERVE_FOR_DIRECTORY = 8192
};

struct switching {
	struct list base;
	struct list next;
	int root;
	bool is_trial; /* The root is the candidate, and the stage must stay. */
	char saved[NAME_MAX]; /* A new directory for this switch's copies. */
};

/* A file that `stays` keeps its name until its successor takes that. */
static void save_if_local(const struct switching *s, const char *path,
			  int parent, const char *name, bool stays)
{
	const struct item *old = list_find(&s->base, path);
	char to[PATH_MAX];
	struct err err;
	char *slash;

	if (old != NULL && !S_ISDIR(old->mode) && item_is_at(old, s->root)) {
		if (!stays) {
			step_must_syscall(unlinkat(parent, name, 0), "remove",
					  path);
		}
		return;
	}
	(void)snprintf(to, sizeof(to), "%s%s", s->saved, path + 1);
	slash = strrchr(to, '/');
	*slash = '\0';
	step_must_errno(file_make_directory(to, 0700, &err), "save", path);
	*slash = '/';
	if (stays) {
		step_must_syscall(linkat(parent, name, AT_FDCWD, to, 0), "save",
				  path);
	} else {
		step_must_syscall(renameat(parent, name, AT_FDCWD, to), "save",
				  path);
	}
	if (!s->is_trial) {
		step_must_errno(file_sync_parent(to), "save", path);
	}
}

/* Returns 0 for a missing file. */
static mode_t mode_at(int parent, const char *name)
{
	struct stat st = {.st_mode = 0};

	if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) != 0 &&
	    errno != ENOENT) {
		step_must_syscall(-1, "examine", name);
	}
	return st.st_mode;
}

/* Removes what the source has lost. A directory with local files stays. */
static void remove_below(const struct switching *s, const char *top)
{
	const size_t len = strlen(top);

	for (size_t i = s->base.n; i-- > 0;) {
		const char *path = s->base.items[i].path;
		const char *name;
		mode_t mode;
		int parent;

		if (strncmp(path, top, len) != 0 || path[len] != '/' ||
		    list_find(&s->next, path) != NULL) {
			continue;
		}
		parent = item_open_parent(s->root, path, &name);
		if (parent == -ENOENT || parent == -ENOTDIR) {
			continue;
		}
		mode = mode_at(step_must_errno(parent, "remove", path), name);
		if (S_ISDIR(mode)) {
			(void)unlinkat(parent, name, AT_REMOVEDIR);
		} else if (mode != 0) {
			save_if_local(s, path, parent, name, false);
		}
		(void)close(parent);
	}
}

static void set_access(const struct item *it, int parent, const char *name)
{
	const int fd = path_open_below(parent, name, O_RDONLY | O_DIRECTORY);

	step_must_errno(fd, "open", it->path);
	step_must_syscall(fchown(fd, (uid_t)it->uid, (gid_t)it->gid), "change",
			  it->path);
	step_must_syscall(fchmod(fd, it->mode & ALLPERMS), "change", it->path);
	(void)close(fd);
}

static void put(const struct switching *s, const struct item *it)
{
	const char *staged = stage_path(WORK_STAGE, it);
	const char *name;
	const int parent = item_open_parent(s->root, it->path, &name);
	mode_t mode;

	if (parent == -ENOENT || parent == -ENOTDIR) {
		return; /* A local edit after the check has taken the parent. */
	}
	mode = mode_at(step_must_errno(parent, "replace", it->path), name);
	if (S_ISDIR(mode) && S_ISDIR(it->mode)) {
		set_access(it, parent, name);
		(void)close(parent);
		return;
	}
	if (S_ISDIR(mode)) {
		remove_below(s, it->path);
		if (unlinkat(parent, name, AT_REMOVEDIR) != 0) {
			save_if_local(s, it->path, parent, name, false);
		}
	} else if (mode != 0) {
		save_if_local(s, it->path, parent, name, !S_ISDIR(it->mode));
	}
	if (s->is_trial) {
		item_copy(it, AT_FDCWD, staged, WORK_TRIAL "/file");
		staged = WORK_TRIAL "/file";
	}
	step_must_syscall(renameat(AT_FDCWD, staged, parent, name), "replace",
			  it->path);
	(void)close(parent);
}

static void apply(const struct switching *s)
{
	LIST_EACH (it, &s->next) {
		if (it->is_due &&
		    mode_at(AT_FDCWD, stage_path(WORK_STAGE, it)) != 0) {
			put(s, it);
		}
	}
	remove_below(s, ".");
}

/* Deletes whatever differs from the directory in an earlier candidate. */
static void trim_candidate(const struct list *local)
{
	const struct list old = list_scan(
		path_open(".", WORK_CANDIDATE, O_RDONLY), "the candidate");
	char path[PATH_MAX];

	LIST_EACH (it, &old) {
		struct item *wanted = list_find(local, it->path);

		if (wanted != NULL && item_can_be_copied(wanted)) {
			wanted->hash = item_hash(wanted, local->fd, it->path);
			if (item_is_at(wanted, old.fd)) {
				continue;
			}
		}
		(void)snprintf(path, sizeof(path), WORK_CANDIDATE "%s",
			       it->path + 1);
		remove_tree(path);
	}
}

/* Copies the directory, and applies the offer to that copy. */
static void build_candidate(const struct deployment *d,
			    const struct list *local)
{
	struct switching s = {.next = list_load(WORK_OFFER),
			      .saved = WORK_TRIAL "/" WORK_SAVED,
			      .is_trial = true};
	char path[PATH_MAX];

	s.base = stage_load_base(&s.next);
	remove_tree(WORK_TRIAL);
	step_must_syscall(mkdir(WORK_TRIAL, 0700), "write to", d->work);
	trim_candidate(local);
	LIST_EACH (it, local) {
		(void)snprintf(path, sizeof(path), WORK_CANDIDATE "%s",
			       it->path + 1);
		if (item_can_be_copied(it) && mode_at(AT_FDCWD, path) == 0) {
			item_copy(it, local->fd, it->path, path);
		}
	}
	(void)mkdir(WORK_CANDIDATE, 0700);
	s.root = step_must_syscall(open(WORK_CANDIDATE, O_RDONLY | O_CLOEXEC),
				   "write to", d->work);
	apply(&s);
}

void switch_check(void *deployment)
{
	const struct deployment *d = deployment;
	struct list local;
	struct err err;
	bool passes;

	if (d->check[0] == '\0') {
		remove_tree(WORK_CANDIDATE);
		return;
	}
	local = place_scan(d);
	build_candidate(d, &local);
	if (local.n == 0) { /* The candidate needs a mount point. */
		step_must_syscall(mkdir(d->directory, 0700), "create",
				  d->directory);
	}
	passes = shell_run(d, d->check, WORK_CANDIDATE, &err);
	if (local.n == 0) {
		(void)rmdir(d->directory);
	}
	if (local.n < REUSED_FILES_MIN) {
		remove_tree(WORK_CANDIDATE);
	}
	if (!passes) {
		step_fail(ERR_EXIT_FAILURE, "rejected %" PRIu64 ": %s",
			  d->offered, err.text);
	}
}

void switch_finish(void *deployment)
{
	const struct deployment *d = deployment;
	struct switching s = {.next = list_load(WORK_NEXT)};
	unsigned serial = 0;

	if (s.next.n == 0) {
		return;
	}
	s.base = stage_load_base(&s.next);
	do {
		(void)snprintf(s.saved, sizeof(s.saved), WORK_SAVED "/%04u",
			       ++serial);
	} while (access(s.saved, F_OK) == 0);
	if (truncate(WORK_RESERVE, 0) == 0 || errno != ENOENT) {
		work_rename(d, WORK_RESERVE, WORK_RELOAD);
	}
	(void)mkdir(d->directory, 0700);
	s.root = step_must_errno(
		path_open("/", d->directory + 1, O_RDONLY | O_DIRECTORY),
		"open", d->directory);
	apply(&s);
	step_sync();
	work_rename(d, WORK_NEXT, WORK_BASE);
	work_sync(d);
	remove_tree(WORK_STAGE);
}

void switch_commit(void *deployment)
{
	const struct deployment *d = deployment;
	const struct list offer = list_load(WORK_OFFER);
	const int fd = step_must_syscall(creat(WORK_RESERVE, 0600), "write to",
					 d->work);
	off_t bytes = RESERVE_BYTES;

	if (!offer.items[0].is_due && access(d->directory, F_OK) != 0) {
		step_fail(ERR_EXIT_FAILURE, "%s is missing since the check",
			  d->directory);
	}
	LIST_EACH (it, &offer) {
		bytes += it->is_due ? RESERVE_FOR_NAME : 0;
		bytes += S_ISDIR(it->mode) ? RESERVE_FOR_DIRECTORY : 0;
	}
	step_must_errno(-posix_fallocate(fd, 0, bytes), "write to", d->work);
	work_rename(d, WORK_OFFER, WORK_NEXT);
	work_sync(d);
	switch_finish(deployment);
}

void switch_reload(void *deployment)
{
	const struct deployment *d = deployment;
	struct err err;

	if (!work_has(WORK_RELOAD) || work_has(WORK_NEXT)) {
		return;
	}
	if (d->reload[0] != '\0' && !shell_run(d, d->reload, NULL, &err)) {
		step_fail(ERR_EXIT_FAILURE, "reload failed: %s", err.text);
	}
	step_must_syscall(unlink(WORK_RELOAD), "write to", d->work);
}
