/*
 * Tests membership changes and leadership transfer through the control files.
 */
#include <fcntl.h>

#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

static uint64_t lookup_join(struct fuse_fake *f)
{
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".join"), 0);
	return f->req.entry.ino;
}

TEST(invalid_membership_changes_fail, FUSE_FAKE)
{
	uint64_t join = lookup_join(f);
	char dead_address[LOOPBACK_MAX];
	int fd = loopback_hold(dead_address); /* Reserved, but not listening. */

	assert_int_equal(FAKE(f, fs_op_mkdir, join, "127.0.0.1:8740", 0755),
			 EEXIST);
	assert_int_equal(FAKE(f, fs_op_mkdir, join, "host:port", 0755), EINVAL);
	assert_int_equal(FAKE(f, fs_op_mkdir, join, "a b:1", 0755), EINVAL);
	assert_int_equal(FAKE(f, fs_op_mkdir, join, dead_address, 0755),
			 ECONNREFUSED);
	assert_int_equal(FAKE(f, fs_op_rmdir, join, dead_address), ENOENT);
	assert_int_equal(FAKE(f, fs_op_rmdir, join, "127.0.0.1:8740"), EBUSY);
	(void)close(fd);
}

/* Asserts that .error names the transferee rather than the .leader file. */
static void assert_error_names(struct fuse_fake *f, const char *member)
{
	char *text = last_error_text(&f->fs->last_errors, 0);
	char wanted[128];

	(void)snprintf(wanted, sizeof(wanted),
		       " transfer leadership to %s: no member has this name",
		       member);
	assert_non_null(text);
	assert_non_null(strstr(text, wanted));
	free(text);
}

TEST(a_single_node_transfers_only_to_itself, FUSE_FAKE)
{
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
	assert_error_names(f, "n9");
	assert_int_equal(FAKE(f, fs_op_write, ino, "\n", 1, 0, &fi), EINVAL);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

TEST(the_join_directory_rejects_other_changes, FUSE_FAKE)
{
	uint64_t join = lookup_join(f);

	assert_int_equal(FAKE(f, fs_op_mknod, join, "f", S_IFREG | 0644, 0),
			 EPERM);
	assert_int_equal(FAKE(f, fs_op_unlink, join, "127.0.0.1:8740"), EPERM);
	assert_int_equal(FAKE(f, fs_op_lookup, join, "127.0.0.1:1"), ENOENT);
}
