/*
 * Only a directory or a regular file has the attribute that waits. If the path
 * is missing, is of another type or leads through a symbolic link, the child
 * waits on the last directory before it. It looks at the path again after each
 * wait, and reports a difference as a change.
 */
#include "fs/huffctl/client/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"
#include "fs/ipc/event_filter.h"
#include "fs/ipc/wait_xattr.h"
#include "store/base/thread.h"
#include "store/format/event_line.h"

/* The least time between the starts of two waits, so that a burst needs few. */
enum { PERIOD_MS = 25 };

struct target {
	char path[2 * PATH_MAX]; /* What to wait on. */
	bool is_exact;           /* That is the watched path itself. */
	/* Of the last name that was looked up; zero if it is missing. */
	struct stat st;
};

static int find_target(const char *root, const char *path, struct target *t)
{
	size_t len = (size_t)snprintf(t->path, sizeof(t->path), "%s", root);

	t->st = (struct stat){0};
	for (t->is_exact = true; t->is_exact && *path != '\0';) {
		const int n = (int)strcspn(path, "/");

		(void)snprintf(t->path + len, sizeof(t->path) - len, "/%.*s", n,
			       path);
		path += n + (path[n] == '/');
		if (lstat(t->path, &t->st) != 0) {
			if (errno != ENOENT && errno != ENOTDIR) {
				return -errno;
			}
			t->st = (struct stat){0};
		}
		t->is_exact = S_ISDIR(t->st.st_mode) ||
			      (S_ISREG(t->st.st_mode) && *path == '\0');
		len += t->is_exact ? (size_t)n + 1 : 0;
	}
	t->path[len] = '\0';
	return 0;
}

/* Returns true for a change that a wait on `last` need not have reported. */
static bool differs(const struct target *last, const struct target *now)
{
	if (last->is_exact != now->is_exact ||
	    last->st.st_ino != now->st.st_ino) {
		return true;
	}
	return !now->is_exact &&
	       (last->st.st_ctim.tv_sec != now->st.st_ctim.tv_sec ||
		last->st.st_ctim.tv_nsec != now->st.st_ctim.tv_nsec);
}

/* Returns 1 after a change, 0 without one, or a negative errno. */
static int await_change(const char *path, uint64_t *revision)
{
	char name[sizeof(EVENT_WAIT_XATTR "18446744073709551615")];
	char value[64] = "";
	char *word;

	(void)snprintf(name, sizeof(name), EVENT_WAIT_XATTR "%" PRIu64,
		       *revision);
	if (lgetxattr(path, name, value, sizeof(value) - 1) < 0) {
		return -errno;
	}
	*revision = strtoull(value, &word, 10);
	return strcmp(word, " quiet") != 0;
}

/* Returns true after a signal, or if the path has changed during the call. */
static bool is_transient(int rv)
{
	return rv == -ENOENT || rv == -ENOTDIR || rv == -ESTALE || rv == -EINTR;
}

static void say(uint64_t revision, const char *op, const char *text)
{
	char line[EVENT_LINE_MAX];

	text = text[0] == '\0' ? "." : text;
	(void)!write(STDOUT_FILENO, line,
		     event_line_format(line, revision, op, text, strlen(text)));
}

static const char *offline_reason(int rv)
{
	switch (rv) {
	case -ETIMEDOUT:
		return "no-quorum";
	case -EACCES:
		return "denied";
	case -ENFILE:
		return "too-many";
	default:
		return "no-daemon";
	}
}

/*
 * Runs in the mount's root, so that it never sees the directory below the
 * mount. A line follows the look at the path, because its revision promises
 * that no earlier change is still to be reported.
 */
static void relay(const char *path, uint64_t revision)
{
	struct target last;
	struct target now;
	uint64_t reported = revision;
	int rv = find_target(".", path, &now);
	/* A path that is missing now may have existed at `revision`. */
	bool has_changed = rv == 0 && !now.is_exact &&
			   control_revision(".") != (int64_t)revision;

	while (rv == 0) {
		const uint64_t next_ms = clock_ms() + PERIOD_MS;

		if (has_changed || revision != reported) {
			say(revision,
			    has_changed ? RELAY_CHANGED : EVENT_LINE_SKIPPED,
			    path);
		}
		reported = revision;
		last = now;
		rv = await_change(last.path, &revision);
		has_changed = rv > 0 && last.is_exact;
		if (rv < 0 && !is_transient(rv)) {
			break;
		}
		if (clock_ms() < next_ms) {
			(void)poll(NULL, 0, PERIOD_MS);
		}
		rv = find_target(".", path, &now);
		has_changed = has_changed || differs(&last, &now);
	}
	say(reported, "offline", offline_reason(rv));
}

/* Tries a wait that returns at once. */
static int probe(const char *mount, const char *path, struct err *err)
{
	struct target t;
	int rv = find_target(mount, path, &t);

	if (rv == 0) {
		rv = await_change(t.path, &(uint64_t){0});
	}
	if (rv >= 0 || is_transient(rv)) {
		return 0;
	}
	return FAIL_WITH(rv, err,
			 rv == -EACCES ? ERR_EXIT_DENIED : ERR_EXIT_UNAVAILABLE,
			 "cannot watch %s: %s", t.path,
			 rv == -ENFILE ? "this user has too many watches"
				       : strerror(-rv));
}

int relay_start(const char *mount, const char *path, uint64_t revision,
		struct err *err)
{
	const pid_t parent = getpid();
	int fds[2] = {-1, -1};
	int rv = probe(mount, path, err);
	pid_t pid;

	if (rv != 0) {
		return rv;
	}
	pid = pipe2(fds, O_CLOEXEC) == 0 ? fork() : -1;
	if (pid == 0) {
		if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 &&
		    getppid() == parent && dup2(fds[1], STDOUT_FILENO) >= 0 &&
		    chdir(mount) == 0) {
			/* A stuck child must not hold the caller's pipes. */
			(void)close(STDIN_FILENO);
			closefrom(STDERR_FILENO);
			relay(path, revision);
		}
		_exit(0);
	}
	rv = pid > 0 ? fds[0] : -errno;
	(void)close(fds[1]);
	if (rv < 0) {
		(void)close(fds[0]);
		err_set(err, ERR_EXIT_FAILURE, "cannot start a process: %s",
			strerror(-rv));
	}
	return rv;
}
