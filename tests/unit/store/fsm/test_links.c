/*
 * Tests the SYMLINK, LINK and MKNOD commands.
 */
#include <endian.h>
#include <sys/stat.h>

#include "store/base/check.h"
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

static struct command symlink_command(uint64_t parent, const char *name,
				      const char *target)
{
	struct command cmd = named(COMMAND_SYMLINK, parent, name);

	cmd.data = (const uint8_t *)target;
	cmd.data_len = (uint32_t)strlen(target);
	return cmd;
}

static struct command mknod_command(uint64_t parent, const char *name,
				    uint32_t mode)
{
	struct command cmd = named(COMMAND_MKNOD, parent, name);

	cmd.mode = mode;
	return cmd;
}

static void assert_target(struct store_fixture *f, uint64_t ino,
			  const char *target)
{
	char found[COMMAND_TARGET_MAX + 1];

	assert_int_equal(store_readlink(f->store, NULL, ino, found), 0);
	assert_string_equal(found, target);
	assert_int_equal(fixture_getattr(f, ino).size, strlen(target));
}

static uint64_t bytes_used(struct store_fixture *f)
{
	struct store_usage usage;

	store_usage(f->store, &usage);
	return usage.bytes;
}

/* ---- SYMLINK -------------------------------------------------------- */

TEST(a_symbolic_link_gets_the_given_attributes, FIXTURE)
{
	struct command cmd = symlink_command(ROOT, "l", "../some where/else");
	struct inode inode;

	cmd.uid = 10;
	cmd.gid = 20;
	cmd.mode = 04000; /* Ignored: the mode is always 0777. */
	assert_int_equal(fixture_run(f, cmd), 0);
	inode = fixture_getattr(f, fixture_lookup(f, ROOT, "l"));
	assert_memory_equal(&inode, &f->results[0].inode, sizeof(inode));
	assert_int_equal(inode.mode, S_IFLNK | 0777);
	assert_int_equal(inode.uid, 10);
	assert_int_equal(inode.gid, 20);
	assert_int_equal(inode.nlink, 1);
	assert_int_equal(inode.mtime_ns, f->time_ns);
	assert_target(f, inode.ino, "../some where/else");
	assert_int_equal(fixture_getattr(f, ROOT).mtime_ns, f->time_ns);
	assert_int_equal(fixture_getattr(f, ROOT).nlink, 2);
	assert_int_equal(bytes_used(f), 18);
}

TEST(the_longest_target_survives, FIXTURE)
{
	char target[COMMAND_TARGET_MAX + 1];
	uint64_t ino;

	memset(target, 't', COMMAND_TARGET_MAX);
	target[COMMAND_TARGET_MAX] = '\0';
	ino = fixture_symlink(f, ROOT, "l", target);
	/* The target survives changes to the inode. */
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SETATTR,
						.ino = ino,
						.set = COMMAND_SET_UID,
						.uid = 4}),
		0);
	assert_int_equal(fixture_link(f, ino, ROOT, "l2"), 0);
	fixture_close(f);
	fixture_open(f);
	assert_target(f, ino, target);
	assert_int_equal(fixture_getattr(f, ino).uid, 4);
	assert_int_equal(fixture_getattr(f, ino).nlink, 2);
}

TEST(a_symbolic_link_is_neither_file_nor_directory, FIXTURE)
{
	uint64_t file = fixture_create(f, ROOT, "k", "v");
	uint64_t link = fixture_symlink(f, ROOT, "l", "k");
	struct command over = named(COMMAND_CREATE, ROOT, "l");
	char target[COMMAND_TARGET_MAX + 1];
	char buf[8];

	assert_int_equal(fixture_run(f, over), -EEXIST);
	assert_int_equal(fixture_write(f, link, 0, "x", 1, 0), -EINVAL);
	assert_int_equal(fixture_resize(f, link, 0), -EINVAL);
	assert_int_equal(fixture_rmdir(f, ROOT, "l"), -ENOTDIR);
	assert_int_equal(fixture_run(f, named(COMMAND_MKDIR, link, "d")),
			 -ENOTDIR);
	assert_int_equal(store_read(f->store, NULL, link, 0, buf, 8, NULL),
			 -EINVAL);
	assert_int_equal(store_readlink(f->store, NULL, file, target), -EINVAL);
	assert_int_equal(store_readlink(f->store, NULL, ROOT, target), -EINVAL);
	assert_int_equal(store_readlink(f->store, NULL, NOWHERE, target),
			 -ENOENT);
	assert_target(f, link, "k");
}

