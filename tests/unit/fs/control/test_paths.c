/*
 * Tests the paths of inodes.
 */
#include "fs/control/paths.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

static struct store *store;

static int set_up(void **state)
{
	struct store_fixture *f = fixture_new();

	store = f->store;
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* Returns the path, or the name of the error. */
static const char *find(uint64_t ino)
{
	static char path[sizeof("/a/b/longest")];
	int rv = paths_find(store, ino, path, sizeof(path));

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

TEST(paths_follow_changes_with_the_index, FIXTURE)
{
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	check_paths(f);
}
