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

/* Owns: the caller calls plan_close(). */
static void make_plan(struct reverter *r)
{
	const struct past past = {.value = (int64_t)r->revision};
	struct err cause;
	struct err err;
	const int rv = plan_make(&r->request, &r->plan, &err);

	progress_erase();
	/* The daemon explains a tree that was pruned meanwhile. */
	if (rv == -EIO &&
	    past_resolve(r->request.args->mount, past, &cause) == -ENODATA) {
		err = cause;
	}
	if (rv != 0) {
		output_die(err.exit_status, "%s; nothing was changed",
			   err.text);
	}
}

/* Returns 0 if the daemon does not know the time. */
static int64_t read_time(struct mount_call *call)
{
	char text[sizeof("9223372036854775807")] = "";

	(void)getxattr(call->ctx, "user.huffleraft.tree_time", text,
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

static void show_plan(struct reverter *r)
{
	struct err err;

	output_check(plan_print(&r->plan, &err), &err);
	if (ferror(stdout)) {
		output_die(ERR_EXIT_FAILURE,
			   "the list was not printed; nothing was changed");
	}
	if (r->plan.totals.edits > 0) {
		show_totals(r);
	}
	advice_warn(&r->request, &r->plan);
}

static void apply(struct reverter *r)
{
	const char *mount = r->request.args->mount;
	struct err err;
	const int64_t before = control_catch_up(mount, &err);
	bool has_changed = false;
	int rv;

	output_check(before, &err);
	rv = apply_plan(mount, &r->plan, &has_changed, &err);
	progress_erase();
	/* Also after an error, which may leave a part applied. */
	if (has_changed && r->plan.no_undo[0] == '\0') {
		advice_undo(&r->request, before);
	}
	output_check(rv, &err);
}

/*
 * Asks until the user has agreed to a plan that is up to date. Others may
 * change the files while the question waits.
 */
static void confirm(struct reverter *r)
{
	struct plan *plan = &r->plan;

	while (plan->totals.edits > 0) {
		const struct plan agreed = *plan;

		output_ask(false);
		plan_close(plan);
		make_plan(r);
		if (plan->list_hash == agreed.list_hash &&
		    plan->totals.unkept.n == agreed.totals.unkept.n &&
		    (plan->no_undo[0] == '\0' || agreed.no_undo[0] != '\0')) {
			break;
		}
		output_note(
			"The files have changed meanwhile. This is the new list:");
		show_plan(r);
	}
}

int revert_run(const struct arguments *args)
{
	struct reverter r = {
		.request = {.args = args, .source = r.tree, .is_revert = true},
	};
	struct err err;
	struct past to;
	int64_t revision;

	past_check_path(args->path);
	to = past_parse(args->mount, args->when);
	if (path_is_ambiguous(args->operand)) {
		output_die(ERR_EXIT_USAGE,
			   "\"..\" may not follow a name in PATH");
	}
	revision = past_resolve(args->mount, to, &err);
	output_check(revision, &err);
	output_check(past_check_links(args, &err), &err);
	r.revision = (uint64_t)revision;
	past_locate(args->mount, r.revision, r.tree);
	progress_begin();
	make_plan(&r);
	show_plan(&r);
	if (!args->dry_run && !args->yes) {
		confirm(&r);
	}
	if (r.plan.totals.edits == 0) {
		output_note("Nothing to change.");
	} else if (!args->dry_run) {
		apply(&r);
	}
	plan_close(&r.plan);
	return 0;
}
