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
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { PROCESSES_MAX = 512, SIGNALLED = 128 };

static struct {
	pid_t pid;
	int fd;
} processes[PROCESSES_MAX];
static size_t processes_n;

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

/* Returns true if the process is new. */
static bool add_process(pid_t pid)
{
	for (size_t i = 0; i < processes_n; i++) {
		if (processes[i].pid == pid) {
			return false;
		}
	}
	if (processes_n == PROCESSES_MAX) {
		tool_die(0, "the command has too many children");
	}
	processes[processes_n].pid = pid;
	processes[processes_n++].fd = (int)syscall(SYS_pidfd_open, pid, 0);
	return true;
}

/* Returns the descriptor on which the command's system calls arrive. */
static int start(char **argv)
{
	struct sock_filter all =
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF);
	const struct sock_fprog filter = {1, &all};
	atomic_int *listener =
		mmap(NULL, sizeof(*listener), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	/* Both processes share their descriptors until the execve(). */
	const long pid = syscall(SYS_clone, CLONE_FILES | SIGCHLD, 0, 0, 0, 0);

	if (listener == MAP_FAILED || pid < 0) {
		tool_die(errno, "cannot start the command");
	}
	if (pid == 0) {
		(void)prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
		*listener =
			(int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
				     SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
		if (*listener > 0) {
			(void)execv(argv[0], argv);
		}
		_exit(1);
	}
	(void)add_process((pid_t)pid);
	while (*listener == 0) {
		(void)sched_yield();
	}
	if (*listener < 0) {
		tool_die(0, "seccomp is not available");
	}
	return *listener;
}

/* Answers one call. `left` counts down to the one that is disturbed. */
static void answer(int listener, bool kills, uint64_t *left)
{
	struct seccomp_notif call = {0};
	struct seccomp_notif_resp response = {
		.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
	bool counts;

	if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) {
		return; /* A signal has interrupted it. */
	}
	counts = add_process((pid_t)call.pid) ||
		 (call.data.nr == SYS_write &&
		  (pid_t)call.pid != processes[0].pid);
	if (!kills) {
		counts = can_fail(&call);
	}
	if (counts && *left > 0 && --*left == 0) {
		(void)fprintf(stderr, "fail_call: call %d of process %zu\n",
			      call.data.nr, processes_n);
		response = (struct seccomp_notif_resp){.error = -EIO};
		if (kills) {
			(void)kill((pid_t)call.pid, SIGKILL);
		}
	}
	response.id = call.id;
	(void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

int main(int argc, char **argv)
{
	struct pollfd ready[2] = {{.events = POLLIN}, {.events = POLLIN}};
	uint64_t left;
	int status;

	if (argc < 4) {
		tool_die(0, "usage: fail_call N error|kill COMMAND...");
	}
	left = tool_number(argv[1], 1, UINT32_MAX);
	ready[0].fd = start(argv + 3);
	ready[1].fd = processes[0].fd;
	while (poll(ready, 2, -1) > 0 && ready[1].revents == 0) {
		if ((ready[0].revents & POLLIN) != 0) {
			answer(ready[0].fd, strcmp(argv[2], "kill") == 0,
			       &left);
		}
	}
	/* Without this process, all calls of a remaining child would fail. */
	for (size_t i = 1; i < processes_n; i++) {
		(void)syscall(SYS_pidfd_send_signal, processes[i].fd, SIGKILL,
			      NULL, 0);
	}
	if (waitpid(processes[0].pid, &status, 0) < 0) {
		tool_die(errno, "waitpid");
	}
	return WIFEXITED(status) ? WEXITSTATUS(status)
				 : SIGNALLED + WTERMSIG(status);
}
