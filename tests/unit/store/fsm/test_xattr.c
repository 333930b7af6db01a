/*
 * Tests extended attributes: commands, reads, limits and deletion.
 */
#include <endian.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/record.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, OTHER = 0x07e4, MANY = 300 };

static uint8_t large[COMMAND_XATTR_MAX + 1];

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

static int set(struct store_fixture *f, uint64_t ino, const char *name,
	       const char *value)
{
	return fixture_setxattr(f, ino, name, value, strlen(value), 0);
}

static void assert_value(struct store_fixture *f, uint64_t ino,
			 const char *name, const char *value)
{
	char buf[64];
	ssize_t n = store_getxattr(f->store, NULL, ino, name, buf, sizeof(buf));

	assert_int_equal(n, strlen(value));
	assert_memory_equal(buf, value, strlen(value));
}

static ssize_t get(struct store_fixture *f, uint64_t ino, const char *name)
{
	return store_getxattr(f->store, NULL, ino, name, NULL, 0);
}

/* Returns the names, each followed by a space. The caller frees the string. */
static char *list(struct store_fixture *f, uint64_t ino)
{
	char *buf = check_malloc(STORE_XATTR_LIST_MAX + 1);
	ssize_t n = store_listxattr(f->store, NULL, ino, buf);
	ssize_t i;

	assert_true(n >= 0);
	for (i = 0; i < n; i++) {
		if (buf[i] == '\0') {
			buf[i] = ' ';
		}
	}
	buf[n] = '\0';
	return buf;
}

static void assert_list(struct store_fixture *f, uint64_t ino, const char *want)
{
	char *got = list(f, ino);

	assert_string_equal(got, want);
	free(got);
}

static uint64_t bytes_used(struct store_fixture *f)
{
	struct store_usage usage;

	store_usage(f->store, &usage);
	return usage.bytes;
}

/* Asserts that no xattr record remains. */
static void assert_no_records(struct store_fixture *f)
{
	char *dump = fixture_dump(f->store);

	assert_null(strstr(dump, "\nxattr "));
	free(dump);
}

/* ---- Commands and reads --------------------------------------------- */

TEST(attributes_are_set_read_listed_and_removed, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	uint64_t dir = fixture_mkdir(f, ROOT, "d");

	assert_list(f, ino, "");
	assert_int_equal(get(f, ino, "user.a"), -ENODATA);
	assert_int_equal(set(f, ino, "user.b", "1"), 0);
	assert_int_equal(set(f, ino, "user.a", "22"), 0);
	assert_int_equal(set(f, ino, "trusted.t/..", ""), 0);
	assert_int_equal(set(f, dir, "user.a", "dir"), 0);
	assert_value(f, ino, "user.a", "22");
	assert_value(f, ino, "user.b", "1");
	assert_value(f, ino, "trusted.t/..", "");
	assert_value(f, dir, "user.a", "dir");
	assert_list(f, ino, "trusted.t/.. user.a user.b ");
	assert_int_equal(set(f, ino, "user.a", "other"), 0);
	assert_value(f, ino, "user.a", "other");
	assert_int_equal(fixture_removexattr(f, ino, "user.a"), 0);
	assert_int_equal(fixture_removexattr(f, ino, "user.a"), -ENODATA);
	assert_int_equal(get(f, ino, "user.a"), -ENODATA);
	assert_list(f, ino, "trusted.t/.. user.b ");
	fixture_close(f);
	fixture_open(f);
	assert_list(f, ino, "trusted.t/.. user.b ");
	assert_value(f, dir, "user.a", "dir");
	fixture_assert_contents(f, ino, "abc", 3);
}

TEST(a_view_ignores_later_changes, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	char *names = check_malloc(STORE_XATTR_LIST_MAX);
	struct store_view *view;
	char buf[8];

	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	view = store_view_open(f->store);
	assert_int_equal(set(f, ino, "user.a", "22"), 0);
	assert_int_equal(set(f, ino, "user.b", "1"), 0);
	assert_int_equal(
		store_getxattr(f->store, view, ino, "user.a", buf, sizeof(buf)),
		1);
	assert_int_equal(
		store_getxattr(f->store, view, ino, "user.b", buf, sizeof(buf)),
		-ENODATA);
	assert_int_equal(store_listxattr(f->store, view, ino, names), 7);
	store_view_close(f->store, view);
	assert_list(f, ino, "user.a user.b ");
	free(names);
}

