/*
 * Runs a helper process that makes system calls on the daemon's own mount.
 *
 * A thread of the daemon must not make such calls. It would wait
 * uninterruptibly for a reply, so a killed daemon could not exit or close
 * /dev/fuse, and the reply would never come. The helper shares no descriptor
 * and no memory with the daemon. To the kernel it is one more program that uses
 * the mount, and its call fails when the daemon dies.
 *
 * The helper is the daemon's executable, started under another name. It exits
 * when the daemon closes its socket, and blocks all signals that it can.
 *
 * The helper is killed when the thread that started it ends. Otherwise, on a
 * mount that outlives the daemon, the next daemon would mistake the helper's
 * calls for a program's, and apply them.
 *
 * Thread: one at a time, unless a prototype says otherwise.
 */
#pragma once

#include <stdatomic.h>
#include <sys/types.h>

#include "store/base/logger.h"

enum {
	HELPER_REQUEST_MAX = 64 * 1024, /* Bytes, including the NUL. */
	HELPER_TIMEOUT_MS = 10 * 1000,
};

struct helper {
	/* Constant. */
	const char *name;
	const struct logger *logger;
	int cancel_fd;

	int fd;            /* The socket; -1 if the process has failed. */
	_Atomic pid_t pid; /* 0 once the process is reaped. */
};

/*
 * Starts the process with `name` as argv[0], and waits until it runs. main()
 * must recognise that name and call helper_serve(). If the process is merely
 * too slow to start, this succeeds, and the first helper_call() replaces it.
 * Errors: -EPIPE; those of posix_spawn(3). Owns: helper_close(), after success.
 */
int helper_open(struct helper *helper, const char *name,
		const struct logger *logger);
/* Kills the process, and waits at most a second for it. */
void helper_close(struct helper *helper);

/*
 * Sends a request that is not empty, and returns the helper's result. A process
 * that has died or does not answer is logged, and the next call replaces it.
 * Errors: -EPIPE; -ETIMEDOUT; -ECANCELED; -EBUSY while the old process cannot
 * exit; those of posix_spawn(3).
 */
int helper_call(struct helper *helper, const char *request);

/* Makes the current call and all later ones fail. Thread: any. */
void helper_cancel(struct helper *helper);

/* Returns true if a FUSE request from `tid` is the helper's. Thread: any. */
bool helper_is_caller(const struct helper *helper, pid_t tid);

/* Runs in the helper: answers requests, and returns the exit status. */
int helper_serve(const char *name, int (*cb)(char *request));
