/* Tests the helper process, which is a second instance of this program. */
#include <fcntl.h>
#include <signal.h>

#include "fs/cache/helper.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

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

#define FIXTURE struct helper *f, set_up, tear_down

TEST(the_helper_inherits_no_descriptor, FIXTURE)
{
	assert_int_equal(helper_call(f, "descriptor"), -1);
}

/* systemd and a terminal signal all processes of the daemon. */
TEST(the_helper_survives_termination_signals, FIXTURE)
{
	pid_t pid = helper_call(f, "pid");

	assert_true(pid > 0);
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_int_equal(kill(pid, SIGINT), 0);
	assert_int_equal(helper_call(f, "pid"), pid);
}

TEST(a_dead_helper_is_replaced, FIXTURE)
{
	pid_t first = helper_call(f, "pid");
	pid_t second;

	assert_true(helper_is_caller(f, first));
	assert_int_equal(helper_call(f, "die"), -EPIPE);
	assert_false(helper_is_caller(f, 0));
	second = helper_call(f, "pid");
	assert_true(helper_is_caller(f, second));
	assert_false(helper_is_caller(f, first));
}

TEST(a_cancelled_call_does_not_wait, FIXTURE)
{
	helper_cancel(f);
	assert_int_equal(helper_call(f, "hang"), -ECANCELED);
}

int main(int argc, char **argv)
{
	if (argc == 1 && strcmp(argv[0], NAME) == 0) {
		return helper_serve(NAME, answer);
	}
	return test_main(argc, argv);
}