/* A caller that has looked it up can still follow it. */
TEST(a_symbolic_link_outlives_its_last_name, FIXTURE)
{
	uint64_t link = fixture_symlink(f, ROOT, "l", "here");
	struct inode gone;

	assert_int_equal(fixture_link(f, link, ROOT, "l2"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "l"), 0);
	assert_int_equal(f->results[0].inode.nlink, 1);
	assert_target(f, link, "here");
	assert_int_equal(fixture_unlink(f, ROOT, "l2"), 0);
	assert_int_equal(f->results[0].inode.nlink, 0);
	assert_target(f, link, "here");
	assert_int_equal(bytes_used(f), 0);
	fixture_sweep(f);
	assert_int_equal(store_getattr(f->store, NULL, link, &gone), -ENOENT);
}

/* ---- LINK ----------------------------------------------------------- */

TEST(hard_links_share_one_inode, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "a", "one");
	uint64_t d = fixture_mkdir(f, ROOT, "d");
	struct inode before = fixture_getattr(f, ino);
	struct inode inode;

	assert_int_equal(fixture_link(f, ino, d, "b"), 0);
	inode = fixture_getattr(f, ino);
	assert_memory_equal(&inode, &f->results[0].inode, sizeof(inode));
	assert_int_equal(inode.nlink, 2);
	assert_int_equal(inode.ctime_ns, f->time_ns);
	assert_int_equal(inode.mtime_ns, before.mtime_ns);
	assert_int_equal(inode.atime_ns, before.atime_ns);
	assert_int_equal(fixture_getattr(f, d).mtime_ns, f->time_ns);
	assert_int_equal(fixture_getattr(f, d).ctime_ns, f->time_ns);
	assert_int_equal(fixture_lookup(f, d, "b"), ino);
	assert_int_equal(fixture_write(f, ino, 0, "two", 3, COMMAND_APPEND), 0);
	assert_int_equal(fixture_rmdir(f, ROOT, "d"), -ENOTEMPTY);

	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	assert_int_equal(f->results[0].inode.nlink, 1);
	assert_int_equal(f->results[0].inode.ctime_ns, f->time_ns);
	fixture_assert_contents(f, ino, "onetwo", 6);
	assert_int_equal(fixture_unlink(f, d, "b"), 0);
	assert_int_equal(f->results[0].inode.nlink, 0);
}

TEST(link_refuses_invalid_targets_and_orphans, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "a", "one");
	uint64_t d = fixture_mkdir(f, ROOT, "d");

	assert_int_equal(fixture_link(f, ino, ROOT, "a"), -EEXIST);
	assert_int_equal(fixture_link(f, ino, ROOT, "d"), -EEXIST);
	assert_int_equal(fixture_link(f, d, ROOT, "d2"), -EPERM);
	assert_int_equal(fixture_link(f, ROOT, ROOT, "r"), -EPERM);
	assert_int_equal(fixture_link(f, NOWHERE, ROOT, "b"), -ENOENT);
	assert_int_equal(fixture_link(f, ino, NOWHERE, "b"), -ENOENT);
	assert_int_equal(fixture_link(f, ino, ino, "b"), -ENOTDIR);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	/* An orphan cannot be linked again. */
	assert_int_equal(fixture_link(f, ino, ROOT, "b"), -ENOENT);
	assert_int_equal(fixture_lookup(f, ROOT, "b"), 0);
	assert_int_equal(fixture_getattr(f, ino).nlink, 0);
}

TEST(links_have_a_limit, FIXTURE)
{
	enum { AT_ONCE = 1000 };
	uint64_t ino = fixture_create(f, ROOT, "k", "v");
	struct command *cmds = check_calloc(AT_ONCE, sizeof(cmds[0]));
	char (*names)[16] = check_calloc(AT_ONCE, sizeof(names[0]));
	uint32_t done = 1;
	uint32_t n;
	uint32_t i;

	while (done < STORE_LINKS_MAX) {
		n = STORE_LINKS_MAX - done < AT_ONCE ? STORE_LINKS_MAX - done
						     : AT_ONCE;
		for (i = 0; i < n; i++) {
			(void)snprintf(names[i], sizeof(names[i]), "%u",
				       done + i);
			cmds[i] = named(COMMAND_LINK, ROOT, names[i]);
			cmds[i].ino = ino;
		}
		assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, n)),
				 0);
		assert_int_equal(f->results[n - 1].code, 0);
		done += n;
	}
	assert_int_equal(fixture_getattr(f, ino).nlink, STORE_LINKS_MAX);
	assert_int_equal(fixture_link(f, ino, ROOT, "more"), -EMLINK);
	assert_int_equal(fixture_unlink(f, ROOT, "1"), 0);
	assert_int_equal(fixture_link(f, ino, ROOT, "more"), 0);
	free(names);
	free(cmds);
}

/* ---- MKNOD ---------------------------------------------------------- */

