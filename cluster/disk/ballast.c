/*
 * Reserves and releases the space of the ballast file; see ballast.h. The file
 * is created under a temporary name, so a crash cannot leave a partial one.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "cluster/disk/ballast.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "store/base/file.h"
#include "store/base/random.h"

enum { FILL_BYTES = 1024 * 1024 };

/* Returns true if most of the file occupies no space. */
static bool is_sparse(const struct stat *st)
{
	return st->st_blocks * 512 < st->st_size / 2;
}

/* Returns the size of the part that only a start may release. */
static off_t held_bytes(const struct ballast *ballast)
{
	return (off_t)MIN(ballast->bytes / 2, (uint64_t)BALLAST_HELD_BYTES);
}

static int shrink(const struct ballast *ballast, off_t bytes)
{
	int fd = open(ballast->path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	/* Some file systems free the blocks only at the sync. */
	rv = ftruncate(fd, bytes) == 0 && fsync(fd) == 0 ? 0 : -errno;
	if (disk_is_btrfs(ballast->path)) {
		(void)syncfs(fd); /* Btrfs frees them only at a commit. */
	}
	(void)close(fd);
	return rv;
}

static enum ballast_state find_state(const struct ballast *ballast)
{
	struct stat st;

	if (lstat(ballast->path, &st) != 0) {
		return BALLAST_NONE;
	}
	if (ballast->bytes > 0 && S_ISREG(st.st_mode)) {
		if (st.st_size == 0 || st.st_size == held_bytes(ballast)) {
			return BALLAST_RELEASED;
		}
		if ((uint64_t)st.st_size == ballast->bytes && !is_sparse(&st)) {
			return BALLAST_RESERVED;
		}
	}
	/* Sparse, or not of the configured size: it will be created again. */
	(void)unlink(ballast->path);
	return BALLAST_NONE;
}

int ballast_open(struct ballast *ballast, const struct datadir *datadir,
		 uint64_t bytes, struct err *err)
{
	uint64_t free_bytes;

	/* datadir_open() has left space for a file name. */
	CHECK(snprintf(ballast->path, sizeof(ballast->path), "%s/ballast",
		       datadir->path) < (int)sizeof(ballast->path));
	ballast->bytes = bytes;
	ballast->state = find_state(ballast);
	if (disk_free_bytes(datadir->path, &free_bytes) != 0) {
		return 0; /* A later write will report any problem. */
	}
	if (free_bytes < bytes && ballast->state == BALLAST_RESERVED &&
	    ballast_release(ballast) == 0) {
		ballast->state = BALLAST_RELEASED;
		(void)disk_free_bytes(datadir->path, &free_bytes);
	}
	if (free_bytes < BALLAST_HELD_BYTES &&
	    ballast->state == BALLAST_RELEASED && shrink(ballast, 0) == 0) {
		(void)disk_free_bytes(datadir->path, &free_bytes);
	}
	if (free_bytes < BALLAST_START_BYTES) {
		err_set(err, ERR_EXIT_FAILURE,
			"%s: the disk is full: remove other files from it until "
			"%d MiB are free, then start again (%" PRIu64
			" KiB are free now)",
			datadir->path, BALLAST_START_BYTES / 1024 / 1024,
			free_bytes / 1024);
		return -ENOSPC;
	}
	return 0;
}

/* Writes pseudo-random bytes, which cannot be compressed or deduplicated. */
static int fill(int fd, uint64_t bytes)
{
	uint64_t *words = check_malloc(FILL_BYTES);
	uint64_t counter = random_id();
	int rv = 0;

	for (uint64_t at = 0; rv == 0 && at < bytes; at += FILL_BYTES) {
		for (size_t i = 0; i < FILL_BYTES / sizeof(*words); i++) {
			counter++;
			words[i] = XXH3_64bits(&counter, sizeof(counter));
		}
		rv = file_write(fd, words, (size_t)MIN(bytes - at, FILL_BYTES),
				at);
	}
	free(words);
	return rv;
}

/* Writes the file if fallocate(2) reserves nothing, as on ZFS. */
static int allocate(int fd, uint64_t bytes)
{
	struct stat st;
	int rv;

	if (fallocate(fd, 0, 0, (off_t)bytes) != 0 || fstat(fd, &st) != 0) {
		return -errno;
	}
	rv = is_sparse(&st) ? fill(fd, bytes) : 0;
	return rv == 0 && fsync(fd) != 0 ? -errno : rv;
}

int ballast_reserve(const struct ballast *ballast)
{
	char tmp[DATADIR_PATH_MAX + 4];
	int rv;
	int fd;

	(void)snprintf(tmp, sizeof(tmp), "%s.tmp", ballast->path);
	fd = open(tmp, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW,
		  0600);
	if (fd < 0) {
		return -errno;
	}
	rv = allocate(fd, ballast->bytes);
	if (rv == 0 && rename(tmp, ballast->path) != 0) {
		rv = -errno;
	}
	if (rv != 0) {
		(void)unlink(tmp);
	}
	(void)close(fd); /* Already synced, or removed. */
	return rv;
}

int ballast_release(const struct ballast *ballast)
{
	struct ballast held = *ballast;
	int rv;

	if (!disk_is_btrfs(ballast->path)) {
		return shrink(ballast, held_bytes(ballast));
	}
	/* Btrfs frees nothing of an extent while a part of it is in use. */
	rv = shrink(ballast, 0);
	held.bytes = (uint64_t)held_bytes(ballast);
	(void)ballast_reserve(&held); /* Another program may take it first. */
	return rv;
}
