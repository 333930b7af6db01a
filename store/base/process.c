/* Wraps posix_spawn(3); see process.h. */
#include "store/base/process.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "store/base/check.h"

int process_start(const struct process *p, pid_t *pid)
{
	char *const *env = p->environment != NULL ? p->environment : environ;
	char *const *argv = (char *const *)p->argv;
	short flags = p->has_own_session ? POSIX_SPAWN_SETSID : 0;
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attr;
	int rv;

	CHECK(posix_spawn_file_actions_init(&actions) == 0 &&
	      posix_spawnattr_init(&attr) == 0);
	for (unsigned i = 0; i < p->fds_n; i++) {
		CHECK(posix_spawn_file_actions_adddup2(&actions, p->fds[i].ours,
						       p->fds[i].its) == 0);
	}
	CHECK(!p->closes_other_fds ||
	      posix_spawn_file_actions_addclosefrom_np(&actions,
						       STDERR_FILENO + 1) == 0);
	CHECK(p->directory == NULL || posix_spawn_file_actions_addchdir_np(
					      &actions, p->directory) == 0);
	if (p->blocked != NULL) {
		(void)posix_spawnattr_setsigmask(&attr, p->blocked);
		flags |= POSIX_SPAWN_SETSIGMASK;
	}
	(void)posix_spawnattr_setflags(&attr, flags);
	rv = p->path != NULL
		     ? posix_spawn(pid, p->path, &actions, &attr, argv, env)
		     : posix_spawnp(pid, argv[0], &actions, &attr, argv, env);
	(void)posix_spawnattr_destroy(&attr);
	(void)posix_spawn_file_actions_destroy(&actions);
	return -rv;
}

int process_run(struct process process, int output_fd)
{
	int status = 0;
	pid_t pid;
	int rv;

	for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
		process.fds[process.fds_n].ours = output_fd;
		process.fds[process.fds_n++].its = fd;
	}
	/* The parent may have ignored SIGCHLD, which discards the status. */
	(void)signal(SIGCHLD, SIG_DFL);
	rv = process_start(&process, &pid);
	while (rv == 0 && waitpid(pid, &status, 0) < 0) {
		rv = errno == EINTR ? 0 : -errno;
	}
	return rv == 0 ? status : rv;
}

int process_kill_at_close(const int ends[2], pid_t group)
{
	/* Whichever end closes first raises the I/O signal of the other. */
	for (int i = 0; i < 2; i++) {
		if (fcntl(ends[i], F_SETOWN, -group) != 0 ||
		    fcntl(ends[i], F_SETSIG, SIGKILL) != 0 ||
		    fcntl(ends[i], F_SETFL, O_ASYNC) != 0) {
			return -errno;
		}
	}
	return 0;
}
