/*
 * Tests the RENAME command against the semantics of renameat2(2).
 */
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

/* a and b are files, d is an empty directory, and e contains the file `in`. */
struct tree {
	struct store_fixture *f;
	uint64_t a;
	uint64_t b;
	uint64_t d;
	uint64_t e;
	uint64_t in;
};

static int set_up(void **state)
{
	struct tree *t = calloc(1, sizeof(*t));

	assert_non_null(t);
	t->f = fixture_new();
	t->a = fixture_create(t->f, ROOT, "a", "A");
	t->b = fixture_create(t->f, ROOT, "b", "B");
	t->d = fixture_mkdir(t->f, ROOT, "d");
	t->e = fixture_mkdir(t->f, ROOT, "e");
	t->in = fixture_create(t->f, t->e, "in", "I");
	*state = t;
	return 0;
}

static int tear_down(void **state)
{
	struct tree *t = *state;

	store_check(t->f->store);
	fixture_free(t->f);
	free(t);
	return 0;
}

#define FIXTURE struct tree *t, set_up, tear_down

TEST(a_file_moves, FIXTURE)
{
	assert_int_equal(fixture_rename(t->f, ROOT, "a", t->d, "x", 0), 0);
	assert_int_equal(t->f->results[0].inode.ino, t->a);
	assert_int_equal(t->f->results[0].inode.ctime_ns, t->f->time_ns);
	assert_int_equal(fixture_lookup(t->f, ROOT, "a"), 0);
	assert_int_equal(fixture_lookup(t->f, t->d, "x"), t->a);
	assert_int_equal(fixture_getattr(t->f, ROOT).mtime_ns, t->f->time_ns);
	assert_int_equal(fixture_getattr(t->f, t->d).mtime_ns, t->f->time_ns);
	assert_int_equal(fixture_rmdir(t->f, ROOT, "d"), -ENOTEMPTY);
}

TEST(a_file_replaces_a_file, FIXTURE)
{
	assert_int_equal(fixture_rename(t->f, ROOT, "a", ROOT, "b", 0), 0);
	assert_int_equal(fixture_lookup(t->f, ROOT, "a"), 0);
	assert_int_equal(fixture_lookup(t->f, ROOT, "b"), t->a);
	assert_int_equal(fixture_getattr(t->f, t->b).nlink, 0);
	fixture_assert_contents(t->f, t->b, "B", 1);
}

TEST(a_directory_moves_with_its_contents, FIXTURE)
{
	assert_int_equal(fixture_rename(t->f, ROOT, "e", t->d, "x", 0), 0);
	assert_int_equal(fixture_lookup(t->f, t->d, "x"), t->e);
	assert_int_equal(fixture_lookup(t->f, t->e, "in"), t->in);
	assert_int_equal(fixture_getattr(t->f, t->e).parent, t->d);
	assert_int_equal(fixture_getattr(t->f, ROOT).nlink, 3);
	assert_int_equal(fixture_getattr(t->f, t->d).nlink, 3);
}

TEST(a_directory_replaces_an_empty_one_only, FIXTURE)
{
	struct inode gone;

	assert_int_equal(fixture_rename(t->f, ROOT, "d", ROOT, "e", 0),
			 -ENOTEMPTY);
	assert_int_equal(fixture_rename(t->f, ROOT, "e", ROOT, "d", 0), 0);
	assert_int_equal(fixture_lookup(t->f, ROOT, "d"), t->e);
	assert_int_equal(fixture_lookup(t->f, ROOT, "e"), 0);
	assert_int_equal(store_getattr(t->f->store, NULL, t->d, &gone),
			 -ENOENT);
	assert_int_equal(fixture_getattr(t->f, ROOT).nlink, 3);
}

TEST(files_and_directories_do_not_replace_each_other, FIXTURE)
{
	assert_int_equal(fixture_rename(t->f, ROOT, "a", ROOT, "d", 0),
			 -EISDIR);
	assert_int_equal(fixture_rename(t->f, ROOT, "d", ROOT, "a", 0),
			 -ENOTDIR);
	assert_int_equal(fixture_rename(t->f, ROOT, "a", ROOT, "e", 0),
			 -EISDIR);
	/* Renaming over an ancestor gives ENOTEMPTY, not EISDIR. */
	assert_int_equal(fixture_rename(t->f, t->e, "in", ROOT, "e", 0),
			 -ENOTEMPTY);
}

