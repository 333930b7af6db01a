/*
 * Tests sessions: deduplication, opening and ending, and inode reservations.
 */
#include "store/base/bytes.h"
#include "store/db/db.h"
#include "store/format/record.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, OTHER = 0x07e4 };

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

static int open_as(struct store_fixture *f, uint64_t session, uint64_t node_id)
{
	return fixture_run(f, (struct command){.type = COMMAND_SESSION_OPEN,
					       .session = session,
					       .seq = 1,
					       .floor = 1,
					       .node_id = node_id});
}

/* Appends "x" to a file, with the given session, seq and floor. */
static int append(struct store_fixture *f, uint64_t session, uint64_t seq,
		  uint64_t floor, uint64_t ino)
{
	return fixture_run(f, (struct command){.type = COMMAND_WRITE,
					       .session = session,
					       .seq = seq,
					       .floor = floor,
					       .ino = ino,
					       .flags = COMMAND_APPEND,
					       .data = (const uint8_t *)"x",
					       .data_len = 1});
}

static uint64_t size_of(struct store_fixture *f, uint64_t ino)
{
	return fixture_getattr(f, ino).size;
}

/* ---- Deduplication -------------------------------------------------- */

TEST(a_retried_command_is_applied_once, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "ab");

	assert_int_equal(append(f, f->session, 10, 3, ino), 0);
	assert_false(f->results[0].duplicate);
	assert_int_equal(f->results[0].value, 2);
	assert_int_equal(append(f, f->session, 11, 3, ino), 0);
	assert_int_equal(append(f, f->session, 10, 3, ino), 0);
	assert_true(f->results[0].duplicate);
	assert_int_equal(f->results[0].value, 2);
	assert_int_equal(f->results[0].inode.ino, ino);
	/* The current attributes. */
	assert_int_equal(f->results[0].inode.size, 4);
	assert_int_equal(size_of(f, ino), 4);
}

TEST(stored_results_survive_a_restart, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "ab");
	uint64_t last_seq;

	assert_int_equal(append(f, f->session, 10, 3, ino), 0);
	assert_int_equal(append(f, f->session, 11, 3, ROOT), -EISDIR);
	fixture_close(f);
	fixture_open(f);
	assert_int_equal(append(f, f->session, 10, 3, ino), 0);
	assert_true(f->results[0].duplicate);
	assert_int_equal(append(f, f->session, 11, 3, ROOT), -EISDIR);
	assert_true(f->results[0].duplicate);
	assert_int_equal(size_of(f, ino), 3);

	assert_int_equal(store_session(f->store, f->session, &last_seq), 0);
	assert_int_equal(last_seq, 11);
	assert_int_equal(store_session(f->store, OTHER, &last_seq), -ENOENT);
}

TEST(a_duplicate_within_an_entry_is_applied_once, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct command cmd = {.type = COMMAND_WRITE,
			      .session = f->session,
			      .seq = 10,
			      .floor = 10,
			      .ino = ino,
			      .flags = COMMAND_APPEND,
			      .data = (const uint8_t *)"x",
			      .data_len = 1};
	struct command cmds[] = {cmd, cmd, cmd};

	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 3)), 0);
	assert_false(f->results[0].duplicate);
	assert_true(f->results[1].duplicate);
	assert_true(f->results[2].duplicate);
	assert_int_equal(size_of(f, ino), 1);
}

TEST(an_overtaken_command_is_new, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");

	assert_int_equal(append(f, f->session, 12, 10, ino), 0);
	assert_int_equal(append(f, f->session, 10, 10, ino), 0);
	assert_false(f->results[0].duplicate);
	assert_int_equal(append(f, f->session, 11, 10, ino), 0);
	assert_false(f->results[0].duplicate);
	assert_int_equal(append(f, f->session, 11, 10, ino), 0);
	assert_true(f->results[0].duplicate);
	assert_int_equal(size_of(f, ino), 3);
}

