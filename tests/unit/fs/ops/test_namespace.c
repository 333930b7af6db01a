/*
 * Tests the handlers that change names and attributes, without a kernel.
 */
#include <fcntl.h>
#include <unistd.h>

#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

TEST(directories_are_created_and_removed, FUSE_FAKE)
{
	uint64_t dir;

	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0750), 0);
	dir = f->req.entry.ino;
	assert_int_equal(f->req.entry.attr.st_mode, S_IFDIR | 0750);
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0750), EEXIST);
	assert_int_equal(FAKE(f, fs_op_mkdir, dir, "e", 0755), 0);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), ENOTEMPTY);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "d"), EISDIR);
	assert_int_equal(FAKE(f, fs_op_rmdir, dir, "e"), 0);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), ENOENT);
}

TEST(rename_honours_its_flags, FUSE_FAKE)
{
	uint64_t a = fuse_fake_file(f, "a", "1");
	uint64_t b = fuse_fake_file(f, "b", "2");

	assert_int_equal(
		FAKE(f, fs_op_rename, ROOT, "a", ROOT, "b", RENAME_NOREPLACE),
		EEXIST);
	assert_int_equal(
		FAKE(f, fs_op_rename, ROOT, "a", ROOT, "b", RENAME_EXCHANGE),
		0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "a"), 0);
	assert_int_equal(f->req.entry.ino, b);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "b", ROOT, "a", 0), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "a"), 0);
	assert_int_equal(f->req.entry.ino, a);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "b"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "none", ROOT, "c", 0),
			 ENOENT);
}

/* Renames "a" to "b" in a sticky root, as a user who owns none of them. */
static int rename_as_user(struct fuse_fake *f, pid_t tid, unsigned flags)
{
	struct stat st = {.st_mode = 01777};
	fuse_req_t req;

	assert_int_equal(
		FAKE(f, fs_op_setattr, ROOT, &st, FUSE_SET_ATTR_MODE, NULL), 0);
	req = fuse_fake_request(f);
	req->ctx.uid = getuid() + 1;
	req->ctx.pid = tid;
	fs_op_rename(req, ROOT, "a", ROOT, "b", flags);
	return fuse_fake_wait(f);
}

TEST(a_sticky_rename_replaces_only_what_the_kernel_has_checked, FUSE_FAKE)
{
	const pid_t tid = fuse_fake_request(f)->ctx.pid;

	(void)fuse_fake_file(f, "a", "1");
	(void)fuse_fake_file(f, "b", "2");
	assert_int_equal(rename_as_user(f, tid, RENAME_NOREPLACE), EEXIST);
	assert_int_equal(rename_as_user(f, tid, RENAME_EXCHANGE), 0);
	assert_int_equal(rename_as_user(f, tid, 0), ESTALE);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "a"), 0);
	assert_int_equal(rename_as_user(f, tid, 0), ESTALE);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "b"), 0);
	assert_int_equal(rename_as_user(f, tid, 0), 0);
	/* A caller outside the pid namespace keeps the use of CAP_FOWNER. */
	(void)fuse_fake_file(f, "a", "3");
	assert_int_equal(rename_as_user(f, 0, 0), 0);
}

/*
 * Simulates a race: the kernel looks up "d", and another node then renames it
 * to "e" and creates a new "d". Returns the inode that the kernel saw.
 */
static uint64_t move_away(struct fuse_fake *f)
{
	uint64_t dir;

	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	dir = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_mkdir, dir, "in", 0755), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "d"), 0);
	assert_int_equal(f->req.entry.ino, dir);
	assert_int_equal(f->req.entry.generation, GENERATION_FIRST);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "d", ROOT, "e", 0), 0);
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	return dir;
}

static uint64_t generation(struct fuse_fake *f, const char *name, uint64_t ino)
{
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, name), 0);
	assert_int_equal(f->req.entry.ino, ino);
	return f->req.entry.generation;
}

