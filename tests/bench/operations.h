/*
 * The file operations that bench_mount measures.
 *
 * Each thread has its own directory, because the kernel serialises changes
 * within a directory. Paths are relative to it, so an operation looks up one
 * name, as it would for a key in the root of the mount.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum operation {
	OPERATION_OVERWRITE, /* open(O_TRUNC), write, close: `echo v > key` */
	OPERATION_WRITE,     /* write at offset 0 of an open file */
	OPERATION_CREATE,    /* open(O_CREAT | O_TRUNC)...: `echo v > new` */
	OPERATION_APPEND,    /* open(O_APPEND), write, close: `echo v >> log` */
	OPERATION_UNLINK,    /* removes the files of OPERATION_CREATE */
	OPERATION_READ,      /* open, read, close: `cat key` */
	OPERATION_STAT,
	OPERATION_REPLACE, /* open(O_EXCL), write, close, rename over the key */
	OPERATION_LOCK,    /* flock(LOCK_EX), flock(LOCK_UN) of an open file */
	OPERATION_BIG,     /* 1 MiB: open(O_TRUNC), write, close */
	OPERATION_LIST,    /* readdir and stat of 1000 names: `ls -l` */
	OPERATIONS,
};

enum { OPERATION_VALUE_LEN = 100 };

const char *operation_name(enum operation operation);

/* The directory and files of one thread. */
struct thread_dir {
	char dir[2048];
	int dir_fd; /* Descriptor of `dir`. */
	int fd;     /* A file in `dir` that stays open. */
	uint64_t created;
	uint64_t removed;
};

/*
 * Creates the directory and the files that the operations need. Exits on
 * failure.
 */
void thread_dir_open(struct thread_dir *td, const char *dir, unsigned number);

/* Removes the directory and its contents. */
void thread_dir_close(struct thread_dir *td);

/*
 * Create and remove the files for OPERATION_LIST. All threads list those of
 * thread 0, because creating them is slow.
 */
void thread_dir_create_list(struct thread_dir *td);
void thread_dir_remove_list(struct thread_dir *td);

/*
 * Runs the operation once. Returns false if no work is left (no file to
 * unlink). Exits on failure.
 */
bool operation_perform(enum operation operation, struct thread_dir *td);
