/*
 * Tests the lockset: ranges, conflicts, queue order and encoding.
 */
#include "store/base/check.h"
#include "store/format/lockset.h"
#include "tests/lib/test.h"

enum {
	FLOCK = LOCK_KIND_FLOCK,
	POSIX = LOCK_KIND_POSIX,
	SHARED = LOCK_TYPE_SHARED,
	EXCLUSIVE = LOCK_TYPE_EXCLUSIVE,
	UNLOCK = LOCK_TYPE_UNLOCK,
	MODEL_BYTES = 24,
	MODEL_OWNERS = 4,
};

static struct store_lock flock_of(uint64_t owner, uint8_t type)
{
	return (struct store_lock){.session = 1,
				   .owner = owner,
				   .end = LOCK_END_MAX,
				   .kind = FLOCK,
				   .type = type};
}

static struct store_lock range_of(uint64_t owner, uint8_t type, uint64_t start,
				  uint64_t end)
{
	return (struct store_lock){.session = 1,
				   .owner = owner,
				   .start = start,
				   .end = end,
				   .kind = POSIX,
				   .type = type};
}

static void put(struct lockset *set, struct store_lock lock)
{
	(void)lockset_put(set, &lock); /* Another test checks the result. */
}

static void enqueue(struct lockset *set, struct store_lock lock, uint64_t seq)
{
	const struct lockset_waiter waiter = {lock, seq};

	lockset_enqueue(set, &waiter);
}

/* Formats the held locks as "S0-4 X5-9 ". Owners other than 1 get a prefix. */
static const char *text_of(const struct lockset *set)
{
	static char text[1024];
	size_t used = 0;
	size_t i;

	text[0] = '\0';
	for (i = 0; i < set->n_held; i++) {
		const struct store_lock *lock = &set->held[i];
		char owner[8] = "";

		if (lock->owner != 1) {
			(void)snprintf(owner, sizeof(owner),
				       "%u:", (unsigned)lock->owner);
		}
		used += (size_t)snprintf(text + used, sizeof(text) - used,
					 "%s%c%llu-%llu ", owner,
					 lock->type == SHARED ? 'S' : 'X',
					 (unsigned long long)lock->start,
					 (unsigned long long)lock->end);
	}
	return text;
}

/* ---- Ranges --------------------------------------------------------- */

TEST(a_new_range_splits_and_merges_existing_ones)
{
	static const struct {
		uint8_t type;
		uint64_t start;
		uint64_t end;
		const char *becomes;
	} steps[] = {
		{EXCLUSIVE, 10, 19, "X10-19 "},
		{UNLOCK, 13, 15, "X10-12 X16-19 "},
		{EXCLUSIVE, 13, 15, "X10-19 "},
		{SHARED, 12, 14, "X10-11 S12-14 X15-19 "},
		{SHARED, 0, 11, "S0-14 X15-19 "},
		{EXCLUSIVE, 0, 0, "X0-0 S1-14 X15-19 "},
		{SHARED, 20, 29, "X0-0 S1-14 X15-19 S20-29 "},
		{EXCLUSIVE, 5, 24, "X0-0 S1-4 X5-24 S25-29 "},
		{UNLOCK, 0, 3, "S4-4 X5-24 S25-29 "},
		{UNLOCK, 29, 40, "S4-4 X5-24 S25-28 "},
		{SHARED, 4, 28, "S4-28 "},
		{UNLOCK, 0, LOCK_END_MAX, ""},
	};
	struct lockset set = {0};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(steps); i++) {
		put(&set,
		    range_of(1, steps[i].type, steps[i].start, steps[i].end));
		assert_string_equal(text_of(&set), steps[i].becomes);
	}
	lockset_fini(&set);
}

