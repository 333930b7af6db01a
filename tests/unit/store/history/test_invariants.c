/* Tests that pruning stops at damaged records, and only at those. */
#include "tests/lib/test.h"

#include <xxhash.h>

#include "store/backup/detach.h"
#include "store/base/bytes.h"
#include "store/state/store_i.h"
#include "tests/lib/fixtures/history_fixture.h"
#include "tests/lib/fixtures/records.h"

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
