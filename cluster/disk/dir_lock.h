/*
 * The lock that keeps two nodes from using the same data directory.
 *
 * It is an open file description lock (F_OFD_SETLK) on the file LOCK. Unlike a
 * traditional fcntl(2) lock, it also excludes a second node in the same
 * process, and survives the closing of another descriptor of the file.
 *
 * umount(2) and kill(2) return before the daemon has closed its files, so a new
 * process waits for the lock: 1 second, or 25 if the holder is stopping.
 */
#pragma once

#include <sys/types.h>

#include "store/base/err.h"
#include "store/base/thread.h"

/*
 * Locks the directory `dir` and sets *fd. An exclusive lock creates the file
 * and writes the pid to it. A shared lock modifies nothing.
 *
 * Errors, with `err` filled: -EBUSY (ERR_EXIT_IN_USE; the text has the holder's
 * pid), -ENOENT the file does not exist, -EACCES, -EIO...
 */
int dir_lock_acquire(const char *dir, bool exclusive, int *fd,
		     struct err *err) OFF_LOOP;

/* Returns the process that has locked `dir` exclusively, or 0. */
pid_t dir_lock_holder(const char *dir) OFF_LOOP;

/* Signals to other processes that the lock is about to be released. */
void dir_lock_mark_stopping(int fd) ANY_THREAD;

/* Releases the lock and closes `fd`. */
void dir_lock_release(int fd);
