/*
 * Small files, written whole or not at all. Thread: any that may block.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* pread(2) of exactly n bytes. Errors: -EBADMSG the file ends before, -EIO...
 */
int file_read(int fd, void *buf, size_t n, uint64_t offset);

/*
 * All of a small file, with a NUL behind it; *out has room for `size` bytes.
 * Never waits, whatever is there. Errors: -ENOENT; -EBADMSG no file, too long,
 * or with a NUL in it, behind which nobody would look; -EIO...
 */
int file_read_text(const char *path, char *out, size_t size);

/* pwrite(2) of all n bytes. Errors: -ENOSPC, -EIO... */
int file_write(int fd, const void *buf, size_t n, uint64_t offset);

/* The same by a call of the caller's, which does as pwrite(2) does. */
typedef ssize_t (*file_pwrite_fn)(int fd, const void *buf, size_t n,
				  off_t offset);
int file_write_by(file_pwrite_fn call, int fd, const void *buf, size_t n,
		  uint64_t offset);

/*
 * Makes `path` hold these bytes, durably: a crash leaves what was there before
 * or this. Works through `path`.tmp. Errors: -ENOSPC, -EIO, -ENAMETOOLONG...
 */
int file_replace(const char *path, const void *buf, size_t n);

/*
 * The same without its last step, file_sync_parent(path), for those who have to
 * know which one failed: after an error here `path` is as it was before.
 */
int file_replace_unsynced(const char *path, const void *buf, size_t n);

/* The same as file_replace(), for a file that is later overwritten in place. */
int file_create_in_place(const char *path, const void *buf, size_t n);

/*
 * Turns copy-on-write off for an empty file on btrfs, so that overwriting it
 * needs no free space. Does nothing on other file systems.
 */
void file_disable_cow(int fd);

/* Makes the names in the directory that holds `path` durable. */
int file_sync_parent(const char *path);
