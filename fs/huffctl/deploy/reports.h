/*
 * The directory in the mount's root where deployments announce themselves; see
 * rules 12 to 16 in deployment.h. Members of other releases read these JSON
 * files too:
 *
 *   NODE-HASH          the registration; see registration.h
 *   NODE-HASH.report   ephemeral: the fields of struct outcome
 *   NODE-HASH.edit     with --one-at-a-time, the record of edit.h: "source",
 *                      "contents" and "blamed"
 *   HASH.lock          empty; its lock gives a machine its turn
 *
 * NODE is the member's ID. HASH is the hash of the local directory's path, or
 * for the lock of the source's path.
 */
#pragma once

#include "fs/huffctl/deploy/registration.h"

enum { REPORTS_ROWS_MAX = 1024 };

struct reports_row {
	const struct report_member *member; /* NULL for a former member. */
	char directory[PATH_MAX];           /* Safe for a terminal. */
	struct path source;
	struct registration registration; /* Only with `has_former`. */
	bool has_report;
	struct outcome outcome;
};

struct reports {
	const char *mount;
	bool has_former; /* Also read the rows of former members. */
	struct report node;
	size_t n;
	struct reports_row rows[REPORTS_ROWS_MAX];
};

/* These steps write to the mount, but skip a file that would not change. */
void reports_register(void *deployment);
/* Publishes the edit record, or removes the published copy if none is due. */
void reports_publish_edit(void *deployment);
/* Publishes the registration, the edit record and the report. */
void reports_publish(void *deployment);
void reports_withdraw(void *deployment); /* Removes the report. */
/* Removes all three files, and the registrations of former namesakes. */
void reports_unregister(void *deployment);
void reports_create_lock(void *deployment);

/*
 * A step that fails if another member has published the edit d->contents
 * (deployment.h, rule 16).
 */
void reports_check_edits(void *deployment);

/* Returns the lock's path below the mount, in a static buffer. */
const char *reports_lock_path(const struct deployment *d);

/* A step that reads the members' rows from reports->mount. */
void reports_read(void *reports);
