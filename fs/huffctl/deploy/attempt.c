/*
 * Runs the steps of an attempt in order. deployment.h has the rules, and
 * explains "edit", "switch" and "blame".
 */
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/deploy/edit.h"
#include "fs/huffctl/deploy/reports.h"
#include "fs/huffctl/output.h"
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
	    fnmatch(DEPLOY_REPORTS_DIR, path, FNM_LEADING_DIR) == 0) {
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
	if (rv != 0 && (work_has(WORK_NEXT) || work_has(WORK_ROLLBACK))) {
		err_append(err,
			   "; %s is partly updated until that is corrected",
			   d->directory);
	}
	return rv;
}

/* ---- The reload --------------------------------------------------------- */

static int fail_as_blamed(const struct edit *edit, struct err *err)
{
	return FAIL_WITH(-ECANCELED, err, ERR_EXIT_FAILURE,
			 "taken back %" PRIu64 ": %.450s", edit->revision,
			 edit->reason);
}

/* Rolls back after a failed reload, and appends the outcome to `err`. */
static void roll_back(struct deployment *d, struct err *err)
{
	struct err second;
	struct edit edit;

	if (attempt_switch(d, rollback_commit, &second) != 0) {
		err_append(err, "; %s", second.text);
		return;
	}
	if (step_run(reload_if_due, d, NULL, &second) != 0) {
		edit_abandon();
		err_append(err, "; the previous files are back, but fail too");
		return;
	}
	edit = edit_load();
	if (edit_is_blamed(&edit)) {
		(void)fail_as_blamed(&edit, err);
	} else {
		err_append(err, "; the previous files are back");
	}
}

static int reload_or_roll_back(struct deployment *d, struct err *err)
{
	int rv;

	d->may_blame = false;
	rv = step_run(reload_if_due, d, NULL, &d->failure);
	if (rv == 0) {
		return 0;
	}
	err_set(err, ERR_EXIT_FAILURE, "reload failed: %s", d->failure.text);
	if (rollback_is_possible()) {
		roll_back(d, err);
	} else {
		edit_abandon();
	}
	return rv;
}

/*
 * Takes the service's lock only if a switch or reload is due. An idle
 * deployment thus does not wait for other deployments of its service.
 */
static int lock_service_if_due(const struct deployment *d)
{
	return work_has(WORK_NEXT) || work_has(WORK_RELOAD)
		       ? place_lock_service(d)
		       : -1;
}

int attempt_resume(struct deployment *d, struct err *err)
{
	const int service = lock_service_if_due(d);
	int rv = attempt_switch(d, switch_finish, err);

	if (rv == 0) {
		rv = reload_or_roll_back(d, err);
	}
	(void)close(service);
	return rv;
}

/* ---- Staging and checking ----------------------------------------------- */

/*
 * Refuses the staged edit if it is blamed, unless it is due for a retry, and
 * drops an outdated edit record (deployment.h, rules 11 and 18). Sets
 * d->is_retry.
 */
static int apply_edit_record(struct deployment *d, struct err *err)
{
	const struct edit edit = edit_load();
	const bool is_same = edit.contents == d->contents;

	if (d->is_reset || edit.state == EDIT_NONE || rollback_is_possible()) {
		return 0;
	}
	if (is_same && edit_is_blamed(&edit)) {
		d->is_retry = edit.retries < d->retries_due && d->has_changes &&
			      reload_can_test_edit(d);
		return d->is_retry ? 0 : fail_as_blamed(&edit, err);
	}
	if (!is_same || !d->has_changes) {
		remove_tree(WORK_EDIT);
	}
	return 0;
}

int attempt_stage(struct deployment *d, struct err *err)
{
	int rv;

	/*
	 * Finish the last edit first, because a new switch would discard its
	 * rollback data.
	 */
	if (work_has(WORK_EDIT)) {
		/* Ignore an error. If it lasts, a later step fails too. */
		(void)attempt_resume(d, err);
	}
	rv = attempt_switch(d, switch_finish, err);
	d->outcome = (struct outcome){0};
	d->has_changes = false;
	d->is_retry = false;
	d->is_held_back = false;
	if (rv == 0) {
		rv = attempt_resolve(d, err);
	}
	if (rv == 0) {
		rv = step_run(stage_fetch, d, d->source.mount, err);
	}
	/*
	 * If the tree was pruned meanwhile, stage again with a hold. The first
	 * try has none, because a hold writes to the disk.
	 */
	if (rv == -ESTALE) {
		d->holds_revision = true;
		rv = step_run(stage_fetch, d, d->source.mount, err);
		d->holds_revision = false;
	}
	remove_tree(WORK_NEW);
	return rv == 0 ? apply_edit_record(d, err) : rv;
}

