/* Tests the paths of directories in a real store. */
#include "fs/cache/dir_path.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

static uint64_t create_dir(struct fuse_fake *f, uint64_t parent,
			   const char *name)
{
	assert_int_equal(FAKE(f, fs_op_mkdir, parent, name, 0755), 0);
	return f->req.entry.ino;
}

static void assert_path(struct dir_paths *paths, uint64_t ino,
			const char *wanted)
{
	char path[64];

	assert_int_equal(dir_path_find(paths, ino, path, sizeof(path)), 0);
	assert_string_equal(path, wanted);
}

TEST(a_path_is_found_whatever_the_hints_say, FUSE_FAKE)
{
	uint64_t a = create_dir(f, STORE_ROOT_INO, "a");
	uint64_t b = create_dir(f, a, "b");
	uint64_t c = create_dir(f, a, "c");
	struct dir_paths paths;

	dir_path_init(&paths, f->fs->store);
	assert_path(&paths, STORE_ROOT_INO, "");
	assert_path(&paths, c, "/a/c");
	dir_path_hint(&paths, b, "c");
	assert_path(&paths, b, "/a/b");
	assert_int_equal(FAKE(f, fs_op_rename, a, "c", b, "moved", 0), 0);
	assert_path(&paths, c, "/a/b/moved");
	dir_path_fini(&paths);
}

TEST(only_a_directory_whose_path_fits_is_found, FUSE_FAKE)
{
	uint64_t a = create_dir(f, STORE_ROOT_INO, "a");
	uint64_t b = create_dir(f, a, "b");
	uint64_t file = fuse_fake_file(f, "k", "value");
	struct dir_paths paths;
	char path[sizeof("/a/b")];

	dir_path_init(&paths, f->fs->store);
	assert_int_equal(dir_path_find(&paths, b, path, sizeof(path)), 0);
	assert_int_equal(dir_path_find(&paths, b, path, sizeof(path) - 1),
			 -ENAMETOOLONG);
	assert_int_equal(dir_path_find(&paths, file, path, sizeof(path)),
			 -ENOENT);
	assert_int_equal(FAKE(f, fs_op_rmdir, a, "b"), 0);
	assert_int_equal(dir_path_find(&paths, b, path, sizeof(path)), -ENOENT);
	dir_path_fini(&paths);
}

/* Otherwise a burst of renames would list the parent once for each of them. */
TEST(one_listing_finds_all_directories_of_the_parent, FUSE_FAKE)
{
	uint64_t a = create_dir(f, STORE_ROOT_INO, "a");
	uint64_t b = create_dir(f, STORE_ROOT_INO, "b");
	struct dir_paths paths;

	dir_path_init(&paths, f->fs->store);
	assert_path(&paths, a, "/a");
	mutex_lock(&paths.lock);
	assert_non_null(paths.hints[b % DIR_PATH_HINTS_MAX]);
	assert_string_equal(paths.hints[b % DIR_PATH_HINTS_MAX], "b");
	mutex_unlock(&paths.lock);
	dir_path_fini(&paths);
}