TEST(a_raced_rmdir_bumps_the_generation, FUSE_FAKE)
{
	uint64_t dir = move_away(f);
	uint64_t first;

	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	first = generation(f, "e", dir);
	assert_true(first != GENERATION_FIRST);
	assert_int_equal(generation(f, "e", dir), first);
	/* Removing the directory itself forgets its generation. */
	assert_int_equal(FAKE(f, fs_op_rmdir, dir, "in"), 0);
	assert_int_equal(generation(f, "e", dir), first);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "e"), 0);
	assert_int_equal(generation_of(&f->fs->generations, dir),
			 GENERATION_FIRST);
}

TEST(a_raced_rename_bumps_the_generation, FUSE_FAKE)
{
	uint64_t dir = move_away(f);

	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "s", 0755), 0);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "s", ROOT, "d", 0), 0);
	assert_true(generation(f, "e", dir) != GENERATION_FIRST);
}

TEST(the_generation_is_unchanged_without_a_race, FUSE_FAKE)
{
	uint64_t dir = move_away(f);
	uint64_t other;

	/* A failed removal changes no generation. */
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "e"), ENOTEMPTY);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "d", ROOT, "e", 0),
			 ENOTEMPTY);
	/* The kernel looks the name up again. */
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "d"), 0);
	other = f->req.entry.ino;
	/* An exchange removes nothing. */
	assert_int_equal(
		FAKE(f, fs_op_rename, ROOT, "e", ROOT, "d", RENAME_EXCHANGE),
		0);
	assert_int_equal(generation(f, "d", dir), GENERATION_FIRST);
	assert_int_equal(generation(f, "e", other), GENERATION_FIRST);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "e"), 0);
	assert_int_equal(generation(f, "d", dir), GENERATION_FIRST);
	/* The kernel last saw no directory under the name. */
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "d", ROOT, "e", 0), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "d"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	assert_int_equal(generation(f, "e", dir), GENERATION_FIRST);
}

/* Another thread has looked the name up since, and the kernel cached that. */
TEST(a_cached_name_overrides_the_last_lookup, FUSE_FAKE_CACHING)
{
	uint64_t dir;

	/* A rename would start an invalidation that races with the lookup. */
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "e", 0755), 0);
	dir = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "d"), 0);
	generation_lookup_end(&f->fs->generations, getpid(), ROOT, "d", dir);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	assert_int_equal(generation(f, "e", dir), GENERATION_FIRST);
}

TEST(reserved_names_are_refused, FUSE_FAKE)
{
	(void)fuse_fake_file(f, "a", "1");
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, ".locks", 0755), EPERM);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, ".status"), EPERM);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "a", ROOT, ".txn", 0),
			 EPERM);
}

TEST(attributes_are_set, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "12345");
	struct stat st = {.st_mode = 0600, .st_size = 2, .st_uid = 7};

	assert_int_equal(
		FAKE(f, fs_op_setattr, ino, &st, FUSE_SET_ATTR_MODE, NULL), 0);
	assert_int_equal(f->req.attr.st_mode, S_IFREG | 0600);
	assert_int_equal(FAKE(f, fs_op_setattr, ino, &st,
			      FUSE_SET_ATTR_SIZE | FUSE_SET_ATTR_UID, NULL),
			 0);
	assert_int_equal(f->req.attr.st_size, 2);
	assert_int_equal(f->req.attr.st_uid, 7);
	st.st_size = 2 << 20;
	assert_int_equal(
		FAKE(f, fs_op_setattr, ino, &st, FUSE_SET_ATTR_SIZE, NULL),
		EFBIG);
}

TEST(out_of_range_times_are_clamped, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "1");
	struct stat st = {
		.st_atim = {.tv_sec = INT64_MAX, .tv_nsec = 999999999},
		.st_mtim = {.tv_sec = INT64_MIN, .tv_nsec = 1},
	};

	assert_int_equal(FAKE(f, fs_op_setattr, ino, &st,
			      FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME, NULL),
			 0);
	assert_int_equal(f->req.attr.st_atim.tv_sec, INT64_MAX / 1000000000);
	assert_true(f->req.attr.st_mtim.tv_sec < -9000000000);
	st.st_atim = (struct timespec){.tv_sec = -2, .tv_nsec = 3};
	st.st_mtim = (struct timespec){.tv_sec = 9223372000, .tv_nsec = 7};
	assert_int_equal(FAKE(f, fs_op_setattr, ino, &st,
			      FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME, NULL),
			 0);
	assert_int_equal(f->req.attr.st_atim.tv_sec, -2);
	assert_int_equal(f->req.attr.st_atim.tv_nsec, 3);
	assert_int_equal(f->req.attr.st_mtim.tv_sec, 9223372000);
	assert_int_equal(f->req.attr.st_mtim.tv_nsec, 7);
}

