/*
 * Where a listing has been: the names that were told, by their numbers. Of a
 * large directory it knows every second, fourth... one, to stay within
 * READDIR_COOKIE_BYTES_MAX.
 *
 * Thread: any, one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { READDIR_COOKIE_BYTES_MAX = 64 * 1024 };

struct readdir_cookies {
	char *bytes;
	size_t used;
	size_t capacity;
	uint64_t skip; /* Numbers with any of these bits are not kept. */
};

/*
 * The name got this number, which is higher than all before. `begins`: the
 * names from here on do not come after those that have lower numbers.
 */
void readdir_cookie_add(struct readdir_cookies *cookies, uint64_t number,
			const char *name, size_t len, bool restarts);

/*
 * The name of that number, or if it is not known any more, one that comes
 * before; *len is 0 if there is none. name: room for COMMAND_NAME_MAX bytes.
 */
void readdir_cookie_find(const struct readdir_cookies *cookies, uint64_t number,
			 char *name, size_t *len);

void readdir_cookie_clear(struct readdir_cookies *cookies);
