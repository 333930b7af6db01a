/*
 * Starts and stops the daemon of a new node: through huffleraft.service if
 * systemd runs and has that unit, and otherwise directly.
 */
#pragma once

#include "fs/huffctl/setup/layout.h"

struct service {
	const struct layout *layout;
	bool uses_systemd;
};

/* The unit reads only the system's configuration, so --config rules it out. */
void service_init(struct service *out, const struct layout *layout,
		  const struct arguments *args);

/*
 * Makes the node a cluster of one, in a run of the daemon that ends at once. No
 * configuration or lasting process thus has --bootstrap, which could found a
 * second cluster after a loss of the data. Errors: as service_start().
 */
int service_bootstrap(const struct service *service, struct err *err);

/*
 * Restarts the daemon, outside the unit, with `members` in place of its setting
 * join. Errors: as service_start().
 */
int service_redirect(const struct service *service, const char *members,
		     struct err *err);

/*
 * Starts the daemon unless it runs, and enables the unit, which takes over from
 * a daemon outside it. The daemon also starts without a cluster.
 * Errors, with `err` filled: -EIO, with the daemon's message and exit status.
 */
int service_start(const struct service *service, struct err *err);

/*
 * Undoes service_start(), also a failed one, and the unit's protection of the
 * mount point. Returns when the daemon has exited or is overdue.
 */
void service_stop(const struct service *service);

/* Says what starts the daemon after a boot, unless systemd does. */
void service_explain(const struct service *service);
