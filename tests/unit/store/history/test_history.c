/* Tests saving, reading and pruning the history, with a real store. */
#include "tests/lib/test.h"

#include <inttypes.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include <xxhash.h>

#include "store/backup/detach.h"
#include "store/backup/writer.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "store/fsck/fsck.h"
#include "store/history/fit.h"
#include "store/history/history.h"
#include "store/state/delta.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/fixtures/store_random.h"

#define SECOND_NS INT64_C(1000000000)
#define HOUR_NS   (HISTORY_HOUR_S * SECOND_NS)
#define HOUR_MS   (HISTORY_HOUR_S * UINT64_C(1000))
#define KIB       UINT64_C(1024)
#define MIB       (UINT64_C(1) << 20)
#define GIB       (UINT64_C(1) << 30)
#define DAY_NS    (24 * HOUR_NS)

enum { ROOT = STORE_ROOT_INO };

static void open_session(struct store_fixture *f)
{
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SESSION_OPEN,
						.node_id = FIXTURE_NODE}),
		0);
}

/* The disk as statvfs(3) shows it, unless its size is 0. */
static struct {
	uint64_t size;
	uint64_t free;
} disk;

int __real_statvfs64(const char *path, struct statvfs *st);
int __wrap_statvfs64(const char *path, struct statvfs *st);

int __wrap_statvfs64(const char *path, struct statvfs *st)
{
	if (disk.size == 0) {
		return __real_statvfs64(path, st);
	}
	*st = (struct statvfs){
		.f_frsize = 1, .f_blocks = disk.size, .f_bavail = disk.free};
	return 0;
}

/* Prunes until nothing is left to do. */
static struct history_status prune_at(struct store_fixture *f,
				      struct history_now now)
{
	struct history_status status;
	int rounds = 0;
	int rv;

	while ((rv = history_prune(f->store, &now, &status)) > 0) {
		assert_true(++rounds < 100);
	}
	assert_int_equal(rv, 0);
	return status;
}

/* The same with clocks that agree with the leader's. */
static struct history_status prune(struct store_fixture *f)
{
	return prune_at(f, (struct history_now){f->time_ns,
						(uint64_t)f->time_ns / 1000000,
						true});
}

static struct store_fixture *start(unsigned cluster_version)
{
	struct store_fixture *f = fixture_new_closed();

	disk.size = 0;
	f->config.history =
		(struct history_limits){100 * HOUR_MS, 256 * MIB, 0};
	fixture_open(f);
	open_session(f);
	fixture_raise_version(f, cluster_version);
	(void)prune(f);
	return f;
}

static int set_up(void **state)
{
	*state = start(CLUSTER_VERSION_HISTORY_GAPS);
	return 0;
}

static int set_up_6(void **state)
{
	*state = start(CLUSTER_VERSION_REMOVED_FILES);
	return 0;
}

static int set_up_5(void **state)
{
	*state = start(CLUSTER_VERSION_HISTORY);
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down
/* It counts holes, so that sparse files can stand in for large ones. */
#define VERSION_6 struct store_fixture *f, set_up_6, tear_down
#define VERSION_5 struct store_fixture *f, set_up_5, tear_down

static void reopen(struct store_fixture *f, struct history_limits limits)
{
	uint64_t index;

	assert_int_equal(store_flush(f->store, &index), 0);
	fixture_close(f);
	f->config.history = limits;
	fixture_open(f);
}

static int point(struct store_fixture *f, enum command_type type,
		 const char *name)
{
	return fixture_run(f, (struct command){
				      .type = type,
				      .name = name,
				      .name_len = (uint16_t)strlen(name),
			      });
}

static int forget(struct store_fixture *f, uint64_t revision)
{
	return fixture_run(f, (struct command){.type = COMMAND_FORGET,
					       .target = revision});
}

static uint64_t size_of(struct store_fixture *f)
{
	struct store_usage usage;

	store_usage(f->store, &usage);
	return usage.history_bytes;
}

static void overwrite(struct store_fixture *f, uint64_t ino, const char *text)
{
	assert_int_equal(
		fixture_write(f, ino, 0, text, strlen(text), COMMAND_REPLACE),
		0);
}

static void fill(struct store_fixture *f, uint64_t ino, size_t len, int byte)
{
	void *data = memset(check_malloc(len), byte, len);

	assert_int_equal(fixture_write(f, ino, 0, data, len, COMMAND_REPLACE),
			 0);
	free(data);
}

/* Returns a byte of a file at a revision, or an error. */
static int byte_at(struct store_fixture *f, uint64_t revision, const char *name,
		   uint64_t offset)
{
	struct store_view *view;
	struct history *history;
	struct inode inode;
	uint8_t byte = 0;
	int rv = history_open(&history, f->store);

	assert_int_equal(rv, 0);
	rv = history_find_revision(history, revision, &revision);
	history_close(history);
	if (rv != 0) {
		return rv;
	}
	assert_int_equal(history_view_open(f->store, revision, &view), 0);
	rv = store_lookup(f->store, view, ROOT, name, strlen(name), &inode);
	if (rv == 0) {
		rv = (int)store_read(f->store, view, inode.ino, offset, &byte,
				     1, NULL);
	}
	store_view_close(f->store, view);
	return rv == 1 ? byte : rv;
}

/* Returns the only tree that fits the time, or -ENOTUNIQ, or an error. */
static int64_t revision_at(struct store_fixture *f, int64_t time_ns)
{
	struct history *history;
	uint64_t first;
	uint64_t last;
	int rv;

	assert_int_equal(history_open(&history, f->store), 0);
	rv = history_find_time(history, time_ns, &first, &last);
	history_close(history);
	if (rv != 0) {
		return rv;
	}
	return first == last ? (int64_t)first : -ENOTUNIQ;
}

/* Creates a file that has one byte at each end. */
static uint64_t create_sparse(struct store_fixture *f, const char *name,
			      uint64_t size, char byte)
{
	const uint64_t ino = fixture_create(f, ROOT, name, "");

	assert_int_equal(fixture_write(f, ino, 0, &byte, 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, size - 1, &byte, 1, 0), 0);
	return ino;
}

/* Returns the revision before the removal. */
static uint64_t remove_file(struct store_fixture *f, const char *name)
{
	const uint64_t before = store_revision(f->store);

	assert_int_equal(fixture_unlink(f, ROOT, name), 0);
	fixture_sweep(f);
	return before;
}

static unsigned count_records(struct store_fixture *f, enum family family,
			      enum history_kind kind)
{
	struct walk walk;
	struct key prefix;
	unsigned n = 0;

	key_history(&prefix, kind);
	walk_begin(&walk, f->store, &f->store->newest, family,
		   family == FAMILY_HISTORY ? &prefix : NULL);
	while (walk_next(&walk) > 0) {
		n++;
	}
	walk_end(&walk);
	return n;
}

/* ---- Saving ------------------------------------------------------------- */

TEST(there_is_no_history_below_its_cluster_version)
{
	struct store_fixture *f = fixture_new();
	struct history_status status = {0};
	struct history *history;

	fixture_raise_version(f, CLUSTER_VERSION_HISTORY - 1);
	assert_int_equal(history_open(&history, f->store), -EOPNOTSUPP);
	assert_int_equal(
		history_prune(f->store, &(struct history_now){0}, &status), 0);
	assert_int_equal(point(f, COMMAND_ADD_POINT, "a"), -EOPNOTSUPP);
	fixture_free(f);
}

TEST(each_command_of_an_entry_has_its_own_tree, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t before = store_revision(f->store);
	struct command cmds[3];

	for (size_t i = 0; i < 3; i++) {
		cmds[i] = (struct command){.type = COMMAND_WRITE,
					   .ino = ino,
					   .data = (const uint8_t *)"123" + i,
					   .data_len = 1};
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 3)), 0);
	for (uint64_t i = 0; i <= 3; i++) {
		assert_int_equal(byte_at(f, before + i, "a", 0), '0' + i);
	}
	assert_int_equal(byte_at(f, before + 4, "a", 0), -ERANGE);
}

TEST(a_revision_within_a_command_shows_the_tree_before_it, FIXTURE)
{
	uint64_t after;

	(void)fixture_create(f, ROOT, "a", "x");
	assert_int_equal(fixture_rename(f, ROOT, "a", ROOT, "b", 0), 0);
	after = store_revision(f->store);
	assert_int_equal(byte_at(f, after - 1, "a", 0), 'x');
	assert_int_equal(byte_at(f, after - 1, "b", 0), -ENOENT);
	assert_int_equal(byte_at(f, after, "a", 0), -ENOENT);
	assert_int_equal(byte_at(f, after, "b", 0), 'x');
}

TEST(an_append_saves_no_block_and_does_not_show_in_a_hole, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t sparse;
	uint64_t bytes;

	assert_int_equal(fixture_resize(f, ino, 30000), 0);
	sparse = store_revision(f->store);
	assert_int_equal(fixture_resize(f, ino, 20000), 0);
	bytes = size_of(f);
	for (int i = 0; i < 10; i++) {
		assert_int_equal(
			fixture_write(f, ino, 0, "x", 1, COMMAND_APPEND), 0);
	}
	assert_in_range(size_of(f) - bytes, 1, 10 * 300);
	assert_int_equal(byte_at(f, sparse, "a", 20000), 0);
	assert_int_equal(byte_at(f, sparse + 2, "a", 20000), 'x');
}

