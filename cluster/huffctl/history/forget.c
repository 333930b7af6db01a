/* The command history forget. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "cluster/huffctl/commands.h"
#include "cluster/huffctl/history/past.h"
#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/output.h"

/* Beyond --request-timeout, for a daemon with a blocked event loop. */
enum { TIMEOUT_MS = 60 * 1000 };

/* The daemon takes only revisions and times. */
static int make_explicit(const char *mount, struct past *past, struct err *err)
{
	int64_t revision;

	if (past->kind == PAST_REVISION || past->kind == PAST_TIME) {
		return 0;
	}
	revision = past_resolve(mount, past, err);
	(void)snprintf(past->name, sizeof(past->name), "%" PRId64, revision);
	return (int)MIN(revision, 0);
}

int forget_run(const struct arguments *args)
{
	struct err err = {.text = ""};
	struct report report;
	struct past before;
	struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".ctl/forget",
		.argument = before.name,
	};
	int rv;

	if (past_parse(args->when, &before, &err) != 0 ||
	    control_report(args->mount, &report, NULL, &err) != 0 ||
	    make_explicit(args->mount, &before, &err) != 0) {
		return output_error(&err);
	}
	change.timeout_ms = MAX(report.request_timeout_ms, 0) + TIMEOUT_MS;
	rv = control_apply(args->mount, &change, &err);
	if (rv == -EBUSY) { /* A named point, which no retry removes. */
		err.exit_status = ERR_EXIT_FAILURE;
	}
	return rv == 0 ? 0 : output_error(&err);
}
