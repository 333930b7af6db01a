/*
 * Runs the check on the "candidate", a copy of the directory with the staged
 * changes applied (deployment.h, rule 5).
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/deploy/deployment.h"
#include "fs/huffctl/plan/access.h"

/* A candidate with at least this many files is kept for the next check. */
enum { REUSED_FILES_MIN = 1000 };

/*
 * Opens a directory of `local`, or returns -ENOENT. Ends the step if a
 * directory on the way now admits fewer users than listed, because the
 * candidate would get the listed, wider mode.
 */
static int open_listed(const struct list *local, const struct item *dir)
{
	const int parent =
		dir == local->items
			? dup(local->fd)
			: open_listed(local, list_parent(local, dir->path));
	struct stat st;
	int fd;

	if (parent == -ENOENT) {
		return parent;
	}
	fd = path_open_below(parent, basename(dir->path), O_PATH | O_DIRECTORY);
	(void)close(parent);
	if (fd == -ENOENT) {
		return fd;
	}
	step_must_syscall(fstat(step_must_errno(fd, "open", dir->path), &st),
			  "open", dir->path);
	if ((access_lost(ACCESS_OF(*dir), access_of_stat(&st)) & X_OK) != 0) {
		step_fail(
			ERR_EXIT_FAILURE,
			"the mode or owner of %.300s changed while it was copied for the check",
			dir->path);
	}
	return fd;
}

/* Like item_copy_local(). A directory is created from the listing alone. */
static bool copy_listed(const struct list *local, struct item *it,
			const char *to)
{
	const int parent =
		S_ISDIR(it->mode)
			? -EBADF
			: open_listed(local, list_parent(local, it->path));
	const bool is_copied =
		parent != -ENOENT && item_copy_local(it, parent, to);

	(void)close(parent);
	return is_copied;
}

/*
 * Deletes each file of an earlier candidate that differs from the directory.
 * This copies nothing, so it needs no open_listed().
 */
static void trim_candidate(const struct list *local)
{
	const struct list old =
		list_scan(path_open(".", WORK_CANDIDATE, O_RDONLY),
			  "the candidate", LIST_TYPES);
	struct parent in_local = {.root = local->fd};
	struct parent in_old = {.root = old.fd};
	char path[PATH_MAX];

	LIST_EACH (it, &old) {
		struct item *wanted = list_find(local, it->path);
		const char *name;
		const int parent =
			item_enter_parent(&in_local, it->path, &name);

		if (wanted != NULL && parent >= 0 &&
		    item_copy_local(wanted, parent, NULL) &&
		    item_is_in(wanted,
			       item_enter_parent(&in_old, it->path, &name))) {
			wanted->is_copied = true;
			continue;
		}
		(void)snprintf(path, sizeof(path), WORK_CANDIDATE "%s",
			       it->path + 1);
		remove_tree(path);
	}
}

/*
 * Copies the item into the candidate, unless it is there. The copy is made
 * outside and then renamed, because a process of an earlier check may still be
 * changing a reused candidate.
 */
static void copy_if_missing(const struct list *local, struct item *it,
			    int candidate)
{
	const char *name;
	const int parent = item_open_parent(candidate, it->path, &name);

	step_must_errno(parent, "copy", it->path);
	if (faccessat(parent, name, F_OK, AT_SYMLINK_NOFOLLOW) != 0 &&
	    copy_listed(local, it, WORK_TRIAL_FILE)) {
		step_must_syscall(
			renameat(AT_FDCWD, WORK_TRIAL_FILE, parent, name),
			"copy", it->path);
	}
	(void)close(parent);
}

/*
 * Copies the directory, and applies the staged changes to that copy. Returns
 * whether it is large enough to be kept.
 */
static bool build_candidate(const struct deployment *d,
			    const struct list *local)
{
	struct switching s = {.next = list_load(WORK_STAGED_LIST),
			      .stage = WORK_STAGE,
			      .saved = WORK_TRIAL "/" WORK_SAVED,
			      .is_trial = true};

	s.base = stage_load_base(&s.next);
	remove_tree(WORK_TRIAL);
	step_must_syscall(mkdir(WORK_TRIAL, 0700), "write to", d->work);
	trim_candidate(local);
	if (mkdir(WORK_CANDIDATE, 0700) != 0 && errno != EEXIST) {
		step_must_syscall(-1, "write to", d->work);
	}
	if (local->n > 0) {
		item_set_attributes(local->items, WORK_CANDIDATE);
	}
	s.root = step_must_syscall(open(WORK_CANDIDATE, O_RDONLY | O_CLOEXEC),
				   "write to", d->work);
	LIST_EACH (it, local) {
		if (!it->is_copied) {
			copy_if_missing(local, it, s.root);
		}
	}
	switch_apply(&s);
	return MAX(local->n, s.next.n) >= REUSED_FILES_MIN;
}

void candidate_check(void *deployment)
{
	const struct deployment *d = deployment;
	struct list local;
	struct err err;
	bool is_large;
	bool passes;

	if (d->check[0] == '\0') {
		remove_tree(WORK_CANDIDATE);
		return;
	}
	local = place_scan(d, LIST_TYPES);
	is_large = build_candidate(d, &local);
	if (local.n == 0) {
		/* The candidate needs the directory as its mount point. */
		step_must_syscall(mkdir(d->directory, 0700), "create",
				  d->directory);
	}
	passes = shell_run(d, d->check, WORK_CANDIDATE, &err) == 0;
	if (local.n == 0) {
		(void)rmdir(d->directory);
	}
	if (!is_large) {
		remove_tree(WORK_CANDIDATE);
	}
	if (!passes) {
		step_fail(ERR_EXIT_FAILURE, "rejected %" PRIu64 ": %s",
			  d->staged_revision, err.text);
	}
}
