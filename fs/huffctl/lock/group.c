/* Starts, signals and ends the command and its descendants; see group.h. */
#include "fs/huffctl/lock/group.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/huffctl/lock/descendants.h"
#include "fs/huffctl/lock/terminal.h"
#include "fs/huffctl/output.h"
#include "store/base/process.h"
#include "store/base/thread.h"

enum {
	TICK_MS = 100,
	GRACE_MS = LOCK_KILL_MS - LOCK_TERM_MS,
	/* How long to wait after SIGKILL, if the lock is lost anyway. */
	ABANDON_MS = 5000,
};

/* The command's processes, as huffctl or the guard sees them. */
struct family {
	struct lock_state *state;
	pid_t group;
	pid_t guard; /* 0 in the guard, and once it is reaped. */
	/*
	 * Children that do not belong to the command: the holder, and those
	 * that huffctl inherited through exec.
	 */
	struct pids unrelated;
	/* Processes outside the group may keep running. */
	bool spares_detached;
};

static int require(int result)
{
	if (result < 0) {
		output_die(ERR_EXIT_FAILURE, "cannot start the command: %s",
			   strerror(errno));
	}
	return result;
}

static bool exists(pid_t group)
{
	return kill(-group, 0) == 0 || errno != ESRCH;
}

static bool is_lost(struct lock_state *s)
{
	const uint64_t now_ms = clock_boot_ms();

	if (now_ms >= s->confirmed_ms + LOCK_TERM_MS) {
		lock_lose(s, LOSS_UNCONFIRMED);
	}
	return s->loss != LOSS_NONE;
}

/*
 * Signals the command's processes. Returns whether a descendant outside its
 * group got the signal.
 */
static bool signal_all(const struct family *f, int number)
{
	struct pids all = {.n = 0};
	bool found = false;

	/* List them first: a dying process's children move in the tree. */
	if (!f->spares_detached) {
		all = descendants_list(&f->unrelated);
	}
	(void)kill(-f->group, number);
	for (size_t i = 0; i < all.n; i++) {
		const pid_t pid = all.ids[i];

		if (pid != f->guard && getpgid(pid) != f->group) {
			found |= kill(pid, number) == 0;
		}
	}
	free(all.ids);
	return found;
}

static bool any_remains(const struct family *f)
{
	return exists(f->group) || signal_all(f, 0);
}

/* Sends the signal that is due. Returns false when it is time to give up. */
static bool terminate(const struct family *f)
{
	struct lock_state *s = f->state;
	const uint64_t now_ms = clock_boot_ms();
	const uint64_t kill_ms =
		MIN(now_ms + GRACE_MS, s->confirmed_ms + LOCK_KILL_MS);
	uint64_t unset = 0;

	if (atomic_compare_exchange_strong(&s->kill_ms, &unset, kill_ms)) {
		(void)signal_all(f, SIGTERM);
		(void)signal_all(f, SIGCONT);
	}
	if (now_ms >= s->kill_ms) {
		(void)signal_all(f, SIGKILL);
	}
	return !is_lost(s) || now_ms < s->kill_ms + ABANDON_MS;
}

/* ---- The guard ---------------------------------------------------------- */

/* Sends this process's ID to huffctl, and runs the command once it answers. */
[[noreturn]] static void run_command(const struct group *g, int gate)
{
	const pid_t self = getpid();
	char byte;

	require(setpgid(0, 0));
	if (write(gate, &self, sizeof(self)) < 0 || read(gate, &byte, 1) != 1) {
		lock_lose(g->state, LOSS_KILLED);
	}
	if (is_lost(g->state)) {
		_exit(ERR_EXIT_LOCK_LOST);
	}
	(void)signal(SIGCHLD, g->on_child);
	(void)sigprocmask(SIG_SETMASK, &g->mask, NULL);
	(void)execvp(g->argv[0], g->argv);
	g->state->exec_errno = errno;
	_exit(errno == ENOENT ? 127 : 126);
}

static void reap_in_guard(const struct family *f, pid_t parent)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
		if (pid == f->group && WIFSTOPPED(status)) {
			f->state->stop_signal = WSTOPSIG(status);
			(void)kill(parent, SIGCHLD);
		} else if (pid == f->group) {
			f->state->status = status;
		}
	}
	f->state->has_descendants = pid == 0;
}

/*
 * Returns true while the command's processes may keep running. After a SIGTERM,
 * the rest of the group may outlast the command, because a server may need
 * longer to stop than the script that started it.
 */
static bool may_run(const struct family *f)
{
	struct lock_state *s = f->state;

	return !is_lost(s) &&
	       (s->status < 0 || (s->is_stopping && exists(f->group)));
}

