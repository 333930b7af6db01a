/*
 * Tests the extended attribute handlers without a kernel.
 */
#include <fcntl.h>
#include <sys/xattr.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, NOBODY = 65534 };

static int set(struct fuse_fake *f, uint64_t ino, const char *name,
	       const char *value)
{
	return FAKE(f, fs_op_setxattr, ino, name, value, strlen(value), 0);
}

static void assert_reply(struct fuse_fake *f, const void *bytes, size_t len)
{
	assert_int_equal(f->req.len, len);
	assert_memory_equal(f->req.bytes, bytes, len);
}

TEST(attributes_are_set_read_listed_and_removed, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 0), 0);
	assert_int_equal(f->req.needed, 0);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 0), ENODATA);
	assert_int_equal(set(f, ino, "user.a", "value"), 0);
	assert_int_equal(set(f, ROOT, "user.r", "root"), 0);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 100), 0);
	assert_reply(f, "value", 5);
	assert_int_equal(FAKE(f, fs_op_getxattr, ROOT, "user.r", 4), 0);
	assert_reply(f, "root", 4);
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 100), 0);
	assert_reply(f, "user.a", 7);
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, "user.a"), 0);
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, "user.a"), ENODATA);
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 100), 0);
	assert_reply(f, "", 0);
}

TEST(the_buffer_size_is_reported_and_checked, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(set(f, ino, "user.a", "value"), 0);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 0), 0);
	assert_int_equal(f->req.needed, 5);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 4), ERANGE);
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 0), 0);
	assert_int_equal(f->req.needed, 7);
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 6), ERANGE);
}

TEST(flags_and_limits_are_those_of_setxattr, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "1");
	char *value = check_calloc(1, COMMAND_XATTR_MAX + 1);

	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, "user.a", "1", 1, XATTR_REPLACE),
		ENODATA);
	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, "user.a", "1", 1, XATTR_CREATE),
		0);
	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, "user.a", "1", 1, XATTR_CREATE),
		EEXIST);
	assert_int_equal(FAKE(f, fs_op_setxattr, ino, "user.a", value,
			      COMMAND_XATTR_MAX, 0),
			 0);
	assert_int_equal(
		FAKE(f, fs_op_getxattr, ino, "user.a", COMMAND_XATTR_MAX), 0);
	assert_reply(f, value, COMMAND_XATTR_MAX);
	assert_int_equal(FAKE(f, fs_op_setxattr, ino, "user.a", value,
			      COMMAND_XATTR_MAX + 1, 0),
			 E2BIG);
	free(value);
}

/* ESTALE makes the kernel look the name up again. */
TEST(a_deleted_file_returns_estale, FUSE_FAKE)
{
	assert_int_equal(FAKE(f, fs_op_getxattr, 99, "user.a", 0), ESTALE);
	assert_int_equal(FAKE(f, fs_op_listxattr, 99, 0), ESTALE);
	assert_int_equal(set(f, 99, "user.a", "1"), ESTALE);
	assert_int_equal(FAKE(f, fs_op_removexattr, 99, "user.a"), ESTALE);
}

/* The handler replies before it returns, so it needs no quorum. */
TEST(unsupported_namespaces_fail_at_once, FUSE_FAKE)
{
	static const char *const names[] = {"security.capability",
					    "security.selinux",
					    "system.posix_acl_access"};

	assume_sole_writer();
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		fs_op_getxattr(fuse_fake_request(f), ROOT, names[i], 100);
		assert_true(f->req.answered);
		assert_int_equal(fuse_fake_wait(f), EOPNOTSUPP);
		fs_op_setxattr(fuse_fake_request(f), ROOT, names[i], "", 0, 0);
		assert_true(f->req.answered);
		assert_int_equal(fuse_fake_wait(f), EOPNOTSUPP);
		assert_int_equal(FAKE(f, fs_op_removexattr, ROOT, names[i]),
				 EOPNOTSUPP);
	}
	assert_int_equal(FAKE(f, fs_op_getxattr, ROOT, "user.", 0), EINVAL);
}

TEST(control_files_have_no_attributes, FUSE_FAKE)
{
	uint64_t ino;

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".status"), 0);
	ino = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 0), ENODATA);
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 0), 0);
	assert_int_equal(f->req.needed, 0);
	assert_int_equal(set(f, ino, "user.a", "1"), EOPNOTSUPP);
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, "user.a"), EOPNOTSUPP);
}

/* Reading attributes leaves the create deferred; setting one commits it. */
TEST(setxattr_commits_a_deferred_create, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY | O_TRUNC};
	struct inode inode;
	uint64_t ino;

	fuse_fake_stop_tick(f);
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "a", 0644, &fi), 0);
	fi = f->req.fi;
	ino = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 0), ENODATA);
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 0), 0);
	assert_int_equal(f->req.needed, 0);
	assert_int_equal(store_lookup(f->fs->store, NULL, ROOT, "a", 1, &inode),
			 -ENOENT);
	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(store_lookup(f->fs->store, NULL, ROOT, "a", 1, &inode),
			 0);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 8), 0);
	assert_reply(f, "1", 1);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

TEST(an_open_orphan_keeps_its_attributes, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_RDONLY};
	uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "a"), 0);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, "user.a", 8), 0);
	assert_reply(f, "1", 1);
	assert_int_equal(set(f, ino, "user.a", "2"), 0);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

static void list_as(struct fuse_fake *f, uid_t uid, pid_t pid, uint64_t ino)
{
	fuse_req_t req = fuse_fake_request(f);

	f->req.ctx.uid = uid;
	f->req.ctx.pid = pid;
	fs_op_listxattr(req, ino, 100);
	assert_int_equal(fuse_fake_wait(f), 0);
}

TEST(only_administrators_see_trusted_names, FUSE_FAKE)
{
	static const char all[] = "trusted.a\0trusted.b\0user.a";
	uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(set(f, ino, "trusted.a", "1"), 0);
	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(set(f, ino, "trusted.b", "1"), 0);
	list_as(f, 0, 0, ino); /* Its capabilities are not visible. */
	assert_reply(f, "user.a", 7);
	list_as(f, NOBODY, getpid(), ino); /* As setfsuid(2) leaves it. */
	if (caller_is_admin(getpid())) {
		assert_reply(f, all, sizeof(all));
	} else {
		assert_reply(f, "user.a", 7);
	}
}

TEST(the_last_error_names_the_file, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "1");
	char *text;

	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, "user.a", "1", 1, XATTR_REPLACE),
		ENODATA);
	text = last_error_text(&f->fs->last_errors, 0);
	assert_string_equal(text, ""); /* ENODATA is not recorded. */
	free(text);
	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, "user.a", "1", 1, XATTR_CREATE),
		EEXIST);
	text = last_error_text(&f->fs->last_errors, 0);
	assert_non_null(strstr(text, " set an attribute of /a: file exists"));
	free(text);
}
