/* The command import: makes a plan, and prints or applies it. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/path.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/plan/advice.h"
#include "fs/huffctl/plan/apply.h"
#include "fs/huffctl/progress.h"

/* The most plans that an import makes while others keep replacing files. */
enum { PLANS_MAX = 16 };

struct importer {
	struct plan_request request;
	struct applied applied; /* All 0 until a plan is applied. */
	bool has_warned;
	bool destroys;
	bool is_irreversible;
};

static int check_plan(const struct arguments *args, const struct plan *plan,
		      struct err *err)
{
	/* An empty archive may be the output of a command that failed. */
	if (args->deletes && plan->is_archive_empty) {
		return FAIL_WITH(
			-EINVAL, err, ERR_EXIT_FAILURE,
			"not applied: the archive is empty, and --delete would "
			"remove everything");
	}
	if (args->atomic && !plan_is_atomic(plan)) {
		return FAIL_WITH(
			-EFBIG, err, ERR_EXIT_FAILURE,
			"not applied: --atomic is limited to %d edits and 1 MiB, "
			"which these %" PRIu64 " edits exceed; "
			"huffctl-import(1) shows how to switch a larger tree",
			TRANSACTION_STEPS_MAX, plan->totals.edits);
	}
	return 0;
}

static int use_plan(struct importer *im, struct plan *plan, struct err *err)
{
	const struct arguments *args = im->request.args;
	const bool is_irreversible = plan->no_undo[0] != '\0';
	int rv = check_plan(args, plan, err);

	if (rv != 0) {
		return rv;
	}
	if (!im->has_warned || (is_irreversible && !im->is_irreversible)) {
		advice_warn(&im->request, plan);
	}
	im->has_warned = true;
	if (args->dry_run) {
		return plan_print(plan, err);
	}
	im->destroys |= plan->totals.destroys;
	im->is_irreversible |= is_irreversible;
	if (im->applied.before == 0 && !is_irreversible) {
		im->applied.before = control_catch_up(args->mount, err);
	}
	if (im->applied.before < 0) {
		return (int)im->applied.before;
	}
	return apply_plan(args->mount, plan, &im->applied, err);
}

static int import(struct importer *im, struct err *err)
{
	/* Plan only once for an archive, which cannot be read again. */
	int plans_left = im->request.source != NULL ? PLANS_MAX : 1;
	struct plan plan;
	int rv;

	do {
		im->request.has_begun = im->applied.has_changed;
		rv = plan_make(&im->request, &plan, err);
		if (rv == 0) {
			rv = use_plan(im, &plan, err);
		} else if (im->request.has_begun) {
			apply_explain_incomplete(err);
		}
		plan_close(&plan);
	} while (rv == -ECANCELED && --plans_left > 0);
	progress_erase();
	if (im->applied.has_changed && im->destroys && !im->is_irreversible) {
		advice_undo(&im->request, &plan, &im->applied);
	}
	return rv;
}

int import_run(const struct arguments *args)
{
	const bool is_archive = strcmp(args->operand, "-") == 0;
	struct importer im = {
		.request = {.args = args,
			    .source = is_archive ? NULL : args->operand},
	};
	struct err err = {.text = ""};

	if (control_is_denied(args->mount, ".txn")) {
		output_die(ERR_EXIT_DENIED, "only %s can import",
			   control_admins());
	}
	if (path_is_ambiguous(args->second_operand)) {
		output_die(ERR_EXIT_USAGE,
			   "\"..\" may not follow a name in DIR");
	}
	if (is_archive) {
		im.request.archive =
			fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
		if (im.request.archive < 0 || isatty(STDIN_FILENO)) {
			output_die(ERR_EXIT_USAGE,
				   "standard input must be an archive");
		}
	}
	progress_begin();
	return import(&im, &err) == 0 ? 0 : output_error(&err);
}
