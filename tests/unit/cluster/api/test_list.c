/* Tests the library's listings. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/fixtures/library_fixture.h"

/* Expects these names, each followed by a space. */
static void assert_page(struct fixture *f, const char *directory,
			const char *after, unsigned limit, const char *names)
{
	struct huffle_entry *entries = NULL;
	char found[256] = "";
	int len = 0;

	assert_int_equal(
		huffle_list(f->nodes[0], directory, after, limit, &entries), 0);
	for (const struct huffle_entry *e = entries; e != NULL; e = e->next) {
		len += snprintf(found + len, sizeof(found) - (size_t)len,
				"%.8s ", e->name);
	}
	assert_string_equal(found, names);
	free(entries);
}

static void a_listing_continues_after_any_name(void **state)
{
	struct fixture *f = *state;

	assert_page(f, "", NULL, 9, "");
	set(f, 0, "d/c", "");
	set(f, 0, "d/ab", "");
	set(f, 0, "d/a", "");
	set(f, 0, "d/\xff", "");
	set(f, 0, "e/z", "");
	assert_page(f, "", NULL, 9, "d e ");
	assert_page(f, "d", "", 9, "a ab c \xff ");
	assert_page(f, "d", NULL, 2, "a ab ");
	assert_page(f, "d", "a", 2, "ab c ");
	assert_page(f, "d", "b", 1, "c ");
	assert_page(f, "d", "\xff", 9, "");
}

static void entries_have_a_type_and_a_revision(void **state)
{
	struct fixture *f = *state;
	struct huffle_entry *entries = NULL;
	char name[256] = "";

	memset(name, 'n', sizeof(name) - 1);
	set(f, 0, "d/k", "v");
	set(f, 0, name, "v");
	assert_int_equal(huffle_list(f->nodes[0], "", NULL, 9, &entries), 0);
	assert_int_equal(entries->type, HUFFLE_TYPE_DIRECTORY);
	assert_string_equal(entries->next->name, name);
	assert_int_equal(entries->next->type, HUFFLE_TYPE_VALUE);
	assert_int_equal(entries->next->revision, tree_revision(f, 0));
	assert_int_equal(entries->next->revision, key_revision(f, 0, name));
	assert_null(entries->next->next);
	free(entries);
}

static void bad_listings_are_rejected(void **state)
{
	struct fixture *f = *state;
	struct huffle_node *node = f->nodes[0];
	struct huffle_entry *e = NULL;
	char name[257] = "";

	memset(name, 'n', sizeof(name) - 1);
	set(f, 0, "k", "v");
	assert_int_equal(huffle_list(node, "x", NULL, 1, &e), -ENOENT);
	assert_int_equal(huffle_list(node, "k", NULL, 1, &e), -ENOTDIR);
	assert_int_equal(huffle_list(node, "k/x", NULL, 1, &e), -ENOTDIR);
	assert_int_equal(huffle_list(node, "/", NULL, 1, &e), -EINVAL);
	assert_int_equal(huffle_list(node, "", NULL, 0, &e), -EINVAL);
	assert_int_equal(huffle_list(node, "", NULL, HUFFLE_LIST_MAX + 1, &e),
			 -EINVAL);
	assert_int_equal(huffle_list(node, "", name, 1, &e), -ENAMETOOLONG);
	assert_null(e);
}

static void ignore(void *ctx, int status, uint64_t revision, size_t failed)
{
	(void)ctx;
	(void)status;
	(void)revision;
	(void)failed;
}

/* Each transaction replaces the directory's only entry. */
static void a_listing_never_shows_half_a_transaction(void **state)
{
	struct fixture *f = *state;
	struct huffle_entry *entries = NULL;
	const char *const keys[] = {"d/a", "d/z"};

	set(f, 0, keys[0], "");
	for (unsigned i = 0; i < 200; i++) {
		const struct huffle_step steps[] = {
			{.op = HUFFLE_DELETE, .key = keys[i % 2]},
			{.op = HUFFLE_PUT, .key = keys[1 - i % 2]},
		};

		assert_int_equal(
			huffle_txn_async(f->nodes[0], steps, 2, ignore, NULL),
			0);
		assert_int_equal(
			huffle_list(f->nodes[1], "d", NULL, 9, &entries), 0);
		assert_non_null(entries);
		assert_null(entries->next);
		free(entries);
	}
}

#define TEST(name, set_up)                                                     \
	cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_listing_continues_after_any_name, set_up_one),
		TEST(entries_have_a_type_and_a_revision, set_up_one),
		TEST(bad_listings_are_rejected, set_up_one),
		TEST(a_listing_never_shows_half_a_transaction, set_up_cluster),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
