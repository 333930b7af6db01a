/* Finds the sandboxes and containers that still have a dead mount. */
#pragma once

#include "fs/huffctl/admin/diagnose.h"

/*
 * Returns true, and fills `out`, if there are any. It names the first process
 * of each mount namespace that the user may inspect.
 */
bool dead_mounts_diagnose(struct machine_finding *out);
