/* Builds the candidate, and runs the check on it; see rule 5. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"

/* From this size on, the next check reuses the candidate. */
enum { REUSED_FILES_MIN = 1000 };

/* Deletes whatever differs from the directory in an earlier candidate. */
static void trim_candidate(const struct list *local)
{
	const struct list old = list_scan(
		path_open(".", WORK_CANDIDATE, O_RDONLY), "the candidate");
	char path[PATH_MAX];

	LIST_EACH (it, &old) {
		struct item *wanted = list_find(local, it->path);

		if (wanted != NULL &&
		    item_copy_local(wanted, local->fd, NULL) &&
		    item_is_at(wanted, old.fd)) {
			continue;
		}
		(void)snprintf(path, sizeof(path), WORK_CANDIDATE "%s",
			       it->path + 1);
		remove_tree(path);
	}
}

/* Copies the directory, and applies the staged changes to that copy. */
static void build_candidate(const struct deployment *d,
			    const struct list *local)
{
	struct switching s = {.next = list_load(WORK_STAGED_LIST),
			      .stage = WORK_STAGE,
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
		if (faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0) {
			(void)item_copy_local(it, local->fd, path);
		}
	}
	(void)mkdir(WORK_CANDIDATE, 0700);
	s.root = step_must_syscall(open(WORK_CANDIDATE, O_RDONLY | O_CLOEXEC),
				   "write to", d->work);
	switch_apply(&s);
}

void candidate_check(void *deployment)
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
	passes = shell_run(d, d->check, WORK_CANDIDATE, &err) == 0;
	if (local.n == 0) {
		(void)rmdir(d->directory);
	}
	if (local.n < REUSED_FILES_MIN) {
		remove_tree(WORK_CANDIDATE);
	}
	if (!passes) {
		step_fail(ERR_EXIT_FAILURE, "rejected %" PRIu64 ": %s",
			  d->staged_revision, err.text);
	}
}
