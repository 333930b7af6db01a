/* What `join` needs of the command config. */
#pragma once

#include "fs/huffctl/client/report.h"

/* Prints each option that another member sets and this node lacks. */
void config_name_missing_options(const struct report *report);
