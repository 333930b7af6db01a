/*
 * Tests read views, lookups, directory iterators and concurrent reads.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/record.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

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

TEST(a_view_does_not_change, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "old");
	struct store_view *view = store_view_open(f->store);
	struct inode inode;
	uint64_t size;
	char buf[16];

	assert_int_equal(fixture_write(f, ino, 0, "newer", 5, COMMAND_REPLACE),
			 0);
	assert_int_equal(fixture_rename(f, ROOT, "k", ROOT, "l", 0), 0);
	assert_int_equal(store_lookup(f->store, view, ROOT, "k", 1, &inode), 0);
	assert_int_equal(inode.size, 3);
	assert_int_equal(store_lookup(f->store, view, ROOT, "l", 1, &inode),
			 -ENOENT);
	assert_int_equal(store_getattr(f->store, view, ino, &inode), 0);
	assert_int_equal(inode.size, 3);
	assert_int_equal(
		store_read(f->store, view, ino, 0, buf, sizeof(buf), &size), 3);
	assert_int_equal(size, 3);
	assert_memory_equal(buf, "old", 3);
	store_view_close(f->store, view);
	fixture_assert_contents(f, ino, "newer", 5);
}

TEST(reads_return_the_right_errors, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	char longest[COMMAND_NAME_MAX + 1];
	struct store_dir *dir;
	struct inode inode;
	char buf[4];

	memset(longest, 'x', sizeof(longest));
	assert_int_equal(store_getattr(f->store, NULL, 999, &inode), -ENOENT);
	assert_int_equal(store_lookup(f->store, NULL, ROOT, "x", 1, &inode),
			 -ENOENT);
	assert_int_equal(store_lookup(f->store, NULL, 999, "x", 1, &inode),
			 -ENOENT);
	assert_int_equal(store_lookup(f->store, NULL, ino, "x", 1, &inode),
			 -ENOTDIR);
	assert_int_equal(store_lookup(f->store, NULL, ROOT, longest,
				      COMMAND_NAME_MAX, &inode),
			 -ENOENT);
	assert_int_equal(store_lookup(f->store, NULL, ROOT, longest,
				      sizeof(longest), &inode),
			 -ENAMETOOLONG);
	assert_int_equal(store_read(f->store, NULL, ROOT, 0, buf, 4, NULL),
			 -EISDIR);
	assert_int_equal(store_read(f->store, NULL, 999, 0, buf, 4, NULL),
			 -ENOENT);
	assert_int_equal(store_dir_open(f->store, 999, &dir), -ENOENT);
	assert_int_equal(store_dir_open(f->store, ino, &dir), -ENOTDIR);
}

TEST(a_read_stops_at_the_end_of_the_file, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	uint64_t size = 0;
	char buf[8];

	assert_int_equal(store_read(f->store, NULL, ino, 1, buf, 8, &size), 2);
	assert_memory_equal(buf, "bc", 2);
	assert_int_equal(size, 3);
	assert_int_equal(store_read(f->store, NULL, ino, 1, buf, 1, NULL), 1);
	assert_int_equal(store_read(f->store, NULL, ino, 3, buf, 8, &size), 0);
	assert_int_equal(
		store_read(f->store, NULL, ino, UINT64_MAX, buf, 8, &size), 0);
	assert_int_equal(fixture_resize(f, ino, BLOCK_SIZE + 10), 0);
	assert_int_equal(
		store_read(f->store, NULL, ino, BLOCK_SIZE + 5, buf, 8, &size),
		5);
	assert_int_equal(size, BLOCK_SIZE + 10);
}

/* ---- Directories ---------------------------------------------------- */

static void assert_next(struct store_dir *dir, const char *name, uint64_t ino,
			uint32_t type)
{
	struct store_dirent entry;

	assert_int_equal(store_dir_next(dir, &entry), 1);
	assert_string_equal(entry.name, name);
	assert_int_equal(entry.name_len, strlen(name));
	assert_int_equal(entry.ino, ino);
	assert_int_equal(entry.type, type);
}

static void assert_end(struct store_dir *dir)
{
	struct store_dirent entry;

	assert_int_equal(store_dir_next(dir, &entry), 0);
	assert_int_equal(store_dir_next(dir, &entry), 0);
}

TEST(a_directory_is_walked_in_order, FIXTURE)
{
	uint64_t d = fixture_mkdir(f, ROOT, "d");
	uint64_t e = fixture_mkdir(f, ROOT, "e");
	uint64_t c = fixture_create(f, d, "\xc3\xa9", "");
	uint64_t a = fixture_create(f, d, "a", "");
	uint64_t aa = fixture_mkdir(f, d, "aa");
	struct store_dir *dir;

	/* Sorts right after the entries of d. */
	(void)fixture_create(f, e, "0", "");
	assert_int_equal(store_dir_open(f->store, d, &dir), 0);
	assert_next(dir, "a", a, S_IFREG);
	assert_next(dir, "aa", aa, S_IFDIR);
	assert_next(dir, "\xc3\xa9", c, S_IFREG);
	assert_end(dir);
	/* Seek to names that exist and that do not. */
	assert_int_equal(store_dir_seek_name(dir, "a", 1), 0);
	assert_next(dir, "aa", aa, S_IFDIR);
	store_dir_pause(dir);
	assert_next(dir, "\xc3\xa9", c, S_IFREG);
	store_dir_pause(dir);
	assert_end(dir);
	assert_int_equal(store_dir_seek_name(dir, "ab", 2), 0);
	assert_next(dir, "\xc3\xa9", c, S_IFREG);
	assert_end(dir);
	assert_int_equal(store_dir_seek_name(dir, "", 0), 0);
	assert_next(dir, "a", a, S_IFREG);
	assert_int_equal(store_dir_seek_name(dir, "\xff", 1), 0);
	assert_end(dir);
	assert_int_equal(store_dir_seek_name(dir, "a", 1), 0);
	assert_next(dir, "aa", aa, S_IFDIR);
	store_dir_close(dir);
}

