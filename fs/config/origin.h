/*
 * Tells the user where the settings came from: a default, a line of the
 * configuration file, a variable or a flag.
 *
 * Thread: any.
 */
#pragma once

#include "fs/config/options.h"
#include "store/base/err.h"

/* Prints each setting on stdout, as "key = value  # origin". */
void origin_print_settings(const struct options *o);

/*
 * Appends to an error at start-up the line or variable of each setting that it
 * mentions, as --name or by its value. If there is none, it names the
 * configuration file, which may be the source of an option that the user never
 * typed.
 */
void origin_explain(const struct options *o, struct err *err);
