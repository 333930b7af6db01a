/* Tests the library's listings. */
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define ONE_NODE struct fixture *f, set_up_one, tear_down
#define CLUSTER  struct fixture *f, set_up_cluster, tear_down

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

TEST(a_listing_continues_after_any_name, ONE_NODE)
{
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

TEST(entries_have_a_type_and_a_revision, ONE_NODE)
{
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

TEST(bad_listings_are_rejected, ONE_NODE)
{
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

static void ignore(void *, int, uint64_t, size_t)
{
}

/* Each transaction replaces the directory's only entry. */
TEST(a_listing_never_shows_half_a_transaction, CLUSTER)
{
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