/* POSIX requires that both links remain. */
TEST(renaming_onto_a_link_to_the_same_file_does_nothing, FIXTURE)
{
	static const uint32_t flags[] = {0, COMMAND_EXCHANGE};
	struct inode inode;
	struct inode root;
	size_t i;

	assert_int_equal(fixture_link(t->f, t->a, t->d, "a2"), 0);
	inode = fixture_getattr(t->f, t->a);
	root = fixture_getattr(t->f, ROOT);
	for (i = 0; i < 2; i++) {
		assert_int_equal(
			fixture_rename(t->f, ROOT, "a", t->d, "a2", flags[i]),
			0);
		assert_int_equal(fixture_lookup(t->f, ROOT, "a"), t->a);
		assert_int_equal(fixture_lookup(t->f, t->d, "a2"), t->a);
		assert_memory_equal(&t->f->results[0].inode, &inode,
				    sizeof(inode));
	}
	assert_int_equal(fixture_getattr(t->f, ROOT).mtime_ns, root.mtime_ns);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", t->d, "a2", COMMAND_NOREPLACE),
		-EEXIST);
}

TEST(a_replaced_file_keeps_its_other_links, FIXTURE)
{
	assert_int_equal(fixture_link(t->f, t->b, t->d, "b2"), 0);
	assert_int_equal(fixture_rename(t->f, ROOT, "a", ROOT, "b", 0), 0);
	assert_int_equal(fixture_getattr(t->f, t->b).nlink, 1);
	assert_int_equal(fixture_getattr(t->f, t->b).ctime_ns, t->f->time_ns);
	assert_int_equal(fixture_lookup(t->f, t->d, "b2"), t->b);
	fixture_assert_contents(t->f, t->b, "B", 1);
}

TEST(symbolic_links_are_renamed_themselves, FIXTURE)
{
	uint64_t link = fixture_symlink(t->f, ROOT, "l", "d");

	assert_int_equal(fixture_rename(t->f, ROOT, "l", ROOT, "d", 0),
			 -EISDIR);
	assert_int_equal(fixture_rename(t->f, ROOT, "d", ROOT, "l", 0),
			 -ENOTDIR);
	assert_int_equal(fixture_rename(t->f, ROOT, "l", ROOT, "a", 0), 0);
	assert_int_equal(fixture_lookup(t->f, ROOT, "a"), link);
	assert_int_equal(fixture_getattr(t->f, link).ctime_ns, t->f->time_ns);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", t->e, "in", COMMAND_EXCHANGE),
		0);
	assert_int_equal(fixture_lookup(t->f, t->e, "in"), link);
	assert_int_equal(fixture_rename(t->f, ROOT, "b", t->e, "in", 0), 0);
	assert_int_equal(fixture_getattr(t->f, link).nlink, 0);
	assert_int_equal(fixture_lookup(t->f, t->e, "in"), t->b);
}

TEST(a_missing_source_or_parent_is_refused, FIXTURE)
{
	assert_int_equal(fixture_rename(t->f, ROOT, "x", ROOT, "y", 0),
			 -ENOENT);
	assert_int_equal(fixture_rename(t->f, 999, "a", ROOT, "y", 0), -ENOENT);
	assert_int_equal(fixture_rename(t->f, ROOT, "a", 999, "y", 0), -ENOENT);
	assert_int_equal(fixture_rename(t->f, t->a, "x", ROOT, "y", 0),
			 -ENOTDIR);
	assert_int_equal(fixture_rename(t->f, ROOT, "b", t->a, "y", 0),
			 -ENOTDIR);
}

TEST(a_directory_does_not_move_below_itself, FIXTURE)
{
	uint64_t deep = fixture_mkdir(t->f, t->d, "deep");

	assert_int_equal(fixture_rename(t->f, ROOT, "d", t->d, "x", 0),
			 -EINVAL);
	assert_int_equal(fixture_rename(t->f, ROOT, "d", deep, "x", 0),
			 -EINVAL);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "d", deep, "x", COMMAND_EXCHANGE),
		-ENOENT);
	/* In the other direction, the destination is not empty. */
	assert_int_equal(fixture_rename(t->f, t->d, "deep", ROOT, "d", 0),
			 -ENOTEMPTY);
	assert_int_equal(
		fixture_rename(t->f, t->d, "deep", ROOT, "d", COMMAND_EXCHANGE),
		-EINVAL);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "d", t->d, "deep", COMMAND_EXCHANGE),
		-EINVAL);
}

