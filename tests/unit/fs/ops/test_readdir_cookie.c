/*
 * Tests the map from readdir cookies to names, and its memory bound.
 */
#include "fs/ops/readdir_cookie.h"
#include "store/format/command.h"
#include "tests/lib/test.h"

enum { MANY = 200000 };

static size_t name_of(uint64_t number, char *name)
{
	return (size_t)snprintf(name, COMMAND_NAME_MAX, "%0200llu",
				(unsigned long long)number);
}

static void add(struct readdir_cookies *cookies, uint64_t number,
		uint64_t name_number, bool restarts)
{
	char name[COMMAND_NAME_MAX];
	size_t len = name_of(name_number, name);

	readdir_cookie_add(cookies, number, name, len, restarts);
}

/* Returns the number spelled by the name that is found, or 0 if none is. */
static unsigned long long find(const struct readdir_cookies *cookies,
			       uint64_t number)
{
	char name[COMMAND_NAME_MAX + 1];
	size_t len;

	(void)readdir_cookie_find(cookies, number, name, &len);
	name[len] = '\0';
	return strtoull(name, NULL, 10);
}

TEST(a_small_directory_keeps_every_name)
{
	struct readdir_cookies cookies = {0};

	assert_int_equal(find(&cookies, 1), 0);
	for (uint64_t i = 1; i <= 100; i++) {
		add(&cookies, i, i, false);
	}
	for (uint64_t i = 0; i <= 100; i++) {
		assert_int_equal(find(&cookies, i), i);
	}
	readdir_cookie_clear(&cookies);
	assert_int_equal(find(&cookies, 1), 0);
}

/* The name found is never a later one, so resuming after it skips nothing. */
TEST(a_large_directory_finds_an_earlier_name)
{
	struct readdir_cookies cookies = {0};

	for (uint64_t i = 1; i <= MANY; i++) {
		add(&cookies, i, i, false);
		assert_true(cookies.capacity <= READDIR_COOKIE_BYTES_MAX);
	}
	for (uint64_t i = 1; i <= MANY; i += 97) {
		unsigned long long found = find(&cookies, i);

		assert_true(found <= i && found + MANY / 100 > i);
	}
	readdir_cookie_clear(&cookies);
}

/* The names restart from the first one at every tenth cookie. */
TEST(a_search_never_falls_back_past_a_restart)
{
	struct readdir_cookies cookies = {0};

	for (uint64_t i = 1; i <= MANY; i++) {
		add(&cookies, i, i % 10 + 1, i % 10 == 0);
	}
	assert_true(cookies.capacity <= READDIR_COOKIE_BYTES_MAX);
	for (uint64_t i = 1; i <= MANY; i++) {
		assert_true(find(&cookies, i) <= i % 10 + 1);
	}
	readdir_cookie_clear(&cookies);
}

TEST(a_user_without_a_share_left_keeps_fewer_names)
{
	struct readdir_cookies cookies = {0};
	struct shares shares;
	struct charge rest;

	shares_init(&shares);
	rest = charge_new(&shares, 1, SHARE_COOKIES);
	cookies.charge = rest;
	while (charge_add(&rest, 256)) {
	}
	for (uint64_t i = 1; i <= 1000; i++) {
		add(&cookies, i, i, false);
	}
	assert_true(cookies.capacity <= 512);
	for (uint64_t i = 1; i <= 1000; i++) {
		assert_true(find(&cookies, i) <= i);
	}
	assert_true(find(&cookies, 1000) > 0);
	readdir_cookie_clear(&cookies);
	charge_clear(&rest);
	shares_fini(&shares);
}