TEST(version_5_loses_only_a_large_file_that_was_overwritten, VERSION_5)
{
	const uint64_t end = HISTORY_FILE_BYTES_MAX;
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t small;

	assert_int_equal(fixture_write(f, ino, end - 1, "s", 1, 0), 0);
	small = store_revision(f->store);
	assert_int_equal(fixture_write(f, ino, end, "l", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, end + 1, "m", 1, 0), 0);
	assert_int_equal(byte_at(f, small + 1, "a", end), 'l');
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	fixture_sweep(f);
	assert_int_equal(byte_at(f, small + 1, "a", end), -EFBIG);
	assert_int_equal(byte_at(f, small, "a", end - 1), 's');
}

TEST(a_removed_file_keeps_the_contents_that_it_had, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t before;

	fill(f, ino, 50000, 'a');
	before = store_revision(f->store);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	fill(f, ino, 50000, 'b');
	(void)fixture_create(f, ROOT, "other", "");
	fill(f, ino, 50000, 'c');
	fixture_sweep(f);
	assert_int_equal(byte_at(f, before, "a", 49999), 'a');
}

TEST(a_time_finds_the_tree_after_the_last_earlier_change, FIXTURE)
{
	const int64_t began_ns = f->time_ns;
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const int64_t first = (int64_t)store_revision(f->store);
	const int64_t first_ns = f->time_ns;

	for (int i = 0; i < 20; i++) {
		overwrite(f, ino, "x");
	}
	for (int i = 0; i <= 20; i++) {
		const int64_t time_ns = first_ns + i * SECOND_NS;

		assert_int_equal(revision_at(f, time_ns), first + i);
		assert_int_equal(revision_at(f, time_ns - 1), first + i - 1);
	}
	assert_int_equal(revision_at(f, began_ns - 1), -ENODATA);
	assert_int_equal(revision_at(f, INT64_MAX), -ERANGE);
}

/* ---- Pruning ------------------------------------------------------------ */

TEST(the_retention_ends_all_but_named_points, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	overwrite(f, ino, "1");
	overwrite(f, ino, "2");
	f->time_ns += 50 * HOUR_NS;
	overwrite(f, ino, "3");
	f->time_ns += 52 * HOUR_NS;
	assert_int_equal(prune(f).horizon, first + 2);
	assert_int_equal(byte_at(f, first, "a", 0), '0');
	assert_int_equal(byte_at(f, first + 1, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, first + 2, "a", 0), '2');
	assert_int_equal(point(f, COMMAND_REMOVE_POINT, "p"), 0);
	f->time_ns += 50 * HOUR_NS;
	(void)prune(f);
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
	assert_int_equal(size_of(f), 0);
}

TEST(a_leaders_wrong_clock_does_not_stop_the_retention, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");

	f->time_ns += 1000 * HOUR_NS;
	overwrite(f, ino, "1");
	assert_int_equal(forget(f, store_revision(f->store)), 0);
	f->time_ns -= 1000 * HOUR_NS;
	overwrite(f, ino, "2");
	(void)prune(f);
	f->time_ns += 102 * HOUR_NS;
	assert_int_equal(prune(f).horizon, store_revision(f->store));
}

TEST(version_6_thins_the_history_to_hourly_points, VERSION_6)
{
	const uint64_t quiet = fixture_create(f, ROOT, "quiet", "a");
	const uint64_t busy = fixture_create(f, ROOT, "busy", "");
	int64_t at_one;

	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	for (int i = 0; i < 1500; i++) {
		f->time_ns += 9 * SECOND_NS;
		overwrite(f, i == 500 ? quiet : busy, "b");
		if (i % 50 == 0) {
			(void)prune(f);
			assert_in_range(size_of(f), 0, 64 * KIB);
		}
	}
	assert_true(prune(f).horizon_ns > 3 * HOUR_NS);
	assert_in_range(size_of(f), 32 * KIB, 64 * KIB);
	at_one = revision_at(f, HOUR_NS);
	assert_int_equal(byte_at(f, (uint64_t)at_one, "quiet", 0), 'a');
	assert_int_equal(
		byte_at(f, (uint64_t)revision_at(f, 2 * HOUR_NS), "quiet", 0),
		'b');
	assert_int_equal(byte_at(f, (uint64_t)at_one + 1, "quiet", 0),
			 -ENODATA);
	assert_int_equal(revision_at(f, HOUR_NS + HOUR_NS / 2), -ENODATA);
}

TEST(a_named_point_holds_nothing_of_later_temporary_files, FIXTURE)
{
	char name[16];

	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	for (int i = 0; i < 50; i++) {
		uint64_t ino;

		(void)snprintf(name, sizeof(name), "tmp%d", i);
		ino = fixture_create(f, ROOT, name, "");
		fill(f, ino, 20000, 'x');
		assert_int_equal(fixture_setxattr(f, ino, "user.a", "b", 1, 0),
				 0);
		assert_int_equal(fixture_unlink(f, ROOT, name), 0);
		fixture_sweep(f);
	}
	f->time_ns += 102 * HOUR_NS;
	assert_in_range(prune(f).named_bytes, 1, 200); /* The root's inode. */
	assert_in_range(size_of(f), 1, 200);
}

TEST(a_named_point_holds_no_block_that_a_file_gained_later, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t named;

	fill(f, ino, 32 * KIB, 'a');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	named = store_revision(f->store);
	fill(f, ino, 512 * KIB, 'b');
	fill(f, ino, 512 * KIB, 'c');
	(void)prune(f);
	f->time_ns += 102 * HOUR_NS;
	(void)prune(f);
	assert_int_equal(byte_at(f, named, "a", 32 * KIB - 1), 'a');
	assert_in_range(size_of(f), 32 * KIB, 64 * KIB);
}

TEST(named_points_outgrow_the_limit_and_leave_some_history, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t named;

	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	fill(f, ino, 200000, 'a');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	named = store_revision(f->store);
	overwrite(f, ino, "b");
	assert_true(prune(f).named_bytes > 200000);
	overwrite(f, ino, "c");
	(void)prune(f);
	assert_int_equal(byte_at(f, named, "a", 199999), 'a');
	assert_int_equal(byte_at(f, named + 1, "a", 0), 'b');
}

TEST(forget_holds_at_once_and_respects_named_points, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t secret;

	fill(f, ino, 50000, 's');
	secret = store_revision(f->store);
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	assert_int_equal(forget(f, secret + 2), -ERANGE);
	assert_int_equal(forget(f, secret + 1), -EBUSY);
	assert_int_equal(point(f, COMMAND_REMOVE_POINT, "p"), 0);
	assert_int_equal(forget(f, secret + 1), 0);
	assert_int_equal(byte_at(f, secret, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, secret + 1, "a", 0), -ENOENT);
	(void)prune(f);
	fixture_sweep(f); /* It must not save the blocks afterwards. */
	assert_int_equal(size_of(f), 0);
}

TEST(names_of_points_are_checked, FIXTURE)
{
	char name[HISTORY_NAME_MAX + 2] = "";

	assert_int_equal(point(f, COMMAND_ADD_POINT, "1st"), -EINVAL);
	assert_int_equal(point(f, COMMAND_ADD_POINT, "now"), -EINVAL);
	memset(name, 'a', HISTORY_NAME_MAX + 1);
	assert_int_equal(point(f, COMMAND_ADD_POINT, name), -EINVAL);
	assert_int_equal(point(f, COMMAND_REMOVE_POINT, name), -ENOENT);
	for (int i = 0; i <= HISTORY_POINTS_MAX; i++) {
		(void)snprintf(name, sizeof(name), "p%063d", i);
		assert_int_equal(point(f, COMMAND_ADD_POINT, name),
				 i < HISTORY_POINTS_MAX ? 0 : -EMLINK);
	}
	name[HISTORY_NAME_MAX - 1] = '0';
	assert_int_equal(point(f, COMMAND_ADD_POINT, name), -EEXIST);
}

TEST(revisions_that_were_not_recorded_stay_missing, FIXTURE)
{
	const struct history_limits on = f->config.history;
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	reopen(f, (struct history_limits){0});
	overwrite(f, ino, "1");
	overwrite(f, ino, "2");
	reopen(f, on);
	overwrite(f, ino, "3");
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, first + 1, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, first + 2, "a", 0), '2');
}

static void configure(struct store_fixture *f, enum setting which,
		      uint64_t value)
{
	const struct command cmd = {
		.type = COMMAND_CONFIGURE, .count = which, .target = value};

	assert_int_equal(fixture_run(f, cmd), 0);
}

TEST(own_limits_cost_nothing_while_a_later_entry_may_override_them, FIXTURE)
{
	const struct history_limits own[] = {
		{0}, {1, 0, 0}, {HOUR_MS, 64 * KIB, 0}};
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	f->config.awaits_settings = true;
	for (size_t i = 0; i < ARRAY_SIZE(own); i++) {
		reopen(f, own[i]);
		fill(f, ino, 200000, '1');
		(void)prune(f);
		f->time_ns += 2 * HOUR_NS;
		(void)prune(f);
	}
	configure(f, SETTING_HISTORY_RETENTION, 100 * HOUR_MS);
	configure(f, SETTING_HISTORY_BYTES, 256 * MIB);
	store_trust_settings(f->store);
	(void)prune(f);
	assert_int_equal(byte_at(f, first, "a", 0), '0');
	assert_int_equal(byte_at(f, first + 1, "a", 0), '1');
	configure(f, SETTING_HISTORY_BYTES, SETTING_UNSET);
	(void)prune(f);
	assert_in_range(size_of(f), 0, 64 * KIB);
}