int attempt_check(struct deployment *d, struct err *err)
{
	const int rv = step_run(candidate_check, d, NULL, err);

	remove_tree(WORK_TRIAL);
	if (rv != 0) {
		remove_tree(WORK_CANDIDATE); /* It may have filled the disk. */
	}
	return rv;
}

/* ---- The switch --------------------------------------------------------- */

/*
 * Checks the other members' edit records and stages the source again, after the
 * wait for the lock. Meanwhile, another machine may have blamed the staged
 * edit, and then withdrawn its record because the source has changed.
 */
static int confirm_turn(struct deployment *d, struct err *err)
{
	const uint64_t checked = d->contents;
	int rv = step_run(reports_check_edits, d, d->source.mount, err);

	if (rv == 0) {
		rv = attempt_stage(d, err);
	}
	if (rv == 0 && d->has_changes && d->contents != checked) {
		rv = attempt_check(d, err);
	}
	return rv;
}

static int commit(struct deployment *d, struct err *err)
{
	/*
	 * Decide again whether to retry: the service may have stopped during
	 * the check or a wait.
	 */
	int rv = d->is_retry ? apply_edit_record(d, err) : 0;

	if (rv == 0) {
		rv = step_run(edit_begin, d, NULL, err);
	}
	if (rv == 0 && d->takes_turns) {
		rv = step_run(reports_publish_edit, d, d->source.mount, err);
	}
	if (rv == 0 && d->takes_turns) {
		rv = step_run(reports_check_edits, d, d->source.mount, err);
	}
	if (rv == 0 && d->is_retry) {
		const struct edit edit = edit_load();

		output_note("%s: retry %d of %d for revision %" PRIu64,
			    d->directory, edit.retries, RETRIES_MAX,
			    edit.revision);
	}
	return rv == 0 ? attempt_switch(d, switch_commit, err) : rv;
}

/*
 * Returns whether the next attempt will run the reload again: it is still due,
 * or the edit failed without being blamed.
 */
static bool will_repeat_reload(void)
{
	const struct edit edit = edit_load();

	if (work_has(WORK_NEXT) || work_has(WORK_ROLLBACK)) {
		return false; /* No reload runs until the switch has ended. */
	}
	return work_has(WORK_RELOAD) ||
	       (edit.state == EDIT_SUSPECT && !edit_is_blamed(&edit));
}

int attempt_conclude(struct deployment *d, int rv, struct err *err)
{
	struct err reload;
	int turn = -1;
	int service;

	/*
	 * A reset drops the edit record, even if the reset is then held back
	 * (deployment.h, rule 16).
	 */
	if (rv == 0 && d->is_reset) {
		remove_tree(WORK_EDIT);
	}
	if (rv == 0 && d->has_changes && (d->takes_turns || d->is_retry)) {
		turn = turn_take(d, err);
		rv = turn < 0 ? turn : confirm_turn(d, err);
	}
	if (rv == 0 && d->has_changes) {
		service = place_lock_service(d);
		rv = commit(d, err);
	} else {
		service = lock_service_if_due(d);
	}
	if (rv == 0) {
		rv = reload_or_roll_back(d, err);
	} else if (!d->is_reset && reload_or_roll_back(d, &reload) != 0) {
		err_append(err, "; %s", reload.text);
	}
	(void)close(service);
	edit_abandon_if_finished();
	/*
	 * Publish the edit record only if the node has answered in this
	 * attempt. Otherwise the next report publishes it.
	 */
	if (d->takes_turns && d->outcome.seen != 0) {
		(void)step_run(reports_publish_edit, d, d->source.mount, NULL);
	}
	if (turn >= 0) {
		turn_end(turn);
	}
	d->repeats_reload = will_repeat_reload();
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
