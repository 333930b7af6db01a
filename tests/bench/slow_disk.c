/*
 * Runs a program as if its disk were slower.
 *
 *    slow_disk MILLISECONDS PROGRAM [ARGUMENT...]
 *
 * Each fsync() and fdatasync() of the program and its descendants waits that
 * long before it runs. A seccomp filter hands these calls to a child process.
 * Unlike LD_PRELOAD, that also works for programs written in Go. The program
 * keeps this process ID, and the child ends with it. It needs root.
 *
 * Thread: main, and the child's workers.
 */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/tools/tool.h"

/* Each worker delays one call at a time. */
enum { WORKERS = 8, DELAY_MS_MAX = 999 };

static int listener;
static useconds_t delay_us;

static int install_filter(void)
{
	struct sock_filter filter[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
	};
	const struct sock_fprog program = {sizeof(filter) / sizeof(filter[0]),
					   filter};

	return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
			    SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
}

/* ENOENT means that a signal has interrupted the call. */
[[noreturn]] static void *delay_calls(void *arg)
{
	(void)arg;
	for (;;) {
		struct seccomp_notif call = {0};
		struct seccomp_notif_resp answer = {
			.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE,
		};
		int rv = ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call);

		if (rv == 0) {
			(void)usleep(delay_us);
			answer.id = call.id;
			rv = ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer);
		}
		if (rv != 0 && errno != ENOENT && errno != EINTR) {
			tool_die(errno, "seccomp notification");
		}
	}
}

[[noreturn]] static void supervise(void)
{
	pthread_t thread;
	int rv;

	if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) {
		tool_die(errno, "prctl");
	}
	for (unsigned i = 1; i < WORKERS; i++) {
		rv = pthread_create(&thread, NULL, delay_calls, NULL);
		if (rv != 0) {
			tool_die(rv, "pthread_create");
		}
	}
	delay_calls(NULL);
}

int main(int argc, char **argv)
{
	pid_t child;

	if (argc < 3) {
		tool_die(0,
			 "usage: slow_disk MILLISECONDS PROGRAM [ARGUMENT...]");
	}
	delay_us = (useconds_t)tool_number(argv[1], 1, DELAY_MS_MAX) * 1000;
	listener = install_filter();
	if (listener < 0) {
		tool_die(errno, "seccomp");
	}
	child = fork();
	if (child < 0) {
		tool_die(errno, "fork");
	}
	if (child == 0) {
		supervise();
	}
	(void)execvp(argv[2], argv + 2); /* This closes the listener. */
	tool_die(errno, "%s", argv[2]);
}
