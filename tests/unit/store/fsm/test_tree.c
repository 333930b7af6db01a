/*
 * Tests the commands that create, remove and modify files and directories.
 */
#include <sys/stat.h>

#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, NOWHERE = 999 };

static int set_up(void **state)
{
	*state = fixture_new();
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static struct command named(enum command_type type, uint64_t parent,
			    const char *name)
{
	return (struct command){.type = type,
				.parent = parent,
				.name = name,
				.name_len = (uint16_t)strlen(name)};
}

/* ---- CREATE --------------------------------------------------------- */

TEST(a_new_file_gets_the_given_attributes, FIXTURE)
{
	struct command cmd = named(COMMAND_CREATE, ROOT, "k");
	struct inode inode;
	struct inode root;

	cmd.mode = S_IFDIR | 04751; /* The type bits are ignored. */
	cmd.uid = 10;
	cmd.gid = 20;
	cmd.data = (const uint8_t *)"v\n";
	cmd.data_len = 2;
	assert_int_equal(fixture_run(f, cmd), 0);
	inode = fixture_getattr(f, fixture_lookup(f, ROOT, "k"));
	assert_memory_equal(&inode, &f->results[0].inode, sizeof(inode));
	assert_int_equal(inode.mode, S_IFREG | 04751);
	assert_int_equal(inode.uid, 10);
	assert_int_equal(inode.gid, 20);
	assert_int_equal(inode.nlink, 1);
	assert_int_equal(inode.size, 2);
	assert_int_equal(inode.parent, 0);
	assert_int_equal(inode.change, f->index);
	assert_int_equal(inode.atime_ns, f->time_ns);
	assert_int_equal(inode.mtime_ns, f->time_ns);
	assert_int_equal(inode.ctime_ns, f->time_ns);
	fixture_assert_contents(f, inode.ino, "v\n", 2);
	root = fixture_getattr(f, ROOT);
	assert_int_equal(root.mtime_ns, f->time_ns);
	assert_int_equal(root.ctime_ns, f->time_ns);
	assert_int_equal(root.nlink, 2);
}

TEST(create_over_a_file_replaces_its_contents, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "old value");
	struct command cmd = named(COMMAND_CREATE, ROOT, "k");
	struct inode before = fixture_getattr(f, ino);
	struct inode root = fixture_getattr(f, ROOT);

	cmd.mode = 0777;
	cmd.data = (const uint8_t *)"new";
	cmd.data_len = 3;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.ino, ino);
	assert_int_equal(f->results[0].inode.mode, before.mode);
	assert_int_equal(f->results[0].inode.uid, before.uid);
	assert_int_equal(f->results[0].inode.mtime_ns, f->time_ns);
	assert_int_equal(f->results[0].inode.atime_ns, before.atime_ns);
	fixture_assert_contents(f, ino, "new", 3);
	/* The directory did not change. */
	assert_int_equal(fixture_getattr(f, ROOT).mtime_ns, root.mtime_ns);
}

/* The sender's kernel saw no file, so it checked no permissions. */
TEST(create_over_a_file_needs_write_permission, FIXTURE)
{
	static const struct {
		uint32_t mode;
		uint32_t uid;
		uint32_t gid;
		int code;
	} cases[] = {
		{0000, 0, 0, 0},
		{0200, 5, 0, 0},
		{0577, 5, 7, -EACCES},
		{0020, 6, 7, 0},
		{0757, 6, 7, -EACCES},
		{0022, 6, 8, 0},
		{0775, 6, 8, -EACCES},
		{0002, 6, 8, -EACCES}, /* The user may also be in group 7. */
	};
	struct command cmd = named(COMMAND_CREATE, ROOT, "k");
	struct command set = {.type = COMMAND_SETATTR,
			      .set = COMMAND_SET_MODE | COMMAND_SET_UID |
				     COMMAND_SET_GID,
			      .uid = 5,
			      .gid = 7};
	size_t i;

	set.ino = fixture_create(f, ROOT, "k", "old");
	cmd.data = (const uint8_t *)"new";
	cmd.data_len = 3;
	for (i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		set.mode = cases[i].mode;
		assert_int_equal(fixture_run(f, set), 0);
		cmd.uid = cases[i].uid;
		cmd.gid = cases[i].gid;
		assert_int_equal(fixture_run(f, cmd), cases[i].code);
	}
	cmd.uid = 0;
	cmd.data_len = 0;
	assert_int_equal(fixture_run(f, cmd), 0);
	cmd.uid = 6;
	cmd.data_len = 3;
	assert_int_equal(fixture_run(f, cmd), -EACCES);
	fixture_assert_contents(f, set.ino, "", 0);
}

