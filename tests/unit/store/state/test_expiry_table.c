/* Compares the table of expiring files with a plain array. */
#include "store/state/expiry_table.h"
#include "tests/lib/fixtures/store_random.h"
#include "tests/lib/test.h"

enum { FILES = 600, STEPS = 20000, TTL_MAX_MS = 3000 };

static void assert_due(struct expiry_table *table, const uint64_t *due_ms,
		       uint64_t now_ms)
{
	uint64_t inos[EXPIRY_BATCH_MAX];
	const size_t n = expiry_table_due(table, now_ms, inos);
	bool is_listed[FILES] = {false};
	size_t expected = 0;

	for (size_t i = 0; i < FILES; i++) {
		expected += due_ms[i] != 0 && due_ms[i] <= now_ms;
	}
	assert_int_equal(n, expected < EXPIRY_BATCH_MAX ? expected
							: EXPIRY_BATCH_MAX);
	for (size_t i = 0; i < n; i++) {
		assert_in_range(due_ms[inos[i]], 1, now_ms);
		assert_false(is_listed[inos[i]]);
		is_listed[inos[i]] = true;
	}
}

/* Postpones by each millisecond of the gap in which the TTL has started. */
static void postpone(struct expiry_table *table, uint64_t *due_ms,
		     struct expiry_gap gap)
{
	expiry_table_postpone(table, gap);
	for (uint64_t ino = 0; ino < FILES; ino++) {
		const uint64_t start_ms =
			due_ms[ino] - 1 - expiry_table_get(table, ino).ttl_ms;

		for (uint64_t ms = gap.from_ms; ms < gap.to_ms; ms++) {
			due_ms[ino] += due_ms[ino] != 0 && ms >= start_ms;
		}
	}
}

TEST(exactly_the_due_files_are_listed)
{
	uint64_t due_ms[FILES] = {0}; /* 0: the file has no TTL. */
	struct expiry_table table;
	struct store_random r;

	random_init(&r, 1);
	expiry_table_init(&table);
	for (uint64_t now_ms = 1; now_ms < STEPS; now_ms++) {
		const uint64_t ino = random_below(&r, FILES);
		const uint64_t ttl_ms = 1 + random_below(&r, TTL_MAX_MS);
		const uint64_t what = random_below(&r, 1000);

		due_ms[ino] = 0;
		if (what < 200) {
			(void)expiry_table_remove(&table, ino);
		} else if (what < 300) {
			expiry_table_put(&table, ino,
					 &(struct record_expiry){.session = 1},
					 now_ms);
		} else {
			expiry_table_put(
				&table, ino,
				&(struct record_expiry){.ttl_ms = ttl_ms},
				now_ms);
			due_ms[ino] = now_ms + ttl_ms + 1;
		}
		if (what == 0) {
			postpone(&table, due_ms,
				 (struct expiry_gap){now_ms - MIN(now_ms, 500),
						     now_ms + 200});
		}
		assert_due(&table, due_ms, now_ms + random_below(&r, 2000));
	}
	expiry_table_fini(&table);
}
