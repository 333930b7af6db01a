/* Waits until a node that has just started is a member and has caught up. */
#pragma once

#include "fs/huffctl/client/report.h"
#include "fs/huffctl/setup/layout.h"

struct arrival {
	/* The caller sets these. */
	const struct layout *layout;
	unsigned addresses_n; /* How many members the daemon asks in turn. */
	bool replaces;

	struct report report;
};

/*
 * Waits for the node, and shows the progress, so call progress_begin() first.
 * Gives up once the daemon has had time to ask every member in vain, or after a
 * minute without progress.
 * Errors, with the daemon's reason in `err`: -ETIMEDOUT, -EINTR, and those of
 * reading its status once the daemon has exited or is overdue.
 */
int arrival_await(struct arrival *arrival, struct err *err);

/* Reads the report, also of a witness. It frees any previous out->json. */
int arrival_report(const struct layout *layout, struct report *out,
		   struct err *err);

/* Returns whether a read barrier succeeds within seconds. */
bool arrival_can_read(const char *mount);