TEST(a_command_below_the_floor_gets_ealready, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");

	assert_int_equal(append(f, f->session, 10, 3, ino), 0);
	assert_int_equal(append(f, f->session, 12, 11, ino), 0);
	assert_int_equal(append(f, f->session, 10, 5, ino), -EALREADY);
	assert_int_equal(append(f, f->session, 5, 5, ino), -EALREADY);
	/* The floor does not go down again. */
	assert_int_equal(append(f, f->session, 10, 1, ino), -EALREADY);
	assert_int_equal(append(f, f->session, 11, 1, ino), 0);
	assert_int_equal(size_of(f, ino), 3);
}

static size_t count_keys(struct store_fixture *f, const char *prefix)
{
	char *dump = fixture_dump(f->store);
	char *at = dump;
	size_t n = 0;

	while ((at = strstr(at, prefix)) != NULL) {
		n++;
		at++;
	}
	free(dump);
	return n;
}

TEST(results_below_the_floor_are_deleted, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct command cmds[300];
	uint32_t i;

	for (i = 0; i < 300; i++) {
		cmds[i] = (struct command){.type = COMMAND_WRITE,
					   .session = f->session,
					   .seq = 100 + i,
					   .floor = 3,
					   .ino = ino,
					   .data = (const uint8_t *)"x",
					   .data_len = 1};
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 300)), 0);
	assert_int_equal(count_keys(f, "session 72"), 7); /* Records 0 to 6. */
	assert_int_equal(append(f, f->session, 400, 400, ino), 0);
	assert_int_equal(count_keys(f, "session 72"), 1);
	/* A huge jump in seq visits only the existing records. */
	assert_int_equal(append(f, f->session, UINT64_C(1) << 60, 401, ino), 0);
	assert_int_equal(append(f, f->session, (UINT64_C(1) << 60) + 100,
				(UINT64_C(1) << 60) + 100, ino),
			 0);
	assert_int_equal(count_keys(f, "session 72"), 1);
}

/* ---- Opening and ending --------------------------------------------- */

TEST(an_unknown_session_is_refused, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");

	assert_int_equal(append(f, OTHER, 1, 1, ino), -ESTALE);
	assert_int_equal(f->results[0].session, OTHER);
	assert_int_equal(f->results[0].seq, 1);
	assert_int_equal(f->results[0].ended, OTHER);
	assert_int_equal(size_of(f, ino), 0);
	assert_int_equal(count_keys(f, "session 73"), 1);
}

TEST(only_the_same_node_may_reopen_a_session, FIXTURE)
{
	assert_int_equal(open_as(f, OTHER, 5), 0);
	assert_int_equal(open_as(f, OTHER, 5), 0);
	assert_true(f->results[0].duplicate);
	assert_int_equal(open_as(f, OTHER, 6), -EEXIST);
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_INO_RESERVE,
						.count = 1,
						.session = OTHER,
						.seq = 5,
						.floor = 5}),
		0);
	assert_int_equal(open_as(f, OTHER, 5), 0);
	assert_int_equal(open_as(f, 0x999, 0), -EINVAL);
}

TEST(a_new_session_ends_the_node_s_old_one, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	uint64_t last_seq;

	assert_int_equal(open_as(f, OTHER, FIXTURE_NODE), 0);
	assert_int_equal(store_session(f->store, f->session, &last_seq),
			 -ENOENT);
	assert_int_equal(append(f, f->session, 50, 50, ino), -ESTALE);
	assert_int_equal(append(f, OTHER, 2, 2, ino), 0);
	assert_int_equal(count_keys(f, "session 72"), 1);
	/* A delayed SESSION_OPEN does not revive the old session. */
	assert_int_equal(open_as(f, f->session, FIXTURE_NODE), -ESTALE);
	assert_int_equal(f->results[0].ended, f->session);
	assert_int_equal(append(f, OTHER, 3, 3, ino), 0);
	assert_int_equal(f->results[0].ended, 0);
	fixture_close(f);
	fixture_open(f);
	assert_int_equal(open_as(f, f->session, FIXTURE_NODE), -ESTALE);
}