TEST(a_history_that_is_off_is_hidden_before_the_next_entry, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	f->config.awaits_settings = true;
	reopen(f, (struct history_limits){0});
	overwrite(f, ino, "1");
	store_trust_settings(f->store);
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
	assert_int_equal(prune(f).horizon, 0);
	assert_int_equal(prune(f).oldest_ns, 0);
}

TEST(a_stored_retention_turns_the_history_off_and_on, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	overwrite(f, ino, "1");
	overwrite(f, ino, "2");
	(void)prune(f);
	configure(f, SETTING_HISTORY_RETENTION, 0);
	assert_int_equal(byte_at(f, first + 1, "a", 0), -ENODATA);
	(void)prune(f);
	assert_int_equal(prune(f).named_bytes, size_of(f));
	configure(f, SETTING_HISTORY_RETENTION, SETTING_UNSET);
	overwrite(f, ino, "3");
	(void)prune(f);
	assert_int_equal(byte_at(f, first, "a", 0), '0');
	assert_int_equal(byte_at(f, first + 1, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, first + 2, "a", 0), '2');
}

TEST(a_stored_size_does_not_keep_a_snapshot_from_shrinking, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");

	configure(f, SETTING_HISTORY_BYTES, GIB);
	fill(f, ino, 200000, '1');
	fill(f, ino, 200000, '2');
	assert_int_equal(history_shrink(f->store, 64 * KIB), 0);
	assert_true(byte_at(f, store_revision(f->store) - 1, "a", 0) < 0);
}

TEST(version_5_keeps_only_named_points_on_a_full_disk, VERSION_5)
{
	const uint64_t old = fixture_create(f, ROOT, "old", "");
	struct store_usage usage;
	uint64_t named;

	fill(f, old, 50000, 'o');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	named = store_revision(f->store);
	fill(f, fixture_create(f, ROOT, "new", ""), 90000, 'n');
	assert_int_equal(fixture_unlink(f, ROOT, "old"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "new"), 0);
	reopen(f, (struct history_limits){HOUR_MS, MIB, UINT64_MAX});
	fixture_sweep(f);
	assert_true(prune(f).lacks_space);
	store_usage(f->store, &usage);
	assert_int_equal(usage.orphan_bytes, 50000);
	assert_in_range(usage.history_bytes, 1, 2000);
	assert_int_equal(byte_at(f, named, "old", 49999), 'o');
	assert_int_equal(byte_at(f, named + 2, "new", 0), -ENODATA);
	assert_int_equal(point(f, COMMAND_REMOVE_POINT, "p"), 0);
	fixture_sweep(f);
	(void)prune(f);
	store_usage(f->store, &usage);
	assert_int_equal(usage.orphan_bytes + usage.history_bytes, 0);
}

TEST(version_5_deletes_a_points_large_file_on_a_full_disk, VERSION_5)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	struct store_usage usage;
	uint64_t named;

	fill(f, ino, 500000, 'a');
	assert_int_equal(fixture_resize(f, ino, HISTORY_FILE_BYTES_MAX + 1), 0);
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	named = store_revision(f->store);
	reopen(f, (struct history_limits){HOUR_MS, MIB, UINT64_MAX});
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	fixture_sweep(f);
	(void)prune(f);
	store_usage(f->store, &usage);
	assert_int_equal(usage.orphan_bytes, 0);
	assert_in_range(usage.history_bytes, 1, 2000);
	assert_int_equal(byte_at(f, named, "a", 0), -EFBIG);
}

/* A crash can leave them, until the entry is known to be committed. */
TEST(pruning_ignores_the_early_records_of_a_large_entry, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	const uint64_t next = store_revision(f->store) + 1;
	struct db_value value;
	struct delta delta;
	struct key block;
	struct key key;

	reopen(f, (struct history_limits){0});
	(void)point(f, COMMAND_REMOVE_POINT, "none"); /* Recording stops. */
	delta_begin(&delta, f->store, f->index + 1);
	key_block(&block, ino, 0);
	key_undo(&key, FAMILY_DATA, &block, next);
	batch_put_record(delta.batch, FAMILY_HISTORY, &key, "", 0);
	key_history_of(&key, HISTORY_EVENT, next);
	batch_put_record(delta.batch, FAMILY_HISTORY, &key, "", 0);
	assert_int_equal(delta_write_batch(&delta), 0);
	delta_end(&delta);
	(void)prune(f);
	assert_int_equal(size_of(f), 0);
	assert_int_equal(store_get(f->store, &f->store->newest, FAMILY_HISTORY,
				   &key, &value),
			 0);
	db_value_free(&value);
}

TEST(named_points_outlast_a_recovery, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t named = store_revision(f->store);
	struct store_detached detached;
	struct err err;

	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	overwrite(f, ino, "1");
	overwrite(f, ino, "2");
	reopen(f, f->config.history);
	fixture_close(f);
	assert_int_equal(store_detach(f->db, "", 0, &detached, &err), 0);
	fixture_open(f);
	f->index = detached.index;
	open_session(f);
	overwrite(f, ino, "3");
	(void)prune(f);
	assert_int_equal(byte_at(f, named, "a", 0), '0');
	assert_int_equal(byte_at(f, named + 1, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, store_revision(f->store) - 1, "a", 0), '2');
}

/* ---- Large files --------------------------------------------------------- */

TEST(a_removed_file_of_any_size_stays_where_it_is, FIXTURE)
{
	const uint64_t ino = create_sparse(f, "a", GIB, 'a');
	uint64_t before;

	assert_int_equal(
		fixture_write(f, ino, HISTORY_FILE_BYTES_MAX, "m", 1, 0), 0);
	reopen(f, (struct history_limits){100 * HOUR_MS, 4 * GIB, 0});
	before = remove_file(f, "a");
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", GIB - 1), 'a');
	assert_int_equal(byte_at(f, before, "a", HISTORY_FILE_BYTES_MAX), 'm');
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_BLOCK), 0);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 3);
	assert_int_equal(fsck_verify(f->store), 0);

	assert_int_equal(forget(f, before + 1), 0);
	(void)prune(f);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_int_equal(size_of(f), 0);
}

TEST(a_removed_file_is_in_no_backup_and_no_dump, FIXTURE)
{
	static char text[64 * KIB];
	struct backup_writer *writer;
	FILE *dump = tmpfile();
	size_t total = 0;
	ssize_t n;

	fill(f, fixture_create(f, ROOT, "a", ""), 500000, 'a');
	(void)remove_file(f, "a");
	assert_int_equal(backup_writer_open(&writer, f->store, 1), 0);
	while ((n = backup_writer_read(writer, text, sizeof(text))) > 0) {
		total += (size_t)n;
	}
	backup_writer_close(writer);
	assert_int_equal(n, 0);
	assert_in_range(total, 1, BLOCK_SIZE);
	assert_int_equal(store_dump(f->store, fileno(dump)), 0);
	assert_in_range(lseek(fileno(dump), 0, SEEK_END), 1, BLOCK_SIZE);
	assert_int_equal(fclose(dump), 0);
}

TEST(a_file_that_was_open_past_the_retention_ends_too, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	fill(f, ino, 50000, 'a');
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	f->time_ns += 102 * HOUR_NS;
	(void)prune(f);
	fixture_sweep(f);
	(void)prune(f);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_int_equal(size_of(f), 0);
}

TEST(a_temporary_file_without_a_name_leaves_no_contents, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	fill(f, ino, 500000, 'a');
	fill(f, ino, 500000, 'b');
	fixture_sweep(f);
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_BLOCK), 0);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_in_range(size_of(f), 1, 2000);
}

TEST(what_is_appended_to_a_removed_file_is_not_kept, FIXTURE)
{
	const uint64_t size = 2 * BLOCK_SIZE + 1;
	const uint64_t ino = fixture_create(f, ROOT, "log", "");
	uint64_t longer;
	uint64_t before;

	fill(f, ino, 2 * size, 'a');
	longer = store_revision(f->store);
	assert_int_equal(fixture_resize(f, ino, size), 0);
	(void)fixture_create(f, ROOT, "new", "");
	before = store_revision(f->store);
	assert_int_equal(fixture_rename(f, ROOT, "new", ROOT, "log", 0), 0);
	assert_int_equal(fixture_write(f, ino, size, "b", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, GIB - 1, "b", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, size - 1, "cc", 2, 0), 0);
	fixture_sweep(f);
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_UNSCANNED),
			 0);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 3);
	assert_in_range(size_of(f), size, 4 * size);
	assert_int_equal(byte_at(f, before, "log", 0), 'a');
	assert_int_equal(byte_at(f, before, "log", size - 1), 'a');
	assert_int_equal(byte_at(f, longer, "log", size), 'a');
	assert_int_equal(byte_at(f, longer, "log", 2 * size - 1), 'a');
	assert_int_equal(fsck_verify(f->store), 0);
}

TEST(a_large_file_is_lost_only_to_a_huge_truncation, FIXTURE)
{
	const uint64_t mark = HISTORY_FILE_BYTES_MAX;
	const uint64_t ino = create_sparse(f, "a", mark, 's');
	const uint64_t small = store_revision(f->store);

	assert_int_equal(fixture_write(f, ino, mark, "l", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, mark, "m", 1, 0), 0);
	assert_int_equal(fixture_resize(f, ino, mark), 0);
	assert_int_equal(byte_at(f, small + 1, "a", mark), 'l');
	assert_int_equal(byte_at(f, small + 2, "a", mark), 'm');
	assert_int_equal(fixture_resize(f, ino, HISTORY_COPY_BYTES_MAX + 1), 0);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(byte_at(f, small + 4, "a", 0), -EFBIG);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_TRUNCATION);
	assert_int_equal(prune(f).whole, small + 5);
	assert_int_equal(byte_at(f, small, "a", mark - 1), 's');
}

