/* Clones the mount with open_tree(2); see mount_copy.h. */
#include "fs/inotify/mount_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LIFETIME_US = 100 * 1000 };

static volatile sig_atomic_t copy_fd = -1;

static int clone_mount(const char *mountpoint)
{
	return open_tree(AT_FDCWD, mountpoint,
			 OPEN_TREE_CLONE | AT_SYMLINK_NOFOLLOW);
}

/*
 * Clones the mount in a child that has the privilege in its own namespaces. The
 * child shares our descriptors, and exits with the number of the new one.
 */
static int clone_unprivileged(const char *mountpoint)
{
	const pid_t pid = (pid_t)syscall(
		SYS_clone, CLONE_NEWUSER | CLONE_NEWNS | CLONE_FILES | SIGCHLD,
		0, 0, 0, 0);
	int status;

	if (pid == 0) {
		_exit(clone_mount(mountpoint));
	}
	if (pid < 0 || waitpid(pid, &status, 0) != pid || !WIFEXITED(status)) {
		return -1;
	}
	return (signed char)WEXITSTATUS(status);
}

static void expired_cb(int)
{
	(void)close(copy_fd);
	copy_fd = -1;
}

static void mask_timer(int how)
{
	sigset_t set;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGALRM);
	(void)sigprocmask(how, &set, NULL);
}

int mount_copy_open(const char *mountpoint)
{
	/* Do not try again, because a security policy may log each refusal. */
	static bool has_failed;
	const struct sigaction action = {.sa_handler = expired_cb,
					 .sa_flags = SA_RESTART};

	mask_timer(SIG_BLOCK);
	if (copy_fd < 0 && !has_failed) {
		copy_fd = clone_mount(mountpoint);
		if (copy_fd < 0 && errno == EPERM) {
			copy_fd = clone_unprivileged(mountpoint);
		}
		has_failed = copy_fd < 0;
		(void)sigaction(SIGALRM, &action, NULL);
		(void)ualarm(LIFETIME_US, 0);
	}
	return dup(copy_fd);
}

void mount_copy_done(void)
{
	mask_timer(SIG_UNBLOCK);
}
