/*
 * Tests that orphan inodes live while they are open, and never affect
 * replicated state.
 */
#include "store/base/check.h"
#include "store/state/store_i.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, MANY = 2000 };

/* Two nodes that apply the same entries. */
struct nodes {
	struct store_fixture *here;
	struct store_fixture *there;
	uint64_t open; /* The inode that is open on `here`, or 0. */
	unsigned asked;
};

static bool is_open(void *ctx, uint64_t ino)
{
	struct nodes *n = ctx;

	n->asked++;
	return ino == n->open;
}

static int set_up(void **state)
{
	struct nodes *n = check_calloc(1, sizeof(*n));

	n->here = fixture_new();
	n->there = fixture_new();
	fixture_close(n->here);
	n->here->config.is_open_cb = is_open;
	n->here->config.ctx = n;
	fixture_open(n->here);
	*state = n;
	return 0;
}

static int tear_down(void **state)
{
	struct nodes *n = *state;

	store_check(n->here->store);
	store_check(n->there->store);
	fixture_free(n->here);
	fixture_free(n->there);
	free(n);
	return 0;
}

#define FIXTURE struct nodes *n, set_up, tear_down

static bool exists(struct store_fixture *f, uint64_t ino)
{
	struct inode inode;
	int rv = store_getattr(f->store, NULL, ino, &inode);

	assert_true(rv == 0 || rv == -ENOENT);
	return rv == 0;
}

static void assert_usage(struct store_fixture *f, uint64_t bytes,
			 uint64_t inodes, uint64_t orphan_bytes,
			 uint64_t orphan_inodes)
{
	struct store_usage usage;

	store_usage(f->store, &usage);
	assert_int_equal(usage.bytes, bytes);
	assert_int_equal(usage.inodes, inodes);
	assert_int_equal(usage.orphan_bytes, orphan_bytes);
	assert_int_equal(usage.orphan_inodes, orphan_inodes);
}

static void assert_same_state(struct nodes *n)
{
	char *here = fixture_dump(n->here->store);
	char *there = fixture_dump(n->there->store);

	assert_string_equal(here, there);
	free(here);
	free(there);
}

/* Creates an orphan on both nodes, open on `here`. Returns its number. */
static uint64_t create_and_unlink(struct nodes *n, const char *data)
{
	uint64_t ino = fixture_create(n->here, ROOT, "k", data);

	assert_int_equal(fixture_create(n->there, ROOT, "k", data), ino);
	n->open = ino;
	assert_int_equal(fixture_unlink(n->here, ROOT, "k"), 0);
	assert_int_equal(fixture_unlink(n->there, ROOT, "k"), 0);
	return ino;
}

/* Runs a command on both nodes, then retries it and compares the results. */
static void run_on_both(struct nodes *n, struct command cmd, int here)
{
	assert_int_equal(fixture_run(n->here, cmd), here);
	assert_true(n->here->results[0].orphan);
	assert_int_equal(fixture_run(n->there, cmd), -ENOENT);
	assert_true(n->there->results[0].orphan);

	cmd.session = FIXTURE_SESSION;
	cmd.seq = n->here->seq;
	cmd.floor = cmd.seq;
	assert_int_equal(fixture_run(n->here, cmd), 0);
	assert_int_equal(fixture_run(n->there, cmd), 0);
	assert_true(n->here->results[0].duplicate);
	assert_memory_equal(&n->here->results[0], &n->there->results[0],
			    sizeof(n->here->results[0]));
	assert_same_state(n);
}

TEST(an_open_orphan_is_read_and_written, FIXTURE)
{
	struct store_fixture *f = n->here;
	uint64_t ino = create_and_unlink(n, "abc");

	assert_int_equal(f->results[0].inode.ino, ino);
	assert_int_equal(f->results[0].inode.nlink, 0);
	assert_int_equal(f->results[0].inode.ctime_ns, f->time_ns);
	assert_int_equal(fixture_lookup(f, ROOT, "k"), 0);
	assert_int_equal(store_orphan_revision(f->store, ino),
			 f->results[0].inode.revision);
	fixture_sweep(f);
	fixture_sweep(f);
	assert_int_equal(n->asked, 2);
	fixture_assert_contents(f, ino, "abc", 3);
	assert_int_equal(fixture_write(f, ino, 0, "d", 1, COMMAND_APPEND), 0);
	assert_int_equal(f->results[0].value, 3);
	assert_int_equal(f->results[0].inode.size, 4);
	assert_int_equal(fixture_resize(f, ino, 2), 0);
	fixture_assert_contents(f, ino, "ab", 2);
	assert_usage(f, 0, 1, 2, 1);

	n->open = 0;
	fixture_sweep(f);
	assert_false(exists(f, ino));
	assert_usage(f, 0, 1, 0, 0);
	assert_int_equal(fixture_write(f, ino, 0, "d", 1, 0), -ENOENT);
}