TEST(an_expired_session_leaves_only_a_tombstone, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct command cmd = {.type = COMMAND_SESSION_EXPIRE, .target = OTHER};

	assert_int_equal(open_as(f, OTHER, 5), 0);
	assert_int_equal(append(f, OTHER, 2, 1, ino), 0);
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_INO_RESERVE,
						.session = OTHER,
						.seq = 3,
						.floor = 1,
						.count = 10}),
		0);
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->results[0].ended, OTHER);
	/* Only the tombstone. */
	assert_int_equal(count_keys(f, "00000007e4"), 1);
	assert_int_equal(append(f, OTHER, 4, 1, ino), -ESTALE);
	assert_int_equal(fixture_run(f, cmd), -ESTALE);
	/* This command ended no session. */
	assert_int_equal(f->results[0].ended, 0);
}

TEST(a_session_may_end_itself, FIXTURE)
{
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SESSION_EXPIRE,
						.target = f->session}),
		0);
	assert_int_equal(count_keys(f, "session 72"), 0);
	assert_int_equal(count_keys(f, "session 73"), 0);
}

TEST(sessions_have_a_maximum, FIXTURE)
{
	struct command cmds[1024];
	uint32_t i;

	for (i = 0; i < 1024; i++) {
		cmds[i] = (struct command){.type = COMMAND_SESSION_OPEN,
					   .session = 0x10000 + i,
					   .seq = 1,
					   .floor = 1,
					   .node_id = 0x10000 + i};
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 1024)), 0);
	assert_int_equal(f->results[1022].code, 0);
	assert_int_equal(f->results[1023].code, -EUSERS);
	/* A node can always replace its own session. */
	assert_int_equal(open_as(f, OTHER, FIXTURE_NODE), 0);
}

static void put_tombstone(struct db *db, uint64_t session, uint64_t index)
{
	uint8_t record[8];
	struct bytes_writer w = bytes_writer_init(record, sizeof(record));
	struct key key;

	bytes_put_u64(&w, index);
	key_of(&key, KEY_ENDED, session);
	records_put(db, FAMILY_SESSION, &key, record, sizeof(record));
}

/* Pruning is incremental, so that many restarts do not slow SESSION_OPEN. */
TEST(old_tombstones_are_pruned_incrementally, FIXTURE)
{
	/* Spreads the session IDs evenly. */
	const uint64_t step = UINT64_MAX / 256;
	uint8_t record[RECORD_STATE_MAX];
	struct record_state all;
	struct key key;
	struct db *db;
	uint8_t *old;
	size_t len;
	unsigned i;

	fixture_close(f);
	db = records_open(f->db);
	key_state(&key);
	old = records_get(db, FAMILY_META, &key, &len);
	assert_int_equal(record_state_decode(&all, old, len), 0);
	free(old);
	f->index = 2 << 20;
	all.index = f->index;
	records_put(db, FAMILY_META, &key, record,
		    record_state_encode(&all, record));
	for (i = 1; i <= 200; i++) {
		put_tombstone(db, i * step, 1);
	}
	put_tombstone(db, 201 * step, f->index);
	db_close(db);
	fixture_open(f);
	assert_int_equal(open_as(f, 100 * step - 1, 5), 0);
	assert_in_range(count_keys(f, "session 65"), 201 - 20, 201 - 2);
	for (i = 1; i <= 200; i++) {
		assert_int_equal(open_as(f, i * step - 2, 5), 0);
	}
	/* The recent tombstone, and those of this node's sessions. */
	assert_int_equal(count_keys(f, "session 65"), 1 + 200);
}

/* ---- Inode numbers -------------------------------------------------- */

static uint64_t reserve(struct store_fixture *f, uint32_t count)
{
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_INO_RESERVE,
						.count = count}),
		0);
	return f->results[0].value;
}

static int create_numbered(struct store_fixture *f, const char *name,
			   uint64_t ino)
{
	return fixture_run(f,
			   (struct command){.type = COMMAND_CREATE,
					    .parent = ROOT,
					    .name = name,
					    .name_len = (uint16_t)strlen(name),
					    .ino = ino});
}

/* Asserts that the file is created with an inode number other than `ino`. */
static void assert_not_used(struct store_fixture *f, const char *name,
			    uint64_t ino)
{
	assert_int_equal(create_numbered(f, name, ino), 0);
	assert_int_not_equal(f->results[0].inode.ino, ino);
	assert_int_equal(fixture_lookup(f, ROOT, name),
			 f->results[0].inode.ino);
}

