/*
 * The values that options have, from text: durations, sizes, addresses...
 *
 * Errors, of all of them: -EINVAL it does not look like one; -ERANGE it does,
 * but does not fit; `out` is untouched then. Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/logger.h"

/*
 * Cuts off the blanks at the end of `text` and returns its first character
 * that is not a blank. Blanks are spaces, tabs and no-break spaces.
 */
char *value_trim(char *text);

/*
 * Of a line in a file: takes away, in place, the quotes around a value, or the
 * comment behind it. NULL, or why that is refused.
 */
const char *value_strip(char *text);

/* "true", "yes", "on", "1" and the like, or their opposites, in any case. */
int value_switch(const char *text, bool *out);

/* The name of a log level, in any case. */
int value_level(const char *text, enum logger_level *out);

/*
 * One or more numbers with units in descending order: "100ms", "1.5 s",
 * "1m30s". With plain_ms a whole number alone is in milliseconds, else it is
 * refused.
 */
int value_duration(const char *text, bool plain_ms, uint64_t *out_ms);

/*
 * A whole number of bytes, or a number of K, M, G, T (powers of 1024, also
 * written Ki, KiB and so on, in any case).
 */
int value_size(const char *text, uint64_t *out_bytes);

/* A name of a node: letters, digits, '.', '_' and '-'; shorter than size. */
int value_name(const char *text, char *out, size_t size);

/*
 * HOST:PORT; the host is a name, an IPv4 address, or an IPv6 address in square
 * brackets; the port is from 1 to 65535. Nothing is looked up.
 */
int value_address(const char *text, char *out, size_t size);

/* Several of them, separated by commas or blanks; `out` has only commas. */
int value_addresses(const char *text, char *out, size_t size);

/*
 * An absolute path to the same thing, with symbolic links followed as far as
 * the path exists. What does not exist, or cannot be looked at (the dead mount
 * of a daemon that was killed), keeps its own name. One that begins with ~, $
 * or a quote is refused: no shell has seen it.
 */
int value_path(const char *text, char *out, size_t size);

/* `path` is `directory` or in it; both as value_path() makes them. */
bool value_path_is_below(const char *path, const char *directory);
