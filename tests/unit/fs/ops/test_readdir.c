/*
 * Tests the directory handlers without a kernel.
 */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

enum {
	ROOT = STORE_ROOT_INO,
	NAMES_MAX = 300,
	OFFSETS = 1000,
	LARGE_NAMES = 520,
	DEADLINE_S = 60,
};

/* Appends the names after offset *next to `out`, one a line. Advances *next. */
static void list(struct fuse_fake *f, struct fuse_file_info *fi, uint64_t ino,
		 size_t size, off_t *next, char *out)
{
	size_t at = 0;
	size_t used;

	assert_int_equal(FAKE(f, fs_op_readdir, ino, size, *next, fi), 0);
	while (at < f->req.len) {
		/* struct fuse_dirent: ino, off, namelen, type, name. */
		uint64_t numbers[2];
		uint32_t len;

		memcpy(numbers, f->req.bytes + at, sizeof(numbers));
		memcpy(&len, f->req.bytes + at + 16, sizeof(len));
		used = strlen(out);
		(void)snprintf(out + used, NAMES_MAX - used, "%.*s\n", (int)len,
			       f->req.bytes + at + 24);
		*next = (off_t)numbers[1];
		at += ((size_t)24 + len + 7) / 8 * 8;
	}
}

static struct fuse_file_info open_dir(struct fuse_fake *f, uint64_t ino)
{
	struct fuse_file_info fi = {.flags = O_RDONLY | O_DIRECTORY};

	assert_int_equal(FAKE(f, fs_op_opendir, ino, &fi), 0);
	return f->req.fi;
}

TEST(each_name_is_listed_once, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t next = 0;
	int i;

	(void)fuse_fake_file(f, "b", "1");
	(void)fuse_fake_file(f, "a", "1");
	(void)fuse_fake_file(f, "c", "1");
	fi = open_dir(f, ROOT);
	for (i = 0; i < 10; i++) {
		list(f, &fi, ROOT, 70, &next, names); /* Two at a time. */
	}
	assert_string_equal(names, ".\n..\na\nb\nc\n");
	assert_int_equal(FAKE(f, fs_op_fsyncdir, ROOT, 0, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

TEST(a_listing_reads_one_view, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t next = 0;
	int i;

	(void)fuse_fake_file(f, "a", "1");
	(void)fuse_fake_file(f, "b", "1");
	fi = open_dir(f, ROOT);
	list(f, &fi, ROOT, 70, &next, names);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "b"), 0);
	(void)fuse_fake_file(f, "c", "1");
	for (i = 0; i < 5; i++) {
		list(f, &fi, ROOT, 4096, &next, names);
	}
	assert_string_equal(names, ".\n..\na\nb\n");
	/* rewinddir(3) shows the current contents. */
	next = 0;
	names[0] = '\0';
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\na\nc\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

/* The directory may have been opened long before it is read. */
TEST(the_first_readdir_pins_the_view, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t next = 0;

	(void)fuse_fake_file(f, "a", "1");
	fi = open_dir(f, ROOT);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "a", ROOT, "b", 0), 0);
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\nb\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

TEST(an_open_removed_directory_has_attributes, FUSE_FAKE)
{
	struct stat st = {.st_mode = 0700};
	struct fuse_file_info fi;
	uint64_t dir;

	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	dir = f->req.entry.ino;
	fi = open_dir(f, dir);
	assert_int_equal(
		FAKE(f, fs_op_setattr, dir, &st, FUSE_SET_ATTR_MODE, NULL), 0);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	assert_int_equal(FAKE(f, fs_op_getattr, dir, NULL), 0);
	assert_int_equal(f->req.attr.st_mode, S_IFDIR | 0700);
	assert_int_equal(f->req.attr.st_nlink, 0);
	assert_int_equal(FAKE(f, fs_op_releasedir, dir, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_getattr, dir, NULL), ESTALE);
	/* The same holds for a directory that a rename replaces. */
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	dir = f->req.entry.ino;
	fi = open_dir(f, dir);
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "e", 0755), 0);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "e", ROOT, "d", 0), 0);
	assert_int_equal(FAKE(f, fs_op_getattr, dir, NULL), 0);
	assert_int_equal(f->req.attr.st_nlink, 0);
	assert_int_equal(FAKE(f, fs_op_releasedir, dir, &fi), 0);
}