TEST(a_session_uses_inode_numbers_from_its_range, FIXTURE)
{
	uint64_t first = reserve(f, 2000);

	assert_int_equal(create_numbered(f, "a", first), 0);
	assert_int_equal(f->results[0].inode.ino, first);
	assert_int_equal(create_numbered(f, "b", first + 1999), 0);
	/* Automatic allocation continues after the range. */
	assert_int_equal(fixture_create(f, ROOT, "c", ""), first + 2000);
	assert_not_used(f, "d", first + 2500);
	assert_not_used(f, "e", first - 1);
}

TEST(an_inode_number_is_used_once, FIXTURE)
{
	uint64_t first = reserve(f, 10);

	assert_int_equal(create_numbered(f, "a", first), 0);
	assert_not_used(f, "b", first);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	fixture_close(f);
	fixture_open(f);
	assert_not_used(f, "b2", first);
	/* Creating over an existing file does not use up the number. */
	assert_int_equal(create_numbered(f, "c", first + 1), 0);
	assert_int_equal(create_numbered(f, "c", first + 2), 0);
	assert_int_equal(f->results[0].inode.ino, first + 1);
	assert_int_equal(create_numbered(f, "d", first + 2), 0);
}

TEST(the_last_two_ranges_stay_valid, FIXTURE)
{
	uint64_t first = reserve(f, 10);
	uint64_t second = reserve(f, 10);
	uint64_t third;

	assert_int_equal(second, first + 10);
	assert_int_equal(create_numbered(f, "a", first), 0);
	assert_int_equal(create_numbered(f, "b", second), 0);
	assert_int_equal(count_keys(f, "session 6e"), 2);
	third = reserve(f, 10);
	assert_not_used(f, "c0", first + 1);
	assert_int_equal(create_numbered(f, "c", second + 1), 0);
	assert_int_equal(create_numbered(f, "d", third), 0);
	assert_int_equal(count_keys(f, "session 6e"), 2);
}

TEST(another_session_cannot_use_a_range, FIXTURE)
{
	uint64_t first = reserve(f, 10);
	struct command cmd = {.type = COMMAND_CREATE,
			      .session = OTHER,
			      .seq = 2,
			      .floor = 1,
			      .parent = ROOT,
			      .name = "k",
			      .name_len = 1,
			      .ino = first};

	assert_int_equal(open_as(f, OTHER, 5), 0);
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_not_equal(f->results[0].inode.ino, first);
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_INO_RESERVE}),
		-EINVAL);
}

/* ---- Encoding ------------------------------------------------------- */

TEST(the_inode_bitmap_matches_the_golden_bytes, FIXTURE)
{
	/* Reserves 2 to 2001, and uses offsets 0, 9 and 1024 + 1. */
	uint64_t first = reserve(f, 2000);

	assert_int_equal(first, 2);
	assert_int_equal(create_numbered(f, "a", first), 0);
	assert_int_equal(create_numbered(f, "b", first + 9), 0);
	assert_int_equal(create_numbered(f, "c", first + 1025), 0);
#define ZEROS_16 "00000000000000000000000000000000"
#define ZEROS_126                                                              \
	ZEROS_16 ZEROS_16 ZEROS_16 ZEROS_16 ZEROS_16 ZEROS_16 ZEROS_16         \
		"0000000000000000000000000000"
	fixture_assert_record(f, "session 6e"
				 "00000000000000020000000000000000 "
				 "0102" ZEROS_126);
	fixture_assert_record(f, "session 6e"
				 "00000000000000020000000000000001 "
				 "0200" ZEROS_126);
}

TEST(a_tombstone_matches_the_golden_bytes, FIXTURE)
{
	struct command cmd = {.type = COMMAND_SESSION_EXPIRE, .target = OTHER};

	assert_int_equal(open_as(f, OTHER, 5), 0);
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(f->index, 3);
	fixture_assert_record(f, "session 6500000000000007e4 0300000000000000");
}
