/*
 * The control file .snapshot, which streams a backup of the tree.
 *
 * OPEN passes the read barrier and opens a backup writer, which fixes the point
 * in time. Each READ takes the next bytes from that writer.
 *
 * The length of a backup is unknown in advance, and its bytes come only once
 * and in order. A READ that depends on either gets an error; see
 * CONTROL_SNAPSHOT_SIZE.
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/file/read_view.h"

enum {
	/* Fewer than the FUSE workers, so that one is free for other calls. */
	BACKUPS_RUNNING_MAX = 3,
	/* A backup that is not read for this long releases its view. */
	BACKUP_IDLE_MS = READ_VIEW_AGE_MAX_MS,
};

/* The open descriptors of .snapshot. */
struct backups {
	struct mutex lock;
	struct backup *head GUARDED_BY(lock);
	_Atomic unsigned running_n; /* Those that have a writer. */
};

/*
 * Answers an OPEN. Errors: -EACCES the caller is neither root nor the daemon's
 * user; -EBUSY too many backups are running; -ETIMEDOUT; -EIO.
 */
void backup_op_open(fuse_req_t req, uint64_t ino,
		    const struct fuse_file_info *fi);

/*
 * Answers a READ. Errors: -EINVAL it is not the next read(2) of a program that
 * reads to the end; -ESTALE the backup was idle for too long; -EIO.
 */
void backup_op_read(fuse_req_t req, uint64_t ino, size_t size, uint64_t offset,
		    const struct fuse_file_info *fi);

/* Frees the backup of a handle that is being closed. */
void backup_free(struct backups *backups, struct backup *backup);

/* Ends the backups that have been idle for too long. Thread: the tick. */
void backups_tick(struct backups *backups);
