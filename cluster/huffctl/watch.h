/* The command watch. It returns the exit status, and only after an error. */
#pragma once

#include "cluster/huffctl/arguments.h"
#include "store/base/err.h"

int watch_run(const struct arguments *args);

/* Pauses before the next attempt of --wait. Prints the first `cause`. */
void watch_pause(const struct err *cause, bool *is_reported);