TEST(symlinks_are_created_and_read, FUSE_FAKE)
{
	char target[COMMAND_TARGET_MAX + 2];
	uint64_t ino;

	assert_int_equal(FAKE(f, fs_op_symlink, "../a b", ROOT, "s"), 0);
	ino = f->req.entry.ino;
	assert_int_equal(f->req.entry.attr.st_mode, S_IFLNK | 0777);
	assert_int_equal(f->req.entry.attr.st_size, 6);
	assert_int_equal(FAKE(f, fs_op_readlink, ino), 0);
	assert_int_equal(f->req.len, 6);
	assert_memory_equal(f->req.bytes, "../a b", 6);
	assert_int_equal(FAKE(f, fs_op_readlink, ROOT), EINVAL);
	assert_int_equal(FAKE(f, fs_op_readlink, 12345), ESTALE);
	assert_int_equal(FAKE(f, fs_op_symlink, "x", ROOT, "s"), EEXIST);
	assert_int_equal(FAKE(f, fs_op_symlink, "", ROOT, "t"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_symlink, "x", ROOT, ".status"), EPERM);
	memset(target, 't', sizeof(target));
	target[COMMAND_TARGET_MAX + 1] = '\0';
	assert_int_equal(FAKE(f, fs_op_symlink, target, ROOT, "t"),
			 ENAMETOOLONG);
	target[COMMAND_TARGET_MAX] = '\0';
	assert_int_equal(FAKE(f, fs_op_symlink, target, ROOT, "t"), 0);
	assert_int_equal(FAKE(f, fs_op_readlink, f->req.entry.ino), 0);
	assert_int_equal(f->req.len, COMMAND_TARGET_MAX);
}

TEST(hard_links_share_an_inode, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "a", "1");

	assert_int_equal(FAKE(f, fs_op_link, ino, ROOT, "b"), 0);
	assert_int_equal(f->req.entry.ino, ino);
	assert_int_equal(f->req.entry.attr.st_nlink, 2);
	assert_int_equal(FAKE(f, fs_op_link, ino, ROOT, "b"), EEXIST);
	assert_int_equal(FAKE(f, fs_op_link, ROOT, ROOT, "c"), EPERM);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".status"), 0);
	assert_int_equal(FAKE(f, fs_op_link, f->req.entry.ino, ROOT, "c"),
			 EXDEV);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "a"), 0);
	fuse_fake_assert_reads(f, ino, "1");
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "b"), 0);
	assert_int_equal(FAKE(f, fs_op_link, ino, ROOT, "c"), ESTALE);
}

/* The kernel got the inode number from a name that may have been reused. */
TEST(a_deleted_inode_returns_estale, FUSE_FAKE)
{
	struct handle *handle = handle_open(&f->fs->files, 99, getpid());
	struct fuse_file_info fi = {.fh = handle->id};
	struct stat st = {.st_size = 2};

	assert_int_equal(
		FAKE(f, fs_op_setattr, 99, &st, FUSE_SET_ATTR_SIZE, NULL),
		ESTALE);
	assert_int_equal(
		FAKE(f, fs_op_setattr, 99, &st, FUSE_SET_ATTR_SIZE, &fi),
		ESTALE);
	assert_int_equal(FAKE(f, fs_op_fallocate, 99, 0, 0, 2, &fi), ESTALE);
	release_handle(f->fs, handle);
}