TEST(an_upgrade_keeps_what_version_5_has_saved_and_lost, VERSION_5)
{
	const uint64_t ino = create_sparse(f, "a", 17 * MIB, 'a');
	const uint64_t lost = store_revision(f->store);

	assert_int_equal(fixture_write(f, ino, 0, "b", 1, 0), 0);
	fixture_raise_version(f, CLUSTER_VERSION_REMOVED_FILES);
	assert_int_equal(fixture_write(f, ino, 16 * MIB, "c", 1, 0), 0);
	(void)remove_file(f, "a");
	assert_int_equal(byte_at(f, lost, "a", 0), -EFBIG);
	assert_int_equal(byte_at(f, lost + 1, "a", 0), 'b');
	assert_int_equal(byte_at(f, lost + 1, "a", 16 * MIB), 0);
	assert_int_equal(byte_at(f, lost + 2, "a", 16 * MIB), 'c');
}

/* ---- The disk ------------------------------------------------------------ */

enum { TREE_FILES = 10 };

/* Removes files of 1 GiB, and returns the revision before that. */
static uint64_t remove_tree(struct store_fixture *f)
{
	char name[] = "0";
	uint64_t before;

	for (name[0] = '0'; name[0] < '0' + TREE_FILES; name[0]++) {
		(void)create_sparse(f, name, GIB, 't');
	}
	before = store_revision(f->store);
	for (name[0] = '0'; name[0] < '0' + TREE_FILES; name[0]++) {
		(void)remove_file(f, name);
	}
	return before;
}

static int count_kept(struct store_fixture *f, uint64_t revision)
{
	char name[] = "0";
	int n = 0;

	for (; name[0] < '0' + TREE_FILES; name[0]++) {
		n += byte_at(f, revision, name, GIB - 1) == 't';
	}
	return n;
}

static void use_default_limit(struct store_fixture *f, uint64_t size,
			      uint64_t free_bytes)
{
	disk.size = size;
	disk.free = free_bytes;
	reopen(f, (struct history_limits){100 * HOUR_MS, 0, 128 * MIB});
}

TEST(the_default_limit_is_a_share_of_the_disk, FIXTURE)
{
	use_default_limit(f, 20 * GIB, 10 * GIB);
	assert_int_equal(prune(f).limit_bytes, GIB);
	disk.size = 2 * GIB;
	assert_int_equal(prune(f).limit_bytes, 256 * MIB);
}

TEST(a_large_removal_stays_while_a_quarter_of_the_disk_is_free, VERSION_6)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	struct history_status status;
	uint64_t early;
	uint64_t before;

	use_default_limit(f, 20 * GIB, 6 * GIB);
	fill(f, ino, 50000, 'a');
	early = remove_file(f, "a");
	before = remove_tree(f);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_NONE);
	assert_int_equal(count_kept(f, before), TREE_FILES);

	disk.free = 3 * GIB + 500 * MIB;
	status = prune(f);
	assert_int_equal(count_kept(f, before), TREE_FILES - 2);
	assert_int_equal(status.loss, HISTORY_LOSS_DISK);
	assert_int_equal(status.whole, before + 2);
	assert_true(status.awaits_reclaim);
	assert_int_equal(byte_at(f, early, "a", 49999), 'a');

	f->time_ns += 102 * HOUR_NS;
	(void)prune(f);
	f->time_ns += 102 * HOUR_NS;
	assert_int_equal(prune(f).loss, HISTORY_LOSS_NONE);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
}

TEST(a_removal_above_an_explicit_limit_leaves_the_rest, VERSION_6)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	struct history_status status;
	uint64_t early;
	uint64_t before;

	reopen(f, (struct history_limits){100 * HOUR_MS, 5 * GIB, 0});
	fill(f, ino, 50000, 'a');
	early = remove_file(f, "a");
	assert_in_range(prune(f).undo_bytes, 3 * GIB, 4 * GIB);
	before = remove_tree(f);
	status = prune(f);
	assert_int_equal(status.loss, HISTORY_LOSS_SIZE);
	assert_true(status.horizon < early);
	assert_int_equal(count_kept(f, before), 3);
	assert_int_equal(byte_at(f, early, "a", 49999), 'a');
}

TEST(a_file_that_can_never_fit_pushes_out_nothing, VERSION_6)
{
	const uint64_t ino = fixture_create(f, ROOT, "edited", "");
	struct history_status status;
	uint64_t early;
	uint64_t before;

	fill(f, ino, 500000, 'a');
	reopen(f, (struct history_limits){100 * HOUR_MS, 4 * MIB, 0});
	fill(f, fixture_create(f, ROOT, "removed", ""), 500000, 'r');
	early = remove_file(f, "removed");
	fill(f, ino, 500000, 'b');
	fill(f, ino, 500000, 'c');
	(void)create_sparse(f, "huge", GIB, 'h');
	before = remove_file(f, "huge");
	status = prune(f);
	assert_int_equal(status.loss, HISTORY_LOSS_SIZE);
	assert_int_equal(status.whole, before + 1);
	assert_int_equal(byte_at(f, before, "huge", 0), -EFBIG);
	assert_int_equal(byte_at(f, early, "removed", 0), 'r');
	assert_int_equal(byte_at(f, early, "edited", 0), 'a');
}

TEST(a_nearly_full_disk_leaves_a_small_history_alone, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	uint64_t before;

	fill(f, ino, 500000, 'a');
	before = store_revision(f->store);
	use_default_limit(f, 20 * GIB, 110 * MIB);
	overwrite(f, ino, "b");
	assert_true(prune(f).lacks_space);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_NONE);
	assert_int_equal(byte_at(f, before, "a", 499999), 'a');
}

TEST(a_full_disk_copies_no_large_truncation_and_says_so, FIXTURE)
{
	const uint64_t ino = create_sparse(f, "a", 2 * MIB, 'a');
	const uint64_t before = store_revision(f->store);

	use_default_limit(f, 20 * GIB, 10 * MIB);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_BLOCK), 0);
	assert_int_equal(byte_at(f, before, "a", 0), -EFBIG);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_DISK);
	assert_int_equal(prune(f).whole, before + 1);
}

TEST(a_full_disk_copies_a_moderate_truncation_for_a_named_point, FIXTURE)
{
	const uint64_t size = 100 * MIB;
	const uint64_t ino = create_sparse(f, "a", size, 'a');
	const uint64_t named = store_revision(f->store);

	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	use_default_limit(f, 20 * GIB, 10 * MIB);
	assert_int_equal(fixture_resize(f, ino, size - HISTORY_FILE_BYTES_MAX),
			 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, named, "a", size - 1), 'a');
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(byte_at(f, named, "a", 0), -EFBIG);
}

TEST(a_copy_for_a_small_disk_gives_up_named_points_last, VERSION_6)
{
	struct history_status status;
	uint64_t named;

	(void)create_sparse(f, "a", 10 * MIB, 'a');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	named = remove_file(f, "a");
	(void)remove_tree(f);
	assert_int_equal(history_shrink(f->store, 20 * MIB), 0);
	assert_int_equal(byte_at(f, named, "a", 0), 'a');
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 2);
	assert_int_equal(history_shrink(f->store, MIB), 0);
	status = prune(f);
	assert_int_equal(status.loss, HISTORY_LOSS_SNAPSHOT);
	assert_int_equal(status.named_points, 1);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_true(byte_at(f, named, "a", 0) < 0);
}

TEST(the_fitting_of_a_snapshot_can_be_stopped, FIXTURE)
{
	struct history_fit fit = {.copy = f->store, .history_bytes = KIB};

	(void)create_sparse(f, "a", MIB, 'a');
	(void)remove_file(f, "a");
	history_fit_stop(&fit);
	assert_int_equal(history_fit_run(&fit), -ECANCELED);
}

TEST(a_full_disk_at_the_sender_of_a_snapshot_is_not_the_receivers, FIXTURE)
{
	const uint64_t ino = create_sparse(f, "a", 2 * MIB, 'a');
	char copy[TEMPDIR_MAX + 8];
	struct err err;

	use_default_limit(f, 20 * GIB, 10 * MIB);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_DISK);
	disk.free = 10 * GIB;
	reopen(f, f->config.history);
	fixture_close(f);
	(void)snprintf(copy, sizeof(copy), "%s/copy", f->dir);
	tempdir_copy(f->db, copy);
	fixture_open(f);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_DISK);
	assert_int_equal(store_replace(f->store, copy, &err), 0);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_SNAPSHOT);
}

/* ---- Holds --------------------------------------------------------------- */

static int hold(struct store_fixture *f, uint64_t revision, uint64_t owner)
{
	return hold_set(f->store, revision, owner, f->time_ns);
}