/* The name may have been reused. ESTALE makes the kernel look it up again. */
TEST(opening_a_removed_directory_returns_estale, FUSE_FAKE)
{
	struct fuse_file_info fi;
	uint64_t dir;

	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	dir = f->req.entry.ino;
	fi = open_dir(f, dir);
	assert_int_equal(FAKE(f, fs_op_readdir, dir, 4096, 0, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	/* readdir(3) treats ENOENT as the end of the directory. */
	assert_int_equal(FAKE(f, fs_op_readdir, dir, 4096, 0, &fi), ENOENT);
	assert_int_equal(FAKE(f, fs_op_releasedir, dir, &fi), 0);
	fi = (struct fuse_file_info){.flags = O_RDONLY | O_DIRECTORY};
	assert_int_equal(FAKE(f, fs_op_opendir, dir, &fi), ESTALE);
}

/* telldir(3) and seekdir(3) stay exact while the directory changes. */
TEST(offsets_are_exact_in_a_pinned_view, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t after_b;
	off_t next = 0;

	(void)fuse_fake_file(f, "b", "1");
	(void)fuse_fake_file(f, "c", "1");
	(void)fuse_fake_file(f, "d", "1");
	fi = open_dir(f, ROOT);
	list(f, &fi, ROOT, 100, &next, names);
	assert_string_equal(names, ".\n..\nb\n");
	after_b = next;
	list(f, &fi, ROOT, 4096, &next, names);
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\nb\nc\nd\n");
	(void)fuse_fake_file(f, "a", "1");
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "c"), 0);
	names[0] = '\0';
	next = after_b;
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, "c\nd\n");
	names[0] = '\0';
	next = 1000; /* Past the end. */
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, "");
	next = 1;
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, "..\nb\nc\nd\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

/* A name that existed throughout is returned exactly once. */
TEST(an_idle_listing_resumes_after_the_last_name, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t next = 0;

	(void)fuse_fake_file(f, "b", "1");
	(void)fuse_fake_file(f, "d", "1");
	(void)fuse_fake_file(f, "f", "1");
	fi = open_dir(f, ROOT);
	list(f, &fi, ROOT, 140, &next, names);
	assert_string_equal(names, ".\n..\nb\nd\n");
	/* The first call keeps the view: it has not been idle for so long. */
	readdir_unpin_idle(f->fs, UINT64_C(60) * 1000);
	readdir_unpin_idle(f->fs, 0);
	readdir_unpin_idle(f->fs, 0);
	(void)fuse_fake_file(f, "a", "1");
	(void)fuse_fake_file(f, "c", "1");
	(void)fuse_fake_file(f, "e", "1");
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "d"), 0);
	list(f, &fi, ROOT, 40, &next, names);
	assert_string_equal(names, ".\n..\nb\nd\ne\n");
	readdir_unpin_idle(f->fs, 0);
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\nb\nd\ne\nf\n");
	readdir_unpin_idle(f->fs, 0);
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\nb\nd\ne\nf\n");
	/* Offset 0 starts a new listing. */
	names[0] = '\0';
	next = 0;
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\na\nb\nc\ne\nf\n");
	/* A listing may also be idle before its first read. */
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
	fi = open_dir(f, ROOT);
	readdir_unpin_idle(f->fs, 0);
	names[0] = '\0';
	next = 0;
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, ".\n..\na\nb\nc\ne\nf\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