TEST(only_the_change_time_changes, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct inode before = fixture_getattr(f, ino);
	struct inode after;

	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	after = fixture_getattr(f, ino);
	assert_memory_equal(&f->results[0].inode, &after, sizeof(after));
	assert_int_equal(after.ctime_ns, f->time_ns);
	assert_int_equal(after.change, f->index);
	after.ctime_ns = before.ctime_ns;
	after.change = before.change;
	assert_memory_equal(&after, &before, sizeof(after));
	assert_int_equal(fixture_removexattr(f, ino, "user.a"), 0);
	assert_int_equal(fixture_getattr(f, ino).ctime_ns, f->time_ns);
}

TEST(a_change_that_is_refused_changes_nothing, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");
	struct inode before = fixture_getattr(f, ino);
	struct inode after;

	assert_int_equal(fixture_removexattr(f, ino, "user.a"), -ENODATA);
	assert_int_equal(set(f, ino, "security.capability", "1"), -EOPNOTSUPP);
	after = fixture_getattr(f, ino);
	assert_memory_equal(&after, &before, sizeof(after));
	assert_no_records(f);
}

TEST(create_and_replace_flags_are_enforced, FIXTURE)
{
	const uint32_t both = COMMAND_XATTR_CREATE | COMMAND_XATTR_REPLACE;
	uint64_t ino = fixture_create(f, ROOT, "k", "");

	assert_int_equal(fixture_setxattr(f, ino, "user.a", "1", 1,
					  COMMAND_XATTR_REPLACE),
			 -ENODATA);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "1", 1, both),
			 -ENODATA);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "1", 1,
					  COMMAND_XATTR_CREATE),
			 0);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "2", 1,
					  COMMAND_XATTR_CREATE),
			 -EEXIST);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "2", 1, both),
			 -EEXIST);
	assert_value(f, ino, "user.a", "1");
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "2", 1,
					  COMMAND_XATTR_REPLACE),
			 0);
	assert_value(f, ino, "user.a", "2");
}

TEST(attributes_survive_overwrite_and_rename, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");

	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(fixture_create(f, ROOT, "k", "new"), ino);
	assert_int_equal(fixture_rename(f, ROOT, "k", ROOT, "l", 0), 0);
	assert_value(f, ino, "user.a", "1");
}

/* ---- Limits --------------------------------------------------------- */

TEST(other_namespaces_are_unsupported, FIXTURE)
{
	static const char *const names[] = {"security.capability",
					    "system.posix_acl_access",
					    "os2.x",
					    "user",
					    "trusted",
					    "User.a",
					    "x"};
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	size_t i;

	for (i = 0; i < ARRAY_SIZE(names); i++) {
		assert_int_equal(set(f, ino, names[i], "1"), -EOPNOTSUPP);
		assert_int_equal(fixture_removexattr(f, ino, names[i]),
				 -EOPNOTSUPP);
		assert_int_equal(get(f, ino, names[i]), -EOPNOTSUPP);
	}
	assert_int_equal(set(f, ino, "user.", "1"), -EINVAL);
	assert_int_equal(get(f, ino, "trusted."), -EINVAL);
}

/* As in Linux, where the permission bits of other types mean something else. */
TEST(user_attributes_need_a_file_or_directory, FIXTURE)
{
	uint64_t link = fixture_symlink(f, ROOT, "l", "k");
	uint64_t fifo;

	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_MKNOD,
						.parent = ROOT,
						.name = "p",
						.name_len = 1,
						.mode = S_IFIFO | 0666}),
		0);
	fifo = f->results[0].inode.ino;
	assert_int_equal(set(f, link, "user.a", "1"), -EPERM);
	assert_int_equal(fixture_removexattr(f, fifo, "user.a"), -EPERM);
	assert_int_equal(get(f, fifo, "user.a"), -ENODATA);
	assert_int_equal(set(f, link, "trusted.a", "1"), 0);
	assert_int_equal(set(f, fifo, "trusted.a", "2"), 0);
	assert_value(f, fifo, "trusted.a", "2");
	assert_int_equal(fixture_unlink(f, ROOT, "l"), 0);
	fixture_sweep(f);
	assert_int_equal(get(f, link, "trusted.a"), -ENOENT);
}

