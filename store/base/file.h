/*
 * File I/O: complete reads and writes, atomic replacement, and checksummed text
 * files.
 *
 * A checksummed file ends with the line "checksum = SUM", where SUM is the XXH3
 * of all preceding bytes in 16 hexadecimal digits.
 *
 * Thread: any that may block.
 */
#pragma once

#include <dirent.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/base/err.h"
#include "store/base/thread.h"

enum { FILE_CHECKSUM_LEN = 11 + 16 + 1 }; /* Bytes of the checksum line. */

/* Describes the error `rv` in `err`, -EBADMSG as corruption. Returns `rv`. */
int file_error(struct err *err, const char *path, int rv);

/* Reads exactly n bytes. Errors: -EBADMSG the file is too short, -EIO... */
int file_read(int fd, void *buf, size_t n, uint64_t offset);

/*
 * Reads a whole text file into the `size` bytes at `out`, and adds a NUL. Does
 * not wait on a FIFO.
 * Errors: -ENOENT; -EBADMSG it is not a regular file, is too long or contains a
 * NUL; -EIO...
 */
int file_read_text(const char *path, char *out, size_t size);

/*
 * Like file_read_text(), but also verifies and removes the checksum line.
 * Errors: also -EBADMSG for a wrong checksum.
 */
int file_read_checksummed(const char *path, char *out, size_t size);

/*
 * Appends the checksum line and a NUL to the `len` bytes of `text`, a buffer of
 * `size` bytes. Returns the new length.
 */
size_t file_add_checksum(char *text, size_t size, size_t len);

/* Writes all n bytes. Errors: -ENOSPC, -EIO... */
int file_write(int fd, const void *buf, size_t n, uint64_t offset);

/*
 * Writes all n bytes at the descriptor's position. Unlike file_write(), it
 * fails with -EINTR: an interrupted write to a mount may have taken effect.
 */
int file_write_all(int fd, const void *buf, size_t n);

/* Like file_write(), with a substitute for pwrite(2). */
typedef ssize_t (*file_pwrite_fn)(int fd, const void *buf, size_t n,
				  off_t offset);
int file_write_with(file_pwrite_fn call, int fd, const void *buf, size_t n,
		    uint64_t offset);

/*
 * Replaces the contents of `path` atomically and durably, by renaming
 * `path`.tmp. Errors: -ENOSPC, -EIO, -ENAMETOOLONG...
 */
int file_replace(const char *path, const void *buf, size_t n);

/*
 * Like file_replace(), but leaves the final file_sync_parent() to the caller.
 * After an error here, `path` is unchanged.
 */
int file_replace_unsynced(const char *path, const void *buf, size_t n);

/* Like file_replace(), for a file that is later overwritten in place. */
int file_create_in_place(const char *path, const void *buf, size_t n);

/*
 * Turns copy-on-write off for an empty file on btrfs, so that overwriting it
 * needs no free space. Does nothing on other file systems.
 */
void file_disable_cow(int fd);

/* Syncs the directory that contains `path`. */
int file_sync_parent(const char *path);

/*
 * Creates a directory durably unless it exists, and missing parents with mode
 * 0755. Errors, with `err` filled: those of mkdir(2).
 */
int file_make_directory(const char *path, mode_t mode, struct err *err);

/* Identifies a file or directory while it is in use. All zero if unknown. */
struct file_id {
	dev_t device;
	ino_t inode;
};

struct file_id file_id_of(const char *path);

/* Returns true if `path` exists and is known to name another file than `id`. */
bool file_is_replaced(const char *path, struct file_id id);

/* Like opendir(3), but fails with ENOTDIR if `name` is a symbolic link. */
DIR *file_opendir_at(int parent, const char *name);

/*
 * Removes a file or a tree, up to the first error. Follows no symbolic link in
 * the tree, even one that appears meanwhile. Errors: -ENOENT, -EIO...
 */
int file_remove_tree(const char *path) OFF_LOOP;

/*
 * Like file_remove_tree(). If `selects` is not NULL, it gets each path below
 * `name`, as "name/...". Those that it rejects stay, and so do their parents.
 */
typedef bool (*file_filter_fn)(const char *path);
int file_remove_at(int parent, const char *name,
		   file_filter_fn selects) OFF_LOOP;
