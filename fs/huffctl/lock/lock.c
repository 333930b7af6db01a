/* huffctl lock: runs a command on one machine at a time; see state.h. */
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/wait.h>

#include "fs/huffctl/client/path.h"
#include "fs/huffctl/client/stream.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/lock/descendants.h"
#include "fs/huffctl/lock/group.h"
#include "fs/huffctl/lock/holder.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/format/value.h"

/* The wait for a silent node. It exceeds the default request timeout. */
enum { NO_WAIT_MS = 15 * 1000 };

static const char *const losses[] = {
	[LOSS_UNCONFIRMED] = "the cluster did not confirm it in time",
	[LOSS_RELEASED] = "the node has stopped, or its session has expired",
	[LOSS_REPLACED] = "the file was removed or replaced",
	[LOSS_KILLED] = "a process of huffctl was killed",
};

static void check_path(const struct arguments *args)
{
	if (fnmatch(".stale", args->path, FNM_LEADING_DIR) == 0 ||
	    fnmatch(".rev", args->path, FNM_LEADING_DIR) == 0) {
		output_die(ERR_EXIT_USAGE,
			   "%s: files in .stale and .rev cannot be locked",
			   args->operand);
	}
	if (path_is_ambiguous(args->operand)) {
		output_die(ERR_EXIT_USAGE, "%s: give the path without \"..\"",
			   args->operand);
	}
}

/* Returns the time at which to stop waiting for the lock. */
static uint64_t find_deadline(const struct arguments *args)
{
	uint64_t ms = 0;

	if (args->no_wait && args->timeout != NULL) {
		output_die(ERR_EXIT_USAGE,
			   "give --no-wait or --timeout, not both");
	}
	if (args->timeout != NULL) {
		CHECK(parse_timeout(args->timeout, &ms) == 0);
	} else if (!args->no_wait) {
		if (args->busy_status >= 0) {
			output_die(
				ERR_EXIT_USAGE,
				"--busy-status needs --no-wait or --timeout");
		}
		return HOLDER_FOREVER;
	}
	return clock_boot_ms() + ms;
}

/* Returns true if the command may start, and otherwise fills state->err. */
static bool attempt(const struct arguments *args, struct group *g,
		    uint64_t until_ms, bool is_retry)
{
	struct lock_state *s = g->state;
	bool is_reported = false;

	memset(s, 0, sizeof(*s));
	err_set(&s->err, ERR_EXIT_UNAVAILABLE, "%s", losses[LOSS_KILLED]);
	g->holder = holder_start(args, s, until_ms, is_retry);
	if (g->holder < 0) {
		output_die(ERR_EXIT_FAILURE, "fork: %s", strerror(errno));
	}
	while (waitpid(g->holder, NULL, WNOHANG) == 0) {
		if (s->phase == LOCK_READY) {
			return true;
		}
		if (s->phase == LOCK_DELAYED && !is_reported) {
			output_note(
				"huffctl: %s records no clean exit; starting in %d s",
				args->operand, LOCK_HANDOVER_MS / 1000);
			is_reported = true;
		}
		if (clock_boot_ms() >
		    MAX(until_ms, s->confirmed_ms) + NO_WAIT_MS) {
			output_die(
				ERR_EXIT_UNAVAILABLE,
				"%s: the node does not answer; see huffctl doctor",
				args->operand);
		}
		lock_await_child(LOCK_PROBE_MS);
	}
	if (s->loss != LOSS_NONE) {
		err_set(&s->err, ERR_EXIT_UNAVAILABLE, "%s", losses[s->loss]);
	}
	return false;
}

static void acquire(const struct arguments *args, struct group *g)
{
	const uint64_t until_ms = find_deadline(args);
	const struct err *err = &g->state->err;
	bool has_failed = false;
	char fence[24];

	while (!attempt(args, g, until_ms, has_failed)) {
		if (g->state->is_busy && args->busy_status >= 0) {
			exit((int)args->busy_status);
		}
		if (clock_boot_ms() >= until_ms ||
		    err->exit_status != ERR_EXIT_UNAVAILABLE) {
			output_die(err->exit_status, "%s", err->text);
		}
		stream_pause(err, &has_failed);
	}
	(void)snprintf(fence, sizeof(fence), "%" PRIu64, g->state->fence);
	CHECK(setenv("HUFFLERAFT_FENCE", fence, 1) == 0);
}

/* Lets the holder record the exit and unlock, or abandons it. */
static void release(const struct group *g)
{
	const uint64_t end_ms = clock_boot_ms() + LOCK_TERM_MS;

	if (g->state->loss == LOSS_NONE) {
		g->state->phase = LOCK_FINISHED;
		(void)kill(g->holder, SIGCHLD);
		while (clock_boot_ms() < end_ms) {
			if (waitpid(g->holder, NULL, WNOHANG) != 0) {
				return;
			}
			lock_await_child(LOCK_PROBE_MS);
		}
	}
	(void)kill(g->holder, SIGKILL);
}

/*
 * Returns the command's status. After SIGINT or SIGTERM, huffctl dies by the
 * same signal, because shells and systemd treat that differently from an exit.
 */
static int pass_status(int status)
{
	const int number = WTERMSIG(status);
	sigset_t set;

	if (WIFEXITED(status)) {
		return WEXITSTATUS(status);
	}
	if (number == SIGINT || number == SIGTERM) {
		(void)sigemptyset(&set);
		(void)sigaddset(&set, number);
		(void)sigprocmask(SIG_UNBLOCK, &set, NULL);
		(void)raise(number);
	}
	return 128 + number;
}

int lock_run(const struct arguments *args)
{
	struct group g = {.argv = args->command};
	enum lock_loss loss;
	sigset_t child;

	check_path(args);
	if (!descendants_are_visible()) {
		output_die(
			ERR_EXIT_FAILURE,
			"lock needs the /proc of its own PID namespace, and a kernel with CONFIG_PROC_CHILDREN");
	}
	g.state = mmap(NULL, sizeof(*g.state), PROT_READ | PROT_WRITE,
		       MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	CHECK(g.state != MAP_FAILED);
	g.on_child = signal(SIGCHLD, SIG_DFL);
	(void)sigemptyset(&child);
	(void)sigaddset(&child, SIGCHLD);
	(void)sigprocmask(SIG_BLOCK, &child, &g.mask);
	acquire(args, &g);
	loss = group_run(&g);
	if (g.holder != 0) {
		release(&g);
	}
	while (waitpid(-1, NULL, WNOHANG) > 0) {
	}
	if (loss != LOSS_NONE) {
		return output_fail(ERR_EXIT_LOCK_LOST,
				   "lost the lock on %s: %s", args->operand,
				   losses[loss]);
	}
	if (g.state->exec_errno != 0) {
		output_note("huffctl: cannot run %s: %s", g.argv[0],
			    strerror(g.state->exec_errno));
	}
	if (g.state->has_descendants) {
		output_note(
			"huffctl: %s has left detached processes, which run on without the lock",
			g.argv[0]);
	}
	return pass_status(g.state->status);
}