TEST(exclusive_create_refuses_any_name_that_exists, FIXTURE)
{
	struct command cmd = named(COMMAND_CREATE, ROOT, "k");
	uint64_t ino;

	cmd.flags = COMMAND_EXCLUSIVE;
	assert_int_equal(fixture_run(f, cmd), 0);
	ino = f->results[0].inode.ino;
	cmd.data = (const uint8_t *)"x";
	cmd.data_len = 1;
	assert_int_equal(fixture_run(f, cmd), -EEXIST);
	assert_int_equal(f->results[0].inode.ino, ino); /* The existing file. */
	fixture_assert_contents(f, ino, "", 0);
	(void)fixture_mkdir(f, ROOT, "d");
	cmd.name = "d";
	assert_int_equal(fixture_run(f, cmd), -EEXIST);
	cmd.flags = 0;
	assert_int_equal(fixture_run(f, cmd), -EISDIR);
}

TEST(names_need_a_directory, FIXTURE)
{
	static const enum command_type types[] = {
		COMMAND_CREATE, COMMAND_MKDIR, COMMAND_UNLINK, COMMAND_RMDIR};
	uint64_t file = fixture_create(f, ROOT, "k", "");
	size_t i;

	for (i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
		assert_int_equal(fixture_run(f, named(types[i], file, "x")),
				 -ENOTDIR);
		assert_int_equal(fixture_run(f, named(types[i], NOWHERE, "x")),
				 -ENOENT);
	}
}

TEST(a_create_above_the_size_limit_creates_nothing, FIXTURE)
{
	struct command cmd = named(COMMAND_CREATE, ROOT, "k");

	f->limits.value_max = 2;
	cmd.data = (const uint8_t *)"abc";
	cmd.data_len = 3;
	assert_int_equal(fixture_run(f, cmd), -EFBIG);
	assert_int_equal(fixture_lookup(f, ROOT, "k"), 0);
}

TEST(inode_numbers_are_never_reused, FIXTURE)
{
	uint64_t a = fixture_create(f, ROOT, "a", "");
	uint64_t d;
	uint64_t b;

	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	d = fixture_mkdir(f, ROOT, "d");
	assert_int_equal(fixture_rmdir(f, ROOT, "d"), 0);
	b = fixture_create(f, ROOT, "a", "");
	assert_true(a < d && d < b);
}

/* ---- Directories ---------------------------------------------------- */

TEST(directories_count_their_subdirectories, FIXTURE)
{
	uint64_t d = fixture_mkdir(f, ROOT, "d");
	uint64_t sub = fixture_mkdir(f, d, "sub");
	struct inode inode = fixture_getattr(f, d);

	assert_int_equal(inode.mode, S_IFDIR | 0755);
	assert_int_equal(inode.nlink, 3);
	assert_int_equal(inode.parent, ROOT);
	assert_int_equal(fixture_getattr(f, sub).parent, d);
	assert_int_equal(fixture_getattr(f, sub).nlink, 2);
	assert_int_equal(fixture_getattr(f, ROOT).nlink, 3);
	(void)fixture_create(f, d, "k", "");
	assert_int_equal(fixture_getattr(f, d).nlink, 3);
	assert_int_equal(fixture_rmdir(f, d, "sub"), 0);
	assert_int_equal(fixture_getattr(f, d).nlink, 2);
	assert_int_equal(fixture_getattr(f, d).mtime_ns, f->time_ns);
}

