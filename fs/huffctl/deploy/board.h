/*
 * The directory in the mount's root where deployments announce themselves; see
 * rules 10 to 12. Members of other releases read these JSON files too:
 *
 *   NODE-HASH          the registration: "directory" and "source"
 *   NODE-HASH.report   ephemeral: the fields of struct outcome
 *
 * NODE is the member's ID, and HASH that of the local directory's path.
 */
#pragma once

#include "fs/huffctl/client/report.h"
#include "fs/huffctl/deploy/deployment.h"

enum { BOARD_ROWS_MAX = 1024 };

struct board_row {
	const struct report_member *member;
	char directory[PATH_MAX]; /* Safe for a terminal. */
	struct path source;
	bool has_report;
	struct outcome outcome;
};

struct board {
	const char *mount;
	struct report node;
	size_t n;
	struct board_row rows[BOARD_ROWS_MAX];
};

/* Steps in the mount. They write only what differs. */
void board_register(void *deployment);
void board_report(void *deployment);     /* Also registers. */
void board_withdraw(void *deployment);   /* Removes the report. */
void board_unregister(void *deployment); /* Removes both files. */

/* A step that reads the rows of the current members from board->mount. */
void board_read(void *board);
