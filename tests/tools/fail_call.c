/*
 * Runs a command, and disturbs one system call of it or of its children.
 *
 * Usage: fail_call N error|kill COMMAND...
 *   error  the Nth call fails with EIO
 *   kill   a child is killed at its first call or at a write, the Nth of those
 *
 * Prints "fail_call: " and the call on standard error if there was an Nth one,
 * and exits with the command's status. strace cannot do this, because it counts
 * the calls of each process separately.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/tools/intercept.h"
#include "tests/tools/tool.h"

static uint64_t left; /* Counts down to the call that is disturbed. */
static bool kills;

/* A close fails only if it has to flush. */
static bool is_open_for_writing(const struct seccomp_notif *call)
{
	const int fd = (int)call->data.args[0];
	char path[64];
	struct stat st;

	(void)snprintf(path, sizeof(path), "/proc/%u/fd/%d", call->pid, fd);
	return fd > STDERR_FILENO && lstat(path, &st) == 0 &&
	       (st.st_mode & S_IWUSR) != 0;
}

/* Returns false for a call that always succeeds if its arguments are valid. */
static bool can_fail(const struct seccomp_notif *call)
{
	switch (call->data.nr) {
	case SYS_close:
		return is_open_for_writing(call);
	case SYS_brk:
	case SYS_exit_group:
	case SYS_futex:
	case SYS_getegid:
	case SYS_geteuid:
	case SYS_getgid:
	case SYS_getpid:
	case SYS_getuid:
	case SYS_munmap:
	case SYS_prctl:
	case SYS_rt_sigaction:
	case SYS_rt_sigprocmask:
	case SYS_rt_sigreturn:
	case SYS_set_robust_list:
	case SYS_umask:
	case SYS_wait4:
		return false;
	default:
		return true;
	}
}

static int decide(const struct intercepted *in)
{
	const int nr = in->call.data.nr;
	const bool counts =
		kills ? in->is_first || (in->is_child && nr == SYS_write)
		      : can_fail(&in->call);

	if (!counts || left == 0 || --left > 0) {
		return 0;
	}
	(void)fprintf(stderr, "fail_call: call %d of process %zu\n", nr,
		      in->processes_n);
	if (kills) {
		(void)kill((pid_t)in->call.pid, SIGKILL);
	}
	return -EIO;
}

int main(int argc, char **argv)
{
	if (argc < 4) {
		tool_die(0, "usage: fail_call N error|kill COMMAND...");
	}
	left = tool_number(argv[1], 1, UINT32_MAX);
	kills = strcmp(argv[2], "kill") == 0;
	return intercept_run(argv + 3, decide);
}