TEST(only_an_empty_directory_is_removed, FIXTURE)
{
	uint64_t d = fixture_mkdir(f, ROOT, "d");
	struct inode gone;

	(void)fixture_create(f, d, "k", "");
	(void)fixture_create(f, ROOT, "file", "");
	assert_int_equal(fixture_rmdir(f, ROOT, "d"), -ENOTEMPTY);
	assert_int_equal(fixture_unlink(f, ROOT, "d"), -EISDIR);
	assert_int_equal(fixture_rmdir(f, ROOT, "file"), -ENOTDIR);
	assert_int_equal(fixture_rmdir(f, ROOT, "none"), -ENOENT);
	assert_int_equal(fixture_unlink(f, ROOT, "none"), -ENOENT);
	assert_int_equal(fixture_unlink(f, d, "k"), 0);
	assert_int_equal(fixture_rmdir(f, ROOT, "d"), 0);
	assert_int_equal(f->results[0].inode.ino, d);
	assert_int_equal(store_getattr(f->store, NULL, d, &gone), -ENOENT);
	assert_int_equal(fixture_run(f, named(COMMAND_CREATE, d, "k")),
			 -ENOENT);
	assert_int_equal(fixture_run(f, named(COMMAND_MKDIR, ROOT, "file")),
			 -EEXIST);
}

TEST(a_setgid_directory_passes_its_group_on, FIXTURE)
{
	struct command cmd = named(COMMAND_MKDIR, ROOT, "d");
	uint64_t d;

	cmd.mode = 02775;
	cmd.gid = 50;
	assert_int_equal(fixture_run(f, cmd), 0);
	d = f->results[0].inode.ino;
	cmd = named(COMMAND_MKDIR, d, "sub");
	cmd.mode = 0755;
	cmd.gid = 60;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFDIR | 02755);
	assert_int_equal(f->results[0].inode.gid, 50);
	cmd = named(COMMAND_CREATE, d, "k");
	cmd.mode = 0644;
	cmd.gid = 60;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 0644);
	assert_int_equal(f->results[0].inode.gid, 50);
}

/* ---- WRITE ---------------------------------------------------------- */

TEST(a_write_returns_its_offset, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");

	assert_int_equal(fixture_write(f, ino, 77, "de", 2, COMMAND_APPEND), 0);
	assert_int_equal(f->results[0].value, 3);
	assert_int_equal(fixture_write(f, ino, 1, "X", 1, 0), 0);
	assert_int_equal(f->results[0].value, 1);
	fixture_assert_contents(f, ino, "aXcde", 5);
	assert_int_equal(f->results[0].inode.mtime_ns, f->time_ns);
	assert_int_equal(f->results[0].inode.change, f->index);
}

TEST(a_write_of_nothing_changes_nothing, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct inode before = fixture_getattr(f, ino);
	struct inode after;

	assert_int_equal(fixture_write(f, ino, 1000, "", 0, 0), 0);
	assert_int_equal(fixture_write(f, ino, 0, "", 0, COMMAND_APPEND), 0);
	after = fixture_getattr(f, ino);
	assert_memory_equal(&before, &after, sizeof(before));
	/* Replacing with nothing empties the file. */
	assert_int_equal(fixture_write(f, ino, 0, "", 0, COMMAND_REPLACE), 0);
	fixture_assert_contents(f, ino, "", 0);
}

TEST(only_files_are_written_to, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");

	assert_int_equal(fixture_write(f, ROOT, 0, "x", 1, 0), -EISDIR);
	assert_int_equal(fixture_write(f, NOWHERE, 0, "x", 1, 0), -ENOENT);
	assert_int_equal(fixture_write(f, ino, 0, "x", 1,
				       COMMAND_APPEND | COMMAND_REPLACE),
			 -EINVAL);
	assert_int_equal(fixture_write(f, ino, 0, "x", 1,
				       COMMAND_NO_EXTEND | COMMAND_REPLACE),
			 -EINVAL);
	assert_int_equal(fixture_resize(f, ROOT, 0), -EISDIR);
	assert_int_equal(fixture_resize(f, NOWHERE, 0), -ENOENT);
}

/* ---- Set-user-id ---------------------------------------------------- */

static uint64_t create_mode(struct store_fixture *f, const char *name,
			    uint32_t mode)
{
	struct command cmd = named(COMMAND_CREATE, ROOT, name);

	cmd.mode = mode;
	assert_int_equal(fixture_run(f, cmd), 0);
	return f->results[0].inode.ino;
}

TEST(an_unprivileged_write_clears_set_user_id, FIXTURE)
{
	uint64_t ino = create_mode(f, "k", 06755);

	assert_int_equal(fixture_write(f, ino, 0, "x", 1, 0), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 06755);
	assert_int_equal(fixture_write(f, ino, 0, "x", 1, COMMAND_KILL_SUID),
			 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 0755);
	/* S_ISGID is kept without group execute permission. */
	ino = create_mode(f, "l", 06745);
	assert_int_equal(fixture_write(f, ino, 0, "x", 1, COMMAND_KILL_SUID),
			 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 02745);
}

