/*
 * The systemd unit of a deployment, and the file that holds its arguments. Both
 * are named after the directory, as by systemd-escape --path, but with a colon
 * for "\x": EnvironmentFile= and shells would drop the backslash.
 */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "store/base/err.h"

#define DEPLOY_UNIT_DIR "/etc/huffleraft-deploy"

/* The file escapes these characters. SOURCE and DIR must not contain any. */
#define DEPLOY_UNIT_SPECIAL "\"\\$`"

enum { DEPLOY_TIMEOUT_MS = 60 * 1000 }; /* The default. */

struct deploy_unit {
	const char *source;
	const char *directory;
	const char *check; /* These three may be "". */
	const char *reload;
	const char *service;
	uint64_t timeout_ms;
	bool takes_turns;
};

/* Returns a static buffer, or NULL if the name would be too long. */
const char *deploy_unit_name(const char *directory);

/*
 * Writes the file, and enables and restarts the unit. Returns 1, 0 if the
 * machine has no such unit, or a negative errno.
 */
int deploy_unit_start(const struct deploy_unit *unit, struct err *err);

void deploy_unit_stop(const char *directory);   /* Also disables it. */
void deploy_unit_forget(const char *directory); /* Deletes the file. */

/* Returns true if the machine has the unit, and it is disabled or stopped. */
bool deploy_unit_is_off(const char *directory);

bool deploy_unit_exists(const char *directory); /* Checks for its file. */

/* Returns true if the directory has a valid file with other options. */
bool deploy_unit_differs(const struct deploy_unit *unit);

/* Returns false if the directory has no valid file. */
bool deploy_unit_source(const char *directory, char out[PATH_MAX]);

/*
 * Visits this machine's deployments whose source is in `mount`. If a file is
 * unreadable or invalid, visits the others and then returns an error.
 */
int deploy_unit_each(const char *mount,
		     void (*visit)(const struct deploy_unit *unit, void *ctx),
		     void *ctx, struct err *err);
