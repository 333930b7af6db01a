/* store/entry: counted references, by any thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "store/base/thread.h"
#include "store/format/entry.h"

enum { THREADS = 4, ROUNDS = 10000 };

static void a_new_entry_has_one_reference(void **state)
{
	struct entry *entry = entry_new(ENTRY_CHANGE, 5);

	(void)state;
	assert_int_equal(entry->refs, 1);
	assert_int_equal(entry->type, ENTRY_CHANGE);
	assert_int_equal(entry->len, 5);
	memcpy(entry->data, "12345", 5);
	assert_ptr_equal(entry_ref(entry), entry);
	assert_int_equal(entry->refs, 2);
	entry_unref(entry);
	assert_memory_equal(entry->data, "12345", 5);
	entry_unref(entry); /* The sanitizers see that it goes now. */
	entry_unref(NULL);
}

static void an_entry_may_be_empty_or_as_large_as_any(void **state)
{
	struct entry *entry = entry_new(ENTRY_BARRIER, 0);

	(void)state;
	assert_int_equal(entry->len, 0);
	entry_unref(entry);
	entry = entry_new(ENTRY_COMMAND, ENTRY_LEN_MAX);
	memset(entry->data, 1, ENTRY_LEN_MAX);
	entry_unref(entry);
}

static void *hold_and_let_go(void *arg)
{
	struct entry *entry = arg;

	for (int i = 0; i < ROUNDS; i++) {
		entry_unref(entry_ref(entry));
	}
	entry_unref(entry);
	return NULL;
}

static void threads_share_it(void **state)
{
	struct entry *entry = entry_new(ENTRY_COMMAND, 8);
	pthread_t threads[THREADS];

	(void)state;
	for (int i = 0; i < THREADS; i++) {
		assert_int_equal(thread_start(&threads[i], "holder",
					      hold_and_let_go,
					      entry_ref(entry)),
				 0);
	}
	for (int i = 0; i < THREADS; i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	}
	assert_int_equal(entry->refs, 1);
	entry_unref(entry);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_entry_has_one_reference),
		cmocka_unit_test(an_entry_may_be_empty_or_as_large_as_any),
		cmocka_unit_test(threads_share_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