TEST(conflicts_depend_on_owner_kind_and_range)
{
	struct lockset set = {0};
	struct store_lock want;

	put(&set, range_of(2, EXCLUSIVE, 0, 9));
	put(&set, flock_of(1, EXCLUSIVE));
	put(&set, range_of(1, EXCLUSIVE, 10, 19));
	put(&set, range_of(3, SHARED, 20, 29));
	want = range_of(1, EXCLUSIVE, 10, 15);
	assert_null(lockset_conflict(&set, &want));
	want = range_of(4, SHARED, 20, 25);
	assert_null(lockset_conflict(&set, &want));
	want = range_of(4, SHARED, 19, 25);
	assert_int_equal(lockset_conflict(&set, &want)->owner, 1);
	want = range_of(4, EXCLUSIVE, 29, 29);
	assert_int_equal(lockset_conflict(&set, &want)->owner, 3);
	want = flock_of(2, SHARED);
	assert_int_equal(lockset_conflict(&set, &want)->kind, FLOCK);
	/* The same owner number in another session is another owner. */
	want = range_of(1, SHARED, 10, 10);
	want.session = 2;
	assert_int_equal(lockset_conflict(&set, &want)->session, 1);
	lockset_fini(&set);
}

TEST(put_reports_unlocks_and_downgrades)
{
	struct store_lock lock = range_of(1, EXCLUSIVE, 0, 9);
	struct lockset set = {0};

	assert_false(lockset_put(&set, &lock));
	lock = range_of(1, EXCLUSIVE, 5, 15);
	assert_false(lockset_put(&set, &lock));
	lock = range_of(1, SHARED, 16, 20);
	assert_false(lockset_put(&set, &lock));
	lock = range_of(1, SHARED, 15, 20);
	assert_true(lockset_put(&set, &lock));
	lock = range_of(1, UNLOCK, 30, 40);
	assert_false(lockset_put(&set, &lock));
	lock = range_of(1, UNLOCK, 20, 40);
	assert_true(lockset_put(&set, &lock));
	lockset_fini(&set);
}

/* ---- Queue order ---------------------------------------------------- */

struct granted {
	uint64_t seqs[64];
	size_t n;
};

static void note(void *ctx, const struct lockset_waiter *waiter)
{
	struct granted *granted = ctx;

	granted->seqs[granted->n++] = waiter->seq;
}

static struct granted grant(struct lockset *set)
{
	struct granted granted = {.n = 0};

	lockset_grant(set, note, &granted);
	return granted;
}

/* Otherwise the owner would wait for a request that waits for it. */
TEST(a_new_holder_skips_the_queue)
{
	struct lockset set = {0};
	struct granted granted;

	put(&set, range_of(2, EXCLUSIVE, 0, 0));
	enqueue(&set, range_of(3, EXCLUSIVE, 0, 30), 1);
	enqueue(&set, range_of(1, SHARED, 5, 5), 2);
	granted = grant(&set);
	assert_int_equal(granted.n, 0);
	put(&set, range_of(1, EXCLUSIVE, 40, 40));
	granted = grant(&set);
	assert_int_equal(granted.n, 1);
	assert_int_equal(granted.seqs[0], 2);
	enqueue(&set, range_of(4, SHARED, 6, 6), 3);
	enqueue(&set, range_of(4, SHARED, 50, 50), 4);
	granted = grant(&set);
	assert_int_equal(granted.n, 2);
	assert_int_equal(granted.seqs[0], 4);
	assert_int_equal(granted.seqs[1], 3);
	lockset_fini(&set);
}

TEST(readers_do_not_overtake_a_writer)
{
	struct store_lock want = flock_of(4, SHARED);
	struct lockset set = {0};
	struct granted granted;

	put(&set, flock_of(1, SHARED));
	assert_false(lockset_must_wait(&set, &want, 0));
	enqueue(&set, flock_of(2, EXCLUSIVE), 2);
	assert_true(lockset_must_wait(&set, &want, 1));
	enqueue(&set, flock_of(3, SHARED), 3);
	enqueue(&set, flock_of(4, SHARED), 4);
	enqueue(&set, flock_of(5, EXCLUSIVE), 5);
	assert_int_equal(grant(&set).n, 0);
	put(&set, flock_of(1, UNLOCK));
	granted = grant(&set);
	assert_int_equal(granted.n, 1);
	assert_int_equal(granted.seqs[0], 2);
	put(&set, flock_of(2, UNLOCK));
	granted = grant(&set);
	assert_int_equal(granted.n, 2);
	assert_int_equal(granted.seqs[0], 3);
	assert_int_equal(granted.seqs[1], 4);
	put(&set, flock_of(3, UNLOCK));
	assert_int_equal(grant(&set).n, 0);
	put(&set, flock_of(4, UNLOCK));
	assert_int_equal(grant(&set).n, 1);
	lockset_fini(&set);
}

