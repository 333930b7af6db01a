/* The commands that examine a data directory. They return the exit status. */
#pragma once

#include "cluster/huffctl/arguments.h"

int inspect_check(const struct arguments *args);
int inspect_dump(const struct arguments *args);
int inspect_verify(const struct arguments *args);
