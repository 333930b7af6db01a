/*
 * Maps the numbers behind readdir offsets to names, so that seekdir(3) works
 * after a directory's view is released (see readdir.c). A "cookie" is one
 * number with its name. To stay within READDIR_COOKIE_BYTES_MAX and the user's
 * share, only every second, fourth, ... name of a large directory gets one.
 *
 * Thread: any, one at a time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/request/share.h"
#include "fs/saved/ledger.h"

enum { READDIR_COOKIE_BYTES_MAX = 64 * 1024 };

struct readdir_cookies {
	char *bytes;
	size_t used;
	size_t capacity;
	uint64_t skip;        /* Numbers with any of these bits are not kept. */
	struct charge charge; /* For the growth of `bytes`. */
};

/*
 * Records a name under `number`, which must exceed all earlier numbers. Names
 * must be in ascending order, except that one with `restarts` begins a new run.
 */
void readdir_cookie_add(struct readdir_cookies *cookies, uint64_t number,
			const char *name, size_t len, bool restarts);

/*
 * Copies the name with this number, or the closest earlier one that was kept,
 * to `name` (COMMAND_NAME_MAX bytes). Returns its number. That and *len are 0
 * if there is none.
 */
uint64_t readdir_cookie_find(const struct readdir_cookies *cookies,
			     uint64_t number, char *name, size_t *len);

void readdir_cookie_save(const struct readdir_cookies *cookies,
			 uint64_t listing, struct ledger *state);

void readdir_cookie_clear(struct readdir_cookies *cookies);
