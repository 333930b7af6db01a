/*
 * The last line of small text files: "checksum = " and the sum of all bytes
 * before it, in 16 hexadecimal digits.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum { CHECKSUM_LEN = 11 + 16 + 1 }; /* Bytes of that line. */

/*
 * Adds the line to the `len` bytes of a text; `text` has room for `size`, of
 * which it takes CHECKSUM_LEN and a NUL. Returns the length with it.
 */
size_t checksum_add(char *text, size_t size, size_t len);

/* Whether a string ends with the right line; takes it away, if so. */
bool checksum_take(char *text);
