/*
 * Self-describing file contents, from which a reader can identify the write
 * that produced them and detect corruption.
 *
 * A value is the line "OWNER ID BODY_LEN" followed by BODY_LEN bytes derived
 * from ID. OWNER is the file name up to its last dash. Files are renamed only
 * among names with the same OWNER, so a value stays valid after a rename.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
	VALUE_BODY_MAX = 256 * 1024,
	VALUE_HEADER_MAX = 128,
	VALUE_MAX = VALUE_HEADER_MAX + VALUE_BODY_MAX,
};

/* Writes a value to `buf` (VALUE_MAX bytes) and returns its length. */
size_t value_generate(char *buf, const char *name, uint64_t id,
		      size_t body_len);

/*
 * Returns the ID of the write to `name` that produced these bytes, or
 * SEEN_EMPTY or SEEN_BAD. The caller decides whether that ID is acceptable.
 */
int64_t value_identify(const char *buf, size_t len, const char *name);

/*
 * Reads the file at `path` and stores the result of value_identify(), or
 * SEEN_ABSENT, in *seen. Returns 0 or a negative errno.
 */
int value_read(const char *path, const char *name, int64_t *seen);
