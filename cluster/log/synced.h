/*
 * The synced file, <data>/synced, records which part of the log is known to be
 * on disk. Without it, a log that lost its last records looks like a log whose
 * last write was torn by a crash.
 *
 * The writer overwrites the file after each sync of the log and before it
 * reports entries as durable, but does not sync the file for a commit. The file
 * is therefore a lower bound: after a power cut, or after a run of a version
 * that does not maintain it, it is out of date, torn or missing, and never
 * ahead of the log.
 *
 * The file is synced at a start, at a stop and before a segment is removed.
 * Each MARK starts its writeback.
 *
 * The format is in huffleraft-log(5). Thread: any, one at a time.
 */
#pragma once

#include <stdint.h>

#include "cluster/log/segment.h"

struct synced {
	uint64_t segment; /* Number of the newest segment; 0: unknown. */
	uint64_t epoch;   /* Epoch of the newest segment. */
	uint32_t end;     /* The segment has valid records up to this offset. */
	uint32_t position; /* Like `end`, but including trailing MARKs. */
	uint64_t oldest;   /* Compaction has not removed this segment. */
};

/*
 * Reads the file. *out is all zeros after an error.
 * Errors: -ENOENT; -EBADMSG it is torn, corrupt or of another version; -EIO...
 */
int synced_read(const char *path, struct synced *out);

/* Overwrites the open file and does not sync it. Errors: -ENOSPC, -EIO... */
int synced_write(const struct log_io *io, int fd, const struct synced *synced);

/*
 * Creates or overwrites the file, durably. Owns: the caller closes *fd.
 * Errors: -ENOSPC, -EIO...
 */
int synced_create(const struct log_io *io, const char *path,
		  const struct synced *synced, int *fd);
