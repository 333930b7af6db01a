/* What the other nodes of this machine use, so that it is left alone. */
#pragma once

/*
 * Returns a configuration file other than `config` that names `path`, or NULL.
 * Searches the system's files and the *.conf beside `config`, which is
 * absolute. The result lasts until the next call.
 */
const char *neighbour_naming(const char *config, const char *path);
