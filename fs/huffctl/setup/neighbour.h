/* Finds the paths that this machine's other nodes use, to leave them alone. */
#pragma once

/*
 * Returns a configuration file other than `config` that names `path`, or NULL.
 * Searches the system's files and the *.conf beside `config`, which is
 * absolute. The result lasts until the next call.
 */
const char *neighbour_naming(const char *config, const char *path);
