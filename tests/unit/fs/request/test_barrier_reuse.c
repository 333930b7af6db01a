/* One proof for a whole system call: which requests belong to one. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>

#include <cmocka.h>

#include "fs/proc/caller.h"
#include "fs/request/barrier_reuse.h"

enum { TID = 7, KEY = 100, OTHER = 101 };

/* What /proc shows of the thread. */
static struct caller_syscall in;
static bool is_visible;

/* The linker puts this in the place of caller_get_syscall() (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
bool __wrap_caller_get_syscall(pid_t tid, struct caller_syscall *out);

bool __wrap_caller_get_syscall(pid_t tid, struct caller_syscall *out)
{
	assert_int_equal(tid, TID);
	*out = in;
	return is_visible;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	static struct barrier_reuse reuse;

	barrier_reuse_init(&reuse);
	in = (struct caller_syscall){.number = SYS_openat, .stack = 1};
	is_visible = true;
	*state = &reuse;
	return 0;
}

static int tear_down(void **state)
{
	barrier_reuse_fini(*state);
	return 0;
}

static void a_lookup_goes_on_after_a_proof(void **state)
{
	assert_false(barrier_reuse_take(*state, TID, 0));
	barrier_reuse_record(*state, TID, 0);
	assert_true(barrier_reuse_take(*state, TID, 0));
}

static void a_request_without_proof_ends_it(void **state)
{
	barrier_reuse_record(*state, TID, 0);
	assert_false(barrier_reuse_take(*state, TID, KEY));
	assert_false(barrier_reuse_take(*state, TID, 0));
}

static void each_thread_has_its_own(void **state)
{
	barrier_reuse_record(*state, TID, 0);
	assert_false(barrier_reuse_take(*state, TID + 1, 0));
	assert_false(
		barrier_reuse_take(*state, TID + BARRIER_REUSE_THREADS_MAX, 0));
	assert_true(barrier_reuse_take(*state, TID, 0));
	/* Of another pid namespace: it could be anybody. */
	barrier_reuse_record(*state, 0, 0);
	assert_false(barrier_reuse_take(*state, 0, 0));
}

static bool finds_and_asks(struct barrier_reuse *reuse, uint64_t ino)
{
	barrier_reuse_record(reuse, TID, KEY);
	return barrier_reuse_take(reuse, TID, ino);
}

static void attributes_of_what_was_found_in_this_call(void **state)
{
	assert_true(finds_and_asks(*state, KEY));
	assert_false(finds_and_asks(*state, OTHER));
	in.number = SYS_newfstatat;
	assert_true(finds_and_asks(*state, KEY));
}

static void but_not_in_the_next_call(void **state)
{
	barrier_reuse_record(*state, TID, KEY);
	in.stack++;
	assert_false(barrier_reuse_take(*state, TID, KEY));
	barrier_reuse_record(*state, TID, KEY);
	in.args[5]++;
	assert_false(barrier_reuse_take(*state, TID, KEY));
	barrier_reuse_record(*state, TID, KEY);
	is_visible = false;
	assert_false(barrier_reuse_take(*state, TID, KEY));
	assert_false(finds_and_asks(*state, KEY));
}

/* One of these may end with the LOOKUP, and the next one look the same. */
static void nor_in_a_call_that_does_not_ask(void **state)
{
	in.args[2] = O_PATH;
	assert_false(finds_and_asks(*state, KEY));
	in.args[2] = 0;
	in.number = SYS_mkdirat;
	assert_false(finds_and_asks(*state, KEY));
	in.number = SYS_io_uring_enter;
	assert_false(finds_and_asks(*state, KEY));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_lookup_goes_on_after_a_proof),
		TEST(a_request_without_proof_ends_it),
		TEST(each_thread_has_its_own),
		TEST(attributes_of_what_was_found_in_this_call),
		TEST(but_not_in_the_next_call),
		TEST(nor_in_a_call_that_does_not_ask),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
