/*
 * Where a listing has been: the names that were told, by their numbers. Of a
 * large directory it knows every second, fourth... one, to stay within
 * MARKS_BYTES_MAX.
 *
 * Thread: any, one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { MARKS_BYTES_MAX = 64 * 1024 };

struct marks {
	char *bytes;
	size_t used;
	size_t room;
	uint64_t skip; /* Numbers with any of these bits are not kept. */
};

/*
 * The name got this number, which is higher than all before. `begins`: the
 * names from here on do not come after those that have lower numbers.
 */
void marks_add(struct marks *marks, uint64_t number, const char *name,
	       size_t len, bool begins);

/*
 * The name of that number, or if it is not known any more, one that comes
 * before; *len is 0 if there is none. name: room for COMMAND_NAME_MAX bytes.
 */
void marks_find(const struct marks *marks, uint64_t number, char *name,
		size_t *len);

void marks_clear(struct marks *marks);
