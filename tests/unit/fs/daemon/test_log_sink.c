/*
 * Tests the log sink's destinations, and that neither logging nor closing
 * blocks.
 */
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "fs/daemon/log_sink.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { DEADLINE_MS = 60000 };

static size_t count_lines(const char *path, const char *word)
{
	FILE *file = fopen(path, "r");
	char line[1100];
	size_t n = 0;

	assert_non_null(file);
	while (fgets(line, sizeof(line), file) != NULL) {
		n += strstr(line, word) != NULL;
	}
	assert_int_equal(fclose(file), 0);
	return n;
}

/* Runs `fn` in a child process, which must abort. */
static void assert_last_words_arrive(void (*fn)(void))
{
	static struct log_sink sink;
	char text[256] = "";
	int status;
	int fds[2];
	pid_t pid;

	assert_int_equal(pipe(fds), 0);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		(void)prctl(PR_SET_DUMPABLE, 0);
		(void)dup2(fds[1], STDERR_FILENO);
		(void)log_sink_open(&sink, "", false, LOGGER_INFO, NULL);
		fn();
		_exit(1);
	}
	(void)close(fds[1]);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	assert_true(read(fds[0], text, sizeof(text) - 1) > 0);
	assert_non_null(strstr(text, "check failed: last words\n"));
	(void)close(fds[0]);
}

static void fail_check(void)
{
	check_failed("last words", "file.c", 1);
}

/* Like abort(3) of glibc 2.41, which does not unblock the signal first. */
static void *raise_sigabrt(void *unused)
{
	(void)fputs("check failed: last words\n", stderr);
	(void)raise(SIGABRT);
	return unused;
}

static void abort_in_thread(void)
{
	pthread_t thread;

	if (thread_start(&thread, "aborting", raise_sigabrt, NULL) == 0) {
		(void)pthread_join(thread, NULL);
	}
}

/* Comes first, because it forks and later tests start threads. */
TEST(the_message_of_a_failed_check_arrives)
{
	assert_last_words_arrive(fail_check);
	assert_last_words_arrive(abort_in_thread);
}

TEST(a_file_is_appended_to)
{
	char path[TEMPDIR_MAX + 8];
	char dir[TEMPDIR_MAX];
	static struct log_sink sink;
	int i;

	tempdir_create(dir);
	(void)snprintf(path, sizeof(path), "%s/log", dir);
	for (i = 0; i < 2; i++) {
		assert_int_equal(
			log_sink_open(&sink, path, true, LOGGER_INFO, NULL), 0);
		logger_event(&sink.logger, LOGGER_INFO, "kept", "i=%d", i);
		logger_event(&sink.logger, LOGGER_DEBUG, "left-out", "i=%d", i);
		log_sink_close(&sink);
		(void)close(sink.logger.fd);
	}
	assert_int_equal(count_lines(path, " info kept i="), 2);
	assert_int_equal(count_lines(path, "left-out"), 0);
	tempdir_remove(dir);
}

TEST(a_file_that_cannot_be_opened_is_named)
{
	static struct log_sink sink;
	struct err err = {0};

	assert_int_equal(
		log_sink_open(&sink, "/nowhere/log", false, LOGGER_INFO, &err),
		-ENOENT);
	assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(err.text, "'/nowhere/log': No such file"));
	/* Logging is still safe; the message is dropped. */
	logger_event(&sink.logger, LOGGER_ERROR, "lost", "%s", "");
}

struct reader {
	int fd;
	size_t lines;
	bool saw_overflow;
};

/* Reads whole lines up to the report of the overflow. */
static void read_until_overflow(struct reader *r)
{
	FILE *file = fdopen(r->fd, "r");
	char line[1100];

	assert_non_null(file);
	while (!r->saw_overflow && fgets(line, sizeof(line), file) != NULL) {
		r->saw_overflow =
			strstr(line, " warning log-overflow ") != NULL;
		assert_true(r->saw_overflow ||
			    strstr(line, "Z info flood i=") != NULL);
		r->lines++;
	}
	assert_int_equal(fclose(file), 0);
}

TEST(a_full_stderr_drops_lines_and_reports_it)
{
	enum { LINES = 100000 };
	static struct log_sink sink;
	int saved = dup(STDERR_FILENO);
	struct reader reader = {0};
	int fds[2];

	(void)alarm(DEADLINE_MS / 1000);
	assert_int_equal(pipe(fds), 0);
	assert_int_equal(dup2(fds[1], STDERR_FILENO), STDERR_FILENO);
	/* This level has no rate limit. */
	assert_int_equal(log_sink_open(&sink, "", false, LOGGER_DEBUG, NULL),
			 0);
	assert_int_equal(sink.logger.fd, STDERR_FILENO);
	for (int i = 0; i < LINES; i++) {
		logger_event(&sink.logger, LOGGER_INFO, "flood", "i=%d", i);
	}
	reader.fd = fds[0];
	read_until_overflow(&reader);
	log_sink_close(&sink);
	assert_int_equal(dup2(saved, STDERR_FILENO), STDERR_FILENO);
	(void)alarm(0);
	(void)close(saved);
	(void)close(fds[1]);
	assert_true(reader.saw_overflow);
	assert_in_range(reader.lines, 2, LINES - 1);
}

/* Must pass with or without a syslog daemon on the machine. */
TEST(syslog_never_blocks_logging)
{
	static struct log_sink sink;
	uint64_t start_ms;
	int saved = dup(STDERR_FILENO);
	int i;

	assert_int_equal(log_sink_open(&sink, "", true, LOGGER_DEBUG, NULL), 0);
	assert_true(sink.logger.fd > STDERR_FILENO);
	start_ms = clock_ms();
	for (i = 0; i < 20000; i++) {
		logger_event(&sink.logger, LOGGER_DEBUG, "test", "i=%d", i);
	}
	log_sink_close(&sink);
	assert_true(clock_ms() - start_ms < DEADLINE_MS);
	logger_event(&sink.logger, LOGGER_DEBUG, "too-late", "%s", "");
	assert_int_equal(dup2(saved, STDERR_FILENO), STDERR_FILENO);
	(void)close(saved);
	(void)close(sink.logger.fd);
}
