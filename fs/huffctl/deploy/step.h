/*
 * Runs one step of a deployment in a child process. The child's exit releases
 * its memory, its descriptors and its hold on the history, so a step can fail
 * at any call depth. A step cannot print.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

/* Returns zeroed memory in which the changes of a step reach its caller. */
void *step_share(size_t size);

/*
 * Calls run(data). If the step uses a mount, pass it as `mount`; the step is
 * then abandoned if that daemon stops answering. Returns 0, or a negative errno
 * and fills `err`. -ESTALE means that the revision that the step read was
 * pruned, or that the daemon was reloaded.
 */
int step_run(void (*run)(void *data), void *data, const char *mount,
	     struct err *err);

/* Ends the step. Outside a step, prints the error and ends huffctl. */
[[noreturn]] void step_fail(enum err_exit status, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Fails with `err` if `rv` is negative, and otherwise returns `rv`. */
uint64_t step_must(int64_t rv, const struct err *err);

/* Takes the result of a system call, and fails with "cannot VERB PATH". */
int step_must_syscall(long result, const char *verb, const char *path);

/* Like step_must_syscall(), for a call that returns a negative errno. */
int step_must_errno(int rv, const char *verb, const char *path);

/* Syncs the file system of the working directory. */
void step_sync(void);
