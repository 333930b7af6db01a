/*
 * The command revert: an import whose source is in .rev. The plan holds a copy
 * of all that it needs, so pruning cannot spoil it once it is made.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/huffctl/commands.h"
#include "cluster/huffctl/history/past.h"
#include "cluster/huffctl/import/apply.h"
#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/online/path.h"
#include "cluster/huffctl/output.h"
#include "cluster/huffctl/progress.h"

/* Owns: the caller calls plan_close(), also after an error. */
static int make_plan(const struct arguments *args, uint64_t revision,
		     struct plan *plan, struct err *err)
{
	char tree[PAST_PATH_MAX];
	const struct plan_request request = {
		.source = tree,
		.mount = args->mount,
		.dir = args->path,
		.deletes = true,
		.is_revert = true,
	};
	const struct past past = {.value = (int64_t)revision};
	struct err cause;
	int rv;

	past_locate(args->mount, revision, tree);
	rv = plan_make(&request, plan, err);
	progress_erase();
	/* The daemon explains a tree that was pruned meanwhile. */
	if (rv == -EIO && past_resolve(args->mount, past, &cause) == -ENODATA) {
		*err = cause;
	}
	if (rv != 0) {
		err_append(err, "; nothing was changed");
	}
	return rv;
}

static int show_plan(struct plan *plan, struct err *err)
{
	int rv = plan_print(plan, err);

	if (rv == 0 && (fflush(stdout) != 0 || ferror(stdout))) {
		err_set(err, ERR_EXIT_FAILURE,
			"the list was not printed; nothing was changed");
		return -EPIPE;
	}
	if (rv == 0 && plan->left_out.n > 0) {
		output_note(
			"huffctl: files that expire are left alone, such as \"%s\"",
			plan->left_out.example);
	}
	if (rv == 0 && plan->unkept.n > 0) {
		output_note("huffctl: warning: the history keeps no file above "
			    "16 MiB, so this cannot be undone for %" PRIu64
			    " of them, such as \"%s\"",
			    plan->unkept.n, plan->unkept.example);
	}
	return rv;
}

static int apply(const char *mount, struct plan *plan, struct err *err)
{
	struct past before;
	int rv = past_parse(mount, "now", &before, err);

	if (rv != 0) {
		return rv;
	}
	rv = apply_plan(mount, plan, err);
	progress_erase();
	/* Also after an error, which may leave a part applied. */
	output_note("To undo this, repeat the command with --to %" PRId64,
		    before.value);
	return rv;
}

/*
 * Asks until the user has agreed to a plan that is up to date. Others may
 * change the files while the question waits.
 */
static int confirm(const struct arguments *args, uint64_t revision,
		   struct plan *plan, struct err *err)
{
	int rv = 0;

	while (rv == 0 && plan->edits_n > 0 &&
	       (rv = output_confirm(err)) == 0) {
		const struct plan agreed = *plan;

		plan_close(plan);
		rv = make_plan(args, revision, plan, err);
		if (rv != 0 || (plan->list_hash == agreed.list_hash &&
				plan->unkept.n == agreed.unkept.n)) {
			break;
		}
		output_note(
			"The files have changed meanwhile. This is the new list:");
		rv = show_plan(plan, err);
	}
	return rv;
}

static int revert(const struct arguments *args, uint64_t revision,
		  struct err *err)
{
	struct plan plan;
	int rv = make_plan(args, revision, &plan, err);

	if (rv == 0) {
		rv = show_plan(&plan, err);
	}
	if (rv == 0 && !args->dry_run && !args->yes) {
		rv = confirm(args, revision, &plan, err);
	}
	if (rv == 0 && plan.edits_n == 0) {
		output_note("Nothing to change.");
	} else if (rv == 0 && !args->dry_run) {
		rv = apply(args->mount, &plan, err);
	}
	plan_close(&plan);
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
