/* Tests the helper process, which is a second instance of this program. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/cache/helper.h"
#include "store/base/check.h"

#define NAME "test-helper"

enum { INHERITABLE_FD = 50 };

/* Runs in the helper. */
static int answer(char *request)
{
	if (strcmp(request, "die") == 0) {
		(void)raise(SIGKILL);
	} else if (strcmp(request, "hang") == 0) {
		(void)pause();
	} else if (strcmp(request, "descriptor") == 0) {
		return fcntl(INHERITABLE_FD, F_GETFD);
	}
	return getpid();
}

static int set_up(void **state)
{
	static const struct logger logger = {.fd = -1};
	struct helper *helper = check_calloc(1, sizeof(*helper));

	assert_int_equal(dup2(STDERR_FILENO, INHERITABLE_FD), INHERITABLE_FD);
	assert_int_equal(helper_open(helper, NAME, &logger), 0);
	*state = helper;
	return 0;
}

static int tear_down(void **state)
{
	helper_close(*state);
	free(*state);
	return 0;
}

static void the_helper_inherits_no_descriptor(void **state)
{
	assert_int_equal(helper_call(*state, "descriptor"), -1);
}

/* systemd and a terminal signal all processes of the daemon. */
static void the_helper_survives_termination_signals(void **state)
{
	pid_t pid = helper_call(*state, "pid");

	assert_true(pid > 0);
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_int_equal(kill(pid, SIGINT), 0);
	assert_int_equal(helper_call(*state, "pid"), pid);
}

static void a_dead_helper_is_replaced(void **state)
{
	pid_t first = helper_call(*state, "pid");
	pid_t second;

	assert_true(helper_is_caller(*state, first));
	assert_int_equal(helper_call(*state, "die"), -EPIPE);
	assert_false(helper_is_caller(*state, 0));
	second = helper_call(*state, "pid");
	assert_true(helper_is_caller(*state, second));
	assert_false(helper_is_caller(*state, first));
}

static void a_cancelled_call_does_not_wait(void **state)
{
	helper_cancel(*state);
	assert_int_equal(helper_call(*state, "hang"), -ECANCELED);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(the_helper_inherits_no_descriptor),
		TEST(the_helper_survives_termination_signals),
		TEST(a_dead_helper_is_replaced),
		TEST(a_cancelled_call_does_not_wait),
	};

	if (argc == 1 && strcmp(argv[0], NAME) == 0) {
		return helper_serve(NAME, answer);
	}
	return cmocka_run_group_tests(tests, NULL, NULL);
}
