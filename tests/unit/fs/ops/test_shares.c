/*
 * Tests that the handlers refuse a user whose share is used, and only that
 * user, and that they return what they have charged.
 */
#include <fcntl.h>

#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, USER = 100000, OTHER = 100001, GIB = 1 << 30 };

static fuse_req_t request_of(struct fuse_fake *f, uid_t uid)
{
	fuse_req_t req = fuse_fake_request(f);

	req->ctx.uid = uid;
	return req;
}

#define AS(f, uid, op, ...)                                                    \
	(op(request_of(f, uid), __VA_ARGS__), fuse_fake_wait(f))

/* Takes all of USER's share, except `left`. */
static struct charge use_share(struct fuse_fake *f, enum share_kind kind,
			       size_t left)
{
	struct charge rest = charge_new(&f->fs->shares, USER, kind);
	struct charge used = rest;

	assert_true(charge_add(&rest, left));
	for (size_t n = GIB; n > 0; n /= 2) {
		(void)charge_add(&used, n);
	}
	charge_clear(&rest);
	return used;
}

static struct fuse_file_info open_as(struct fuse_fake *f, uid_t uid,
				     uint64_t ino, int flags)
{
	struct fuse_file_info fi = {.flags = flags};

	assert_int_equal(AS(f, uid, fs_op_open, ino, &fi), 0);
	fi.fh = f->req.fi.fh;
	fi.lock_owner = FAKE_OWNER;
	return fi;
}

static void release(struct fuse_fake *f, uint64_t ino,
		    struct fuse_file_info *fi)
{
	assert_int_equal(FAKE(f, fs_op_release, ino, fi), 0);
}

static uint64_t control_ino(struct fuse_fake *f, const char *name)
{
	return control_find(&f->fs->control, ROOT, name);
}

/* Reads USER's .error through the handlers. */
static void assert_reason(struct fuse_fake *f, const char *text)
{
	const uint64_t ino = control_ino(f, ".error");
	struct fuse_file_info fi = open_as(f, USER, ino, O_RDONLY);

	assert_int_equal(AS(f, USER, fs_op_read, ino, 4096, 0, &fi), 0);
	assert_non_null(memmem(f->req.bytes, f->req.len, text, strlen(text)));
	release(f, ino, &fi);
}

TEST(open_files_and_directories_are_limited, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "k", "old");
	struct charge used = use_share(f, SHARE_HANDLES, 2);
	struct fuse_file_info fi = {.flags = O_WRONLY | O_TRUNC};
	struct fuse_file_info kept;

	assert_int_equal(AS(f, USER, fs_op_opendir, ROOT, &fi), 0);
	kept = f->req.fi;
	assert_int_equal(AS(f, USER, fs_op_open, ino, &fi), ENFILE);
	assert_int_equal(AS(f, USER, fs_op_create, ROOT, "new", 0644, &fi),
			 ENFILE);
	assert_int_equal(
		AS(f, USER, fs_op_opendir, control_ino(f, ".join"), &fi),
		ENFILE);
	assert_reason(f, "too many files and directories open");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &kept), 0);
	for (int i = 0; i < 3; i++) {
		kept = open_as(f, USER, ino, O_RDONLY);
		assert_int_equal(AS(f, USER, fs_op_opendir, ROOT, &fi), ENFILE);
		release(f, ino, &kept);
	}
	kept = open_as(f, OTHER, ino, O_RDONLY);
	release(f, ino, &kept);
	fuse_fake_assert_reads(f, ino, "old");
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "new"), ENOENT);
	charge_clear(&used);
}

TEST(open_control_files_are_limited, FUSE_FAKE)
{
	static const char *const names[] = {".status", ".members", ".health",
					    ".metrics", ".locks"};
	struct charge used = use_share(f, SHARE_CONTROL, 0);

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		const uint64_t ino = control_ino(f, names[i]);
		struct fuse_file_info fi = open_as(f, OTHER, ino, O_RDONLY);

		release(f, ino, &fi);
		assert_int_equal(AS(f, USER, fs_op_open, ino, &fi), ENFILE);
		assert_reason(f, "too many descriptors of control files");
	}
	assert_int_equal(AS(f, USER, fs_op_open, control_ino(f, ".revision"),
			    &(struct fuse_file_info){0}),
			 ENFILE);
	charge_clear(&used);
}

TEST(a_refused_write_keeps_the_old_value, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "k", "old");
	struct charge used = use_share(f, SHARE_CHANGES, 0);
	struct fuse_file_info fi = open_as(f, USER, ino, O_WRONLY | O_TRUNC);

	assert_int_equal(AS(f, USER, fs_op_write, ino, "new", 3, 0, &fi),
			 ENOBUFS);
	assert_reason(f, "not applied: too many changes of this user");
	assert_int_equal(AS(f, USER, fs_op_setxattr, ino, "user.a", "b", 1, 0),
			 ENOBUFS);
	assert_int_equal(AS(f, USER, fs_op_unlink, ROOT, "k"), ENOBUFS);
	assert_int_equal(AS(f, USER, fs_op_flush, ino, &fi), 0);
	release(f, ino, &fi);
	assert_int_equal(AS(f, OTHER, fs_op_mkdir, ROOT, "d", 0755), 0);
	fuse_fake_assert_reads(f, ino, "old");
	charge_clear(&used);
}

static int lock_as(struct fuse_fake *f, uint64_t ino, struct fuse_file_info fi,
		   uint64_t owner, short type)
{
	struct flock lock = {.l_type = type};

	fi.lock_owner = owner;
	return AS(f, USER, fs_op_setlk, ino, &fi, &lock, 0);
}

TEST(only_owners_with_locks_count, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "k", "");
	struct charge used = use_share(f, SHARE_LOCK_OWNERS, 2);
	struct fuse_file_info fi = open_as(f, USER, ino, O_RDONLY);

	assert_int_equal(lock_as(f, ino, fi, 1, F_RDLCK), 0);
	for (uint64_t owner = 2; owner < 10; owner++) {
		assert_int_equal(lock_as(f, ino, fi, owner, F_RDLCK), 0);
		assert_int_equal(lock_as(f, ino, fi, owner + 1, F_RDLCK),
				 ENOLCK);
		assert_int_equal(lock_as(f, ino, fi, owner, F_UNLCK), 0);
	}
	assert_reason(f, "too many processes lock files");
	assert_int_equal(store_locks_held(f->fs->store), 1);
	release(f, ino, &fi);
	charge_clear(&used);
}

TEST(a_request_is_charged_for_the_locks_of_its_file, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "k", "");
	struct charge used = use_share(f, SHARE_CHANGES, 10);
	struct fuse_file_info fi = open_as(f, USER, ino, O_RDONLY);

	for (uint64_t owner = 1; owner <= 10; owner++) {
		assert_int_equal(lock_as(f, ino, fi, owner, F_RDLCK), 0);
	}
	assert_int_equal(lock_as(f, ino, fi, 11, F_RDLCK), ENOLCK);
	assert_reason(f, "this file has many locks");
	assert_int_equal(lock_as(f, ino, fi, 1, F_UNLCK), 0);
	release(f, ino, &fi);
	charge_clear(&used);
}