TEST(other_changes_clear_set_user_id_as_linux_does, FIXTURE)
{
	struct command cmd = {.type = COMMAND_SETATTR,
			      .ino = create_mode(f, "k", 06755),
			      .set = COMMAND_SET_UID,
			      .uid = 5};

	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 0755);
	assert_int_equal(f->results[0].inode.uid, 5);

	cmd.ino = create_mode(f, "l", 06755);
	cmd.set = COMMAND_SET_SIZE;
	assert_int_equal(fixture_run(f, cmd), 0);
	/*
	 * Linux sends the new mode itself when a truncate must clear the bits.
	 */
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 06755);

	/* An explicit mode wins. */
	cmd.set = COMMAND_SET_GID | COMMAND_SET_MODE;
	cmd.mode = 06711;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 06711);

	/* A directory keeps its set-group-ID bit. */
	cmd.ino = fixture_mkdir(f, ROOT, "d");
	cmd.set = COMMAND_SET_MODE;
	cmd.mode = 02755;
	assert_int_equal(fixture_run(f, cmd), 0);
	cmd.set = COMMAND_SET_GID;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFDIR | 02755);

	cmd = named(COMMAND_CREATE, ROOT, "m");
	(void)create_mode(f, "m", 06755);
	cmd.flags = COMMAND_KILL_SUID;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 0755);

	/* A new file loses the bits only if the CREATE carries data. */
	cmd = named(COMMAND_CREATE, ROOT, "n");
	cmd.mode = 06755;
	cmd.flags = COMMAND_KILL_SUID;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 06755);
	cmd.name = "o";
	cmd.data = (const uint8_t *)"x";
	cmd.data_len = 1;
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].inode.mode, S_IFREG | 0755);
}

/* ---- SETATTR -------------------------------------------------------- */

TEST(setattr_changes_only_the_selected_attributes, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct command cmd = {.type = COMMAND_SETATTR,
			      .ino = ino,
			      .mode = S_IFDIR | 0600,
			      .uid = 1,
			      .gid = 2,
			      .size = 9,
			      .atime_ns = -5,
			      .mtime_ns = 6};
	struct inode want = fixture_getattr(f, ino);

	/* Like chown(-1, -1), an empty `set` still changes the ctime. */
	assert_int_equal(fixture_run(f, cmd), 0);
	want.ctime_ns = f->time_ns;
	want.change = f->index;
	assert_memory_equal(&f->results[0].inode, &want, sizeof(want));

	cmd.set = COMMAND_SET_MODE;
	assert_int_equal(fixture_run(f, cmd), 0);
	want.mode = S_IFREG | 0600;
	want.ctime_ns = f->time_ns;
	want.change = f->index;
	assert_memory_equal(&f->results[0].inode, &want, sizeof(want));

	cmd.set = COMMAND_SET_ATIME | COMMAND_SET_MTIME;
	assert_int_equal(fixture_run(f, cmd), 0);
	want.atime_ns = -5;
	want.mtime_ns = 6;
	want.ctime_ns = f->time_ns;
	want.change = f->index;
	assert_memory_equal(&f->results[0].inode, &want, sizeof(want));

	cmd.set = COMMAND_SET_ATIME_NOW | COMMAND_SET_MTIME_NOW |
		  COMMAND_SET_UID | COMMAND_SET_GID;
	assert_int_equal(fixture_run(f, cmd), 0);
	want.atime_ns = want.mtime_ns = want.ctime_ns = f->time_ns;
	want.uid = 1;
	want.gid = 2;
	want.change = f->index;
	assert_memory_equal(&f->results[0].inode, &want, sizeof(want));

	cmd.set = COMMAND_SET_SIZE;
	assert_int_equal(fixture_run(f, cmd), 0);
	want.mtime_ns = want.ctime_ns = f->time_ns;
	want.size = 9;
	want.change = want.written = f->index;
	assert_memory_equal(&f->results[0].inode, &want, sizeof(want));
	fixture_assert_contents(f, ino, "abc\0\0\0\0\0\0", 9);
}

