/* The command watch. It returns the exit status, and only after an error. */
#pragma once

#include "cluster/huffctl/arguments.h"

int watch_run(const struct arguments *args);
