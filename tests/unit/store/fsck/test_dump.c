/*
 * Tests the error handling of store_dump(). Other tests compare its output.
 */
#include <signal.h>

#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

TEST(a_dump_reports_write_errors)
{
	struct store_fixture *f = fixture_new_closed();
	int fds[2];

	fixture_open(f);
	assert_int_equal(pipe(fds), 0);
	(void)close(fds[0]);
	(void)signal(SIGPIPE, SIG_IGN);
	assert_int_equal(store_dump(f->store, fds[1]), -EIO);
	(void)close(fds[1]);
	assert_int_equal(store_dump(f->store, -1), -EIO);
	fixture_free(f);
}
