/* fs/ops/readdir_cookie: names by their numbers, in bounded memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/ops/readdir_cookie.h"
#include "store/format/command.h"

enum { MANY = 200000 };

static size_t name_of(uint64_t number, char *name)
{
	return (size_t)snprintf(name, COMMAND_NAME_MAX, "%0200llu",
				(unsigned long long)number);
}

static void add(struct readdir_cookies *cookies, uint64_t number,
		uint64_t name_number, bool begins)
{
	char name[COMMAND_NAME_MAX];
	size_t len = name_of(name_number, name);

	readdir_cookie_add(cookies, number, name, len, begins);
}

/* The number in the name that is found; 0: none is. */
static unsigned long long find(const struct readdir_cookies *cookies,
			       uint64_t number)
{
	char name[COMMAND_NAME_MAX + 1];
	size_t len;

	readdir_cookie_find(cookies, number, name, &len);
	name[len] = '\0';
	return strtoull(name, NULL, 10);
}

static void a_few_names_are_all_known(void **state)
{
	struct readdir_cookies cookies = {0};

	(void)state;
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

/* What is found comes before, so whoever goes on behind it misses nothing. */
static void of_many_names_those_before_are_found(void **state)
{
	struct readdir_cookies cookies = {0};

	(void)state;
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

/* Names that go back to the first one again and again. */
static void names_after_a_beginning_are_not_taken_for_those_before(void **state)
{
	struct readdir_cookies cookies = {0};

	(void)state;
	for (uint64_t i = 1; i <= MANY; i++) {
		add(&cookies, i, i % 10 + 1, i % 10 == 0);
	}
	assert_true(cookies.capacity <= READDIR_COOKIE_BYTES_MAX);
	for (uint64_t i = 1; i <= MANY; i++) {
		assert_true(find(&cookies, i) <= i % 10 + 1);
	}
	readdir_cookie_clear(&cookies);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_few_names_are_all_known),
		cmocka_unit_test(of_many_names_those_before_are_found),
		cmocka_unit_test(
			names_after_a_beginning_are_not_taken_for_those_before),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
