/*
 * Starts and stops a node's daemon: through its unit if systemd runs and knows
 * the unit, and otherwise directly.
 */
#pragma once

#include "fs/huffctl/setup/layout.h"

struct service {
	const struct layout *layout;
	const char *unit; /* NULL if systemd is not used. */
};

/*
 * Returns the unit for the node, or "" with --config, because the unit reads
 * only the system's configuration.
 */
static inline const char *service_unit_for(const struct arguments *args)
{
	return args->config == NULL ? "huffleraft.service" : "";
}

/* Uses `unit` if systemd knows it. `unit` may be "". */
void service_init(struct service *out, const struct layout *layout,
		  const char *unit);

/*
 * Mounts the disks that starting the unit would mount, or exits. One of them
 * may hold the data of an old node.
 */
void service_mount_disks(const struct service *service);

/*
 * Returns true if the unit's daemon runs but does not use the layout's data
 * directory. For a stopped unit, returns true if it was edited to choose a data
 * directory, unless the user has named one (`is_given`). `usual` is the default
 * directory of an instance of the unit.
 */
bool service_has_other_data(const struct service *service, const char *usual,
			    bool is_given);

/*
 * Makes the node a cluster of one, in a run of the daemon that ends at once. So
 * --bootstrap stays in no configuration and no running process, where it could
 * create a second cluster after a loss of the data. Errors: as service_start().
 */
int service_bootstrap(const struct service *service, struct err *err);

/*
 * Restarts the daemon, outside the unit, with `members` in place of its setting
 * join, and possibly with --replace. Errors: as service_start().
 */
int service_redirect(const struct service *service, const char *members,
		     bool replaces, struct err *err);

/* Stops the daemon of service_redirect(), so that its options do not last. */
void service_end_redirection(const struct service *service);

/*
 * Starts the daemon unless it runs, and enables the unit, which takes over from
 * a daemon outside it. The daemon also starts without a cluster.
 * Errors, with `err` filled: -EIO, with the daemon's message and exit status.
 */
int service_start(const struct service *service, struct err *err);

/*
 * Undoes service_start(), also a failed one, and the protection of the mount
 * point. Returns when the daemon has exited or is overdue.
 */
void service_stop(const struct service *service);

#define SERVICE_COVERED                                                        \
	"a disk was mounted over %s or a parent meanwhile; nothing was deleted. "

/* Stops the new node and exits, if a mount has covered its data directory. */
void service_exit_if_covered(const struct service *service);

/* Returns a property of the unit, or "" on failure. The unit must exist. */
const char *service_show(const struct service *service, const char *property,
			 struct err *out);

/* Returns true if systemd shows that the unit does not wait for `mount`. */
bool service_starts_before(const struct service *service, const char *mount);

/* Says what starts the daemon after a boot, unless systemd does. */
void service_explain(const struct service *service);

/*
 * Runs a program and waits for it, so the program must limit its own time. Even
 * on success, `err` gets the exit status and the last line of output, apart
 * from a hint at --help.
 */
int service_run(const char *const *argv, struct err *err);

/* Returns the daemon's path, preferably beside this huffctl's executable. */
const char *service_daemon(char out[PATH_MAX]);
