/*
 * Values that tell which write they are of, and whether they are whole: a line
 * "OWNER ID BODY_LEN", then that many bytes that follow from the ID. OWNER is
 * the name of the file up to its last dash: within those, files are renamed.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum {
	VALUE_BODY_MAX = 256 * 1024,
	VALUE_HEADER_MAX = 128,
	VALUE_MAX = VALUE_HEADER_MAX + VALUE_BODY_MAX,
};

/* Fills buf, of VALUE_MAX bytes; returns the length. */
size_t value_make(char *buf, const char *name, uint64_t id, size_t body_len);

/*
 * Which write of `name` left these bytes: its ID, SEEN_EMPTY, or SEEN_BAD. Not
 * whether the ID is a right one.
 */
int64_t value_identify(const char *buf, size_t len, const char *name);

/* The same of the file at `path`, called `name`; SEEN_ABSENT. Or -errno. */
int value_read(const char *path, const char *name, int64_t *seen);
