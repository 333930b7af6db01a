/*
 * Tests the reference counting of log entries, also across threads.
 */
#include "store/base/thread.h"
#include "store/format/entry.h"
#include "tests/lib/test.h"

enum { THREADS = 4, ROUNDS = 10000 };

TEST(a_new_entry_has_one_reference)
{
	struct entry *entry = entry_new(ENTRY_CHANGE, 5);

	assert_int_equal(entry->refs, 1);
	assert_int_equal(entry->type, ENTRY_CHANGE);
	assert_int_equal(entry->len, 5);
	memcpy(entry->data, "12345", 5);
	assert_ptr_equal(entry_ref(entry), entry);
	assert_int_equal(entry->refs, 2);
	entry_unref(entry);
	assert_memory_equal(entry->data, "12345", 5);
	entry_unref(entry); /* The sanitizers check that this frees it. */
	entry_unref(NULL);
}

TEST(an_entry_may_be_empty_or_of_maximum_size)
{
	struct entry *entry = entry_new(ENTRY_BARRIER, 0);

	assert_int_equal(entry->len, 0);
	entry_unref(entry);
	entry = entry_new(ENTRY_COMMAND, ENTRY_LEN_MAX);
	memset(entry->data, 1, ENTRY_LEN_MAX);
	entry_unref(entry);
}

static void *ref_and_unref(void *arg)
{
	struct entry *entry = arg;

	for (int i = 0; i < ROUNDS; i++) {
		entry_unref(entry_ref(entry));
	}
	entry_unref(entry);
	return NULL;
}

TEST(reference_counting_is_thread_safe)
{
	struct entry *entry = entry_new(ENTRY_COMMAND, 8);
	pthread_t threads[THREADS];

	for (int i = 0; i < THREADS; i++) {
		assert_int_equal(thread_start(&threads[i], "holder",
					      ref_and_unref, entry_ref(entry)),
				 0);
	}
	for (int i = 0; i < THREADS; i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	}
	assert_int_equal(entry->refs, 1);
	entry_unref(entry);
}
