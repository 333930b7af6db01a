/* Receives system calls through seccomp; see intercept.h. */
#include "tests/tools/intercept.h"

#include <errno.h>
#include <linux/filter.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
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

static void answer(int listener, int (*decide)(const struct intercepted *))
{
	struct seccomp_notif_resp response = {0};
	struct intercepted in = {0};

	if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &in.call) != 0) {
		return; /* A signal has interrupted it. */
	}
	in.is_child = (pid_t)in.call.pid != processes[0].pid;
	in.is_first = add_process((pid_t)in.call.pid);
	in.processes_n = processes_n;
	response.id = in.call.id;
	response.error = decide(&in);
	response.flags =
		response.error == 0 ? SECCOMP_USER_NOTIF_FLAG_CONTINUE : 0;
	(void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

int intercept_run(char **argv, int (*decide)(const struct intercepted *in))
{
	struct pollfd ready[2] = {{.events = POLLIN}, {.events = POLLIN}};
	int status;

	ready[0].fd = start(argv);
	ready[1].fd = processes[0].fd;
	while (poll(ready, 2, -1) > 0 && ready[1].revents == 0) {
		if ((ready[0].revents & POLLIN) != 0) {
			answer(ready[0].fd, decide);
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
