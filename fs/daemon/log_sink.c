/*
 * Delivers the daemon's log messages to stderr, a file or syslog(3) without
 * blocking the threads that log.
 *
 *   any thread    logger_event(), or a library writing to stderr -> pipe
 *   log thread    pipe -> whole lines -> stderr, a file or syslog(3)
 *
 * Every destination can block: an unread pipe or socket, a stopped terminal, a
 * hung disk. Only the log thread waits for it. Writes to the pipe are
 * non-blocking, and lines are dropped while it is full.
 *
 * Thread: the log thread, and main.
 */
#include "fs/daemon/log_sink.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#include "store/base/check.h"
#include "store/base/thread.h"

enum {
	/* A write of up to this size is atomic, even on a shared pipe. */
	LINES_MAX_BYTES = PIPE_BUF,
	PIPE_BYTES = 1024 * 1024,
	OPEN_TIMEOUT_MS = 3 * 1000,
	CLOSE_TIMEOUT_MS = 2 * 1000,
};

/* The open sink, for the SIGABRT handler. */
static _Atomic(struct log_sink *) open_sink;

static const struct {
	const char *word;
	int priority;
} levels[] = {
	{" error ", LOG_ERR},
	{" warning ", LOG_WARNING},
	{" info ", LOG_INFO},
	{" debug ", LOG_DEBUG},
};

/*
 * Sends one line to syslog(3). For a "TIME LEVEL EVENT..." line it strips the
 * time and the level, because syslog records its own. Any other line is a
 * library's output on stderr, and is logged as a warning.
 */
static void send_to_syslog(const char *line)
{
	const char *rest = strchr(line, ' ');

	for (size_t i = 0; rest != NULL && i < ARRAY_SIZE(levels); i++) {
		size_t len = strlen(levels[i].word);

		if (strncmp(rest, levels[i].word, len) == 0) {
			syslog(levels[i].priority, "%s", rest + len);
			return;
		}
	}
	if (line[0] != '\0') {
		syslog(LOG_WARNING, "%s", line);
	}
}

/* Writes to the destination. An error such as ENOSPC drops the lines. */
static void write_lines(int fd, const char *lines, size_t len)
{
	struct pollfd writable = {.fd = fd, .events = POLLOUT};

	while (len > 0) {
		ssize_t n = write(fd, lines, len);

		if (n > 0) {
			lines += n;
			len -= (size_t)n;
		} else if (n < 0 && errno == EAGAIN) {
			(void)poll(&writable, 1, -1);
		} else {
			return;
		}
	}
}

static void deliver(const struct log_sink *sink, const char *lines, size_t len)
{
	char copy[LINES_MAX_BYTES + 1];
	char *rest = copy;

	if (!sink->uses_syslog) {
		write_lines(sink->out_fd, lines, len);
		return;
	}
	memcpy(copy, lines, len);
	copy[len] = '\0';
	while (rest != NULL) {
		send_to_syslog(strsep(&rest, "\n"));
	}
}

static bool is_ready(int fd, short events)
{
	struct pollfd request = {.fd = fd, .events = events};

	return poll(&request, 1, 0) != 0;
}

/* Forwards whole lines from the pipe until all its write ends are closed. */
static void forward(const struct log_sink *sink)
{
	char buf[LINES_MAX_BYTES];
	bool was_full = false;
	size_t len = 0;
	ssize_t n;

	while ((n = read(sink->read_fd, buf + len, sizeof(buf) - len)) > 0) {
		const char *last;
		size_t whole;

		len += (size_t)n;
		last = memrchr(buf, '\n', len);
		if (last == NULL && len < sizeof(buf)) {
			continue;
		}
		whole = last == NULL ? len : (size_t)(last - buf) + 1;
		deliver(sink, buf, whole);
		len -= whole;
		memmove(buf, buf + whole, len);
		if (!is_ready(sink->logger.fd, POLLOUT)) {
			was_full = true;
		} else if (was_full && !is_ready(sink->read_fd, POLLIN)) {
			was_full = false;
			logger_event(&sink->logger, LOGGER_WARNING,
				     "log-overflow",
				     "result=\"lines were dropped\"");
		}
	}
	deliver(sink, buf, len);
}

static void *log_thread(void *arg)
{
	struct log_sink *sink = arg;

	if (sink->file[0] != '\0') {
		sink->out_fd = open(sink->file,
				    O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC |
					    O_NOCTTY,
				    0640);
		atomic_store(&sink->open_errno, sink->out_fd < 0 ? errno : 0);
	}
	openlog("huffleraft", LOG_PID, LOG_DAEMON);
	atomic_store(&sink->has_opened, true);
	forward(sink);
	(void)close(sink->read_fd);
	if (sink->file[0] != '\0' && sink->out_fd >= 0) {
		(void)close(sink->out_fd);
	}
	atomic_store(&sink->has_ended, true);
	return NULL;
}

/*
 * Returns true if `flag` is set within the timeout. Polls, because a signal
 * handler cannot wait on a condition variable.
 */
