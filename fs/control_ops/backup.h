/*
 * The control file .snapshot, which streams a backup of the tree.
 *
 * OPEN passes the read barrier and opens a backup writer, which fixes the point
 * in time. Each READ takes the next bytes from that writer.
 *
 * The length of a backup is unknown in advance, and its bytes come only once
 * and in order. So a READ out of order gets an error, and so does a program
 * that trusts the file's size; see BACKUP_SIZE.
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/file/read_view.h"
#include "fs/ops/control_file.h"

enum {
	/* Fewer than the FUSE workers, so that one is free for other calls. */
	BACKUPS_RUNNING_MAX = 3,
	/* A backup that is not read for this long releases its view. */
	BACKUP_IDLE_MS = READ_VIEW_AGE_MAX_MS,
	/*
	 * The size that stat(2) shows for .snapshot. With 0, tar(1) and others
	 * that stop at the size would copy nothing and report success. With 1
	 * they ask for exactly one byte, and that READ is refused.
	 */
	BACKUP_SIZE = 1,
};

/*
 * Errors of OPEN: -EBUSY too many backups are running; -ETIMEDOUT; -EIO.
 * Errors of READ: -EINVAL it is not the next read(2) of a program that reads to
 * the end; -ESTALE the backup was idle for too long; -EIO.
 */
extern const struct control_ops backup_ops;

/* The open descriptors of .snapshot. */
struct backups {
	struct mutex lock;
	struct backup *head GUARDED_BY(lock);
	_Atomic unsigned running_n; /* Those that have a writer. */
};

/* Ends the backups that have been idle for too long. Thread: the tick. */
void backups_tick(struct backups *backups);
