/* Tests the library in programs that exit, fork and block: host_program.c. */
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/program.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

static void run_scenario(const char *name)
{
	static struct program program;
	char listen[LOOPBACK_MAX];
	char dir[TEMPDIR_MAX];
	const char *const argv[] = {"host_program", name, dir, listen, NULL};

	tempdir_create(dir);
	loopback_next(listen);
	program_run(&program, "HOST_PROGRAM", argv, NULL);
	tempdir_remove(dir);
	assert_string_equal(program.err, "");
	assert_int_equal(program.status, 0);
	assert_string_equal(program.out, "closed\n");
}

TEST(a_handler_from_before_the_open_may_close_the_node)
{
	run_scenario("exit_at_once");
}

TEST(a_handler_from_after_the_open_may_still_write)
{
	run_scenario("close_in_later_handler");
}

TEST(other_threads_may_call_during_the_exit)
{
	run_scenario("exit_beside_callers");
}

TEST(the_exit_waits_for_a_slow_disk)
{
	run_scenario("exit_on_slow_disk");
}

TEST(the_exit_waits_for_a_close_in_another_thread)
{
	run_scenario("exit_beside_slow_close");
}

TEST(the_exit_waits_for_a_slow_write)
{
	run_scenario("exit_beside_slow_write");
}

TEST(a_callback_may_exit)
{
	run_scenario("exit_in_callback");
}

TEST(a_stuck_callback_does_not_prevent_the_exit)
{
	run_scenario("exit_beside_stuck_callback");
}

TEST(blocking_calls_fail_in_callbacks)
{
	run_scenario("block_in_callbacks");
}

TEST(calls_fail_in_a_forked_child)
{
	run_scenario("call_in_child");
}

TEST(a_signal_may_be_blocked_after_the_open)
{
	run_scenario("block_signal_after_open");
}
