/* The state of all members' deployments, for huffctl doctor. */
#pragma once

#include "fs/huffctl/admin/diagnose.h"

/*
 * Sums up huffctl deploy status in one finding. Returns false if there are no
 * deployments, or the node cannot tell. `mount` and `node` may be NULL.
 */
bool deploy_diagnose(const char *mount, const struct report *node,
		     struct machine_finding *out);
