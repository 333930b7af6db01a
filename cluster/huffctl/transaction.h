/* The commands that change files through .txn. Each returns the exit status. */
#pragma once

#include "cluster/huffctl/arguments.h"

int transaction_run(const struct arguments *args);
int transaction_put(const struct arguments *args);