TEST(attributes_count_against_the_quota, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "123");

	f->limits.bytes_max = 12;
	assert_int_equal(set(f, ino, "user.a", "1234"), -ENOSPC);
	assert_int_equal(set(f, ino, "user.a", "123"), 0);
	assert_int_equal(set(f, ino, "user.a", "1234"), -ENOSPC);
	f->limits.bytes_max = 5;
	assert_int_equal(set(f, ino, "user.a", "12"), 0);
	assert_int_equal(set(f, ino, "user.a", "123"), -ENOSPC);
	assert_int_equal(fixture_removexattr(f, ino, "user.a"), 0);
}

TEST(names_and_values_have_a_limit, FIXTURE)
{
	static char names[STORE_XATTR_LIST_MAX];
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	char name[COMMAND_NAME_MAX + 2] = "user.";

	memset(name + 5, 'n', COMMAND_NAME_MAX - 5);
	assert_int_equal(
		fixture_setxattr(f, ino, name, large, COMMAND_XATTR_MAX, 0), 0);
	assert_int_equal(get(f, ino, name), COMMAND_XATTR_MAX);
	assert_int_equal(
		fixture_setxattr(f, ino, name, large, COMMAND_XATTR_MAX + 1, 0),
		-E2BIG);
	/* Neither limit makes the stored attribute look corrupt. */
	assert_int_equal(store_listxattr(f->store, NULL, ino, names),
			 COMMAND_NAME_MAX + 1);
	assert_int_equal(set(f, ino, name, "1"), 0);
	name[COMMAND_NAME_MAX] = 'n';
	assert_int_equal(get(f, ino, name), -ERANGE);
}

/* The list must fit in the 64 KiB that listxattr(2) can return. */
TEST(the_list_of_names_has_a_limit, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	char name[COMMAND_NAME_MAX + 1] = "user.";
	uint32_t n = 0;
	int code = 0;

	memset(name + 5, 'n', COMMAND_NAME_MAX - 5);
	while (code == 0) {
		(void)snprintf(name, sizeof(name), "user.%03u", n);
		name[8] = 'n';
		code = set(f, ino, name, "v");
		n += code == 0 ? 1 : 0;
	}
	assert_int_equal(code, -ENOSPC);
	assert_int_equal(n, STORE_XATTR_LIST_MAX / (COMMAND_NAME_MAX + 1));
	/*
	 * An existing attribute can be replaced, and removing it frees space.
	 */
	name[7] = '0';
	assert_int_equal(set(f, ino, name, "other"), 0);
	assert_int_equal(set(f, ino, "user.a", "v"), -ENOSPC);
	assert_int_equal(fixture_removexattr(f, ino, name), 0);
	assert_int_equal(set(f, ino, "user.a", "v"), 0);
}

TEST(a_missing_inode_gives_enoent, FIXTURE)
{
	char *names = check_malloc(STORE_XATTR_LIST_MAX);

	assert_int_equal(set(f, 99, "user.a", "1"), -ENOENT);
	assert_int_equal(fixture_removexattr(f, 99, "user.a"), -ENOENT);
	assert_int_equal(get(f, 99, "user.a"), -ENOENT);
	assert_int_equal(store_listxattr(f->store, NULL, 99, names), -ENOENT);
	free(names);
}

/* ---- Accounting and deletion ---------------------------------------- */

TEST(attribute_bytes_are_counted, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "abc");

	assert_int_equal(set(f, ino, "user.a", "1234"), 0);
	assert_int_equal(bytes_used(f), 3 + 6 + 4);
	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(bytes_used(f), 3 + 6 + 1);
	assert_int_equal(set(f, ino, "user.bc", ""), 0);
	assert_int_equal(bytes_used(f), 3 + 7 + 7);
	assert_int_equal(fixture_removexattr(f, ino, "user.a"), 0);
	assert_int_equal(bytes_used(f), 3 + 7);
	assert_int_equal(fixture_removexattr(f, ino, "user.bc"), 0);
	assert_int_equal(bytes_used(f), 3);
	assert_no_records(f);
}

static void set_many(struct store_fixture *f, uint64_t ino, int n)
{
	char name[16];
	int i;

	for (i = 0; i < n; i++) {
		(void)snprintf(name, sizeof(name), "user.%d", i);
		assert_int_equal(set(f, ino, name, "v"), 0);
	}
}

