/*
 * What /proc says about the processes that use the mount.
 *
 * Nothing here may enter a file system: links are read and never followed, and
 * the files read are /proc's own. So a FUSE worker may ask while the process
 * waits for its answer.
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

/* True if it is ending by a signal, or has; false if that is not visible. */
bool process_was_killed(pid_t tid);

/* A system call that a thread waits in, as its registers have it. */
struct process_call {
	long number;
	unsigned long args[6];
	unsigned long stack;
	unsigned long instruction;
};

/* False: it waits in none, or that is not visible. */
bool process_in_call(pid_t tid, struct process_call *out);

/*
 * True if the system call that thread `tid` waits in would change something
 * (an open for writing, mkdir, unlink...). False also if that cannot be seen.
 */
bool process_wants_change(pid_t tid);

/* True if thread `tid` waits in an open(2). False also if that is not seen. */
bool process_is_opening(pid_t tid);

/*
 * True if it waits in a pread(2), which says where to read, and not in one that
 * goes on where the descriptor is. False also if that is not seen.
 */
bool process_is_at_offset(pid_t tid);

enum process_holds { PROCESS_HOLDS, PROCESS_HOLDS_NOT, PROCESS_UNKNOWN };

/*
 * Whether the process of thread `tid` has a descriptor for writing on inode
 * `ino` of the mount whose device is `device` ("0:45", as in
 * /proc/PID/mountinfo).
 */
enum process_holds process_holds(pid_t tid, uint64_t ino, const char *device);

/*
 * The device and type of what is mounted at `path` (the topmost).
 * Errors: -ENOENT nothing is.
 */
enum { PROCESS_DEVICE_MAX = 32, PROCESS_TYPE_MAX = 64 };
struct process_mount {
	char device[PROCESS_DEVICE_MAX];
	char type[PROCESS_TYPE_MAX];
};
int process_mounted_at(const char *path, struct process_mount *out);
