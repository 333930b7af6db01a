/*
 * The record of a clean exit, which spares the next holder the handover delay
 * (state.h, rule 3). It is an attribute of the locked file, which each holder
 * removes before its command starts:
 *
 *   user.huffctl.ended  REVISION FENCE INODE PATH
 *
 * The record states that all commands had ended when the file had that revision
 * and fence, which is the lock's fencing number. Attributes are not fenced, and
 * can be copied and put back. So a record counts only if INODE and PATH are the
 * file's, the cluster has not been restored, and one of these proves that no
 * command has started since:
 *
 * - The new fence is FENCE + 1. All files share one counter. A holder renews
 *   its fence after a delay, and again for its record.
 * - The file's revision is REVISION + 1, so the record was its only change, and
 *   no directory on PATH has moved.
 *
 * The first proof works for a waiter even if other files are written all the
 * time. The second still works after other files were locked. Neither depends
 * on a clock.
 *
 * huffctl assumes that a directory on PATH has moved if it and its parent have
 * both changed. A directory that the user cannot read counts as changed. The
 * second proof also fails if other files were written without a pause during
 * the exit. A new file has no record, so its holder waits: it may have replaced
 * a file whose command still runs.
 */
#pragma once

#include <limits.h>
#include <stdint.h>
#include <sys/stat.h>

struct locked_file {
	const char *mount;
	const char *path;                         /* Relative to `mount`. */
	char local[PATH_MAX + sizeof("/.stale")]; /* The mount's .stale. */
	int fd;
	struct stat st;
	uint64_t fence;
	uint64_t revision; /* For record_write(). */
};

/* Reads file->fence. The number is ours only if the lock is then confirmed. */
int record_read_fence(struct locked_file *file);

/*
 * Like record_read_fence(), but first tries to take a new fence with a brief
 * fcntl(2) lock.
 */
int record_renew_fence(struct locked_file *file);

/* Returns true if the file or a parent may have moved since `revision`. */
bool record_may_have_moved(const struct locked_file *file, uint64_t revision);

/*
 * Removes the record. Returns 1 if it proved that all earlier commands have
 * ended, and otherwise 0. After an error, the command must not start.
 */
int record_consume(const struct locked_file *file);

/* Leaves an empty record, and sets file->fence and file->revision. */
int record_prepare(struct locked_file *file);

/*
 * Fills in the record. The lock must have been confirmed since it was prepared.
 * Errors: -EAGAIN another change came first, so only FENCE counts; and others.
 */
int record_write(const struct locked_file *file);