TEST(an_orphan_is_kept_for_the_grace_period, FIXTURE)
{
	struct store_fixture *f = n->there;
	uint64_t ino = create_and_unlink(n, "abc");
	uint64_t next_ms;

	assert_on_apply();
	assert_int_equal(store_sweep(f->store, 500, &next_ms), 0);
	assert_int_equal(next_ms, 500 + STORE_ORPHAN_GRACE_MS);
	assert_int_equal(store_sweep(f->store, next_ms - 1, &next_ms), 0);
	assert_int_equal(next_ms, 500 + STORE_ORPHAN_GRACE_MS);
	assert_true(exists(f, ino));
	assert_int_equal(store_sweep(f->store, next_ms, &next_ms), 0);
	assert_int_equal(next_ms, 0);
	assert_false(exists(f, ino));
}

TEST(changing_an_orphan_keeps_the_replicas_equal, FIXTURE)
{
	uint64_t ino = create_and_unlink(n, "abc");
	struct command cmd = {.type = COMMAND_WRITE,
			      .ino = ino,
			      .flags = COMMAND_APPEND,
			      .data = (const uint8_t *)"de",
			      .data_len = 2};
	uint8_t *large = check_calloc(1, COMMAND_DATA_MAX);

	fixture_sweep(n->there);
	assert_true(exists(n->here, ino));
	assert_false(exists(n->there, ino));
	assert_same_state(n);
	run_on_both(n, cmd, 0);
	fixture_assert_contents(n->here, ino, "abcde", 5);

	/* Its data blocks are not replicated state either. */
	cmd.data = large;
	cmd.data_len = COMMAND_DATA_MAX;
	run_on_both(n, cmd, 0);
	cmd = (struct command){.type = COMMAND_SETATTR,
			       .ino = ino,
			       .set = COMMAND_SET_MODE,
			       .mode = 0600};
	run_on_both(n, cmd, 0);
	assert_int_equal(fixture_getattr(n->here, ino).mode & 0777, 0600);
	cmd = (struct command){.type = COMMAND_SETXATTR,
			       .ino = ino,
			       .name = "user.a",
			       .name_len = 6,
			       .data = (const uint8_t *)"v",
			       .data_len = 1};
	run_on_both(n, cmd, 0);
	cmd.type = COMMAND_REMOVEXATTR;
	cmd.data_len = 0;
	run_on_both(n, cmd, 0);
	run_on_both(n, cmd, -ENODATA);
	cmd = (struct command){.type = COMMAND_TRUNCATE,
			       .ino = ino,
			       .target = fixture_getattr(n->here, ino).written};
	run_on_both(n, cmd, 0);
	assert_int_equal(fixture_getattr(n->here, ino).size, 0);
	free(large);
}

TEST(an_orphan_can_be_locked_but_not_linked, FIXTURE)
{
	uint64_t ino = create_and_unlink(n, "abc");
	const struct command lock = {.type = COMMAND_LOCK,
				     .ino = ino,
				     .lock = {.kind = LOCK_KIND_FLOCK,
					      .type = LOCK_TYPE_EXCLUSIVE,
					      .end = LOCK_END_MAX}};

	fixture_sweep(n->there);
	assert_int_equal(fixture_link(n->here, ino, ROOT, "l"), -ENOENT);
	assert_int_equal(fixture_link(n->there, ino, ROOT, "l"), -ENOENT);
	assert_int_equal(fixture_run(n->here, lock), 0);
	assert_int_equal(fixture_run(n->there, lock), 0);
	assert_int_equal(n->there->results[0].value, LOCK_GRANTED);
	assert_same_state(n);
}

/* An orphan's size is not counted, but it cannot grow beyond the free quota. */
TEST(an_orphan_does_not_count_against_the_quota, FIXTURE)
{
	uint64_t ino;

	n->here->limits.bytes_max = 5;
	n->here->limits.inodes_max = 2;
	n->there->limits = n->here->limits;
	ino = create_and_unlink(n, "abcde");
	fixture_sweep(n->there);
	assert_int_equal(fixture_write(n->here, ino, 0, "xyz", 3, 0), 0);
	assert_int_equal(fixture_write(n->there, ino, 0, "xyz", 3, 0), -ENOENT);
	(void)fixture_create(n->here, ROOT, "k", "12345");
	(void)fixture_create(n->there, ROOT, "k", "12345");
	assert_usage(n->here, 5, 2, 5, 1);
	assert_usage(n->there, 5, 2, 0, 0);
	assert_int_equal(fixture_write(n->here, ino, 0, "z", 1, COMMAND_APPEND),
			 -ENOSPC);
	assert_int_equal(
		fixture_write(n->there, ino, 0, "z", 1, COMMAND_APPEND),
		-ENOENT);
	assert_same_state(n);
}

TEST(a_restart_deletes_all_orphans, FIXTURE)
{
	struct store_fixture *f = n->here;
	uint64_t ino = create_and_unlink(n, "abc");

	assert_int_equal(fixture_setxattr(f, ino, "user.a", "v", 1,
					  COMMAND_XATTR_CREATE),
			 0);
	fixture_close(f);
	fixture_open(f);
	assert_false(exists(f, ino));
	assert_usage(f, 0, 1, 0, 0);
}