TEST(a_removed_parent_returns_estale, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY};
	uint64_t ino = fuse_fake_file(f, "a", "1");
	uint64_t dir;

	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	dir = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_lookup, dir, "x"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_unlink, dir, "x"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_rmdir, ROOT, "d"), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, dir, "x"), ESTALE);
	assert_int_equal(FAKE(f, fs_op_unlink, dir, "x"), ESTALE);
	assert_int_equal(FAKE(f, fs_op_rmdir, dir, "x"), ESTALE);
	assert_int_equal(FAKE(f, fs_op_mkdir, dir, "x", 0755), ESTALE);
	assert_int_equal(FAKE(f, fs_op_mknod, dir, "x", S_IFIFO, 0), ESTALE);
	assert_int_equal(FAKE(f, fs_op_symlink, "t", dir, "x"), ESTALE);
	assert_int_equal(FAKE(f, fs_op_link, ino, dir, "x"), ESTALE);
	assert_int_equal(FAKE(f, fs_op_rename, dir, "x", ROOT, "b", 0), ESTALE);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "a", dir, "x", 0), ESTALE);
	assert_int_equal(FAKE(f, fs_op_create, dir, "x", 0644, &fi), ESTALE);
	fi.flags |= O_EXCL;
	assert_int_equal(FAKE(f, fs_op_create, dir, "x", 0644, &fi), ESTALE);
}

/* Other nodes do not know the inode until its create is committed. */
TEST(link_commits_a_deferred_create, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY | O_TRUNC};
	uint64_t ino;

	assert_int_equal(FAKE(f, fs_op_create, ROOT, "a", 0644, &fi), 0);
	ino = f->req.entry.ino;
	fi = f->req.fi;
	fi.flags = O_WRONLY;
	assert_int_equal(FAKE(f, fs_op_link, ino, ROOT, "b"), 0);
	assert_int_equal(f->req.entry.attr.st_nlink, 2);
	assert_int_equal(FAKE(f, fs_op_write, ino, "x", 1, 0, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "b"), 0);
	assert_int_equal(f->req.entry.ino, ino);
	fuse_fake_assert_reads(f, ino, "x");
	/* A deferred create also reserves its name against a link. */
	fi.flags = O_CREAT | O_WRONLY | O_TRUNC;
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "c", 0644, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_link, ino, ROOT, "c"), EEXIST);
	assert_int_equal(FAKE(f, fs_op_release, f->req.entry.ino, &fi), 0);
}

TEST(mknod_creates_files_fifos_and_sockets, FUSE_FAKE)
{
	static const mode_t types[] = {S_IFREG, S_IFIFO, S_IFSOCK};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(types); i++) {
		assert_int_equal(
			FAKE(f, fs_op_mknod, ROOT, "n", types[i] | 0640, 0), 0);
		assert_int_equal(f->req.entry.attr.st_mode, types[i] | 0640);
		assert_int_equal(
			FAKE(f, fs_op_mknod, ROOT, "n", types[i] | 0640, 0),
			EEXIST);
		assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "n"), 0);
	}
	assert_int_equal(FAKE(f, fs_op_mknod, ROOT, "n", S_IFCHR | 0644, 0),
			 EOPNOTSUPP);
	assert_int_equal(FAKE(f, fs_op_mknod, ROOT, "n", S_IFBLK | 0644, 0),
			 EOPNOTSUPP);
}

/* ESTALE makes the kernel look the name up again and find the symlink. */
TEST(create_over_a_new_symlink_returns_estale, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_RDONLY};

	assert_int_equal(FAKE(f, fs_op_symlink, "k", ROOT, "s"), 0);
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "s", 0644, &fi), ESTALE);
	fi.flags = O_CREAT | O_EXCL | O_WRONLY;
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "s", 0644, &fi), EEXIST);
	fi.flags = O_CREAT | O_WRONLY | O_TRUNC;
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "s", 0644, &fi), 0);
	fi = f->req.fi;
	fi.flags = O_WRONLY;
	assert_int_equal(FAKE(f, fs_op_write, f->req.entry.ino, "x", 1, 0, &fi),
			 EEXIST);
	assert_int_equal(FAKE(f, fs_op_release, f->req.entry.ino, &fi), 0);
}