TEST(a_held_tree_outlasts_a_full_history_and_a_restart, FIXTURE)
{
	const uint64_t busy = fixture_create(f, ROOT, "busy", "");
	uint64_t before;
	char name[16];

	fill(f, busy, 50000, 'b');
	fill(f, fixture_create(f, ROOT, "removed", ""), 900000, 'r');
	before = remove_file(f, "removed");
	assert_int_equal(hold(f, before, 1), 0);
	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	for (int i = 0; i < 100; i++) {
		(void)snprintf(name, sizeof(name), "other%d", i);
		fill(f, fixture_create(f, ROOT, name, ""), 50000, 'o');
		(void)remove_file(f, name);
		fill(f, busy, 50000, 'x');
	}
	assert_true(prune(f).horizon > before);
	assert_in_range(size_of(f), 950000, 1200000);
	assert_int_equal(byte_at(f, before, "removed", 899999), 'r');
	assert_int_equal(byte_at(f, before, "busy", 49999), 'b');

	f->time_ns += 600 * SECOND_NS;
	(void)prune(f);
	assert_in_range(size_of(f), 0, 64 * KIB);
	assert_true(byte_at(f, before, "removed", 0) < 0);
}

TEST(a_hold_ends_only_for_its_owner, FIXTURE)
{
	uint64_t before;

	fill(f, fixture_create(f, ROOT, "a", ""), 900000, 'a');
	before = remove_file(f, "a");
	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	assert_int_equal(hold(f, before, 1), 0);
	assert_int_equal(hold(f, before, 2), 0);
	assert_int_equal(hold(f, 0, 2), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", 0), 'a');
	assert_int_equal(hold(f, 0, 1), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", 0), -EFBIG);
	assert_int_equal(hold(f, before, 1), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", 0), -EFBIG);
}

TEST(holds_are_limited_and_do_not_stop_forget, FIXTURE)
{
	uint64_t before;

	fill(f, fixture_create(f, ROOT, "a", ""), 50000, 'a');
	before = remove_file(f, "a");
	for (uint64_t owner = 0; owner <= HISTORY_HOLDS_MAX; owner++) {
		assert_int_equal(hold(f, before, owner), 0);
	}
	assert_int_equal(hold(f, before + 1, 1), -EBUSY);
	assert_int_equal(forget(f, before + 1), 0);
	(void)prune(f);
	assert_int_equal(size_of(f), 0);
}

/* ---- Invariants ---------------------------------------------------------- */

/* Leaves two named points and a history above its limit. Returns the file. */
static uint64_t overfill(struct store_fixture *f)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	fill(f, ino, 50000, 'q');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "q"), 0);
	for (int i = 0; i < 20; i++) {
		fill(f, ino, 50000, 'a');
	}
	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	return ino;
}

static void damage(struct store_fixture *f, const struct key *key,
		   const void *record, size_t len)
{
	records_put(records_db(f->store), FAMILY_HISTORY, key, record, len);
}

static void damage_number(struct store_fixture *f, enum history_kind kind,
			  uint64_t of, uint64_t number)
{
	uint8_t record[sizeof(number)];
	struct key key;

	key_history_of(&key, kind, of);
	bytes_put_be64(record, number);
	damage(f, &key, record, sizeof(record));
}

/* Leaves out the node's running time, which each round may save. */
static uint64_t hash_records(struct store_fixture *f)
{
	uint64_t hash = 0;
	struct walk w;

	for (enum family family = 0; family < FAMILY_COUNT; family++) {
		walk_begin(&w, f->store, &f->store->newest, family, NULL);
		while (walk_next(&w) > 0) {
			if (family != FAMILY_HISTORY ||
			    w.key.bytes[0] != HISTORY_AGES) {
				hash = XXH3_64bits_withSeed(w.value, w.len,
							    hash);
			}
		}
		walk_end(&w);
	}
	return hash;
}

static void assert_pruning_stops(struct store_fixture *f, const char *violation)
{
	const struct history_now now = {f->time_ns,
					(uint64_t)f->time_ns / 1000000, true};
	const uint64_t hash = hash_records(f);
	struct history_status status;

	for (int round = 0; round < 3; round++) {
		assert_int_equal(history_prune(f->store, &now, &status),
				 -EUCLEAN);
		assert_string_equal(status.violation, violation);
	}
	assert_int_equal(hash_records(f), hash);
	(void)fixture_create(f, ROOT, "later", "entries are still applied");
}

TEST(pruning_stops_before_it_deletes_the_blocks_of_an_existing_file, FIXTURE)
{
	const struct history_contents file = {.tag = 1, .bytes = 50000};
	uint8_t record[HISTORY_CONTENTS_MAX];
	struct key key;

	key_history_of(&key, HISTORY_REMOVED, overfill(f));
	damage(f, &key, record, history_contents_encode(&file, record));
	assert_pruning_stops(f, "an existing file is recorded as removed");
	assert_int_equal(history_shrink(f->store, KIB), -EUCLEAN);
	assert_int_equal(byte_at(f, store_revision(f->store), "a", 0), 'a');
}

TEST(pruning_stops_at_a_gap_that_has_an_event, FIXTURE)
{
	(void)overfill(f);
	damage_number(f, HISTORY_GAP, ~UINT64_C(10), 10);
	assert_pruning_stops(f, "a kept change is recorded as dropped");
}

TEST(pruning_stops_at_named_points_that_are_out_of_order, FIXTURE)
{
	const struct history_points points = {.n = 2,
					      .at = {{5, 1, "p"}, {4, 1, "q"}}};
	struct key key;
	size_t len;
	uint8_t *record = history_points_encode(&points, &len);

	(void)overfill(f);
	key_points(&key);
	records_put(records_db(f->store), FAMILY_META, &key, record, len);
	free(record);
	assert_pruning_stops(f, "the named points are out of order");
}

TEST(pruning_stops_at_hourly_points_that_are_out_of_order, FIXTURE)
{
	struct history_hour hours[] = {{5, 1, 2}, {4, 2, 3}};
	const struct history_kept kept = {
		.horizon = 10, .n_hours = 2, .hours = hours};
	struct key key;
	size_t len;
	uint8_t *record = history_kept_encode(&kept, &len);

	(void)overfill(f);
	key_history(&key, HISTORY_KEPT);
	damage(f, &key, record, len);
	free(record);
	assert_pruning_stops(f, "the hourly points are out of order");
}

TEST(pruning_stops_at_a_horizon_in_the_future, FIXTURE)
{
	const struct history_recording recording = {.since = 1000};
	uint8_t record[HISTORY_RECORDING_LEN];
	struct key key;

	(void)overfill(f);
	key_history(&key, HISTORY_RECORDING);
	history_recording_encode(&recording, record);
	damage(f, &key, record, sizeof(record));
	assert_pruning_stops(f,
			     "the history begins after the current revision");
}

TEST(pruning_stops_at_an_expired_command_that_ends_in_the_future, FIXTURE)
{
	const struct history_event event = {
		.event = {.revision = 2,
			  .op = EVENT_CREATE,
			  .path = "a",
			  .path_len = 1},
		.first = 2,
		.last = 1000,
	};
	uint8_t record[HISTORY_EVENT_MAX];
	struct key key;

	(void)overfill(f);
	key_history_of(&key, HISTORY_EVENT, 2);
	damage(f, &key, record, history_event_encode(&event, record));
	assert_pruning_stops(f, "the current revision would be dropped");
}

TEST(stopped_pruning_resumes_with_an_intact_snapshot, FIXTURE)
{
	char copy[STORE_PATH_MAX];
	struct err err;

	(void)overfill(f);
	fixture_close(f);
	(void)snprintf(copy, sizeof(copy), "%s/copy", f->dir);
	tempdir_copy(f->db, copy);
	fixture_open(f);
	damage_number(f, HISTORY_POINTS_FROM, 0, store_revision(f->store) + 1);
	assert_pruning_stops(f, "future named points are recorded as lost");
	assert_int_equal(store_replace(f->store, copy, &err), 0);
	assert_null(prune(f).violation);
	assert_in_range(size_of(f), 1, 200 * KIB);
}

static void recover(struct store_fixture *f)
{
	struct store_detached detached;
	struct err err;

	reopen(f, f->config.history);
	fixture_close(f);
	assert_int_equal(store_detach(f->db, "", 0, &detached, &err), 0);
	fixture_open(f);
	f->index = detached.index;
	open_session(f);
}

enum { UPHEAVALS = 8 };

/* Does one of the things that rearrange the records of the history. */
static void upheave(struct store_fixture *f, unsigned which)
{
	const struct history_limits limits = f->config.history;
	const uint64_t recent = store_revision(f->store) - 50;

	switch (which) {
	case 0:
		(void)point(f, COMMAND_ADD_POINT, "p"); /* It may exist. */
		break;
	case 1:
		(void)point(f, COMMAND_REMOVE_POINT, "p");
		assert_int_equal(forget(f, recent), 0);
		break;
	case 2:
		assert_int_equal(hold(f, recent, 1), 0);
		break;
	case 3:
		assert_int_equal(history_shrink(f->store, KIB), 0);
		reopen(f, limits);
		break;
	case 4:
		reopen(f, (struct history_limits){0});
		(void)fixture_create(f, ROOT, "unrecorded", "");
		(void)remove_file(f, "unrecorded");
		reopen(f, limits);
		break;
	case 5:
		recover(f);
		break;
	case 6:
		f->time_ns -= 2 * HOUR_NS;
		reopen(f, limits); /* The monotonic clock starts anew. */
		break;
	default:
		f->time_ns += 3 * HOUR_NS;
	}
}

