/* What `join` needs of the command config. */
#pragma once

#include <jansson.h>

/*
 * Prints a note for each option that another member relies on and the reporting
 * node lacks. `json` is a result of report_combine().
 */
void config_name_missing_options(const json_t *json);
