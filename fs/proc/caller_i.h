/*
 * What the files that implement caller.h share. A read of /proc can block, so
 * most public functions run a job (*_job) on the thread pool of inspect.h.
 * After any error or a timeout, the caller counts as "not visible".
 */
#pragma once

#include <errno.h>
#include <signal.h>

#include "fs/proc/caller.h"
#include "fs/proc/inspect.h"

enum {
	PROC_PATH_MAX = 64,
	PROC_TEXT_MAX = 4096,
	/* Fields of /proc/PID/stat. */
	STAT_PROCESSOR = 39,
	STAT_EXIT_CODE = 52, /* The wait(2) status. */
};

/* Returns true if `tid` is a thread of process `pid`. Sends no signal. */
static inline bool is_thread_of(pid_t pid, pid_t tid)
{
	return tgkill(pid, tid, 0) == 0 || errno == EPERM;
}

/* ---- proc_file.c ------------------------------------------------------ */

/* Builds /proc/TID/NAME. Returns false if /proc cannot show the thread. */
bool proc_path(pid_t tid, const char *name, char path[PROC_PATH_MAX]);

int proc_read(pid_t tid, const char *name, char text[PROC_TEXT_MAX]);

int proc_read_status(pid_t tid, char text[PROC_TEXT_MAX]);

/* Returns the value after `key` (such as "Tgid:") in `text`, or NULL. */
const char *proc_find_line(const char *text, const char *key);

/* Returns field `wanted` of a stat file, which must not be negative, or -1. */
long proc_stat_field(pid_t tid, const char *name, int wanted);

/* Returns the pid in the line `key` of the thread's status file, or 0. */
pid_t proc_read_pid(pid_t tid, const char *key);

/* Compares a namespace with the daemon's, whose number *ours caches. */
bool proc_shares_namespace(pid_t tid, const char *name, _Atomic uint64_t *ours);

/* ---- caller.c --------------------------------------------------------- */

/* A yes-or-no question about a thread. */
struct caller_query {
	pid_t tid;
	unsigned capability;
	uid_t owner;
	dev_t device;
	bool answer;
};

/* Returns false for a thread that is not visible. */
bool caller_run_query(inspect_job job, struct caller_query query);

/* ---- caller_syscall.c ------------------------------------------------- */

struct syscall_query {
	pid_t tid;
	bool retry; /* Retry while the thread is still running. */
	bool is_running;
	bool found;
	struct caller_syscall call;
};

void caller_syscall_job(void *data, const atomic_bool *expired);
