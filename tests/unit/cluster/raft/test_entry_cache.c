#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "cluster/raft/entry_cache.h"
#include "store/base/check.h"

static int set_up(void **state)
{
	struct window *window = check_calloc(1, sizeof(*window));

	window_init(window, 5);
	*state = window;
	return 0;
}

static int tear_down(void **state)
{
	window_fini(*state);
	free(*state);
	return 0;
}

static void push(struct window *window, uint64_t index, uint32_t len)
{
	struct entry *entry = entry_new(ENTRY_COMMAND, len);

	entry->index = index;
	window_push(window, entry);
	entry_unref(entry);
}

static void it_grows_and_keeps_the_order(void **state)
{
	struct window *window = *state;
	uint64_t index;

	assert_int_equal(window_last(window), 4);
	for (index = 5; index < 1000; index++) {
		push(window, index, 1);
	}
	assert_int_equal(window_last(window), 999);
	for (index = 5; index < 1000; index++) {
		assert_int_equal(window_get(window, index)->index, index);
	}
	assert_null(window_get(window, 4));
	assert_null(window_get(window, 1000));
}

static void the_end_can_be_replaced(void **state)
{
	struct window *window = *state;
	uint64_t index;

	for (index = 5; index < 20; index++) {
		push(window, index, 1);
	}
	window_truncate(window, 10);
	assert_int_equal(window_last(window), 9);
	assert_null(window_get(window, 10));
	push(window, 10, 2);
	assert_int_equal(window_get(window, 10)->len, 2);
	window_truncate(window, 5);
	assert_int_equal(window_last(window), 4);
	assert_int_equal(window->bytes, 0);
}

static void the_oldest_go_when_there_are_too_many_bytes(void **state)
{
	struct window *window = *state;
	uint64_t index;

	for (index = 5; index < 25; index++) {
		push(window, index, 1000);
	}
	window_trim(window, 20, 10 * (1000 + sizeof(struct entry)));
	assert_null(window_get(window, 14));
	assert_non_null(window_get(window, 15));
	window_trim(window, 20, 0); /* But none that is still needed. */
	assert_null(window_get(window, 20));
	assert_non_null(window_get(window, 21));
	push(window, 25, 1);
	assert_int_equal(window_last(window), 25);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_grows_and_keeps_the_order),
		TEST(the_end_can_be_replaced),
		TEST(the_oldest_go_when_there_are_too_many_bytes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
