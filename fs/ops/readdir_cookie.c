/*
 * Stores readdir cookies in one buffer, sorted by number: each is a struct
 * cookie followed by its name. When the buffer is full, every second cookie is
 * dropped. A cookie that begins a new ascending run of names is kept, so that a
 * search does not return a name from the previous run.
 */
#include "fs/ops/readdir_cookie.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/check.h"

enum { READDIR_COOKIE_BYTES_MIN = 512 /* Any one cookie fits. */ };

struct cookie {
	uint64_t number;
	uint16_t len;
	bool restarts;
};

static struct cookie cookie_at(const struct readdir_cookies *cookies, size_t at)
{
	struct cookie cookie;

	memcpy(&cookie, cookies->bytes + at, sizeof(cookie));
	return cookie;
}

static size_t cookie_size(const struct cookie *cookie)
{
	return sizeof(*cookie) + cookie->len;
}

/*
 * Drops every second cookie. Then drops the oldest ones until a quarter of the
 * buffer, and at least `needed` bytes, are free.
 */
static void thin_out(struct readdir_cookies *cookies, size_t needed)
{
	const size_t kept_max =
		cookies->capacity - MAX(cookies->capacity / 4, needed);
	size_t used = cookies->used;
	size_t from = 0;
	size_t to = 0;
	size_t size;

	cookies->skip = cookies->skip * 2 + 1;
	for (size_t at = 0; at < used; at += size) {
		struct cookie cookie = cookie_at(cookies, at);

		size = cookie_size(&cookie);
		if (cookie.restarts || (cookie.number & cookies->skip) == 0) {
			memmove(cookies->bytes + to, cookies->bytes + at, size);
			to += size;
		}
	}
	while (to - from > kept_max) {
		struct cookie cookie = cookie_at(cookies, from);

		from += cookie_size(&cookie);
	}
	memmove(cookies->bytes, cookies->bytes + from, to - from);
	cookies->used = to - from;
}

/* Doubles the buffer if the limits allow. Its first size is not charged. */
static bool grow(struct readdir_cookies *cookies)
{
	if (cookies->capacity == READDIR_COOKIE_BYTES_MAX ||
	    !charge_add(&cookies->charge, cookies->capacity)) {
		return false;
	}
	cookies->capacity =
		MAX(cookies->capacity * 2, READDIR_COOKIE_BYTES_MIN);
	cookies->bytes = check_realloc(cookies->bytes, cookies->capacity);
	return true;
}

void readdir_cookie_add(struct readdir_cookies *cookies, uint64_t number,
			const char *name, size_t len, bool restarts)
{
	const struct cookie cookie = {
		.number = number, .len = (uint16_t)len, .restarts = restarts};
	size_t size = cookie_size(&cookie);

	if (!restarts && (number & cookies->skip) != 0) {
		return;
	}
	if (cookies->used + size > cookies->capacity && !grow(cookies)) {
		thin_out(cookies, size);
	}
	memcpy(cookies->bytes + cookies->used, &cookie, sizeof(cookie));
	memcpy(cookies->bytes + cookies->used + sizeof(cookie), name, len);
	cookies->used += size;
}

uint64_t readdir_cookie_find(const struct readdir_cookies *cookies,
			     uint64_t number, char *name, size_t *len)
{
	struct cookie found = {0};
	size_t from = 0;
	size_t at = 0;

	while (at < cookies->used) {
		struct cookie cookie = cookie_at(cookies, at);

		if (cookie.number > number) {
			break;
		}
		found = cookie;
		from = at + sizeof(cookie);
		at += cookie_size(&cookie);
	}
	*len = found.len;
	if (found.len > 0) {
		memcpy(name, cookies->bytes + from, found.len);
	}
	return found.number;
}

void readdir_cookie_save(const struct readdir_cookies *cookies,
			 uint64_t listing, struct ledger *state)
{
	for (size_t at = 0; at < cookies->used;) {
		const struct cookie cookie = cookie_at(cookies, at);
		const struct saved record = {
			.kind = SAVED_COOKIE,
			.cookie = {listing, cookie.number, cookie.restarts},
			.bytes =
				(uint8_t *)cookies->bytes + at + sizeof(cookie),
			.len = cookie.len,
		};

		ledger_add(state, &record);
		at += cookie_size(&cookie);
	}
}

void readdir_cookie_clear(struct readdir_cookies *cookies)
{
	free(cookies->bytes);
	charge_clear(&cookies->charge);
	*cookies = (struct readdir_cookies){.charge = cookies->charge};
}
