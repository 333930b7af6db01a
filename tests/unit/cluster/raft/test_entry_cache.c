/*
 * Tests growing, truncating and trimming the cache of log entries.
 */
#include "cluster/raft/entry_cache.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

static int set_up(void **state)
{
	struct entry_cache *cache = check_calloc(1, sizeof(*cache));

	entry_cache_init(cache, 5);
	*state = cache;
	return 0;
}

static int tear_down(void **state)
{
	entry_cache_fini(*state);
	free(*state);
	return 0;
}

#define FIXTURE struct entry_cache *cache, set_up, tear_down

static void push(struct entry_cache *cache, uint64_t index, uint32_t len)
{
	struct entry *entry = entry_new(ENTRY_COMMAND, len);

	entry->index = index;
	entry_cache_push(cache, entry);
	entry_unref(entry);
}

TEST(growing_keeps_the_order, FIXTURE)
{
	uint64_t index;

	assert_int_equal(entry_cache_last(cache), 4);
	for (index = 5; index < 1000; index++) {
		push(cache, index, 1);
	}
	assert_int_equal(entry_cache_last(cache), 999);
	for (index = 5; index < 1000; index++) {
		assert_int_equal(entry_cache_get(cache, index)->index, index);
	}
	assert_null(entry_cache_get(cache, 4));
	assert_null(entry_cache_get(cache, 1000));
}

TEST(the_end_can_be_replaced, FIXTURE)
{
	uint64_t index;

	for (index = 5; index < 20; index++) {
		push(cache, index, 1);
	}
	entry_cache_truncate(cache, 10);
	assert_int_equal(entry_cache_last(cache), 9);
	assert_null(entry_cache_get(cache, 10));
	push(cache, 10, 2);
	assert_int_equal(entry_cache_get(cache, 10)->len, 2);
	entry_cache_truncate(cache, 5);
	assert_int_equal(entry_cache_last(cache), 4);
	assert_int_equal(cache->bytes, 0);
}

TEST(trimming_drops_the_oldest_entries, FIXTURE)
{
	uint64_t index;

	for (index = 5; index < 25; index++) {
		push(cache, index, 1000);
	}
	entry_cache_trim(cache, 20, 10 * (1000 + sizeof(struct entry)));
	assert_null(entry_cache_get(cache, 14));
	assert_non_null(entry_cache_get(cache, 15));
	entry_cache_trim(cache, 20, 0); /* Later entries stay. */
	assert_null(entry_cache_get(cache, 20));
	assert_non_null(entry_cache_get(cache, 21));
	push(cache, 25, 1);
	assert_int_equal(entry_cache_last(cache), 25);
}
