/* Puts the steps of deployment.h in order. */
#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/deploy/board.h"
#include "store/base/text.h"
#include "store/format/reserved.h"

int attempt_resolve(struct deployment *d, struct err *err)
{
	struct path found;
	const char *path = found.relative;
	const int rv = path_resolve(NULL, d->source_text, &found, err);

	if (rv != 0) {
		return rv;
	}
	if (strcmp(path, ".") == 0 ||
	    reserved_in_root(path, strcspn(path, "/")) ||
	    fnmatch(BOARD_DIRECTORY, path, FNM_LEADING_DIR) == 0) {
		step_fail(ERR_EXIT_USAGE,
			  "the source must be one of your directories below %s",
			  found.mount);
	}
	d->source = found;
	return 0;
}

int attempt_switch(struct deployment *d, void (*step)(void *), struct err *err)
{
	sigset_t all;
	sigset_t before;
	int rv;

	(void)sigfillset(&all);
	(void)sigprocmask(SIG_BLOCK, &all, &before);
	rv = step_run(step, d, NULL, err);
	(void)sigprocmask(SIG_SETMASK, &before, NULL);
	if (rv != 0 && work_has(WORK_NEXT)) {
		err_append(err,
			   "; %s is partly updated until that is corrected",
			   d->directory);
	}
	return rv;
}

int attempt_stage(struct deployment *d, struct err *err)
{
	int rv = attempt_switch(d, switch_finish, err);

	d->outcome = (struct outcome){0};
	d->has_changes = false;
	if (rv == 0) {
		rv = attempt_resolve(d, err);
	}
	if (rv == 0) {
		rv = step_run(stage_fetch, d, d->source.mount, err);
	}
	if (rv == -ESTALE) { /* Only now, because a hold writes to the disk. */
		d->holds = true;
		rv = step_run(stage_fetch, d, d->source.mount, err);
		d->holds = false;
	}
	remove_tree(WORK_NEW);
	return rv;
}

int attempt_check(struct deployment *d, struct err *err)
{
	const int rv = step_run(switch_check, d, NULL, err);

	remove_tree(WORK_TRIAL);
	if (rv != 0) {
		remove_tree(WORK_CANDIDATE); /* It may have filled the disk. */
	}
	return rv;
}

int attempt_conclude(struct deployment *d, int rv, struct err *err)
{
	struct err reload;

	if (rv == 0 && d->has_changes) {
		rv = attempt_switch(d, switch_commit, err);
	}
	if (rv == 0) {
		rv = step_run(switch_reload, d, NULL, err);
	} else if (!d->resets &&
		   step_run(switch_reload, d, NULL, &reload) != 0) {
		err_append(err, "; %s", reload.text);
	}
	(void)step_run(notes_collect, d, NULL, NULL);
	if (rv != 0) {
		(void)text_escape(d->outcome.problem, ERR_TEXT_MAX, err->text,
				  strlen(err->text), TEXT_MESSAGE);
	}
	return rv;
}

int attempt_run(struct deployment *d, struct err *err)
{
	int rv;

	place_lock(d, LOCK_ATTEMPT);
	rv = attempt_stage(d, err);
	if (rv == 0 && d->has_changes) {
		rv = attempt_check(d, err);
	}
	rv = attempt_conclude(d, rv, err);
	place_unlock(d);
	return rv;
}
