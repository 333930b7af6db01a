/*
 * The header of every unit test: cmocka's assertions, the common parts of the C
 * library, and TEST(). A test registers itself, and tests/lib/test.c supplies
 * main().
 *
 *	TEST(an_empty_name_is_refused)
 *	{
 *		assert_false(name_is_valid(""));
 *	}
 *
 * A fixture is a macro that lists a parameter and cmocka's set-up and tear-down
 * functions, either of which may be NULL. The test gets the set-up function's
 * *state in that parameter.
 *
 *	#define FIXTURE struct store_fixture *f, set_up, tear_down
 *
 *	TEST(the_root_exists, FIXTURE)
 *	{
 *		assert_true(exists(f, "/"));
 *	}
 */
#pragma once

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* cmocka 2 deprecates assert_in_range(), and cmocka 1 lacks its successors. */
#define CMOCKA_DISABLE_DEPRECATION_WARNINGS
#include <cmocka.h>
#undef stop /* cmocka 2 takes this common name for a macro. */

/*
 * Ends a TEST as skipped. cmocka's own skip() takes no reason, and version
 * 1.1.5 prints "not ok" for it, which meson counts as a failure.
 */
#define SKIP_BECAUSE(reason)                                                   \
	do {                                                                   \
		test_mark_skipped(__func__, reason);                           \
		return;                                                        \
	} while (0)
#undef skip

/* The arguments of a fixture displace the defaults. */
#define TEST(...) TEST_DEFINE(__VA_ARGS__, void *no_fixture, NULL, NULL, )

#define TEST_DEFINE(name, parameter, set_up, tear_down, ...)                   \
	static void name([[maybe_unused]] parameter);                          \
	static void run_##name(void **state)                                   \
	{                                                                      \
		name(*state);                                                  \
	}                                                                      \
	__attribute__((constructor)) static void register_##name(void)         \
	{                                                                      \
		test_register(#name, run_##name, set_up, tear_down);           \
	}                                                                      \
	static void name([[maybe_unused]] parameter)

void test_register(const char *name, CMUnitTestFunction run,
		   CMFixtureFunction set_up, CMFixtureFunction tear_down);
void test_mark_skipped(const char *name, const char *reason);

/*
 * Runs the tests in the order of their definition, and returns the exit status.
 * Arguments select tests by name, with the shell's wildcards; --list prints the
 * names. A program that needs a main() of its own calls this from there.
 */
int test_main(int argc, char **argv);
