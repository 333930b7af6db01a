/* The commands that change a running cluster. They return the exit status. */
#pragma once

#include "cluster/huffctl/arguments.h"

int member_add(const struct arguments *args);
int member_remove(const struct arguments *args);
int member_promote(const struct arguments *args);
int member_leader(const struct arguments *args);
int member_finish_upgrade(const struct arguments *args);
