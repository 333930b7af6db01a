/* Tests that a busy path loses its own past before any other path does. */
#include "tests/lib/test.h"

#include "store/fsck/fsck.h"
#include "tests/lib/fixtures/history_fixture.h"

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

static void repeat_removal(struct store_fixture *f, uint64_t, int i)
{
	fill(f, fixture_create(f, ROOT, "removed", ""), 3000, i);
	(void)remove_file(f, "removed");
}

static void repeat_temporary(struct store_fixture *f, uint64_t, int i)
{
	char name[16];

	(void)snprintf(name, sizeof(name), "tmp%04d", i);
	overwrite(f, fixture_create(f, ROOT, name, ""), "t");
	(void)remove_file(f, name);
}

static void repeat_rename(struct store_fixture *f, uint64_t, int i)
{
	char name[16];

	(void)snprintf(name, sizeof(name), "tmp%04d", i);
	fill(f, fixture_create(f, ROOT, name, ""), 5000, i);
	assert_int_equal(fixture_rename(f, ROOT, name, ROOT, "removed", 0), 0);
	fixture_sweep(f);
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

/* Returns the bytes that this thread has read, or -1. */
static long long bytes_read(void)
{
	FILE *io = fopen("/proc/thread-self/io", "re");
	char line[64];
	const bool has_line =
		io != NULL && fgets(line, sizeof(line), io) != NULL;

	if (io != NULL) {
		(void)fclose(io);
	}
	return has_line ? strtoll(line + strlen("rchar:"), NULL, 10) : -1;
}

TEST(a_removal_reads_no_blocks_that_a_truncation_has_deleted, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	static char data[MIB];
	unsigned seed = 1;
	long long before;

	for (size_t i = 0; i < MIB; i++) {
		data[i] = (char)(rand_r(&seed) >> 7);
	}
	for (uint64_t at = 0; at < 20 * MIB; at += MIB) {
		assert_int_equal(fixture_write(f, ino, at, data, MIB, 0), 0);
	}
	assert_int_equal(fixture_resize(f, ino, 100 * KIB), 0);
	reopen(f, (struct history_limits){100 * HOUR_MS, GIB, 0});
	before = bytes_read();
	if (before < 0) {
		SKIP_BECAUSE("this kernel does not count reads");
	}
	(void)remove_file(f, "a");
	assert_in_range(bytes_read() - before, 0, MIB);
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
