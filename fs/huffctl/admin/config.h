/* What `join` needs of the command config. */
#pragma once

#include "fs/huffctl/client/report.h"

/* Names each option that another member relies on and this node lacks. */
void config_name_missing_options(const struct report *report);