TEST(a_reload_keeps_orphans_until_they_are_closed, FIXTURE)
{
	struct store_fixture *f = n->here;
	uint64_t ino = create_and_unlink(n, "abc");

	fixture_close(f);
	f->config.keeps_orphans = true;
	n->open = ino;
	fixture_open(f);
	fixture_sweep(f);
	assert_int_equal(fixture_write(f, ino, 0, "d", 1, COMMAND_APPEND), 0);
	fixture_assert_contents(f, ino, "abcd", 4);
	assert_usage(f, 0, 1, 4, 1);
	n->open = 0;
	fixture_sweep(f);
	assert_false(exists(f, ino));
	assert_usage(f, 0, 1, 0, 0);
}

TEST(an_expired_orphan_refuses_writes_after_a_reload, FIXTURE)
{
	struct store_fixture *f = n->here;
	const uint64_t ino = create_and_unlink(n, "abc");
	uint64_t *expired;

	fixture_close(f);
	f->config.keeps_orphans = true;
	f->config.expired = &ino;
	f->config.expired_n = 1;
	fixture_open(f);
	assert_int_equal(fixture_write(f, ino, 0, "d", 1, 0), -ENOENT);
	assert_int_equal(store_expired_orphans(f->store, &expired), 1);
	assert_int_equal(expired[0], ino);
	free(expired);
}

/* The snapshot comes from a node that had an orphan open. */
TEST(installing_a_snapshot_deletes_all_orphans, FIXTURE)
{
	struct store_fixture *f = n->there;
	uint64_t ino = create_and_unlink(n, "abc");
	char dir[TEMPDIR_MAX + 16];
	struct err err;

	(void)snprintf(dir, sizeof(dir), "%s/copy", f->dir);
	fixture_close(n->here);
	assert_int_equal(rename(n->here->db, dir), 0);
	assert_int_equal(store_replace(f->store, dir, &err), 0);
	assert_false(exists(f, ino));
	assert_usage(f, 0, 1, 0, 0);
	fixture_sweep(f);
	fixture_open(n->here);
}

TEST(sweeping_deletes_blocks_and_attributes, FIXTURE)
{
	struct store_fixture *f = n->here;
	uint8_t *data = check_calloc(1, COMMAND_DATA_MAX);
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct store_view *view;
	struct walk walk;

	assert_int_equal(fixture_write(f, ino, 0, data, COMMAND_DATA_MAX, 0),
			 0);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "v", 1, 0), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "k"), 0);
	assert_usage(f, 0, 1, COMMAND_DATA_MAX + 7, 1);
	fixture_sweep(f);
	assert_usage(f, 0, 1, 0, 0);
	view = store_view_open(f->store);
	for (int family = FAMILY_ORPHAN; family < FAMILY_COUNT; family++) {
		walk_begin(&walk, f->store, view, (enum family)family, NULL);
		assert_int_equal(walk_next(&walk),
				 family == FAMILY_SESSION ? 1 : 0);
		walk_end(&walk);
	}
	store_view_close(f->store, view);
	free(data);
}

TEST(a_sweep_is_limited_by_count, FIXTURE)
{
	struct store_fixture *f = n->here;
	uint64_t next_ms;
	unsigned calls;

	for (int i = 0; i < MANY; i++) {
		(void)fixture_create(f, ROOT, "k", "v");
		assert_int_equal(fixture_unlink(f, ROOT, "k"), 0);
	}
	assert_on_apply();
	assert_int_equal(store_sweep(f->store, 0, &next_ms), 0);
	for (calls = 0; next_ms != 0; calls++) {
		assert_int_equal(next_ms, STORE_ORPHAN_GRACE_MS);
		assert_int_equal(store_sweep(f->store, next_ms, &next_ms), 0);
	}
	assert_in_range(calls, 2, MANY / 2);
	assert_usage(f, 0, 1, 0, 0);
}

/* Entries wait while the blocks are deleted. */
TEST(a_sweep_is_limited_by_size, FIXTURE)
{
	struct store_fixture *f = n->here;
	uint64_t next_ms;
	unsigned calls;

	for (int i = 0; i < 40; i++) {
		uint64_t ino = fixture_create(f, ROOT, "k", "v");

		assert_int_equal(fixture_resize(f, ino, 16 << 20), 0);
		assert_int_equal(fixture_unlink(f, ROOT, "k"), 0);
	}
	assert_on_apply();
	assert_int_equal(store_sweep(f->store, 0, &next_ms), 0);
	for (calls = 0; next_ms != 0; calls++) {
		assert_int_equal(store_sweep(f->store, next_ms, &next_ms), 0);
	}
	assert_in_range(calls, 5, 40);
	assert_usage(f, 0, 1, 0, 0);
}
