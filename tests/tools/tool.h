/*
 * Helpers shared by the test tools and benchmarks.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/*
 * Prints a message, with strerror(error) unless `error` is 0, and exits with
 * status 2.
 */
[[noreturn]] void tool_die(int error, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Parses a decimal argument. Exits if it is invalid or out of range. */
uint64_t tool_number(const char *text, uint64_t min, uint64_t max);

/* Parses an unsigned decimal number. Returns false if it is invalid. */
bool tool_parse(const char *text, uint64_t *out);

/*
 * Splits `line` at white space, in place. Returns the number of words stored,
 * and ignores any beyond `max`.
 */
size_t tool_split(char *line, char **words, size_t max);

/* Returns the time of CLOCK_MONOTONIC. */
uint64_t tool_now_ns(void);

/*
 * Returns the next pseudo-random number. Initialise *state with a non-zero
 * seed.
 * Source: Marsaglia, "Xorshift RNGs" (2003).
 */
uint64_t tool_random(uint64_t *state);

/*
 * Reads a whole file into `buf`. Returns its length or a negative errno, which
 * is -EFBIG if the file has `size` bytes or more.
 */
ssize_t tool_read_file(const char *path, void *buf, size_t size);