TEST(pruning_goes_on_after_each_pair_of_upheavals, FIXTURE)
{
	const uint64_t busy = fixture_create(f, ROOT, "busy", "");

	f->time_ns += 100 * HOUR_NS;
	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	for (unsigned i = 0; i < UPHEAVALS * UPHEAVALS; i++) {
		fill(f, fixture_create(f, ROOT, "removed", ""), 20000, 'r');
		(void)remove_file(f, "removed");
		for (int n = 0; n < 100; n++) {
			f->time_ns += 5 * SECOND_NS;
			fill(f, busy, 2000, n);
		}
		assert_null(prune(f).violation);
		upheave(f, i / UPHEAVALS);
		upheave(f, i % UPHEAVALS);
		assert_null(prune(f).violation);
	}
}

/* ---- Busy files ---------------------------------------------------------- */

/* Writes like SQLite, with a new journal each time. */
static void commit(struct store_fixture *f, uint64_t database, int byte)
{
	fill(f, fixture_create(f, ROOT, "journal", ""), 9000, byte);
	fill(f, database, 40000, byte);
	(void)remove_file(f, "journal");
}

TEST(a_busy_database_costs_only_its_own_past, FIXTURE)
{
	const uint64_t config = fixture_create(f, ROOT, "config", "");
	const uint64_t database = fixture_create(f, ROOT, "db", "");
	struct history_status status;
	uint64_t before;
	uint64_t named;

	reopen(f, (struct history_limits){100 * HOUR_MS, 2 * MIB, 0});
	fill(f, fixture_create(f, ROOT, "removed", ""), 300000, 'r');
	fill(f, config, 1000, 'c');
	commit(f, database, 'n');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	named = store_revision(f->store);
	commit(f, database, 'o');
	before = remove_file(f, "removed");
	for (int i = 0; i < 400; i++) {
		commit(f, database, i < 399 ? 'x' : 'y');
		if (i % 20 == 0) {
			fill(f, config, 1000, 'd');
			(void)prune(f);
			assert_in_range(size_of(f), 0, 2 * MIB);
		}
	}
	status = prune(f);
	assert_int_equal(status.loss, HISTORY_LOSS_BUSY);
	assert_int_equal(status.whole, STORE_FIRST_REVISION);
	assert_int_equal(byte_at(f, before, "removed", 299999), 'r');
	assert_int_equal(byte_at(f, before, "config", 999), 'c');
	assert_int_equal(byte_at(f, before, "db", 0), -EFBIG);
	assert_int_equal(byte_at(f, named, "db", 39999), 'n');
	assert_int_equal(byte_at(f, store_revision(f->store) - 4, "db", 0),
			 'x');
}

TEST(the_file_whose_changes_take_most_room_loses_first, FIXTURE)
{
	const uint64_t busiest = fixture_create(f, ROOT, "a", "");
	const uint64_t busy = fixture_create(f, ROOT, "b", "");

	reopen(f, (struct history_limits){100 * HOUR_MS, MIB, 0});
	for (int i = 0; i < 30; i++) {
		fill(f, busy, 50000, 'b');
	}
	for (int i = 0; i < 40; i++) {
		fill(f, busiest, 5000, 'a');
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_int_equal(byte_at(f, store_revision(f->store) - 39, "a", 0),
			 'a');
	assert_int_equal(byte_at(f, store_revision(f->store) - 43, "b", 0),
			 'b');
	assert_int_equal(byte_at(f, store_revision(f->store) - 65, "b", 0),
			 -ENODATA);
}

TEST(small_files_that_are_saved_by_rename_count_as_one_path, FIXTURE)
{
	uint64_t first = 0;
	uint64_t before;
	char name[16];

	reopen(f, (struct history_limits){100 * HOUR_MS, MIB, 0});
	fill(f, fixture_create(f, ROOT, "removed", ""), 200000, 'r');
	before = remove_file(f, "removed");
	for (int i = 0; i < 300; i++) {
		(void)snprintf(name, sizeof(name), "tmp%d", i);
		fill(f, fixture_create(f, ROOT, name, ""), INLINE_MAX, 's');
		assert_int_equal(fixture_rename(f, ROOT, name, ROOT, "a", 0),
				 0);
		first = i == 0 ? store_revision(f->store) : first;
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_int_equal(byte_at(f, before, "removed", 0), 'r');
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
	assert_int_equal(byte_at(f, store_revision(f->store) - 1, "a", 0), 's');
}

TEST(a_removal_that_a_named_point_holds_outlasts_a_busy_file, VERSION_6)
{
	const uint64_t database = fixture_create(f, ROOT, "db", "");
	uint64_t before;

	reopen(f, (struct history_limits){100 * HOUR_MS, 2 * MIB, 0});
	(void)create_sparse(f, "large", 16 * MIB, 'l');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "p"), 0);
	commit(f, database, 'x');
	before = remove_file(f, "large");
	for (int i = 0; i < 100; i++) {
		commit(f, database, 'x');
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_int_equal(byte_at(f, before, "large", 0), 'l');
}

TEST(a_removed_database_outlasts_the_busy_one_in_its_place, FIXTURE)
{
	uint64_t database;
	uint64_t before;

	reopen(f, (struct history_limits){100 * HOUR_MS, 2 * MIB, 0});
	fill(f, fixture_create(f, ROOT, "db", ""), 500000, 'r');
	before = remove_file(f, "db");
	database = fixture_create(f, ROOT, "db", "");
	for (int i = 0; i < 100; i++) {
		commit(f, database, 'x');
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_int_equal(byte_at(f, before, "db", 499999), 'r');
}

/* ---- Repeated changes ---------------------------------------------------- */

typedef void repeat_cb(struct store_fixture *f, uint64_t busy, int i);

static void repeat_overwrite(struct store_fixture *f, uint64_t busy, int i)
{
	fill(f, busy, 10, i);
}

static void repeat_chmod(struct store_fixture *f, uint64_t busy, int i)
{
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SETATTR,
						.ino = busy,
						.set = COMMAND_SET_MODE,
						.mode = (uint32_t)i % 0777}),
		0);
}

static void repeat_xattr(struct store_fixture *f, uint64_t busy, int i)
{
	const char value[6000] = {(char)i};

	assert_int_equal(
		fixture_setxattr(f, busy, "user.a", value, sizeof(value), 0),
		0);
}

static void repeat_holes(struct store_fixture *f, uint64_t busy, int i)
{
	assert_int_equal(fixture_resize(f, busy, i % 2 == 0 ? MIB : 0), 0);
}

static void repeat_removal(struct store_fixture *f, uint64_t busy, int i)
{
	(void)busy;
	fill(f, fixture_create(f, ROOT, "removed", ""), 3000, i);
	(void)remove_file(f, "removed");
}

static void repeat_temporary(struct store_fixture *f, uint64_t busy, int i)
{
	char name[16];

	(void)busy;
	(void)snprintf(name, sizeof(name), "tmp%04d", i);
	overwrite(f, fixture_create(f, ROOT, name, ""), "t");
	(void)remove_file(f, name);
}

static void repeat_rename(struct store_fixture *f, uint64_t busy, int i)
{
	char name[16];

	(void)busy;
	(void)snprintf(name, sizeof(name), "tmp%04d", i);
	fill(f, fixture_create(f, ROOT, name, ""), 5000, i);
	assert_int_equal(fixture_rename(f, ROOT, name, ROOT, "removed", 0), 0);
	fixture_sweep(f);
}

static int event_at(struct store_fixture *f, uint64_t revision,
		    struct history_event *out)
{
	struct history *history;
	int rv;

	assert_int_equal(history_open(&history, f->store), 0);
	rv = history_get_event(history, revision, out, NULL);
	history_close(history);
	return rv;
}