TEST(fifos_and_sockets_have_no_contents, FIXTURE)
{
	static const uint32_t types[] = {S_IFIFO, S_IFSOCK};
	size_t i;

	for (i = 0; i < 2; i++) {
		struct command cmd = mknod_command(ROOT, "n", types[i] | 04640);
		struct inode inode;

		cmd.uid = 3;
		cmd.gid = 4;
		assert_int_equal(fixture_run(f, cmd), 0);
		inode = fixture_getattr(f, fixture_lookup(f, ROOT, "n"));
		assert_memory_equal(&inode, &f->results[0].inode,
				    sizeof(inode));
		assert_int_equal(inode.mode, types[i] | 04640);
		assert_int_equal(inode.uid, 3);
		assert_int_equal(inode.gid, 4);
		assert_int_equal(inode.nlink, 1);
		assert_int_equal(fixture_write(f, inode.ino, 0, "x", 1, 0),
				 -EINVAL);
		assert_int_equal(fixture_run(f, cmd), -EEXIST);
		assert_int_equal(fixture_link(f, inode.ino, ROOT, "n2"), 0);
		assert_int_equal(fixture_unlink(f, ROOT, "n2"), 0);
		assert_int_equal(fixture_unlink(f, ROOT, "n"), 0);
		assert_int_equal(f->results[0].inode.nlink, 0);
	}
}

TEST(mknod_refuses_other_types, FIXTURE)
{
	assert_int_equal(fixture_run(f, mknod_command(ROOT, "n", S_IFCHR)),
			 -EOPNOTSUPP);
	assert_int_equal(fixture_run(f, mknod_command(ROOT, "n", S_IFBLK)),
			 -EOPNOTSUPP);
	assert_int_equal(fixture_run(f, mknod_command(ROOT, "n", S_IFREG)),
			 -EINVAL);
	assert_int_equal(fixture_run(f, mknod_command(ROOT, "n", S_IFDIR)),
			 -EINVAL);
	assert_int_equal(fixture_run(f, mknod_command(ROOT, "n", S_IFLNK)),
			 -EINVAL);
	assert_int_equal(fixture_run(f, mknod_command(ROOT, "n", 0)), -EINVAL);
	assert_int_equal(fixture_lookup(f, ROOT, "n"), 0);
}

/* ---- Common rules --------------------------------------------------- */

TEST(reserved_inode_numbers_are_used, FIXTURE)
{
	struct command link = symlink_command(ROOT, "l", "k");
	struct command fifo = mknod_command(ROOT, "p", S_IFIFO);
	uint64_t first;

	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_INO_RESERVE,
						.count = 8}),
		0);
	first = f->results[0].value;
	link.ino = first + 3;
	fifo.ino = first + 5;
	assert_int_equal(fixture_run(f, link), 0);
	assert_int_equal(f->results[0].inode.ino, first + 3);
	assert_int_equal(fixture_run(f, fifo), 0);
	assert_int_equal(f->results[0].inode.ino, first + 5);
	link.name = "l2"; /* A reused number is replaced. */
	link.name_len = 2;
	assert_int_equal(fixture_run(f, link), 0);
	assert_true(f->results[0].inode.ino >= first + 8);
}

TEST(a_setgid_directory_gives_its_group, FIXTURE)
{
	struct command dir = named(COMMAND_MKDIR, ROOT, "d");
	uint64_t d;

	dir.mode = 02775;
	dir.gid = 77;
	assert_int_equal(fixture_run(f, dir), 0);
	d = f->results[0].inode.ino;
	assert_int_equal(fixture_run(f, symlink_command(d, "l", "k")), 0);
	assert_int_equal(f->results[0].inode.gid, 77);
	assert_int_equal(f->results[0].inode.mode, S_IFLNK | 0777);
	assert_int_equal(fixture_run(f, mknod_command(d, "p", S_IFIFO | 0644)),
			 0);
	assert_int_equal(f->results[0].inode.gid, 77);
	assert_int_equal(f->results[0].inode.mode, S_IFIFO | 0644);
	/* A hard link keeps its group. */
	assert_int_equal(
		fixture_link(f, fixture_create(f, ROOT, "k", ""), d, "k"), 0);
	assert_int_equal(f->results[0].inode.gid, 0);
}

TEST(a_new_name_needs_a_directory_and_must_be_free, FIXTURE)
{
	uint64_t file = fixture_create(f, ROOT, "k", "");
	const struct {
		uint64_t parent;
		const char *name;
		int code;
	} cases[] = {
		{file, "x", -ENOTDIR},
		{NOWHERE, "x", -ENOENT},
		{ROOT, "k", -EEXIST},
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(
			fixture_run(f, symlink_command(cases[i].parent,
						       cases[i].name, "t")),
			cases[i].code);
		assert_int_equal(
			fixture_run(f, mknod_command(cases[i].parent,
						     cases[i].name, S_IFIFO)),
			cases[i].code);
	}
}
