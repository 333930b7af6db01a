/* Lends the terminal to the command; see terminal.h. */
#include "fs/huffctl/lock/terminal.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

enum { RESUME_MS = 50 };

static bool lend(const struct terminal *t)
{
	return t->is_wanted && tcgetpgrp(t->fd) == getpgrp() &&
	       tcsetpgrp(t->fd, t->group) == 0;
}

void terminal_open(struct terminal *t, pid_t group)
{
	t->group = group;
	t->is_wanted = getpgrp() == getpid() && isatty(STDIN_FILENO) &&
		       isatty(STDOUT_FILENO);
	t->fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	(void)lend(t);
}

bool terminal_take_back(const struct terminal *t)
{
	return tcgetpgrp(t->fd) == t->group && tcsetpgrp(t->fd, getpgrp()) == 0;
}

/*
 * Sends SIGTSTP. Unlike SIGSTOP, that has no effect if no shell could continue
 * the job.
 */
static void suspend(pid_t whom)
{
	sigset_t set;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGTSTP);
	(void)kill(whom, SIGTSTP);
	(void)sigprocmask(SIG_UNBLOCK, &set, NULL);
	(void)sigprocmask(SIG_BLOCK, &set, NULL);
	/* Pause, so that huffctl does not spin if SIGTSTP had no effect. */
	(void)poll(NULL, 0, RESUME_MS);
}

void terminal_follow_stop(struct terminal *t, int number)
{
	const bool needs_it = number == SIGTTIN || number == SIGTTOU;
	const bool had_it = terminal_take_back(t);

	if (t->fd < 0 || (number == SIGSTOP && !had_it)) {
		return;
	}
	t->is_wanted |= needs_it;
	if (!needs_it || !lend(t)) {
		/* Stop the whole job if the terminal would have. */
		suspend(had_it || needs_it ? 0 : getpid());
		(void)lend(t);
	}
	(void)kill(-t->group, SIGCONT);
}
