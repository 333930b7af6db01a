/*
 * Tests the paths of inodes, with the name index and without it.
 */
#include "fs/control/paths.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

static struct paths paths;

static int set_up(void **state)
{
	struct store_fixture *f = fixture_new();

	paths_init(&paths, f->store);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	paths_fini(&paths);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* Returns the path, or the name of the error. */
static const char *find(uint64_t ino)
{
	static char path[sizeof("/a/b/longest")];
	int rv = paths_find(&paths, ino, path, sizeof(path));

	return rv == 0 ? path : strerrorname_np(-rv);
}

static void check_paths(struct store_fixture *f)
{
	const uint64_t a = fixture_mkdir(f, ROOT, "a");
	const uint64_t b = fixture_mkdir(f, a, "b");
	const uint64_t c = fixture_mkdir(f, a, "c");
	const uint64_t file = fixture_create(f, b, "longest", "");
	const uint64_t too_long = fixture_create(f, b, "too long", "");

	assert_string_equal(find(ROOT), "");
	assert_string_equal(find(c), "/a/c");
	assert_string_equal(find(file), "/a/b/longest");
	assert_string_equal(find(too_long), "ENAMETOOLONG");

	assert_int_equal(fixture_rename(f, a, "c", b, "moved", 0), 0);
	assert_string_equal(find(c), "/a/b/moved");
	assert_int_equal(fixture_rmdir(f, b, "moved"), 0);
	assert_string_equal(find(c), "ENOENT");

	assert_int_equal(fixture_link(f, file, a, "link"), 0);
	assert_int_equal(fixture_unlink(f, b, "longest"), 0);
	assert_string_equal(find(file), "/a/link");
	assert_int_equal(fixture_unlink(f, a, "link"), 0);
	assert_string_equal(find(file), "ENOENT");
}

TEST(paths_follow_changes_without_the_index, FIXTURE)
{
	check_paths(f);
}

TEST(paths_follow_changes_with_the_index, FIXTURE)
{
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	check_paths(f);
}

TEST(only_files_without_the_index_have_a_limit, FIXTURE)
{
	const uint64_t a = fixture_create(f, ROOT, "a", "");
	const uint64_t b = fixture_create(f, ROOT, "b", "");
	const uint64_t c = fixture_mkdir(f, ROOT, "c");

	paths.names_left = 1;
	assert_string_equal(find(b), "ENOENT");
	assert_string_equal(find(a), "/a");
	assert_string_equal(find(c), "/c");
	paths.names_left = 0;
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	assert_string_equal(find(b), "/b");
}

/* Otherwise a burst of renames would list the parent once for each of them. */
TEST(one_listing_finds_all_directories_of_the_parent, FIXTURE)
{
	const uint64_t a = fixture_mkdir(f, ROOT, "a");
	const uint64_t b = fixture_mkdir(f, ROOT, "b");

	assert_string_equal(find(a), "/a");
	assert_string_equal(find(b), "/b");
	assert_int_equal(paths.names_left, PATHS_LISTED_MAX - 2);
}