/* Otherwise the holder would wait for a request that waits for it. */
TEST(a_holder_waits_only_for_other_holders)
{
	struct lockset set = {0};
	struct store_lock want;

	put(&set, range_of(1, EXCLUSIVE, 0, 9));
	enqueue(&set, range_of(2, EXCLUSIVE, 0, 29), 2);
	want = range_of(1, EXCLUSIVE, 10, 19);
	assert_false(lockset_must_wait(&set, &want, 1));
	want = range_of(3, EXCLUSIVE, 20, 29);
	assert_true(lockset_must_wait(&set, &want, 1));
	want = range_of(3, EXCLUSIVE, 30, 39);
	assert_false(lockset_must_wait(&set, &want, 1));
	lockset_fini(&set);
}

/* Granting owner 3 downgrades 0-9, which unblocks the earlier owner 2. */
TEST(a_downgrade_unblocks_an_earlier_request)
{
	struct lockset set = {0};
	struct granted granted;

	put(&set, range_of(1, EXCLUSIVE, 10, 19));
	put(&set, range_of(3, EXCLUSIVE, 0, 9));
	enqueue(&set, range_of(2, SHARED, 0, 9), 2);
	enqueue(&set, range_of(3, SHARED, 0, 19), 3);
	put(&set, range_of(1, UNLOCK, 10, 19));
	granted = grant(&set);
	assert_int_equal(granted.n, 2);
	assert_int_equal(granted.seqs[0], 3);
	assert_int_equal(granted.seqs[1], 2);
	assert_string_equal(text_of(&set), "2:S0-9 3:S0-19 ");
	lockset_fini(&set);
}

TEST(cancelling_unblocks_later_requests)
{
	struct lockset set = {0};
	struct granted granted;
	struct store_lock owner = flock_of(3, SHARED);

	put(&set, flock_of(1, SHARED));
	enqueue(&set, flock_of(2, EXCLUSIVE), 2);
	enqueue(&set, flock_of(3, SHARED), 3);
	enqueue(&set, flock_of(4, SHARED), 4);
	assert_false(lockset_cancel(&set, 2, 2)); /* Wrong session. */
	assert_false(lockset_cancel(&set, 1, 9));
	assert_true(lockset_is_waiting(&set, 1, 2));
	assert_true(lockset_cancel(&set, 1, 2));
	assert_false(lockset_is_waiting(&set, 1, 2));
	lockset_cancel_all(&set, &owner);
	granted = grant(&set);
	assert_int_equal(granted.n, 1);
	assert_int_equal(granted.seqs[0], 4);
	assert_true(lockset_has_session(&set, 1));
	lockset_drop_session(&set, 1);
	assert_false(lockset_has_session(&set, 1));
	assert_int_equal(lockset_len(&set), 0);
	lockset_fini(&set);
}

/* ---- Against a model ------------------------------------------------ */

static uint64_t next_random(uint64_t *state)
{
	*state = *state * 6364136223846793005U + 1442695040888963407U;
	return *state >> 33;
}

/* Compares the set with a per-byte model. */
static void assert_is_model(const struct lockset *set,
			    uint8_t model[MODEL_OWNERS][MODEL_BYTES])
{
	uint8_t found[MODEL_OWNERS][MODEL_BYTES] = {{0}};
	size_t i;

	for (i = 0; i < set->n_held; i++) {
		const struct store_lock *lock = &set->held[i];
		uint64_t at;

		for (at = lock->start; at <= lock->end; at++) {
			assert_int_equal(found[lock->owner][at], 0);
			found[lock->owner][at] = lock->type;
		}
		if (i > 0 && lock[-1].owner == lock->owner &&
		    lock[-1].type == lock->type) {
			assert_true(lock[-1].end + 1 < lock->start);
		}
	}
	assert_memory_equal(found, model, sizeof(found));
}

