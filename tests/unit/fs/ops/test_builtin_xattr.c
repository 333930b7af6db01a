/* Tests the attributes user.huffleraft.* without a kernel. */
#include <fcntl.h>
#include <sys/xattr.h>

#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

#define REV       "user.huffleraft.rev"
#define FENCE     "user.huffleraft.fence"
#define TTL       EXPIRY_TTL_XATTR
#define EPHEMERAL EXPIRY_EPHEMERAL_XATTR
#define WAIT      "user.huffleraft.wait.1"
#define UNKNOWN   "user.huffleraft.tll"

enum { ROOT = STORE_ROOT_INO };

static int set(struct fuse_fake *f, uint64_t ino, const char *name,
	       const char *value)
{
	return FAKE(f, fs_op_setxattr, ino, name, value, strlen(value), 0);
}

static const char *get(struct fuse_fake *f, uint64_t ino, const char *name)
{
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, name, 100), 0);
	f->req.bytes[f->req.len] = '\0';
	return f->req.bytes;
}

static uint64_t revision_of(struct fuse_fake *f, uint64_t ino)
{
	return strtoull(get(f, ino, REV), NULL, 10);
}

static void assert_explained(struct fuse_fake *f, const char *reason)
{
	char *text = last_error_text(&f->fs->last_errors, 0);

	assert_non_null(strstr(text, reason));
	free(text);
}

TEST(settings_are_read_back_and_not_listed, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(FAKE(f, fs_op_getxattr, ino, TTL, 0), ENODATA);
	assert_int_equal(set(f, ino, TTL, "3600"), 0);
	assert_string_equal(get(f, ino, TTL), "3600s");
	assert_int_equal(set(f, ino, TTL, "1h5ms"), 0);
	assert_string_equal(get(f, ino, TTL), "3600005ms");
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, TTL, 0), 0);
	assert_int_equal(f->req.needed, strlen("3600005ms"));
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, TTL, 1), ERANGE);
	assert_int_equal(set(f, ino, EPHEMERAL, "0"), 0);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, EPHEMERAL, 0), ENODATA);
	assert_int_equal(set(f, ino, EPHEMERAL, ""), 0);
	assert_string_equal(get(f, ino, EPHEMERAL), "1");
	assert_int_equal(FAKE(f, fs_op_listxattr, ino, 0), 0);
	assert_int_equal(f->req.needed, 0);
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, TTL), 0);
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, TTL), ENODATA);
	assert_string_equal(get(f, ino, EPHEMERAL), "1");
}

TEST(bad_values_and_names_are_explained, FUSE_FAKE)
{
	static const char *const ttls[] = {"", "0", "-1", "soon", "3651d"};
	const uint64_t ino = fuse_fake_file(f, "a", "1");
	char digits[100];

	for (size_t i = 0; i < ARRAY_SIZE(ttls); i++) {
		assert_int_equal(set(f, ino, TTL, ttls[i]), EINVAL);
	}
	assert_explained(f, "/a: not applied: a TTL is a duration");
	memset(digits, '1', sizeof(digits));
	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, TTL, digits, sizeof(digits), 0),
		EINVAL);
	assert_int_equal(FAKE(f, fs_op_setxattr, ino, TTL, "1\0h", 3, 0),
			 EINVAL);
	assert_int_equal(set(f, ino, EPHEMERAL, "maybe"), EINVAL);
	assert_explained(f, "must be 1 or 0");
	assert_int_equal(set(f, ino, UNKNOWN, "1"), EINVAL);
	assert_explained(f, "unknown name");
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, UNKNOWN, 0), ENODATA);
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, UNKNOWN), ENODATA);
	assert_int_equal(
		FAKE(f, fs_op_setxattr, ino, REV, "1", 1, XATTR_CREATE), EPERM);
	assert_explained(f, "read-only");
	assert_int_equal(FAKE(f, fs_op_removexattr, ino, FENCE), EPERM);
}

TEST(a_stored_attribute_hides_the_computed_one, FUSE_FAKE)
{
	static const char *const names[] = {REV, TTL, WAIT, UNKNOWN};
	const uint64_t ino = fuse_fake_file(f, "a", "1");

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		const struct command store = {
			.type = COMMAND_SETXATTR,
			.ino = ino,
			.name = names[i],
			.name_len = (uint16_t)strlen(names[i]),
			.data = (const uint8_t *)"old",
			.data_len = 3};

		assert_int_equal(fuse_fake_apply_remote(f, &store), 0);
		assert_string_equal(get(f, ino, names[i]), "old");
		assert_int_equal(FAKE(f, fs_op_listxattr, ino, 100), 0);
		assert_string_equal(f->req.bytes, names[i]);
		assert_int_equal(set(f, ino, names[i], "9999s"), 0);
		assert_string_equal(get(f, ino, names[i]), "9999s");
		assert_int_equal(FAKE(f, fs_op_removexattr, ino, names[i]), 0);
	}
	assert_int_equal(revision_of(f, ino), store_revision(f->fs->store));
}

TEST(a_wait_tells_its_size_at_once_and_refuses_a_smaller_buffer, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(FAKE(f, fs_op_getxattr, ino, WAIT, 0), 0);
	assert_int_equal(f->req.needed, 32);
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, WAIT, 31), ERANGE);
}

TEST(reading_a_revision_commits_a_deferred_create, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY | O_TRUNC};
	const uint64_t before = store_revision(f->fs->store);
	uint64_t ino;

	fuse_fake_stop_tick(f);
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "a", 0644, &fi), 0);
	fi = f->req.fi;
	ino = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, TTL, 0), ENODATA);
	assert_int_equal(store_revision(f->fs->store), before);
	assert_int_equal(revision_of(f, ino), before + 1);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

TEST(only_a_revision_commits_a_deferred_truncation, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_WRONLY | O_TRUNC};
	const uint64_t ino = fuse_fake_file(f, "a", "1");
	const uint64_t before = revision_of(f, ino);

	fuse_fake_stop_tick(f);
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_string_equal(get(f, ino, FENCE), "0");
	assert_int_equal(store_revision(f->fs->store), before);
	assert_int_equal(revision_of(f, ino), before + 1);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

TEST(control_files_have_no_revision, FUSE_FAKE)
{
	uint64_t ino;

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".status"), 0);
	ino = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_getxattr, ino, REV, 0), ENODATA);
	assert_int_equal(set(f, ino, TTL, "1"), EOPNOTSUPP);
}
