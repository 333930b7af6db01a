/* The command `export`: writes a stopped node's files as a tar archive. */
#pragma once

#include "cluster/huffctl/arguments.h"

/* Returns the exit status. */
int export_run(const struct arguments *args);
