/*
 * The command revert: an import whose source is in .rev. The plan holds a copy
 * of all that it needs, so pruning cannot spoil it once it is made.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "fs/huffctl/commands.h"
#include "fs/huffctl/history/past.h"
#include "fs/huffctl/import/advice.h"
#include "fs/huffctl/import/apply.h"
#include "fs/huffctl/online/control.h"
#include "fs/huffctl/online/path.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/progress.h"
#include "store/base/timestamp.h"

struct reverter {
	struct plan_request request;
	uint64_t revision;
	char tree[PAST_PATH_MAX];
	struct plan plan;
};

/* Owns: the caller calls plan_close(), also after an error. */
static int make_plan(struct reverter *r, struct err *err)
{
	const struct past past = {.value = (int64_t)r->revision};
	int rv = plan_make(&r->request, &r->plan, err);
	struct err cause;

	progress_erase();
	/* The daemon explains a tree that was pruned meanwhile. */
	if (rv == -EIO &&
	    past_resolve(r->request.args->mount, past, &cause) == -ENODATA) {
		*err = cause;
	}
	if (rv != 0) {
		err_append(err, "; nothing was changed");
	}
	return rv;
}

/* Returns 0 if the daemon does not know the time. */
static int64_t read_time(const char *mount, const void *tree, struct err *err)
{
	char text[sizeof("9223372036854775807")] = "";

	(void)mount;
	(void)err;
	(void)getxattr(tree, "user.huffleraft.tree_time", text,
		       sizeof(text) - 1);
	return strtoll(text, NULL, 10);
}

static void show_totals(const struct reverter *r)
{
	const uint64_t *n = r->plan.changes;
	const int64_t time_ns =
		control_read(r->request.args->mount, ".rev", read_time, r->tree,
			     &(struct err){0});
	char time[TIMESTAMP_MAX] = "";

	if (time_ns > 0) {
		timestamp_format(time_ns, true, time);
	}
	output_note("Back to revision %" PRIu64 "%s%s: %" PRIu64
		    " to create, %" PRIu64 " to modify, %" PRIu64 " to delete.",
		    r->revision, time_ns > 0 ? " of " : "", time,
		    n[EVENT_CREATE], n[EVENT_MODIFY] + n[EVENT_ATTRIB],
		    n[EVENT_DELETE]);
}

static int show_plan(struct reverter *r, struct err *err)
{
	int rv = plan_print(&r->plan, err);

	if (rv != 0) {
		return rv;
	}
	if (ferror(stdout)) {
		err_set(err, ERR_EXIT_FAILURE,
			"the list was not printed; nothing was changed");
		return -EPIPE;
	}
	if (r->plan.totals.edits > 0) {
		show_totals(r);
	}
	advice_warn(&r->request, &r->plan);
	return 0;
}

static int apply(struct reverter *r, struct err *err)
{
	const char *mount = r->request.args->mount;
	const int64_t before = advice_revision(mount, err);
	bool has_changed = false;
	int rv;

	if (before < 0) {
		return (int)before;
	}
	rv = apply_plan(mount, &r->plan, &has_changed, err);
	progress_erase();
	/* Also after an error, which may leave a part applied. */
	if (has_changed && r->plan.no_undo[0] == '\0') {
		advice_undo(&r->request, before);
	}
	return rv;
}

/*
 * Asks until the user has agreed to a plan that is up to date. Others may
 * change the files while the question waits.
 */
static int confirm(struct reverter *r, struct err *err)
{
	struct plan *plan = &r->plan;
	int rv = 0;

	while (rv == 0 && plan->totals.edits > 0 &&
	       (rv = output_confirm(err)) == 0) {
		const struct plan agreed = *plan;

		plan_close(plan);
		rv = make_plan(r, err);
		if (rv != 0 ||
		    (plan->list_hash == agreed.list_hash &&
		     plan->totals.unkept.n == agreed.totals.unkept.n &&
		     (plan->no_undo[0] == '\0' || agreed.no_undo[0] != '\0'))) {
			break;
		}
		output_note(
			"The files have changed meanwhile. This is the new list:");
		rv = show_plan(r, err);
	}
	return rv;
}

static int revert(const struct arguments *args, uint64_t revision,
		  struct err *err)
{
	struct reverter r = {
		.request = {.args = args, .source = r.tree, .is_revert = true},
		.revision = revision,
	};
	int rv;

	past_locate(args->mount, revision, r.tree);
	rv = make_plan(&r, err);
	if (rv == 0) {
		rv = show_plan(&r, err);
	}
	if (rv == 0 && !args->dry_run && !args->yes) {
		rv = confirm(&r, err);
	}
	if (rv == 0 && r.plan.totals.edits == 0) {
		output_note("Nothing to change.");
	} else if (rv == 0 && !args->dry_run) {
		rv = apply(&r, err);
	}
	plan_close(&r.plan);
	return rv;
}

int revert_run(const struct arguments *args)
{
	struct err err = {.text = ""};
	struct past to;
	int64_t revision;

	if (past_check_path(args->path, &err) != 0 ||
	    past_parse(args->mount, args->when, &to, &err) != 0) {
		return output_error(&err);
	}
	if (path_is_ambiguous(args->operand)) {
		return output_fail(ERR_EXIT_USAGE,
				   "\"..\" may not follow a name in PATH");
	}
	revision = past_resolve(args->mount, to, &err);
	if (revision < 0 || past_check_links(args, &err) != 0) {
		return output_error(&err);
	}
	progress_begin();
	return revert(args, (uint64_t)revision, &err) == 0 ? 0
							   : output_error(&err);
}