TEST(a_file_is_emptied_unless_it_was_written_since, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct command cmd = {.type = COMMAND_TRUNCATE,
			      .ino = ino,
			      .target = fixture_getattr(f, ino).written};

	/* Other attributes do not count. */
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SETATTR,
						.ino = ino,
						.set = COMMAND_SET_MTIME}),
		0);
	assert_int_equal(fixture_run(f, cmd), 0);
	fixture_assert_contents(f, ino, "", 0);

	cmd.target = fixture_getattr(f, ino).written;
	assert_int_equal(fixture_write(f, ino, 0, "new", 3, 0), 0);
	assert_int_equal(fixture_run(f, cmd), 0);
	fixture_assert_contents(f, ino, "new", 3);
	cmd.ino = ROOT;
	assert_int_equal(fixture_run(f, cmd), -EISDIR);
}

TEST(truncating_to_the_same_size_updates_the_times, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct inode want = fixture_getattr(f, ino);

	assert_int_equal(fixture_resize(f, ino, 3), 0);
	want.mtime_ns = want.ctime_ns = f->time_ns;
	want.change = want.written = f->index;
	assert_memory_equal(&f->results[0].inode, &want, sizeof(want));
	fixture_assert_contents(f, ino, "abc", 3);
}

TEST(the_grow_flag_never_shrinks_a_file, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct command cmd = {.type = COMMAND_SETATTR,
			      .ino = ino,
			      .flags = COMMAND_GROW,
			      .set = COMMAND_SET_SIZE,
			      .size = 2};

	assert_int_equal(fixture_run(f, cmd), 0);
	fixture_assert_contents(f, ino, "abc", 3);
	cmd.size = 5;
	assert_int_equal(fixture_run(f, cmd), 0);
	fixture_assert_contents(f, ino, "abc\0\0", 5);
}

TEST(a_non_owner_may_change_only_what_a_write_would, FIXTURE)
{
	static const struct {
		uint32_t uid;
		uint32_t set;
		uint32_t mode;
		int code;
	} steps[] = {
		{5, COMMAND_SET_MODE, 04755, 0},
		{6, COMMAND_SET_MODE, 04757, -EPERM},
		{6, COMMAND_SET_MODE, 06755, -EPERM},
		{6, COMMAND_SET_UID, 0, -EPERM},
		{6, COMMAND_SET_GID, 0, -EPERM},
		{6, COMMAND_SET_MTIME, 0, -EPERM},
		{6, COMMAND_SET_SIZE | COMMAND_SET_MTIME_NOW, 0, 0},
		{6, COMMAND_SET_MODE, 0755, 0},
		{6, COMMAND_SET_MODE, 04755, -EPERM},
	};
	struct command cmd = {.type = COMMAND_SETATTR,
			      .ino = fixture_create(f, ROOT, "k", "abc"),
			      .set = COMMAND_SET_UID,
			      .uid = 5};

	assert_int_equal(fixture_run(f, cmd), 0);
	cmd.flags = COMMAND_BY_USER;
	for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
		cmd.uid = steps[i].uid;
		cmd.set = steps[i].set;
		cmd.mode = steps[i].mode;
		assert_int_equal(fixture_run(f, cmd), steps[i].code);
	}
	assert_int_equal(fixture_getattr(f, cmd.ino).mode, S_IFREG | 0755);
	assert_int_equal(fixture_getattr(f, cmd.ino).uid, 5);
}

/* ---- Limits --------------------------------------------------------- */

