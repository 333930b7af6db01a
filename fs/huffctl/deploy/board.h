/*
 * The directory in the mount's root where deployments announce themselves; see
 * rules 12 to 16. Members of other releases read these JSON files too:
 *
 *   NODE-HASH          the registration: "directory" and "source"
 *   NODE-HASH.report   ephemeral: the fields of struct outcome
 *   NODE-HASH.edit     with --one-at-a-time, the record of edit.h: "source",
 *                      "contents" and "blamed"
 *   HASH.lock          empty; its lock gives a machine its turn
 *
 * NODE is the member's ID, and HASH that of the local directory's path, or for
 * the lock that of the source's.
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
void board_publish_edit(void *deployment); /* Or removes it, without one. */
void board_report(void *deployment);       /* Also does the two above. */
void board_withdraw(void *deployment);     /* Removes the report. */
void board_unregister(void *deployment);   /* Removes all three files. */
void board_create_lock(void *deployment);

/* A step that fails if another deployment has published d->contents. */
void board_check_edits(void *deployment);

/* Returns the lock's path below the mount, in a static buffer. */
const char *board_lock_path(const struct deployment *d);

/* A step that reads the rows of the current members from board->mount. */
void board_read(void *board);