TEST(random_ranges_match_a_per_byte_model)
{
	uint8_t model[MODEL_OWNERS][MODEL_BYTES] = {{0}};
	struct lockset set = {0};
	uint64_t random = 1;
	uint8_t bytes[8192];
	int i;

	for (i = 0; i < 20000; i++) {
		uint64_t owner = next_random(&random) % MODEL_OWNERS;
		uint8_t type = (uint8_t)(1 + next_random(&random) % 3);
		uint64_t start = next_random(&random) % MODEL_BYTES;
		uint64_t end =
			start + next_random(&random) % (MODEL_BYTES - start);
		uint64_t at;
		struct lockset copy;
		size_t weight = lockset_weight(&set);

		put(&set, range_of(owner, type, start, end));
		assert_true(lockset_weight(&set) <= weight + 2);
		for (at = start; at <= end; at++) {
			model[owner][at] = type == UNLOCK ? 0 : type;
		}
		assert_is_model(&set, model);
		if (i % 50 == 0 && lockset_len(&set) > 0) {
			lockset_encode(&set, bytes);
			assert_int_equal(
				lockset_decode(&copy, bytes, lockset_len(&set)),
				0);
			assert_is_model(&copy, model);
			lockset_fini(&copy);
		}
	}
	lockset_fini(&set);
}

/* ---- Encoding ------------------------------------------------------- */

static const uint8_t golden[] = {
	1, 0, 0, 0, 1, 0, 0, 0,
	/* Held: session, owner, start, end, pid, kind, type. */
	2, 1, 0, 0, 0, 0, 0, 0, 4, 3, 0, 0, 0, 0, 0, 0, 6, 5, 0, 0, 0, 0, 0, 0,
	8, 7, 0, 0, 0, 0, 0, 0, 10, 9, 0, 0, 2, 1,
	/* Waiting: the same fields, then seq. */
	12, 11, 0, 0, 0, 0, 0, 0, 14, 13, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
	0, 255, 255, 255, 255, 255, 255, 255, 127, 16, 15, 0, 0, 1, 2, 18, 17,
	0, 0, 0, 0, 0, 0};

TEST(a_lockset_matches_the_golden_bytes)
{
	const struct store_lock held = {
		.session = 0x0102,
		.owner = 0x0304,
		.start = 0x0506,
		.end = 0x0708,
		.pid = 0x090a,
		.kind = POSIX,
		.type = SHARED,
	};
	const struct lockset_waiter waiting = {
		{.session = 0x0b0c,
		 .owner = 0x0d0e,
		 .end = LOCK_END_MAX,
		 .pid = 0x0f10,
		 .kind = FLOCK,
		 .type = EXCLUSIVE},
		0x1112,
	};
	struct lockset set = {0};
	struct lockset got;
	uint8_t bytes[sizeof(golden)];

	put(&set, held);
	lockset_enqueue(&set, &waiting);
	assert_int_equal(lockset_len(&set), sizeof(golden));
	lockset_encode(&set, bytes);
	assert_memory_equal(bytes, golden, sizeof(golden));
	assert_int_equal(lockset_decode(&got, golden, sizeof(golden)), 0);
	assert_int_equal(got.n_held, 1);
	assert_int_equal(got.n_waiting, 1);
	/* Compare by encoding again, because the structs have padding. */
	memset(bytes, 0, sizeof(bytes));
	lockset_encode(&got, bytes);
	assert_memory_equal(bytes, golden, sizeof(golden));
	lockset_fini(&got);
	lockset_fini(&set);
}