TEST(an_orphan_keeps_its_attributes, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");

	assert_int_equal(set(f, ino, "user.a", "1"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "k"), 0);
	assert_value(f, ino, "user.a", "1");
	assert_int_equal(set(f, ino, "user.b", "2"), 0);
	assert_list(f, ino, "user.a user.b ");
	fixture_sweep(f);
	assert_int_equal(get(f, ino, "user.a"), -ENOENT);
	assert_int_equal(bytes_used(f), 0);
	assert_no_records(f);
}

TEST(attributes_are_deleted_with_the_inode, FIXTURE)
{
	uint64_t few = fixture_create(f, ROOT, "few", "");
	uint64_t many = fixture_create(f, ROOT, "many", "");
	uint64_t dir = fixture_mkdir(f, ROOT, "dir");
	uint64_t kept = fixture_create(f, ROOT, "kept", "");

	set_many(f, few, 3);
	set_many(f, many, MANY);
	set_many(f, dir, 2);
	set_many(f, kept, 2);
	assert_true(few < many && many < kept);
	assert_int_equal(fixture_unlink(f, ROOT, "few"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "many"), 0);
	assert_int_equal(fixture_rmdir(f, ROOT, "dir"), 0);
	fixture_sweep(f);
	assert_list(f, kept, "user.0 user.1 ");
	assert_int_equal(bytes_used(f), 14);
	assert_int_equal(fixture_rename(f, ROOT, "kept", ROOT, "k", 0), 0);
	(void)fixture_create(f, ROOT, "new", "");
	assert_int_equal(fixture_rename(f, ROOT, "new", ROOT, "k", 0), 0);
	fixture_sweep(f);
	assert_no_records(f);
}

/* Sets attributes and unlinks the file in one entry. */
TEST(attributes_set_in_the_same_entry_are_deleted, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct command cmds[] = {
		{.type = COMMAND_SETXATTR,
		 .ino = ino,
		 .name = "user.new",
		 .name_len = 8,
		 .data = (const uint8_t *)"v",
		 .data_len = 1},
		{.type = COMMAND_UNLINK,
		 .parent = ROOT,
		 .name = "k",
		 .name_len = 1},
		{.type = COMMAND_SETXATTR,
		 .ino = ino,
		 .name = "user.late",
		 .name_len = 9},
	};

	assert_int_equal(set(f, ino, "user.old", "1"), 0);
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 3)), 0);
	assert_int_equal(f->results[0].code, 0);
	assert_int_equal(f->results[1].code, 0);
	assert_int_equal(f->results[2].code, 0);
	assert_int_equal(bytes_used(f), 0);
	assert_list(f, ino, "user.late user.new user.old ");
	fixture_sweep(f);
	assert_no_records(f);
}

TEST(commands_of_an_entry_see_each_other, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct command set_it = {.type = COMMAND_SETXATTR,
				 .ino = ino,
				 .flags = COMMAND_XATTR_CREATE,
				 .name = "user.a",
				 .name_len = 6,
				 .data = (const uint8_t *)"v",
				 .data_len = 1};
	struct command remove_it = {.type = COMMAND_REMOVEXATTR,
				    .ino = ino,
				    .name = "user.a",
				    .name_len = 6};
	struct command cmds[] = {set_it, set_it, remove_it, remove_it, set_it};

	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 5)), 0);
	assert_int_equal(f->results[0].code, 0);
	assert_int_equal(f->results[1].code, -EEXIST);
	assert_int_equal(f->results[2].code, 0);
	assert_int_equal(f->results[3].code, -ENODATA);
	assert_int_equal(f->results[4].code, 0);
	assert_list(f, ino, "user.a ");
}

TEST(rmdir_removes_attributes_that_its_entry_has_set, FIXTURE)
{
	const uint64_t dir = fixture_mkdir(f, STORE_ROOT_INO, "gone");
	struct command cmds[] = {
		{.type = COMMAND_SETXATTR,
		 .ino = dir,
		 .name = "user.b",
		 .name_len = 6},
		{.type = COMMAND_RMDIR,
		 .parent = STORE_ROOT_INO,
		 .name = "gone",
		 .name_len = 4},
	};

	assert_int_equal(fixture_setxattr(f, dir, "user.a", "1", 1, 0), 0);
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 2)), 0);
	assert_int_equal(f->results[0].code, 0);
	assert_int_equal(f->results[1].code, 0);
	store_check(f->store);
}
