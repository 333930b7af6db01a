/*
 * Renames staged files into a tree, and removes others; see rules 6 to 9 in
 * deployment.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/deploy/deployment.h"
#include "fs/huffctl/plan/access.h"

/* Creates and opens the directory below s->saved for the copy of `path`. */
static int make_saved_parent(const struct switching *s, const char *path)
{
	int dir = step_must_syscall(open(".", O_RDONLY), "save", path);
	char copy[PATH_MAX];
	char *rest = copy;

	(void)snprintf(copy, sizeof(copy), "%s%s", s->saved, path + 1);
	while (strchr(rest, '/') != NULL) {
		const char *name = strsep(&rest, "/");
		const int parent = dir;

		if (mkdirat(parent, name, 0700) == 0) {
			step_must_syscall(fsync(parent), "save", path);
		} else if (errno != EEXIST) {
			step_must_syscall(-1, "save", path);
		}
		dir = path_open_below(parent, name, O_RDONLY | O_DIRECTORY);
		step_must_errno(dir, "save", path);
		(void)close(parent);
	}
	return dir;
}

static bool has_other_copy(const struct switching *s, const char *path,
			   int parent)
{
	const struct item *old = list_find(&s->base, path);

	return old != NULL && old->stamp != STAMP_FOREIGN &&
	       !S_ISDIR(old->mode) && item_is_in(old, parent);
}

/*
 * Removes a file, or moves it to s->saved if this may be its only copy. With
 * `keeps_name`, the file also stays in place, for a rename to replace it.
 */
static void save_if_local(const struct switching *s, const char *path,
			  int parent, const char *name, bool keeps_name)
{
	int to;

	if (has_other_copy(s, path, parent)) {
		if (!keeps_name) {
			step_must_syscall(unlinkat(parent, name, 0), "remove",
					  path);
		}
		return;
	}
	to = make_saved_parent(s, path);
	if (keeps_name) {
		step_must_syscall(linkat(parent, name, to, name, 0), "save",
				  path);
	} else {
		step_must_syscall(renameat(parent, name, to, name), "save",
				  path);
	}
	if (!s->is_trial) {
		step_must_syscall(fsync(to), "save", path);
	}
	(void)close(to);
}

/* Returns zeros for a missing file. */
static struct stat stat_at(int parent, const char *name)
{
	struct stat st = {.st_mode = 0};

	if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) != 0 &&
	    errno != ENOENT) {
		step_must_syscall(-1, "examine", name);
	}
	return st;
}

/*
 * Removes base paths that s->next lacks. A directory with local files stays.
 * Without `saves`, so do the files that would have to be saved.
 */
static void remove_below(const struct switching *s, const char *top, bool saves)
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
		mode = stat_at(step_must_errno(parent, "remove", path), name)
			       .st_mode;
		if (S_ISDIR(mode)) {
			(void)unlinkat(parent, name, AT_REMOVEDIR);
		} else if (mode != 0 && saves) {
			save_if_local(s, path, parent, name, false);
		} else if (mode != 0 && has_other_copy(s, path, parent)) {
			step_must_syscall(unlinkat(parent, name, 0), "remove",
					  path);
		}
		(void)close(parent);
	}
}

/*
 * Changes a directory's owner and mode, which no system call does at once. A
 * user who has access before and afterwards must not be refused in between, so
 * the old owner and group stay until after the chmod where that is harmless.
 */
static int change_access(int fd, struct access old, struct access to)
{
	const bool group_matters =
		((to.mode >> 3) & S_IRWXO) != (to.mode & S_IRWXO);

	if (fchown(fd, to.uid != 0 ? to.uid : old.uid,
		   group_matters ? to.gid : old.gid) != 0 ||
	    fchmod(fd, to.mode & ALLPERMS) != 0 ||
	    fchown(fd, to.uid, to.gid) != 0) {
		return -1;
	}
	/* Set the mode again: the old owner may have changed it meanwhile. */
	return fchmod(fd, to.mode & ALLPERMS);
}

/*
 * Gives a directory its listed owner and mode if `is_final` is set. Otherwise
 * sets the access for the time in which its entries change (plan/access.h).
 */
static void set_access(const struct switching *s, const struct item *it,
		       bool is_final)
{
	const int fd =
		path_open_below(s->root, it->path, O_RDONLY | O_DIRECTORY);
	struct access old;
	struct access to;
	struct stat st;

	if (fd == -ENOENT || fd == -ENOTDIR) {
		return; /* The directory was removed locally meanwhile. */
	}
	step_must_syscall(fstat(step_must_errno(fd, "open", it->path), &st),
			  "open", it->path);
	old = access_of_stat(&st);
	to = is_final ? ACCESS_OF(*it)
		      : access_during_change(old, ACCESS_OF(*it));
	if (!access_equals(old, to)) {
		step_must_syscall(change_access(fd, old, to), "change",
				  it->path);
	}
	(void)close(fd);
}

