/*
 * What /proc says about the processes that use the mount.
 *
 * /proc is a hint. It does not show callers from another pid namespace, hides
 * most details without the permission to trace the process, and can block. Each
 * function that takes a thread therefore reads it through inspect.h, and has a
 * safe result for a process that is "not visible" for any of these reasons.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* The process that thread `tid` belongs to, or 0: gone, or not visible. */
pid_t process_of(pid_t tid);

/*
 * A process and those that it descends from, nearest first. What is further
 * away is left out, and so is what is not visible.
 */
enum { PROCESS_LINE_MAX = 16 };
struct process_line {
	pid_t processes[PROCESS_LINE_MAX];
	unsigned n;
};

/* That of thread `tid`. */
void process_line_of(pid_t tid, struct process_line *out);

/*
 * True if it has the capability CAP_SYS_ADMIN, and not in a user namespace of
 * its own only; false if that is not visible.
 */
bool process_is_admin(pid_t tid);

/*
 * True if it does not have a capability over the files of `owner`: not at all,
 * or in a user namespace without that user. False if that is not visible.
 */
bool process_lacks(pid_t tid, unsigned capability, uid_t owner);

/* True if a fatal signal is pending, or the thread is gone. */
bool process_is_dying(pid_t tid);

/* A system call that a thread waits in, as its registers have it. */
struct process_call {
	long number;
	unsigned long args[6];
	unsigned long stack;
	unsigned long instruction;
};

/* False: it waits in none, is still running, or is not visible. */
bool process_in_call(pid_t tid, struct process_call *out);

/*
 * True if the system call that thread `tid` waits in would change something
 * (an open for writing, mkdir, unlink...). False also if that cannot be seen.
 */
bool process_wants_change(pid_t tid);

/* True if thread `tid` waits in an open(2). False also if that is not seen. */
bool process_is_opening(pid_t tid);

/*
 * False if thread `tid` is seen in a read(2) or readv(2), which continue at the
 * file position. Any other call, visible or not, may name its own offset.
 */
bool process_is_at_offset(pid_t tid);

/* A thread that waits for the FLUSH of a file. */
struct process_flush {
	pid_t tid;
	pid_t opener; /* The process that opened the file. */
	/* /proc shows an alias under either of its two inode numbers. */
	uint64_t inos[2];
	dev_t device; /* Of the mount; 0 matches any. */
};

enum process_holds {
	/* The thread is not the opener's, or has a writable descriptor left. */
	PROCESS_HOLDS,
	/* Every descriptor of the opener was checked; none can write to it. */
	PROCESS_HOLDS_NOT,
	/* A signal is terminating the opener. */
	PROCESS_KILLED,
	PROCESS_NOT_VISIBLE,
	PROCESS_TIMED_OUT,
};

typedef void (*process_holds_cb)(void *ctx, enum process_holds holds);

/*
 * Checks whether the opener may still write to the file. Does not wait: calls
 * `done` as inspect_start() does.
 */
void process_holds(const struct process_flush *flush, process_holds_cb done,
		   void *ctx);