/* Removes a file, and then fills the history three times or more. */
static void outlast(struct store_fixture *f, repeat_cb *repeat)
{
	const uint64_t busy = fixture_create(f, ROOT, "busy", "0");
	struct history_event event;
	uint64_t before;

	reopen(f, (struct history_limits){100 * HOUR_MS, 128 * KIB, 0});
	fill(f, fixture_create(f, ROOT, "removed", ""), 20000, 'r');
	before = remove_file(f, "removed");
	for (int i = 0; i < 2000; i++) {
		repeat(f, busy, i);
		if (i % 200 == 199) {
			(void)prune(f);
			assert_in_range(size_of(f), 0, 128 * KIB);
		}
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_int_equal(prune(f).whole, STORE_FIRST_REVISION);
	assert_int_equal(event_at(f, before + 1, &event), 0);
	assert_int_equal(event.event.op, EVENT_DELETE);
	assert_int_equal(byte_at(f, before, "removed", 19999), 'r');
	assert_int_equal(byte_at(f, before + 1, "removed", 0), -ENOENT);
	assert_int_equal(event_at(f, before + 100, &event), -ENOMSG);
	assert_int_equal(byte_at(f, before + 100, "busy", 0), -ENODATA);
	assert_int_equal(fsck_verify(f->store), 0);
}

TEST(a_removal_outlasts_small_overwrites, FIXTURE)
{
	outlast(f, repeat_overwrite);
}

TEST(a_removal_outlasts_changes_of_a_mode, FIXTURE)
{
	outlast(f, repeat_chmod);
}

TEST(a_removal_outlasts_changes_of_a_large_attribute, FIXTURE)
{
	outlast(f, repeat_xattr);
}

TEST(a_removal_outlasts_truncations_of_holes, FIXTURE)
{
	outlast(f, repeat_holes);
}

TEST(a_removal_outlasts_later_removals_of_its_path, FIXTURE)
{
	outlast(f, repeat_removal);
}

TEST(a_removal_outlasts_temporary_files_in_its_directory, FIXTURE)
{
	outlast(f, repeat_temporary);
}

TEST(a_removal_outlasts_saves_by_rename_to_its_path, FIXTURE)
{
	outlast(f, repeat_rename);
}

/* The trees around the small changes need the attribute's old values. */
TEST(a_removal_outlasts_small_changes_between_large_ones, FIXTURE)
{
	const uint64_t large = fixture_create(f, ROOT, "large", "");
	const uint64_t small = fixture_create(f, ROOT, "small", "");
	static char value[15000];
	uint64_t before;

	reopen(f, (struct history_limits){100 * HOUR_MS, 2 * MIB, 0});
	fill(f, fixture_create(f, ROOT, "removed", ""), 20000, 'r');
	before = remove_file(f, "removed");
	for (int i = 0; i < 1500; i++) {
		assert_int_equal(fixture_setxattr(f, large, "user.a", value,
						  sizeof(value), 0),
				 0);
		fill(f, small, 1, i);
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_in_range(size_of(f), 0, 2 * MIB);
	assert_int_equal(byte_at(f, before, "removed", 0), 'r');
}

TEST(the_removal_of_a_tree_outlasts_the_routine_removals_of_a_path, FIXTURE)
{
	uint64_t before;

	reopen(f, (struct history_limits){100 * HOUR_MS, 128 * KIB, 0});
	for (int i = 0; i < 100; i++) {
		repeat_removal(f, 0, 'x');
	}
	fill(f, fixture_create(f, ROOT, "removed", ""), 3000, 'r');
	(void)fixture_create(f, ROOT, "other", "");
	f->time_ns += 60 * SECOND_NS;
	before = remove_file(f, "removed");
	(void)remove_file(f, "other");
	for (int i = 0; i < 100; i++) {
		repeat_removal(f, 0, 'x');
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	assert_int_equal(byte_at(f, before, "removed", 0), 'r');
}

TEST(the_holes_of_a_removed_file_take_no_room, FIXTURE)
{
	const uint64_t ino = create_sparse(f, "a", GIB, 'a');
	static const char data[MIB];
	uint64_t before;

	assert_int_equal(fixture_write(f, ino, 100 * MIB, data, MIB, 0), 0);
	before = remove_file(f, "a");
	assert_int_equal(prune(f).loss, HISTORY_LOSS_NONE);
	assert_in_range(size_of(f), MIB, 2 * MIB);
	assert_int_equal(byte_at(f, before, "a", GIB - 1), 'a');
}

/* Overwrites a file every 10 s for five hours. Returns the first revision. */
static uint64_t make_gaps(struct store_fixture *f)
{
	const uint64_t busy = fixture_create(f, ROOT, "busy", "");
	const uint64_t first = store_revision(f->store);

	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	while (f->time_ns < 5 * HOUR_NS) {
		f->time_ns += 9 * SECOND_NS;
		fill(f, busy, 1,
		     '0' + (int)((f->time_ns + SECOND_NS - 1) / HOUR_NS));
	}
	assert_int_equal(prune(f).loss, HISTORY_LOSS_BUSY);
	return first;
}

TEST(a_time_in_a_gap_finds_no_tree_but_a_full_hour_does, FIXTURE)
{
	(void)make_gaps(f);
	assert_int_equal(revision_at(f, HOUR_NS * 3 / 2), -ENOTUNIQ);
	assert_int_equal(
		byte_at(f, (uint64_t)revision_at(f, 2 * HOUR_NS), "busy", 0),
		'1');
	assert_int_equal(revision_at(f, f->time_ns), store_revision(f->store));
}

TEST(forget_and_the_retention_pass_gaps, FIXTURE)
{
	const uint64_t inside = make_gaps(f) + 100;
	struct history_event gap;

	assert_int_equal(event_at(f, inside, &gap), -ENOMSG);
	assert_int_equal(forget(f, inside), 0);
	assert_int_equal(prune(f).horizon, gap.last);
	assert_int_equal(byte_at(f, gap.last, "busy", 0), '0');
	assert_int_equal(byte_at(f, gap.first - 1, "busy", 0), -ENODATA);
	f->time_ns += 102 * HOUR_NS;
	(void)prune(f);
	assert_int_equal(size_of(f), 0);
}

TEST(a_held_tree_falls_into_no_gap, FIXTURE)
{
	const uint64_t busy = fixture_create(f, ROOT, "busy", "");
	const uint64_t held = store_revision(f->store) + 100;

	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	for (int i = 1; i <= 1000; i++) {
		fill(f, busy, 1, i);
	}
	assert_int_equal(hold(f, held, 1), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, held, "busy", 0), 100);
	assert_int_equal(byte_at(f, held + 10, "busy", 0), -ENODATA);
}

/* ---- Wrong clocks -------------------------------------------------------- */

/* Runs the node until the leader's time has advanced by `ns`. */
static struct history_status run_for(struct store_fixture *f, int64_t ns,
				     int64_t error_ns)
{
	const int64_t step_ns = MIN(ns, HOUR_NS / 6);
	struct history_status status = {0};

	for (; ns > 0; ns -= step_ns) {
		f->time_ns += step_ns;
		status = prune_at(
			f, (struct history_now){f->time_ns + error_ns,
						(uint64_t)f->time_ns / 1000000,
						true});
	}
	return status;
}

static void overwrite_with_error(struct store_fixture *f, uint64_t ino,
				 const char *text, int64_t error_ns)
{
	f->time_ns += error_ns;
	overwrite(f, ino, text);
	f->time_ns -= error_ns;
}

TEST(a_clock_that_is_ahead_for_less_than_an_hour_drops_nothing, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	overwrite(f, ino, "1");
	for (int i = 0; i < 8; i++) {
		if (i % 2 == 0) {
			reopen(f, f->config.history);
		}
		(void)run_for(f, HOUR_NS * 5 / 6, 30 * DAY_NS);
		(void)run_for(f, HOUR_NS / 3, 0);
	}
	assert_int_equal(byte_at(f, first, "a", 0), '0');
}

TEST(a_leader_whose_clock_is_behind_drops_nothing, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	/* All that is older has expired, so no earlier event protects it. */
	f->time_ns += 40 * DAY_NS;
	assert_int_equal(run_for(f, 2 * HOUR_NS, 0).horizon, first);
	overwrite_with_error(f, ino, "1", -30 * DAY_NS);
	reopen(f, f->config.history);
	assert_int_equal(run_for(f, 99 * HOUR_NS, 0).horizon, first);
	assert_int_equal(run_for(f, 4 * HOUR_NS, 0).horizon, first + 1);
}

TEST(time_that_a_node_was_down_counts_despite_restarts, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	overwrite(f, ino, "1");
	(void)prune(f);
	f->time_ns += 102 * HOUR_NS;
	for (int i = 0; i < 8; i++) {
		reopen(f, f->config.history);
		(void)run_for(f, HOUR_NS / 2, 0);
	}
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
}

TEST(a_node_that_catches_up_goes_by_the_leaders_times, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);
	const int64_t late_ns = f->time_ns + 102 * HOUR_NS;

	(void)run_for(f, HOUR_NS, 0);
	(void)prune_at(f, (struct history_now){
				  late_ns, (uint64_t)late_ns / 1000000, false});
	overwrite(f, ino, "1");
	f->time_ns = late_ns;
	assert_int_equal(run_for(f, HOUR_NS, 0).horizon, first + 1);
}

TEST(a_time_that_fits_two_trees_finds_both, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const int64_t first = (int64_t)store_revision(f->store);
	int64_t changed_ns;

	(void)run_for(f, 3 * HOUR_NS, 0);
	changed_ns = f->time_ns;
	overwrite_with_error(f, ino, "1", -HOUR_NS);
	(void)run_for(f, HOUR_NS, 0);
	overwrite(f, ino, "2");
	assert_int_equal(revision_at(f, changed_ns - 2 * HOUR_NS), first);
	assert_int_equal(revision_at(f, changed_ns - HOUR_NS / 2), -ENOTUNIQ);
	assert_int_equal(revision_at(f, changed_ns + HOUR_NS / 2), first + 1);
	assert_int_equal(revision_at(f, f->time_ns), first + 2);
}

TEST(a_time_in_the_future_does_not_spoil_later_ones, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const int64_t first = (int64_t)store_revision(f->store);
	const int64_t first_ns = f->time_ns;

	overwrite_with_error(f, ino, "1", clock_realtime_ns() + DAY_NS);
	overwrite(f, ino, "2");
	overwrite(f, ino, "3");
	assert_int_equal(revision_at(f, first_ns), -ENOTUNIQ);
	assert_int_equal(revision_at(f, f->time_ns - 1), first + 2);
	assert_int_equal(revision_at(f, f->time_ns), first + 3);
}

/* ---- A model ------------------------------------------------------------ */

enum { ENTRIES = 750, FILE_BYTES_MAX = 256 * 1024, FILES_MAX = 512 };

/* The hashes of a tree's contents, in the order of a walk; 0: not kept. */
struct contents {
	uint64_t hashes[FILES_MAX];
	size_t n;
};

static uint64_t mix(uint64_t hash, const void *bytes, size_t len)
{
	return XXH3_64bits_withSeed(bytes, len, hash + len);
}

static uint64_t hash_xattrs(struct store *store, const struct store_view *view,
			    uint64_t ino, uint64_t hash)
{
	static char names[STORE_XATTR_LIST_MAX];
	static char value[COMMAND_XATTR_MAX];
	const ssize_t len = store_listxattr(store, view, ino, names);

	assert_true(len >= 0);
	for (const char *name = names; name < names + len;
	     name += strlen(name) + 1) {
		const ssize_t n = store_getxattr(store, view, ino, name, value,
						 sizeof(value));

		assert_true(n >= 0);
		hash = mix(mix(hash, name, strlen(name)), value, (size_t)n);
	}
	return hash;
}

static uint64_t hash_tree(struct store *store, const struct store_view *view,
			  uint64_t ino, struct contents *contents)
{
	static char data[FILE_BYTES_MAX];
	struct store_dirent entry;
	struct store_dir *dir;
	struct inode inode;
	uint64_t hash;
	ssize_t n = 0;

	assert_int_equal(store_getattr(store, view, ino, &inode), 0);
	hash = hash_xattrs(store, view, ino, mix(0, &inode, sizeof(inode)));
	if (S_ISREG(inode.mode)) {
		n = store_read(store, view, ino, 0, data, sizeof(data), NULL);
		assert_true(contents->n < FILES_MAX && (n >= 0 || n == -EFBIG));
		contents->hashes[contents->n++] =
			n < 0 ? 0 : mix(0, data, (size_t)n);
		n = 0;
	} else if (S_ISLNK(inode.mode)) {
		assert_int_equal(store_readlink(store, view, ino, data), 0);
		n = (ssize_t)strlen(data);
	}
	assert_true(n >= 0);
	hash = mix(hash, data, (size_t)n);
	if (store_dir_open_in(store, view, ino, &dir) != 0) {
		return hash;
	}
	while (store_dir_next(dir, &entry) > 0) {
		hash = mix(hash + hash_tree(store, view, entry.ino, contents),
			   entry.name, entry.name_len);
		store_dir_pause(dir);
	}
	store_dir_close(dir);
	return hash;
}

struct model {
	struct store_fixture *f;
	struct store_random random;
	uint64_t revisions[ENTRIES];
	uint64_t hashes[ENTRIES];
	struct contents contents[ENTRIES];
	size_t n;
	uint64_t named[4]; /* 0: that point does not exist. */
	size_t compared;
	size_t in_gaps;
	bool has_lost; /* Pruning has reported a loss. */
};

static void record_tree(struct model *m)
{
	struct store *store = m->f->store;
	struct store_view *view = store_view_open(store);

	m->revisions[m->n] = store_revision(store);
	m->hashes[m->n] = hash_tree(store, view, ROOT, &m->contents[m->n]);
	m->n++;
	store_view_close(store, view);
}

static void apply_random(struct model *m)
{
	struct store_fixture *f = m->f;
	struct entry *entry;

	m->random.index = f->index;
	entry = random_entry(&m->random);
	f->index = entry->index;
	f->time_ns += 60 * SECOND_NS;
	if (entry->type == ENTRY_COMMAND) {
		struct bytes_writer w = bytes_writer_init(entry->data + 8, 8);

		bytes_put_u64(&w, (uint64_t)f->time_ns);
	}
	assert_int_equal(fixture_apply(f, entry), 0);
	random_learn(&m->random, f->results, f->n);
	record_tree(m);
}

static void toggle_point(struct model *m, size_t i)
{
	const char name[] = {(char)('a' + i), '\0'};

	assert_int_equal(point(m->f,
			       m->named[i] == 0 ? COMMAND_ADD_POINT
						: COMMAND_REMOVE_POINT,
			       name),
			 0);
	m->named[i] = m->named[i] == 0 ? m->f->results[0].value : 0;
}

static void compare_tree(struct model *m, const struct store_view *view,
			 size_t i, bool may_lack)
{
	struct contents found = {.n = 0};
	bool is_same =
		hash_tree(m->f->store, view, ROOT, &found) == m->hashes[i];

	for (size_t k = 0; k < found.n; k++) {
		is_same = is_same &&
			  (found.hashes[k] == m->contents[i].hashes[k] ||
			   (found.hashes[k] == 0 && may_lack));
	}
	if (!is_same) {
		fail_msg("revision %" PRIu64 " differs", m->revisions[i]);
	}
	m->compared++;
}

static void compare(struct model *m, struct history_status status)
{
	struct store *store = m->f->store;

	m->has_lost = m->has_lost || status.loss != HISTORY_LOSS_NONE;
	for (size_t i = 0; i < m->n; i++) {
		const uint64_t revision = m->revisions[i];
		struct history_event gap;
		const bool is_in_gap =
			event_at(m->f, revision, &gap) == -ENOMSG &&
			revision != gap.last;
		const bool is_due = status.horizon != 0 &&
				    revision >= status.horizon && !is_in_gap;
		bool is_named = false;
		struct store_view *view;
		int rv;

		for (size_t k = 0; k < ARRAY_SIZE(m->named); k++) {
			is_named = is_named || m->named[k] == revision;
		}
		m->in_gaps += is_in_gap;
		rv = history_view_open(store, revision, &view);
		assert_true(rv == 0 ||
			    (rv == -ENODATA && !is_due && !is_named));
		if (rv == 0 && (!is_due || is_named || m->in_gaps > 0 ||
				i % 7 == m->n % 7)) {
			compare_tree(m, view, i, m->has_lost && !is_named);
		}
		if (rv == 0) {
			store_view_close(store, view);
		}
	}
	assert_int_equal(fsck_verify(store), 0);
}

/* HISTORY_SEEDS=N tries more histories. */
TEST(every_kept_tree_is_as_it_was)
{
	const char *seeds = getenv("HISTORY_SEEDS");
	const uint64_t n_seeds = seeds == NULL ? 1 : strtoull(seeds, NULL, 10);

	for (uint64_t seed = 1; seed <= n_seeds; seed++) {
		struct model *m = check_calloc(1, sizeof(*m));
		struct store_random *r = &m->random;

		m->f = start(CLUSTER_VERSION_HISTORY);
		random_init(r, seed);
		while (m->n < ENTRIES) {
			apply_random(m);
			if (random_below(r, 20) == 0) {
				fixture_sweep(m->f);
			}
			if (random_below(r, 100) == 0) {
				toggle_point(m, random_below(r, 4));
			}
			if (random_below(r, 300) == 0) {
				(void)forget(m->f, m->revisions[m->n / 2] + 1);
			}
			if (m->n == ENTRIES / 3) {
				fixture_raise_version(
					m->f, CLUSTER_VERSION_REMOVED_FILES);
			}
			if (m->n == ENTRIES / 2) {
				fixture_raise_version(
					m->f, CLUSTER_VERSION_HISTORY_GAPS);
			}
			if (m->n % 75 == 0) {
				compare(m, prune(m->f));
				reopen(m->f,
				       (struct history_limits){
					       random_below(r, 5) * 4 * HOUR_MS,
					       MIB >> random_below(r, 4), 0});
				m->has_lost |=
					prune(m->f).loss != HISTORY_LOSS_NONE;
			}
		}
		assert_true(m->compared > 20);
		fixture_free(m->f);
		free(m);
	}
}

/* Makes one change of a few files, of which the first are the busiest. */
static void change_busy_file(struct model *m)
{
	static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
	static uint8_t data[3 * BLOCK_SIZE];
	struct store_fixture *f = m->f;
	struct store_random *r = &m->random;
	const char *name = names[random_below(r, 1 + random_below(r, 6))];
	const size_t len =
		1 + random_below(r, sizeof(data) >> random_below(r, 6));
	const uint64_t choice = random_below(r, 12);
	struct inode file;

	memset(data, (int)m->n, len);
	if (store_lookup(f->store, NULL, ROOT, name, 1, &file) != 0) {
		(void)fixture_create(f, ROOT, name, name);
	} else if (choice < 5) {
		(void)fixture_write(f, file.ino, random_below(r, len), data,
				    len, choice == 0 ? COMMAND_REPLACE : 0);
	} else if (choice < 7) {
		(void)fixture_resize(f, file.ino, 2 * len);
	} else if (choice < 10) {
		(void)fixture_setxattr(f, file.ino, "user.a", data, len / 8, 0);
	} else if (choice < 11) {
		(void)fixture_unlink(f, ROOT, name);
	} else {
		(void)fixture_rename(f, ROOT, name, ROOT,
				     names[random_below(r, 2)], 0);
	}
	record_tree(m);
}

TEST(every_tree_beside_a_gap_is_as_it_was)
{
	const char *seeds = getenv("HISTORY_SEEDS");
	const uint64_t n_seeds = seeds == NULL ? 1 : strtoull(seeds, NULL, 10);

	for (uint64_t seed = 1; seed <= n_seeds; seed++) {
		struct model *m = check_calloc(1, sizeof(*m));
		struct store_random *r = &m->random;

		m->f = start(CLUSTER_VERSION_HISTORY_GAPS);
		random_init(r, seed);
		while (m->n < ENTRIES) {
			change_busy_file(m);
			m->f->time_ns +=
				random_below(r, 100) == 0 ? HOUR_NS : 0;
			if (random_below(r, 20) == 0) {
				fixture_sweep(m->f);
			}
			if (random_below(r, 100) == 0) {
				toggle_point(m, random_below(r, 4));
			}
			if (m->n % 150 == 0) {
				reopen(m->f,
				       (struct history_limits){
					       100 * HOUR_MS,
					       MIB >> random_below(r, 3), 0});
				compare(m, prune(m->f));
			}
		}
		assert_true(m->in_gaps > 20 && m->compared > 20);
		fixture_free(m->f);
		free(m);
	}
}
