/* Starts, signals and ends the command's process group; see group.h. */
#include "fs/huffctl/lock/group.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/huffctl/lock/terminal.h"
#include "fs/huffctl/output.h"
#include "store/base/thread.h"

enum {
	TICK_MS = 100,
	GRACE_MS = LOCK_KILL_MS - LOCK_TERM_MS,
	ABANDON_MS = 5000, /* After SIGKILL, if the lock is lost anyway. */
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

/* Sends the signal that is due. Returns false when it is time to give up. */
static bool terminate(struct lock_state *s, pid_t group)
{
	const uint64_t now_ms = clock_boot_ms();
	const uint64_t kill_ms =
		MIN(now_ms + GRACE_MS, s->confirmed_ms + LOCK_KILL_MS);
	uint64_t unset = 0;

	if (atomic_compare_exchange_strong(&s->kill_ms, &unset, kill_ms)) {
		(void)kill(-group, SIGTERM);
		(void)kill(-group, SIGCONT);
	}
	if (now_ms >= s->kill_ms) {
		(void)kill(-group, SIGKILL);
	}
	return !is_lost(s) || now_ms < s->kill_ms + ABANDON_MS;
}

/* Runs the command once the guard has written to `gate`. */
static _Noreturn void run_command(const struct group *g, const int gate[2])
{
	char byte;

	(void)close(gate[1]);
	if (read(gate[0], &byte, 1) != 1) {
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

/* It closes no inherited descriptor, which may be a file in the mount. */
static _Noreturn void run_guard(struct lock_state *s, pid_t parent, pid_t group,
				int gate)
{
	(void)prctl(PR_SET_NAME, "huffle-guard");
	if (setsid() < 0 || write(gate, "", 1) != 1) {
		_exit(1);
	}
	while (exists(group) && (!is_lost(s) || terminate(s, group))) {
		lock_await_child(TICK_MS);
		if (getppid() != parent) {
			lock_lose(s, LOSS_KILLED);
		}
	}
	_exit(0);
}

/*
 * Makes the kernel kill the group when huffctl and the guard are both gone.
 * Whichever end of this pipe closes first raises the I/O signal of the other.
 */
static void kill_at_exit(pid_t group)
{
	int ends[2];

	require(pipe2(ends, O_CLOEXEC));
	for (int i = 0; i < 2; i++) {
		require(fcntl(ends[i], F_SETOWN, -group));
		require(fcntl(ends[i], F_SETSIG, SIGKILL));
		require(fcntl(ends[i], F_SETFL, O_ASYNC));
	}
}

/* Returns the guard. t->group is the command. */
static pid_t start(const struct group *g, struct terminal *t)
{
	const pid_t self = getpid();
	pid_t command;
	pid_t guard;
	int gate[2];

	/* A zombie that init does not reap would remain in the group. */
	require(prctl(PR_SET_CHILD_SUBREAPER, 1));
	require(pipe2(gate, O_CLOEXEC));
	command = require(fork());
	if (command == 0) {
		run_command(g, gate);
	}
	require(setpgid(command, command));
	kill_at_exit(command);
	terminal_open(t, command);
	guard = require(fork());
	if (guard == 0) {
		run_guard(g->state, self, command, gate[1]);
	}
	(void)close(gate[0]);
	(void)close(gate[1]);
	return guard;
}

static void reap(struct group *g, struct terminal *t, pid_t *guard)
{
	int status;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0) {
		if (WIFSTOPPED(status)) {
			if (pid == t->group && !is_lost(g->state)) {
				terminal_follow_stop(t, WSTOPSIG(status));
			}
		} else if (pid == t->group) {
			g->status = status;
		} else if (pid == g->holder || pid == *guard) {
			*(pid == *guard ? guard : &g->holder) = 0;
			if (status != 0) {
				lock_lose(g->state, LOSS_KILLED);
			}
		}
	}
}

/* A request such as SIGHUP for a reload would kill the command's children. */
static void pass_on(const siginfo_t *info, pid_t command)
{
	const int number = info->si_signo;
	const bool is_for_all = info->si_code == SI_KERNEL ||
				number == SIGINT || number == SIGTERM ||
				number == SIGTSTP || number == SIGCONT;

	if (number != SIGCHLD && number != SIGTTIN && number != SIGTTOU) {
		(void)kill(is_for_all ? -command : command, number);
	}
}

/* After SIGTERM, a server may need longer than the script that started it. */
static bool may_run(const struct group *g)
{
	return !is_lost(g->state) && (g->status < 0 || g->is_stopping);
}

enum lock_loss group_run(struct group *g)
{
	const struct timespec tick = {.tv_nsec = TICK_MS * 1000000L};
	struct terminal t;
	bool has_ended;
	siginfo_t info;
	sigset_t all;
	pid_t guard;

	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, NULL);
	g->status = -1;
	guard = start(g, &t);
	do {
		if (sigtimedwait(&all, &info, &tick) > 0) {
			pass_on(&info, t.group);
			g->is_stopping |= info.si_signo == SIGTERM;
		}
		reap(g, &t, &guard);
		has_ended = g->status >= 0 && !exists(t.group);
	} while (!has_ended && (may_run(g) || terminate(g->state, t.group)));
	if (guard != 0) {
		(void)kill(guard, SIGKILL);
	}
	(void)terminal_take_back(&t);
	if (!has_ended) {
		output_note("huffctl: SIGKILL has not ended process group %d",
			    t.group);
	}
	return is_lost(g->state) ? g->state->loss : LOSS_NONE;
}