TEST(files_grow_up_to_the_quota, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "a", "123456");
	struct command create = named(COMMAND_CREATE, ROOT, "b");
	struct command over = named(COMMAND_CREATE, ROOT, "a");
	struct command link = named(COMMAND_SYMLINK, ROOT, "l");

	f->limits.bytes_max = 10;
	create.data = over.data = link.data = (const uint8_t *)"12345678901";
	create.data_len = link.data_len = 5;
	assert_int_equal(fixture_run(f, create), -ENOSPC);
	assert_int_equal(fixture_lookup(f, ROOT, "b"), 0);
	assert_int_equal(fixture_run(f, link), -ENOSPC);
	assert_int_equal(fixture_write(f, ino, 0, "1234", 4, COMMAND_APPEND),
			 0);
	assert_int_equal(fixture_write(f, ino, 0, "1", 1, COMMAND_APPEND),
			 -ENOSPC);
	assert_int_equal(fixture_write(f, ino, 9, "12", 2, 0), -ENOSPC);
	assert_int_equal(fixture_write(f, ino, 8, "xy", 2, 0), 0);
	assert_int_equal(fixture_resize(f, ino, 11), -ENOSPC);
	over.data_len = 11;
	assert_int_equal(fixture_run(f, over), -ENOSPC);
	fixture_assert_contents(f, ino, "12345612xy", 10);
	over.data_len = 10;
	assert_int_equal(fixture_run(f, over), 0);
	assert_int_equal(
		fixture_write(f, ino, 0, "12345678901", 11, COMMAND_REPLACE),
		-ENOSPC);
	/* Empty files and directories still fit. */
	create.data_len = 0;
	assert_int_equal(fixture_run(f, create), 0);
	(void)fixture_mkdir(f, ROOT, "d");
}

/* The quota may have been lowered after the files were written. */
TEST(files_above_the_quota_can_shrink, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "a", "1234567890");

	(void)fixture_create(f, ROOT, "b", "12345");
	f->limits.bytes_max = 8;
	f->limits.value_max = 2;
	f->limits.inodes_max = 1;
	assert_int_equal(fixture_resize(f, ino, 10), 0);
	assert_int_equal(fixture_resize(f, ino, 9), 0);
	assert_int_equal(fixture_resize(f, ino, 10), -EFBIG);
	f->limits.value_max = 0;
	assert_int_equal(fixture_resize(f, ino, 10), -ENOSPC);
	assert_int_equal(fixture_write(f, ino, 0, "x", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, 0, "1234", 4, COMMAND_REPLACE),
			 0);
	assert_int_equal(fixture_rename(f, ROOT, "b", ROOT, "c", 0), 0);
	assert_int_equal(fixture_link(f, ino, ROOT, "a2"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "a2"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "c"), 0);
	/* Orphans do not count. */
	assert_int_equal(fixture_resize(f, ino, 8), 0);
	assert_int_equal(fixture_resize(f, ino, 9), -ENOSPC);
}

TEST(inodes_have_a_limit, FIXTURE)
{
	static const enum command_type types[] = {
		COMMAND_CREATE, COMMAND_MKDIR, COMMAND_MKNOD, COMMAND_SYMLINK};
	uint64_t ino = fixture_create(f, ROOT, "a", "");
	struct command cmd;
	size_t i;

	f->limits.inodes_max = 3; /* The root, "a" and one more. */
	for (i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
		cmd = named(types[i], ROOT, "b");
		cmd.mode = S_IFIFO;
		cmd.data = (const uint8_t *)"t";
		cmd.data_len = 1;
		(void)fixture_mkdir(f, ROOT, "last");
		assert_int_equal(fixture_run(f, cmd), -ENOSPC);
		/* EEXIST takes precedence over ENOSPC. */
		cmd.name = "last";
		cmd.name_len = 4;
		cmd.flags = COMMAND_EXCLUSIVE;
		assert_int_equal(fixture_run(f, cmd), -EEXIST);
		assert_int_equal(fixture_rmdir(f, ROOT, "last"), 0);
	}
	(void)fixture_mkdir(f, ROOT, "last");
	assert_int_equal(fixture_link(f, ino, ROOT, "a2"), 0);
	cmd = named(COMMAND_CREATE, ROOT, "a");
	assert_int_equal(fixture_run(f, cmd), 0);
}

TEST(usage_counts_bytes_and_inodes, FIXTURE)
{
	struct store_usage usage;
	uint64_t ino;

	ino = fixture_create(f, ROOT, "k", "abc");
	(void)fixture_mkdir(f, ROOT, "d");
	assert_int_equal(fixture_write(f, ino, 0, "de", 2, COMMAND_APPEND), 0);
	store_usage(f->store, &usage);
	assert_int_equal(usage.bytes, 5);
	assert_int_equal(usage.inodes, 3);
	fixture_close(f);
	fixture_open(f);
	assert_int_equal(fixture_resize(f, ino, 1), 0);
	assert_int_equal(fixture_rmdir(f, ROOT, "d"), 0);
	store_usage(f->store, &usage);
	assert_int_equal(usage.bytes, 1);
	assert_int_equal(usage.inodes, 2);
}