TEST(an_empty_directory_has_no_names, FIXTURE)
{
	uint64_t d = fixture_mkdir(f, ROOT, "d");
	struct store_dir *dir;

	assert_int_equal(store_dir_open(f->store, d, &dir), 0);
	assert_end(dir);
	store_dir_close(dir);
	store_dir_close(NULL);
}

TEST(a_directory_iterator_ignores_later_changes, FIXTURE)
{
	uint64_t a = fixture_create(f, ROOT, "a", "abc");
	uint64_t b = fixture_create(f, ROOT, "b", "");
	struct store_dir *dir;

	assert_int_equal(store_dir_open(f->store, ROOT, &dir), 0);
	assert_next(dir, "a", a, S_IFREG);
	assert_int_equal(fixture_unlink(f, ROOT, "b"), 0);
	(void)fixture_create(f, ROOT, "aa", "");
	assert_next(dir, "b", b, S_IFREG);
	assert_end(dir);
	assert_int_equal(store_dir_seek_name(dir, "", 0), 0);
	assert_next(dir, "a", a, S_IFREG);
	assert_next(dir, "b", b, S_IFREG);
	store_dir_close(dir);
}

TEST(names_of_every_length_are_walked, FIXTURE)
{
	char name[COMMAND_NAME_MAX + 1];
	struct store_dirent entry;
	struct store_dir *dir;
	size_t len;

	memset(name, 'n', sizeof(name));
	for (len = 1; len <= COMMAND_NAME_MAX; len += 127) {
		name[len] = '\0';
		(void)fixture_create(f, ROOT, name, "");
		name[len] = 'n';
	}
	assert_int_equal(store_dir_open(f->store, ROOT, &dir), 0);
	for (len = 1; len <= COMMAND_NAME_MAX; len += 127) {
		assert_int_equal(store_dir_next(dir, &entry), 1);
		assert_int_equal(entry.name_len, len);
		assert_int_equal(strlen(entry.name), len);
	}
	assert_end(dir);
	store_dir_close(dir);
}

/* ---- Concurrent with applying --------------------------------------- */

struct reader {
	struct store *store;
	uint64_t ino;
	atomic_bool stop;
	atomic_uint reads;
};

/* The file always repeats a single byte, so mixed bytes mean a torn read. */
static void check_one_read(struct reader *reader, uint8_t *buf, size_t size)
{
	uint64_t file_size = 0;
	ssize_t n = store_read(reader->store, NULL, reader->ino, 0, buf, size,
			       &file_size);
	ssize_t i;

	CHECK(n >= 0 && (uint64_t)n == file_size);
	for (i = 1; i < n; i++) {
		CHECK(buf[i] == buf[0]);
	}
	(void)atomic_fetch_add(&reader->reads, 1);
}

static void *read_all_the_time(void *arg)
{
	enum { SIZE = 4 * BLOCK_SIZE };
	struct reader *reader = arg;
	uint8_t *buf = check_malloc(SIZE);

	while (!atomic_load(&reader->stop)) {
		check_one_read(reader, buf, SIZE);
	}
	free(buf);
	return NULL;
}

TEST(a_reader_never_sees_half_a_change, FIXTURE)
{
	static const size_t sizes[] = {1, INLINE_MAX, (size_t)3 * BLOCK_SIZE,
				       100, BLOCK_SIZE + 1};
	struct reader reader = {.store = f->store};
	uint8_t *data = check_malloc((size_t)3 * BLOCK_SIZE);
	pthread_t threads[2];
	unsigned i;

	reader.ino = fixture_create(f, ROOT, "k", "");
	assert_int_equal(
		thread_start(&threads[0], "reader", read_all_the_time, &reader),
		0);
	assert_int_equal(
		thread_start(&threads[1], "reader", read_all_the_time, &reader),
		0);
	for (i = 0; i < 500 || atomic_load(&reader.reads) < 500; i++) {
		size_t size = sizes[i % ARRAY_SIZE(sizes)];

		memset(data, (int)(i % 256), size);
		assert_int_equal(fixture_write(f, reader.ino, 0, data, size,
					       COMMAND_REPLACE),
				 0);
	}
	atomic_store(&reader.stop, true);
	assert_int_equal(pthread_join(threads[0], NULL), 0);
	assert_int_equal(pthread_join(threads[1], NULL), 0);
	free(data);
}