TEST(a_listing_that_is_being_read_releases_an_old_view, FUSE_FAKE)
{
	const uint64_t deadline_ms = clock_ms() + UINT64_C(1000) * DEADLINE_S;
	struct fuse_file_info fi = open_dir(f, ROOT);
	char names[NAMES_MAX] = "";
	off_t next = 0;

	list(f, &fi, ROOT, 4096, &next, names);
	(void)fuse_fake_file(f, "new", "1");
	while (strstr(names, "new") == NULL) {
		assert_true(clock_ms() < deadline_ms);
		list(f, &fi, ROOT, 4096, &next, names);
		readdir_unpin_idle(f->fs, 20);
	}
	assert_string_equal(names, ".\n..\nnew\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

/*
 * seekdir(3) to offsets of a released view, while names are added and removed.
 */
TEST(an_idle_listing_seeks_to_earlier_offsets, FUSE_FAKE)
{
	static const char *const letters[] = {"b", "d", "f", "h"};
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t after[ARRAY_SIZE(letters)];
	off_t next = 2;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(letters); i++) {
		(void)fuse_fake_file(f, letters[i], "1");
	}
	fi = open_dir(f, ROOT);
	for (i = 0; i < ARRAY_SIZE(letters); i++) {
		list(f, &fi, ROOT, 40, &next, names); /* One at a time. */
		after[i] = next;
	}
	assert_string_equal(names, "b\nd\nf\nh\n");
	readdir_unpin_idle(f->fs, 0);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "b"), 0);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "d"), 0);

	names[0] = '\0';
	next = after[1];
	list(f, &fi, ROOT, 40, &next, names);
	assert_string_equal(names, "f\n");
	/* Names returned from now on have new offsets. */
	after[2] = next;
	(void)fuse_fake_file(f, "a", "1");
	(void)fuse_fake_file(f, "g", "1");
	list(f, &fi, ROOT, 40, &next, names);
	assert_string_equal(names, "f\nh\n");
	names[0] = '\0';
	next = after[2];
	list(f, &fi, ROOT, 40, &next, names);
	assert_string_equal(names, "h\n");
	/* The old offsets stay valid, even after another release. */
	for (i = 0; i < 2; i++) {
		names[0] = '\0';
		next = after[0];
		list(f, &fi, ROOT, 4096, &next, names);
		assert_string_equal(names, i == 0 ? "f\nh\n" : "f\ng\nh\n");
		names[0] = '\0';
		next = after[3];
		list(f, &fi, ROOT, 4096, &next, names);
		assert_string_equal(names, "");
		readdir_unpin_idle(f->fs, 0);
	}
	names[0] = '\0';
	next = 1;
	list(f, &fi, ROOT, 4096, &next, names);
	assert_string_equal(names, "..\na\nf\ng\nh\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

/*
 * After so many seeks that cookies are dropped, names may repeat, but none is
 * skipped.
 */
TEST(dropped_cookies_skip_no_name, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX];
	char name[COMMAND_NAME_MAX + 1];
	off_t after[OFFSETS];
	long listed[OFFSETS];
	off_t next = 2;
	int i;

	for (i = 0; i < 3; i++) {
		(void)snprintf(name, sizeof(name), "%0250d", i);
		(void)fuse_fake_file(f, name, "1");
	}
	fi = open_dir(f, ROOT);
	for (i = 0; i < OFFSETS; i++) {
		names[0] = '\0';
		list(f, &fi, ROOT, 300, &next, names);
		listed[i] = strtol(names, NULL, 10);
		assert_true(listed[i] <= 1 && names[0] != '\0');
		after[i] = next;
		next = after[0];
		readdir_unpin_idle(f->fs, 0);
	}
	for (i = 0; i < OFFSETS; i++) {
		names[0] = '\0';
		next = after[i];
		list(f, &fi, ROOT, 300, &next, names);
		assert_true(strtol(names, NULL, 10) <= listed[i] + 1);
		assert_true(names[0] != '\0');
	}
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

/* ---- A large directory ---------------------------------------------- */

/* Its names are their numbers, and too many to have a cookie each. */
static struct fuse_file_info open_large_dir(struct fuse_fake *f)
{
	char name[COMMAND_NAME_MAX + 1];

	for (int i = 0; i < LARGE_NAMES; i++) {
		(void)snprintf(name, sizeof(name), "%0250d", i);
		(void)fuse_fake_file(f, name, "1");
	}
	return open_dir(f, ROOT);
}

/* Takes only the first name of a reply, as for a caller with a small buffer. */
static long take_first(struct fuse_fake *f, struct fuse_file_info *fi,
		       off_t *next)
{
	assert_int_equal(FAKE(f, fs_op_readdir, ROOT, 1024, *next, fi), 0);
	assert_true(f->req.len > 0);
	memcpy(next, f->req.bytes + 8, sizeof(*next));
	return strtol((const char *)f->req.bytes + 24, NULL, 10);
}

TEST(seeks_in_a_large_directory_are_exact, FUSE_FAKE)
{
	static const off_t positions[] = {LARGE_NAMES - 1, 1, 515, 514, 0};
	struct fuse_file_info fi = open_large_dir(f);
	off_t next;

	for (size_t i = 0; i < ARRAY_SIZE(positions); i++) {
		assert_int_equal(
			FAKE(f, fs_op_readdir, ROOT, 1024, INT64_MAX, &fi), 0);
		assert_int_equal(f->req.len, 0);
		next = positions[i] + 2;
		assert_int_equal(take_first(f, &fi, &next), positions[i]);
	}
	/* A small buffer also gets each name once in a later view. */
	next = 0;
	(void)take_first(f, &fi, &next);
	next = 2;
	for (long i = 0; i < LARGE_NAMES; i++) {
		assert_int_equal(take_first(f, &fi, &next), i);
		if (i == 0) {
			readdir_unpin_idle(f->fs, 0);
		}
	}
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
}

/* ---- A hanging disk ------------------------------------------------- */

static atomic_bool hangs;
static atomic_bool is_reading;

/* The linker redirects the calls to this wrapper (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_store_dir_next(struct store_dir *dir, struct store_dirent *out);
int __wrap_store_dir_next(struct store_dir *dir, struct store_dirent *out);

int __wrap_store_dir_next(struct store_dir *dir, struct store_dirent *out)
{
	while (atomic_load(&hangs)) {
		atomic_store(&is_reading, true);
		(void)poll(NULL, 0, 1);
	}
	return __real_store_dir_next(dir, out);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

struct reader {
	struct fuse_fake *f;
	struct fuse_file_info fi;
};

static void *reader_main(void *arg)
{
	struct reader *reader = arg;

	fs_op_readdir(fuse_fake_other(reader->f, 0), ROOT, 4096, 0,
		      &reader->fi);
	return NULL;
}

/* Otherwise the tick would wait for the reader, and OPENDIR for the tick. */
TEST(unpinning_skips_a_listing_that_is_being_read, FUSE_FAKE)
{
	struct reader reader = {.f = f, .fi = {.flags = O_RDONLY}};
	pthread_t thread;

	assert_int_equal(FAKE(f, fs_op_opendir, ROOT, &reader.fi), 0);
	reader.fi = f->req.fi;
	atomic_store(&hangs, true);
	(void)alarm(DEADLINE_S); /* A failure would hang for ever. */
	assert_int_equal(pthread_create(&thread, NULL, reader_main, &reader),
			 0);
	while (!atomic_load(&is_reading)) {
		(void)poll(NULL, 0, 1);
	}
	readdir_unpin_idle(f->fs, 0);
	(void)alarm(0);
	atomic_store(&hangs, false);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(fuse_fake_wait_other(f, 0), 0);
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &reader.fi), 0);
}

TEST(control_directories_are_listed, FUSE_FAKE)
{
	struct fuse_file_info fi;
	char names[NAMES_MAX] = "";
	off_t next = 0;
	uint64_t join;

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".join"), 0);
	join = f->req.entry.ino;
	fi = open_dir(f, join);
	list(f, &fi, join, 4096, &next, names);
	list(f, &fi, join, 4096, &next, names);
	assert_string_equal(names, ".\n..\n127.0.0.1:8740\n");
	assert_int_equal(FAKE(f, fs_op_releasedir, join, &fi), 0);
}
