/*
 * Parsers for option values: booleans, durations, sizes, names, addresses and
 * paths.
 *
 * The parsers return 0, -EINVAL for bad syntax, or -ERANGE for a value that is
 * too large or too long. They leave `out` unchanged on error.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/logger.h"

/*
 * Cuts trailing white space off `text`, and returns a pointer past its leading
 * white space. White space includes no-break spaces.
 */
char *parse_trim(char *text);

/*
 * Removes the quotes around a value from the configuration file, and any
 * comment after it, in place. Returns NULL, or an error message.
 */
const char *parse_unquote(char *text);

/* Parses true/false, yes/no, on/off, 1/0 and the like, ignoring case. */
int parse_bool(const char *text, bool *out);

/* Parses the name of a log level, ignoring case. */
int parse_log_level(const char *text, enum logger_level *out);

/*
 * Parses one or more numbers with units in descending order: "100ms", "1.5 s",
 * "1m30s". An integer without a unit means milliseconds if `plain_ms` is set,
 * and is an error otherwise.
 */
int parse_duration(const char *text, bool plain_ms, uint64_t *out_ms);

/*
 * Parses the TTL of a file: a duration, or an integer number of seconds. A TTL
 * of 0 or above EXPIRY_TTL_MAX_MS gives -ERANGE.
 */
int parse_ttl(const char *text, uint64_t *out_ms);

/*
 * Parses an integer number of bytes, or a number followed by K, M, G or T.
 * These are powers of 1024, and may also be written Ki, KiB and so on, in
 * either case.
 */
int parse_size(const char *text, uint64_t *out_bytes);

/* Copies a node name, which consists of letters, digits, '.', '_' and '-'. */
int parse_name(const char *text, char *out, size_t size);

/*
 * Copies a HOST:PORT address. The host is a name, an IPv4 address, or an IPv6
 * address in square brackets. The port is 1 to 65535. Names are not resolved.
 */
int parse_address(const char *text, char *out, size_t size);

/* Parses addresses separated by commas or spaces. `out` has only commas. */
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
