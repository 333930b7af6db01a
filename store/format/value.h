/*
 * Parsers for the values that users type: booleans, durations and sizes.
 *
 * The parsers return 0, -EINVAL for bad syntax, or -ERANGE for a value that is
 * too large or too long. They leave `out` unchanged on error.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The byte order mark, with which some editors begin a UTF-8 file. */
#define UTF8_BOM "\xef\xbb\xbf"

/* Returns the length of the UTF8_BOM at the start of `text`, or 0. */
size_t parse_bom(const char *text, size_t len);

/* Returns true if `text` starts with a byte order mark of UTF-16. */
bool parse_is_utf16(const char *text, size_t len);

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

/*
 * Parses one or more numbers with units in descending order: "100ms", "1.5 s",
 * "1m30s". An integer without a unit means milliseconds if `plain_ms` is set,
 * and is an error otherwise.
 */
int parse_duration(const char *text, bool plain_ms, uint64_t *out_ms);

/* Returns true for a duration such as "1M": minutes here, months in systemd. */
bool parse_may_mean_months(const char *text);

/*
 * Parses the TTL of a file: a duration, or an integer number of seconds. A TTL
 * of 0 or above EXPIRY_TTL_MAX_MS gives -ERANGE, and one that may mean months
 * -EINVAL.
 */
int parse_ttl(const char *text, uint64_t *out_ms);

/* Also accepts 0, and seconds such as "0.5" or ".5", as flock(1) does. */
int parse_timeout(const char *text, uint64_t *out_ms);

/*
 * Parses an integer number of bytes, or a number followed by K, M, G or T.
 * These are powers of 1024, and may also be written Ki, KiB and so on, in
 * either case.
 */
int parse_size(const char *text, uint64_t *out_bytes);

/*
 * These write a value in the largest unit that divides it, such as "90s" or
 * "1GiB". The parsers above read it back exactly.
 */
void format_duration(uint64_t ms, char *out, size_t size);
void format_size(uint64_t bytes, char *out, size_t size);
