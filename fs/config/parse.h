/*
 * Parsers for option values: log levels, names, addresses and paths. They
 * return the same results as those of value.h.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>

#include "store/base/logger.h"
#include "store/format/value.h"

/* Parses the name of a log level, ignoring case. */
int parse_log_level(const char *text, enum logger_level *out);

/* Copies a node name, which consists of letters, digits, '.', '_' and '-'. */
int parse_name(const char *text, char *out, size_t size);

/*
 * Copies a HOST[:PORT] address, and adds `default_port` unless that is NULL;
 * see address_complete(). The port is 1 to 65535. Names are not resolved.
 */
int parse_address(const char *text, const char *default_port, char *out,
		  size_t size);

/*
 * Parses addresses of nodes, separated by commas or spaces. `out` has only
 * commas, and a port in every address.
 */
int parse_addresses(const char *text, char *out, size_t size);

/*
 * Makes a path absolute, and resolves symbolic links as far as the path exists.
 * Components that are missing or inaccessible, such as the dead mount of a
 * killed daemon, are copied unchanged. Rejects a path that starts with ~, $ or
 * a quote, because it was meant to be expanded by a shell.
 */
int parse_path(const char *text, char *out, size_t size);

/*
 * Returns true if `path` is `directory` or lies inside it. Both must be results
 * of parse_path().
 */
bool parse_path_is_within(const char *path, const char *directory);

/* Returns true if parse_path() gives the same result for both. */
bool parse_path_is_same(const char *a, const char *b);
