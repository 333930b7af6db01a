/*
 * Tests the error handling of store_dump(). Other tests compare its output.
 */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/lib/fixtures/store_fixture.h"

static void a_dump_reports_write_errors(void **state)
{
	struct store_fixture *f = fixture_new_closed();
	int fds[2];

	(void)state;
	fixture_open(f);
	assert_int_equal(pipe(fds), 0);
	(void)close(fds[0]);
	(void)signal(SIGPIPE, SIG_IGN);
	assert_int_equal(store_dump(f->store, fds[1]), -EIO);
	(void)close(fds[1]);
	assert_int_equal(store_dump(f->store, -1), -EIO);
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_dump_reports_write_errors),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