static int decode(const uint8_t *bytes, size_t len)
{
	uint8_t *exact = check_malloc(len > 0 ? len : 1);
	struct lockset set;
	int rv;

	memcpy(exact, bytes, len);
	rv = lockset_decode(&set, exact, len);
	lockset_fini(&set);
	free(exact);
	return rv;
}

TEST(user_ids_follow_the_locks)
{
	static const uint8_t uids[] = {255, 255, 255, 255, 0x14, 0x13, 0, 0};
	uint8_t bytes[sizeof(golden) + sizeof(uids)];
	struct lockset set;

	assert_int_equal(lockset_decode(&set, golden, sizeof(golden)), 0);
	set.waiting[0].lock.has_uid = true;
	set.waiting[0].lock.uid = 0x1314;
	assert_int_equal(lockset_len(&set), sizeof(bytes));
	lockset_encode(&set, bytes);
	lockset_fini(&set);
	assert_memory_equal(bytes, golden, sizeof(golden));
	assert_memory_equal(bytes + sizeof(golden), uids, sizeof(uids));
	assert_int_equal(lockset_decode(&set, bytes, sizeof(bytes)), 0);
	assert_false(set.held[0].has_uid);
	assert_true(set.waiting[0].lock.has_uid);
	assert_int_equal(set.waiting[0].lock.uid, 0x1314);
	lockset_fini(&set);
	assert_int_equal(decode(bytes, sizeof(bytes) - 4), -EBADMSG);
	memset(bytes + sizeof(golden), 255, sizeof(uids));
	assert_int_equal(decode(bytes, sizeof(bytes)), -EBADMSG);
}

TEST(corrupt_locksets_are_refused)
{
	static const struct {
		size_t at;
		uint8_t byte;
	} changes[] = {
		{0, 2},      {4, 0},         {1, 255},    {7, 1},
		{8 + 36, 3}, {8 + 36, 1},    {8 + 37, 0}, {8 + 37, 3},
		{8 + 24, 5}, {46 + 31, 255},
	};
	uint8_t bytes[sizeof(golden) + 1];
	size_t i;

	memcpy(bytes, golden, sizeof(golden));
	bytes[sizeof(golden)] = 0;
	for (i = 0; i < sizeof(golden); i++) {
		assert_int_equal(decode(golden, i), -EBADMSG);
	}
	assert_int_equal(decode(bytes, sizeof(bytes)), -EBADMSG);
	for (i = 0; i < ARRAY_SIZE(changes); i++) {
		memcpy(bytes, golden, sizeof(golden));
		bytes[changes[i].at] = changes[i].byte;
		if (changes[i].at == 8 + 24) {
			bytes[8 + 25] = 0; /* The end before the start. */
		}
		assert_int_equal(decode(bytes, sizeof(golden)), -EBADMSG);
	}
	/* Session 0, then an empty set. */
	memcpy(bytes, golden, sizeof(golden));
	bytes[8] = bytes[9] = 0;
	assert_int_equal(decode(bytes, sizeof(golden)), -EBADMSG);
	memset(bytes, 0, sizeof(bytes));
	assert_int_equal(decode(bytes, LOCKSET_HEADER_LEN), -EBADMSG);
}

TEST(unsorted_or_overlapping_locks_are_refused)
{
	struct lockset set = {0};
	struct store_lock swap;
	uint8_t bytes[256];
	size_t len;

	put(&set, range_of(1, EXCLUSIVE, 0, 9));
	put(&set, range_of(1, SHARED, 5, 9));
	len = lockset_len(&set);
	lockset_encode(&set, bytes);
	assert_int_equal(decode(bytes, len), 0);
	swap = set.held[0];
	set.held[0] = set.held[1];
	set.held[1] = swap;
	lockset_encode(&set, bytes);
	assert_int_equal(decode(bytes, len), -EBADMSG);
	set.held[0] = range_of(1, EXCLUSIVE, 0, 5);
	set.held[1] = range_of(1, SHARED, 5, 9);
	lockset_encode(&set, bytes);
	assert_int_equal(decode(bytes, len), -EBADMSG);
	lockset_fini(&set);
}
