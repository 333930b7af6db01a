/* What `join` needs of the command config. */
#pragma once

#include "fs/huffctl/client/report.h"

/*
 * Prints each option in report_settings that another member has changed from
 * its default, if this node has another value.
 */
void config_name_missing_options(const struct report *report);
