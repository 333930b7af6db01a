/* The backup timer of a node. A node without a unit has none. */
#pragma once

#include "fs/huffctl/setup/service.h"

/* Enables the timer. timer_explain() reports a failure. */
void timer_enable(const struct service *service);

/*
 * Disables the timer, which would otherwise fail, and later rotate the old
 * cluster's backups away.
 */
void timer_disable(const struct service *service);

/*
 * Says where the backups go, or that there are none. If the timer is enabled
 * and has never succeeded, first takes a backup, and waits up to 20 s for it.
 */
void timer_explain(const struct service *service);
