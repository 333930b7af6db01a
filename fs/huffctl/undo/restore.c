/* Lists a plan whose source is in .rev, asks, and applies it; see restore.h. */
#include "fs/huffctl/undo/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/path.h"
#include "fs/huffctl/history/hold.h"
#include "fs/huffctl/history/past.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/plan/advice.h"
#include "fs/huffctl/plan/apply.h"
#include "fs/huffctl/progress.h"

/* If PATH is a symbolic link, returns 1 and puts a note into call->err. */
static int64_t describe_link(struct mount_call *call)
{
	const struct arguments *args = call->ctx;
	char root[PAST_PATH_MAX];
	char target[128] = "";
	int fd;

	(void)snprintf(root, sizeof(root), "%s/.stale", call->mount);
	fd = path_open(root, args->path, O_PATH); /* Exit closes it. */
	if (fd < 0 || readlinkat(fd, "", target, sizeof(target) - 1) < 0) {
		return 0;
	}
	err_set(&call->err, ERR_EXIT_FAILURE,
		"\"%.200s\" is a symbolic link, which is not followed; for the "
		"files behind it, name its target \"%s\"",
		args->path, target);
	return 1;
}

void restore_note_link(const struct arguments *args)
{
	struct err err;

	if (control_read(args->mount, ".stale", describe_link, args, &err) >
	    0) {
		output_note("huffctl: %s", err.text);
	}
}

void restore_check_path(const struct arguments *args)
{
	struct err err;

	past_check_path(args->path);
	if (path_is_ambiguous(args->operand)) {
		output_die(ERR_EXIT_USAGE,
			   "\"..\" may not follow a name in PATH");
	}
	output_check(past_check_links(args, &err), &err);
	restore_note_link(args);
}

void restore_plan(struct plan_request *request, struct plan *out)
{
	const char *mount = request->args->mount;
	const struct past past = {.value = (int64_t)request->tree};
	struct err cause;
	struct err err;
	int rv;

	request->holds_tree = hold_begin(mount, request->tree);
	progress_begin();
	rv = plan_make(request, out, &err);
	progress_erase();
	/* After -EIO, ask the daemon whether the tree was pruned meanwhile. */
	if (rv == -EIO && past_resolve(mount, past, &cause) == -ENODATA) {
		err = cause;
	}
	if (rv != 0) {
		output_die(err.exit_status, "%s; nothing was changed",
			   err.text);
	}
	output_check(plan_print(out, &err), &err);
	if (ferror(stdout)) {
		output_die(ERR_EXIT_FAILURE,
			   "the list was not printed; nothing was changed");
	}
}

void restore_show_totals(const struct plan_request *request,
			 const struct plan *plan, const char *heading)
{
	const uint64_t *n = plan->changes;

	if (plan->totals.edits > 0) {
		output_note("%s: %" PRIu64 " to create, %" PRIu64
			    " to modify, %" PRIu64 " to delete.",
			    heading, n[EVENT_CREATE],
			    n[EVENT_MODIFY] + n[EVENT_ATTRIB] +
				    n[EVENT_MOVED_TO],
			    n[EVENT_DELETE]);
	}
	advice_warn(request, plan);
}

static void apply(const struct plan_request *request, struct plan *plan)
{
	const char *mount = request->args->mount;
	struct err err;
	struct applied applied = {.before = control_catch_up(mount, &err)};
	int rv;

	output_check(applied.before, &err);
	rv = apply_plan(mount, plan, &applied, &err);
	progress_erase();
	if (rv == -EINTR || (rv != 0 && applied.has_changed)) {
		hold_leave();
	}
	/* Say how to undo even after an error: a part may be applied. */
	if (applied.has_changed && plan->no_undo[0] == '\0') {
		advice_undo(request, plan, &applied);
	}
	output_check(rv, &err);
}

void restore_apply(const struct plan_request *request, struct plan *plan)
{
	if (plan->totals.edits == 0) {
		output_note("Nothing to change.");
	} else if (!request->args->dry_run) {
		output_ask(request->args->yes);
		apply(request, plan);
	}
	plan_close(plan);
}