/*
 * Gives the staged file a newer mtime than the one it replaces. Some services,
 * such as BIND, reload a file only if its mtime has grown.
 */
static void make_newer(const struct switching *s, const struct item *it,
		       const struct stat *old)
{
	struct timespec times[] = {{.tv_nsec = UTIME_OMIT}, {0}};

	if (s->renews_times ||
	    (old->st_mode != 0 && (time_t)it->mtime_s <= old->st_mtime)) {
		(void)clock_gettime(CLOCK_REALTIME, &times[1]);
		times[1].tv_sec = MAX(times[1].tv_sec,
				      MIN(old->st_mtime, INT64_MAX - 1) + 1);
		step_must_syscall(utimensat(AT_FDCWD, stage_path(s->stage, it),
					    times, AT_SYMLINK_NOFOLLOW),
				  "set the time of", it->path);
	}
}

static void put(const struct switching *s, const struct item *it,
		struct parent *in)
{
	const char *from = stage_path(s->stage, it);
	const char *name;
	const int parent = item_enter_parent(in, it->path, &name);
	struct stat old;

	if (parent == -ENOENT || parent == -ENOTDIR) {
		return; /* The parent was removed locally after the check. */
	}
	old = stat_at(step_must_errno(parent, "replace", it->path), name);
	if (S_ISDIR(old.st_mode) && S_ISDIR(it->mode)) {
		set_access(s, it, false);
		return;
	}
	if (!s->is_trial) {
		make_newer(s, it, &old);
	}
	if (S_ISDIR(old.st_mode)) {
		/* One rename saves the rest, so nothing may be saved before. */
		remove_below(s, it->path, false);
		if (unlinkat(parent, name, AT_REMOVEDIR) != 0) {
			save_if_local(s, it->path, parent, name, false);
		}
	} else if (old.st_mode != 0) {
		save_if_local(s, it->path, parent, name, !S_ISDIR(it->mode));
	}
	if (s->is_trial) {
		item_copy(it, AT_FDCWD, from, WORK_TRIAL_FILE);
		from = WORK_TRIAL_FILE;
	}
	step_must_syscall(renameat(AT_FDCWD, from, parent, name), "replace",
			  it->path);
}

/*
 * Returns whether the item is due, and still in the stage. A directory that the
 * tree already has is never moved, so it stays in the stage.
 */
static bool is_staged(const struct switching *s, const struct item *it)
{
	return it->is_due &&
	       stat_at(AT_FDCWD, stage_path(s->stage, it)).st_mode != 0;
}

void switch_apply(const struct switching *s)
{
	struct parent parent = {.root = s->root};

	LIST_EACH (it, &s->next) {
		if (is_staged(s, it)) {
			put(s, it, &parent);
		}
	}
	remove_below(s, ".", true);
	LIST_EACH (it, &s->next) {
		if (S_ISDIR(it->mode) && is_staged(s, it)) {
			set_access(s, it, true);
		}
	}
}

void switch_directory(const struct deployment *d, struct switching *s)
{
	unsigned serial = 0;

	do {
		(void)snprintf(s->saved, sizeof(s->saved), WORK_SAVED "/%04u",
			       ++serial);
	} while (work_has(s->saved));
	(void)mkdir(d->directory, 0700);
	s->root = step_must_errno(place_open(d), "open", d->directory);
	switch_apply(s);
	step_sync();
}

void switch_finish(void *deployment)
{
	const struct deployment *d = deployment;
	struct switching s = {.next = list_load(WORK_NEXT),
			      .stage = WORK_STAGE};

	rollback_finish(d);
	if (s.next.n > 0) {
		s.base = stage_load_base(&s.next);
		if (truncate(WORK_RESERVE, 0) == 0 || errno != ENOENT) {
			work_rename(d, WORK_RESERVE, WORK_RELOAD);
		}
		switch_directory(d, &s);
		work_rename(d, WORK_NEXT, WORK_BASE);
		work_sync(d);
		remove_tree(WORK_STAGE);
	}
	if (!rollback_is_possible()) {
		rollback_discard();
	}
}

void switch_commit(void *deployment)
{
	const struct deployment *d = deployment;
	const struct list staged = list_load(WORK_STAGED_LIST);

	if (!staged.items[0].is_due && access(d->directory, F_OK) != 0) {
		step_fail(ERR_EXIT_FAILURE, "%s is missing since the check",
			  d->directory);
	}
	rollback_prepare(d, &staged);
	work_reserve(d, WORK_RESERVE, &staged);
	work_rename(d, WORK_STAGED_LIST, WORK_NEXT);
	work_sync(d);
	switch_finish(deployment);
}
