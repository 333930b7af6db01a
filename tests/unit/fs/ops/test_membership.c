/* fs/membership and fs/request: what the members are changed by. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/fixtures/loopback.h"

enum { ROOT = STORE_ROOT_INO };

static uint64_t join_of(struct fuse_fake *f)
{
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".join"), 0);
	return f->req.entry.ino;
}

static void joining_says_what_is_wrong(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t join = join_of(f);
	char nobody[LOOPBACK_MAX];
	int fd = loopback_hold(nobody); /* It does not listen. */

	assert_int_equal(FAKE(f, fs_op_mkdir, join, "127.0.0.1:8740", 0755),
			 EEXIST);
	assert_int_equal(FAKE(f, fs_op_mkdir, join, "nonsense", 0755), EINVAL);
	assert_int_equal(FAKE(f, fs_op_mkdir, join, "a b:1", 0755), EINVAL);
	assert_int_equal(FAKE(f, fs_op_mkdir, join, nobody, 0755),
			 ECONNREFUSED);
	assert_int_equal(FAKE(f, fs_op_rmdir, join, nobody), ENOENT);
	assert_int_equal(FAKE(f, fs_op_rmdir, join, "127.0.0.1:8740"), EBUSY);
	(void)close(fd);
}

/* Of who was to lead, not of the file that this was written to. */
static void assert_blames(struct fuse_fake *f, const char *member)
{
	char *text = last_error_text(&f->fs->last_errors, 0);
	char wanted[128];

	(void)snprintf(wanted, sizeof(wanted),
		       " transfer leadership to %s: no voter has this name",
		       member);
	assert_non_null(text);
	assert_non_null(strstr(text, wanted));
	free(text);
}

static void a_lone_leader_stays(void **state)
{
	struct fuse_fake *f = *state;
	struct fuse_file_info fi = {.flags = O_WRONLY | O_TRUNC};
	struct stat st = {.st_size = 0};
	uint64_t ino;

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".leader"), 0);
	ino = f->req.entry.ino;
	assert_int_equal(
		FAKE(f, fs_op_setattr, ino, &st, FUSE_SET_ATTR_SIZE, NULL),
		EPERM);
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_write, ino, "n1\n", 3, 0, &fi), 0);
	assert_int_equal(f->req.written, 3);
	assert_int_equal(FAKE(f, fs_op_write, ino, "n9\n", 3, 0, &fi), EINVAL);
	assert_blames(f, "n9");
	assert_int_equal(FAKE(f, fs_op_write, ino, "\n", 1, 0, &fi), EINVAL);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

static void nothing_else_is_made_there(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t join = join_of(f);

	assert_int_equal(FAKE(f, fs_op_mknod, join, "f", S_IFREG | 0644, 0),
			 EPERM);
	assert_int_equal(FAKE(f, fs_op_unlink, join, "127.0.0.1:8740"), EPERM);
	assert_int_equal(FAKE(f, fs_op_lookup, join, "127.0.0.1:1"), ENOENT);
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, fuse_fake_set_up,                \
					fuse_fake_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(joining_says_what_is_wrong),
		TEST(a_lone_leader_stays),
		TEST(nothing_else_is_made_there),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