static bool wait_for(const atomic_bool *flag, unsigned timeout_ms)
{
	uint64_t deadline_ms = clock_ms() + timeout_ms;

	while (!atomic_load(flag) && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	return atomic_load(flag);
}

/*
 * Handles SIGABRT. The message of a failed CHECK() is still in the pipe, and
 * must be delivered before the process dies.
 */
static void flush_and_abort(int signal_number)
{
	struct log_sink *sink = atomic_load(&open_sink);

	if (sink != NULL) {
		log_sink_close(sink);
	}
	(void)raise(signal_number);
}

static int fail(struct err *err, const char *call, int rv)
{
	err_set(err, ERR_EXIT_FAILURE, "log: %s: %s", call, strerror(-rv));
	return rv;
}

static int start_thread(struct log_sink *sink, bool to_stderr, struct err *err)
{
	pthread_t thread;
	int fds[2];
	int rv;

	if (pipe2(fds, O_CLOEXEC) != 0) {
		return fail(err, "pipe", -errno);
	}
	CHECK(fcntl(fds[1], F_SETFL, O_NONBLOCK) == 0);
	/* On failure the pipe keeps its default size. */
	(void)fcntl(fds[1], F_SETPIPE_SZ, PIPE_BYTES);
	sink->read_fd = fds[0];
	sink->logger.fd = to_stderr ? STDERR_FILENO : fds[1];
	rv = thread_start(&thread, "log", log_thread, sink);
	if (rv != 0) {
		sink->logger.fd = -1;
		(void)close(fds[0]);
		(void)close(fds[1]);
		return fail(err, "thread", rv);
	}
	(void)pthread_detach(thread);
	if (to_stderr) {
		CHECK(dup2(fds[1], STDERR_FILENO) == STDERR_FILENO);
		(void)close(fds[1]);
	}
	return 0;
}

int log_sink_open(struct log_sink *out, const char *file, bool use_syslog,
		  enum logger_level level, struct err *err)
{
	const struct sigaction on_abort = {.sa_handler = flush_and_abort,
					   .sa_flags = (int)SA_RESETHAND};
	bool to_stderr = file[0] == '\0' && !use_syslog;
	int rv;

	*out = (struct log_sink){
		.logger = {.fd = -1, .level = level},
		.file = file,
		.out_fd = -1,
		.uses_syslog = file[0] == '\0' && use_syslog,
	};
	if (to_stderr) {
		out->out_fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
		if (out->out_fd < 0) {
			return fail(err, "dup", -errno);
		}
	}
	rv = start_thread(out, to_stderr, err);
	if (rv != 0) {
		return rv;
	}
	atomic_store(&open_sink, out);
	(void)sigaction(SIGABRT, &on_abort, NULL);
	/* Not for the log thread, because the handler waits for that one. */
	thread_allow_sigabrt();
	/* Start anyway if open(2) blocks on a FIFO or a hung disk. */
	(void)wait_for(&out->has_opened, OPEN_TIMEOUT_MS);
	rv = -atomic_load(&out->open_errno);
	if (rv != 0) {
		log_sink_close(out);
		err_set(err, ERR_EXIT_USAGE, "--log-file: '%s': %s", file,
			strerror(-rv));
	}
	return rv;
}

/* Reuses the number of out_fd, because the log thread may be writing to it. */
void log_sink_redirect(struct log_sink *sink, int fd)
{
	int copy;

	if (!atomic_load(&sink->has_opened)) {
		return;
	}
	copy = fd < 0 ? open("/dev/null", O_WRONLY | O_CLOEXEC)
		      : fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (sink->out_fd < 0) {
		sink->out_fd = copy;
	} else if (copy >= 0) {
		(void)dup3(copy, sink->out_fd, O_CLOEXEC);
		(void)close(copy);
	}
	sink->uses_syslog = fd < 0;
}

static bool is_same_file(int a, int b)
{
	struct stat stat_a;
	struct stat stat_b;

	return fstat(a, &stat_a) == 0 && fstat(b, &stat_b) == 0 &&
	       stat_a.st_dev == stat_b.st_dev && stat_a.st_ino == stat_b.st_ino;
}

/*
 * The descriptors are redirected to /dev/null instead of being closed. Another
 * thread may still log, and must not write to a file that reuses the number.
 */
void log_sink_close(struct log_sink *sink)
{
	struct log_sink *expected = sink;
	int null_fd;

	if (!atomic_compare_exchange_strong(&open_sink, &expected, NULL)) {
		return;
	}
	null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	if (null_fd >= 0) {
		/* In the background, stderr is a second write end. */
		if (is_same_file(STDERR_FILENO, sink->logger.fd)) {
			(void)dup2(null_fd, STDERR_FILENO);
		}
		if (sink->logger.fd != STDERR_FILENO) {
			(void)dup3(null_fd, sink->logger.fd, O_CLOEXEC);
		}
		(void)close(null_fd);
	}
	if (wait_for(&sink->has_ended, CLOSE_TIMEOUT_MS) &&
	    sink->logger.fd == STDERR_FILENO) {
		(void)dup2(sink->out_fd, STDERR_FILENO);
	}
}
