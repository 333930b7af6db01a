/*
 * Tests the search for the paths of inodes, and its limits.
 */
#include <limits.h>

#include "fs/control/paths.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, NAMES_MAX = 25 };

static int set_up(void **state)
{
	*state = fixture_new();
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static char *find(struct store_fixture *f, uint64_t ino)
{
	struct wanted_path wanted = {.ino = ino};

	assert_int_equal(paths_find(f->store, &wanted, 1, NAMES_MAX), 0);
	return wanted.path;
}

TEST(the_shallowest_name_is_found, FIXTURE)
{
	const uint64_t a = fixture_mkdir(f, ROOT, "a");
	const uint64_t b = fixture_mkdir(f, a, "bb");
	struct wanted_path wanted[] = {{.ino = 0}, {.ino = 0}, {.ino = 0}};

	wanted[0].ino = fixture_create(f, b, "deep", "");
	wanted[1].ino = fixture_create(f, b, "linked", "");
	wanted[2].ino = fixture_create(f, b, "removed", "");
	assert_int_equal(fixture_link(f, wanted[1].ino, ROOT, "z"), 0);
	assert_int_equal(fixture_unlink(f, b, "removed"), 0);
	assert_int_equal(
		paths_find(f->store, wanted, ARRAY_SIZE(wanted), NAMES_MAX), 0);
	assert_string_equal(wanted[0].path, "/a/bb/deep");
	assert_string_equal(wanted[1].path, "/z");
	assert_null(wanted[2].path);
	free(wanted[0].path);
	free(wanted[1].path);
}

TEST(a_path_is_shorter_than_path_max, FIXTURE)
{
	char name[NAME_MAX + 1] = "";
	uint64_t dir = ROOT;
	char *path;

	memset(name, 'x', NAME_MAX);
	for (int depth = 0; depth < 15; depth++) {
		dir = fixture_mkdir(f, dir, name);
	}
	assert_null(find(f, fixture_create(f, dir, name, "")));
	path = find(f, fixture_create(f, dir, name + 1, ""));
	assert_non_null(path);
	assert_int_equal(strlen(path), PATH_MAX - 1);
	free(path);
}

TEST(the_search_ends_at_its_limit, FIXTURE)
{
	uint64_t ino = 0;
	char *path;

	for (char name[] = "a"; name[0] < 'a' + NAMES_MAX; name[0]++) {
		ino = fixture_create(f, ROOT, name, "");
	}
	path = find(f, ino);
	assert_string_equal(path, "/y");
	free(path);
	assert_null(find(f, fixture_create(f, ROOT, "z", "")));
}
