/* Tests how the history fits into its limit, the disk and a snapshot. */
#include "tests/lib/test.h"

#include "store/history/fit.h"
#include "tests/lib/fixtures/history_fixture.h"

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

TEST(a_point_made_just_after_others_were_given_up_keeps_its_tree, VERSION_6)
{
	const uint64_t ino = fixture_create(f, ROOT, "b", "0");
	uint64_t named;

	(void)create_sparse(f, "a", 10 * MIB, 'a');
	assert_int_equal(point(f, COMMAND_ADD_POINT, "lost"), 0);
	(void)remove_file(f, "a");
	assert_int_equal(history_shrink(f->store, MIB), 0);
	reopen(f, f->config.history);
	assert_int_equal(point(f, COMMAND_ADD_POINT, "kept"), 0);
	named = store_revision(f->store);
	overwrite(f, ino, "1");
	(void)prune(f);
	f->time_ns += 102 * HOUR_NS;
	assert_true(prune(f).horizon > named);
	assert_int_equal(byte_at(f, named, "b", 0), '0');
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
