/* The command history forget. */
#include <errno.h>
#include <sys/param.h>

#include "cluster/huffctl/commands.h"
#include "cluster/huffctl/history/past.h"
#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/output.h"

/* Beyond --request-timeout, for a daemon with a blocked event loop. */
enum { TIMEOUT_MS = 60 * 1000 };

int forget_run(const struct arguments *args)
{
	struct err err = {.text = ""};
	struct report report;
	struct past before;
	char name[PAST_NAME_MAX];
	struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".ctl/forget",
		.argument = name,
	};
	int rv;

	if (past_parse(args->mount, args->when, &before, &err) != 0 ||
	    control_report(args->mount, &report, NULL, &err) != 0) {
		return output_error(&err);
	}
	past_format(before, name);
	change.timeout_ms = MAX(report.request_timeout_ms, 0) + TIMEOUT_MS;
	rv = control_apply(args->mount, &change, &err);
	if (rv == -EBUSY) { /* A named point, which no retry removes. */
		err.exit_status = ERR_EXIT_FAILURE;
	}
	return rv == 0 ? 0 : output_error(&err);
}
