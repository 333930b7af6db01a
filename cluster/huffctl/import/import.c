/* The command import: makes a plan, and prints or applies it. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "cluster/huffctl/commands.h"
#include "cluster/huffctl/import/apply.h"
#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/online/path.h"
#include "cluster/huffctl/output.h"
#include "cluster/huffctl/progress.h"

static int use_plan(const struct arguments *args, struct plan *plan,
		    struct err *err)
{
	/* It may be the output of a command that failed. */
	if (args->deletes && plan->is_archive_empty) {
		err_set(err, ERR_EXIT_FAILURE,
			"not applied: the archive is empty, and --delete would "
			"remove everything");
		return -EINVAL;
	}
	if (args->atomic && !apply_is_atomic(plan)) {
		err_set(err, ERR_EXIT_FAILURE,
			"not applied: --atomic is limited to %d edits and 1 MiB, "
			"which these %" PRIu64 " edits exceed; huffctl(1) "
			"shows how to switch a larger tree",
			TRANSACTION_STEPS_MAX, plan->edits_n);
		return -EFBIG;
	}
	if (!args->dry_run) {
		return apply_plan(args->mount, plan, err);
	}
	progress_erase();
	return plan_print(plan, err);
}

int import_run(const struct arguments *args)
{
	struct plan_request request = {
		.source =
			strcmp(args->operand, "-") == 0 ? NULL : args->operand,
		.mount = args->mount,
		.dir = args->path,
		.deletes = args->deletes,
	};
	struct err err = {.text = ""};
	struct plan plan;
	int rv;

	if (control_is_denied(args->mount, ".txn")) {
		return output_fail(
			ERR_EXIT_DENIED,
			"only root and the daemon's user can import");
	}
	if (path_is_ambiguous(args->second_operand)) {
		return output_fail(ERR_EXIT_USAGE,
				   "\"..\" may not follow a name in DIR");
	}
	if (request.source == NULL) {
		request.archive =
			fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
		if (request.archive < 0 || isatty(STDIN_FILENO)) {
			return output_fail(ERR_EXIT_USAGE,
					   "standard input must be an archive");
		}
	}
	progress_begin();
	rv = plan_make(&request, &plan, &err);
	if (rv == 0) {
		rv = use_plan(args, &plan, &err);
	}
	progress_erase();
	if (rv == 0 && plan.left_out.n > 0) {
		output_note(
			"huffctl: devices cannot be stored; left out %" PRIu64
			", such as \"%s\"",
			plan.left_out.n, plan.left_out.example);
	}
	plan_close(&plan);
	return rv == 0 ? 0 : output_error(&err);
}
