/* The command history forget: irreversible, on all members, without asking. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/history/past.h"
#include "fs/huffctl/output.h"
#include "store/format/event.h"

int forget_run(const struct arguments *args)
{
	struct err err = {.text = ""};
	const struct past before = past_parse(args->mount, args->when);
	char name[PAST_NAME_MAX];
	char text[PAST_NAME_MAX + 1 + EVENT_CLAIM_MAX];
	const char *claim = getenv("SUDO_USER");
	struct control_change change = {
		.action = CONTROL_WRITE,
		.file = ".ctl/forget",
		.argument = name,
		.subject = name,
	};
	int rv;

	past_format(before, name);
	if (claim != NULL) {
		(void)snprintf(text, sizeof(text), "%s\t%.*s", name,
			       EVENT_CLAIM_MAX, claim);
		change.argument = text;
	}
	rv = control_apply(args->mount, &change, &err);
	/* -EBUSY means a named point is in the way. A retry would not help. */
	if (rv == -EBUSY) {
		err.exit_status = ERR_EXIT_FAILURE;
	}
	return rv == 0 ? 0 : output_error(&err);
}
