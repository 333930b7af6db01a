/*
 * Tests the error handling of store_dump(). Other tests compare its output.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>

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

static char fifo[TEMPDIR_MAX + 8];
static volatile sig_atomic_t reader;

static void open_reader(int)
{
	reader = open(fifo, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
}

/* The first write finds no reader, and its SIGPIPE opens one. */
TEST(a_dump_reports_a_write_error_that_does_not_last)
{
	static const uint8_t data[BUFSIZ] = {1};
	struct store_fixture *f = fixture_new();
	const uint64_t ino = fixture_create(f, STORE_ROOT_INO, "a", "");
	int writer;

	assert_int_equal(fixture_write(f, ino, 0, data, sizeof(data), 0), 0);
	(void)snprintf(fifo, sizeof(fifo), "%s/fifo", f->dir);
	assert_int_equal(mkfifo(fifo, 0600), 0);
	open_reader(0);
	writer = open(fifo, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
	assert_true(writer >= 0);
	(void)close(reader);
	(void)signal(SIGPIPE, open_reader);
	assert_int_equal(store_dump(f->store, writer), -EIO);
	(void)close(reader);
	(void)close(writer);
	fixture_free(f);
}