TEST(no_directory_is_put_below_the_depth_limit, FIXTURE)
{
	struct store_fixture *f = t->f;
	struct command mkdir = {
		.type = COMMAND_MKDIR, .name = "new", .name_len = 3};
	uint64_t dir = t->d;
	uint64_t inner;

	fixture_raise_version(f, CLUSTER_VERSION_DEPTH_LIMIT);
	for (int depth = 2; depth < TREE_DEPTH_MAX; depth++) {
		dir = fixture_mkdir(f, dir, "d");
	}
	assert_int_equal(fixture_rename(f, ROOT, "d", dir, "x", 0), -EINVAL);
	mkdir.parent = fixture_mkdir(f, dir, "d");
	assert_int_equal(fixture_run(f, mkdir), -ENAMETOOLONG);
	assert_int_equal(fixture_rename(f, ROOT, "e", mkdir.parent, "e", 0),
			 -ENAMETOOLONG);
	assert_int_equal(fixture_rename(f, ROOT, "a", mkdir.parent, "a", 0), 0);
	assert_int_equal(fixture_rename(f, mkdir.parent, "a", ROOT, "e",
					COMMAND_EXCHANGE),
			 -ENAMETOOLONG);

	/* Subdirectories move along. A cycle remains impossible there. */
	inner = fixture_mkdir(f, t->e, "inner");
	assert_int_equal(fixture_rename(f, ROOT, "e", dir, "e", 0), 0);
	assert_int_equal(fixture_rename(f, ROOT, "d", inner, "x", 0),
			 -ENAMETOOLONG);
	assert_int_equal(fixture_rename(f, t->e, "inner", t->e, "x", 0), 0);
	assert_int_equal(fixture_rename(f, t->e, "x", ROOT, "x", 0), 0);
	(void)fixture_mkdir(f, inner, "new");
}

TEST(the_same_name_is_left_alone, FIXTURE)
{
	struct inode inode = fixture_getattr(t->f, t->a);

	assert_int_equal(fixture_rename(t->f, ROOT, "a", ROOT, "a", 0), 0);
	assert_memory_equal(&t->f->results[0].inode, &inode, sizeof(inode));
	assert_int_equal(fixture_rename(t->f, ROOT, "d", ROOT, "d", 0), 0);
	assert_int_equal(fixture_getattr(t->f, t->a).ctime_ns, inode.ctime_ns);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", ROOT, "a", COMMAND_NOREPLACE),
		-EEXIST);
	assert_int_equal(fixture_lookup(t->f, ROOT, "a"), t->a);
}

TEST(noreplace_replaces_nothing, FIXTURE)
{
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", ROOT, "b", COMMAND_NOREPLACE),
		-EEXIST);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", ROOT, "d", COMMAND_NOREPLACE),
		-EEXIST);
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", ROOT, "c", COMMAND_NOREPLACE),
		0);
	assert_int_equal(fixture_lookup(t->f, ROOT, "c"), t->a);
	assert_int_equal(fixture_rename(t->f, ROOT, "c", ROOT, "b",
					COMMAND_NOREPLACE | COMMAND_EXCHANGE),
			 -EINVAL);
}

TEST(exchange_swaps_inodes_of_any_type, FIXTURE)
{
	assert_int_equal(
		fixture_rename(t->f, ROOT, "a", ROOT, "b", COMMAND_EXCHANGE),
		0);
	assert_int_equal(fixture_lookup(t->f, ROOT, "a"), t->b);
	assert_int_equal(fixture_lookup(t->f, ROOT, "b"), t->a);

	assert_int_equal(
		fixture_rename(t->f, t->e, "in", ROOT, "d", COMMAND_EXCHANGE),
		0);
	assert_int_equal(fixture_lookup(t->f, t->e, "in"), t->d);
	assert_int_equal(fixture_lookup(t->f, ROOT, "d"), t->in);
	assert_int_equal(fixture_getattr(t->f, t->d).parent, t->e);
	assert_int_equal(fixture_getattr(t->f, t->e).nlink, 3);
	assert_int_equal(fixture_getattr(t->f, ROOT).nlink, 3);
}