/*
 * Runs the guard. It closes no inherited descriptor, because one may be in the
 * mount, where close() can hang.
 */
[[noreturn]] static void run_guard(const struct group *g, pid_t parent,
				   int gate)
{
	struct lock_state *s = g->state;
	struct family f = {.state = s};

	/*
	 * Take a new group, not a session: job control needs the command's
	 * parent in the same session.
	 */
	require(setpgid(0, 0));
	require(prctl(PR_SET_CHILD_SUBREAPER, 1));
	f.group = require(fork());
	if (f.group == 0) {
		run_command(g, gate);
	}
	(void)close(gate);
	(void)prctl(PR_SET_NAME, "huffle-guard");
	do {
		lock_await_child(TICK_MS);
		reap_in_guard(&f, parent);
		if (getppid() != parent) {
			lock_lose(s, LOSS_KILLED);
		}
		f.spares_detached =
			s->status == 0 && !s->is_interrupted && !is_lost(s);
	} while (may_run(&f) || (any_remains(&f) && terminate(&f)));
	_exit(0);
}

/* ---- huffctl ------------------------------------------------------------ */

static void start(const struct group *g, struct family *f, struct terminal *t)
{
	const pid_t self = getpid();
	int ends[2];
	int gate[2];

	/* If the guard is killed, its children become ours. */
	require(prctl(PR_SET_CHILD_SUBREAPER, 1));
	f->unrelated = descendants_list_children();
	require(pipe2(ends, O_CLOEXEC));
	require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, gate));
	f->guard = require(fork());
	if (f->guard == 0) {
		(void)close(gate[0]);
		run_guard(g, self, gate[1]);
	}
	(void)close(gate[1]);
	if (read(gate[0], &f->group, sizeof(f->group)) <= 0) {
		output_die(ERR_EXIT_FAILURE, "the command was not started");
	}
	/* The kernel kills the group once huffctl and the guard are gone. */
	require(process_kill_at_close(ends, f->group));
	terminal_open(t, f->group);
	(void)send(gate[0], "", 1, MSG_NOSIGNAL);
	(void)close(gate[0]);
}

static void reap(struct group *g, struct family *f)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
		if (WIFSTOPPED(status)) {
			/* Continue the guard: only it sees the command exit. */
			if (pid == f->guard) {
				(void)kill(pid, SIGCONT);
			}
			continue;
		}
		descendants_forget(&f->unrelated, pid);
		if (pid == g->holder || pid == f->guard) {
			*(pid == f->guard ? &f->guard : &g->holder) = 0;
			if (status != 0) {
				lock_lose(g->state, LOSS_KILLED);
			}
		}
	}
}

/*
 * Passes a signal on. Most go only to the command itself, because one such as
 * SIGHUP for a reload would kill its children.
 */
static void pass_on(const siginfo_t *info, const struct family *f)
{
	const int number = info->si_signo;
	const bool is_for_all = info->si_code == SI_KERNEL ||
				number == SIGINT || number == SIGTERM ||
				number == SIGTSTP || number == SIGCONT;

	if (number == SIGTERM || number == SIGINT || number == SIGQUIT) {
		f->state->is_interrupted = true;
	}
	if (number == SIGTERM) {
		f->state->is_stopping = true;
	}
	if (number != SIGCHLD && number != SIGTTIN && number != SIGTTOU) {
		(void)kill(is_for_all ? -f->group : f->group, number);
	}
}

enum lock_loss group_run(struct group *g)
{
	const struct timespec tick = {.tv_nsec = TICK_MS * 1000000L};
	struct lock_state *s = g->state;
	struct family f = {.state = s};
	struct terminal t;
	bool has_ended;
	siginfo_t info;
	sigset_t all;

	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, NULL);
	s->status = -1;
	start(g, &f, &t);
	do {
		if (sigtimedwait(&all, &info, &tick) > 0) {
			pass_on(&info, &f);
		}
		if (s->stop_signal != 0 && !is_lost(s)) {
			terminal_follow_stop(
				&t, atomic_exchange(&s->stop_signal, 0));
		}
		reap(g, &f);
		has_ended = f.guard == 0 && (!is_lost(s) || !any_remains(&f));
	} while (!has_ended && (!is_lost(s) || terminate(&f)));
	free(f.unrelated.ids);
	(void)terminal_take_back(&t);
	if (!has_ended) {
		output_note(
			"huffctl: SIGKILL has not ended all processes of %s",
			g->argv[0]);
	}
	return is_lost(s) ? s->loss : LOSS_NONE;
}
