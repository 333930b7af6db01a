/* The commands that show a running node's state. They return the exit status.
 */
#pragma once

#include "cluster/huffctl/arguments.h"

int status_show(const struct arguments *args);
int status_list_members(const struct arguments *args);
int status_doctor(const struct arguments *args);
