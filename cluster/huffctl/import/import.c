/* The command import: makes a plan, and prints or applies it. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "cluster/huffctl/commands.h"
#include "cluster/huffctl/import/apply.h"
#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/output.h"
#include "cluster/huffctl/progress.h"
#include "store/base/text.h"
#include "store/format/event_line.h"

static int print_plan(struct plan *plan, struct err *err)
{
	char path[EVENT_LINE_MAX];
	struct plan_edit edit;
	int rv = 0;

	for (uint64_t i = 0; rv == 0 && i < plan->edits_n; i++) {
		rv = plan_read(plan, &edit, err);
		if (rv == 0 && edit.summary != 0) {
			(void)text_escape(path, sizeof(path), edit.step.path,
					  edit.step.path_len, TEXT_NAME);
			(void)printf("%s %s\n", event_op_name(edit.summary),
				     path);
		}
	}
	return rv;
}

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
	return print_plan(plan, err);
}

/*
 * path_resolve() follows no link in the mount. For "link/..", an import would
 * therefore change another directory than the one that ls(1) shows.
 */
static bool is_ambiguous(const char *dir)
{
	return fnmatch("*[!./]*/..", dir, 0) == 0 ||
	       fnmatch("*[!./]*/../*", dir, 0) == 0;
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
	if (is_ambiguous(args->second_operand)) {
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
	if (rv == 0 && plan.devices_n > 0) {
		output_note(
			"huffctl: devices cannot be stored; left out %" PRIu64
			", such as \"%s\"",
			plan.devices_n, plan.device);
	}
	plan_close(&plan);
	return rv == 0 ? 0 : output_error(&err);
}
