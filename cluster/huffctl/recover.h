/* The command `recover`: makes a stopped survivor a cluster of one node. */
#pragma once

#include "cluster/huffctl/arguments.h"

/* Returns the exit status. */
int recover_run(const struct arguments *args);
