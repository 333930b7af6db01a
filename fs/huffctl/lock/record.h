/*
 * The record of a clean exit, which spares the next holder the handover delay.
 * It is two attributes of the locked file:
 *
 *   user.huffctl.started  FENCE                           before the command
 *   user.huffctl.ended    TIME REVISION FENCE INODE PATH  after its group
 *
 * Attributes are not fenced, and can be copied and put back. A record counts
 * only under these conditions:
 *
 * - Both have the same FENCE. A holder that has lost the lock can thus spoil
 *   its successor's record, but cannot complete it.
 * - INODE and PATH are the file's, and the cluster has not been restored.
 * - No command has run under PATH since. That is certain if the new fence is
 *   FENCE + 1, because all files share one counter. Otherwise the file must be
 *   unchanged, and no directory on PATH may have moved since REVISION.
 *
 * A record cannot contain the revision or ctime that writing it will cause.
 * TIME and REVISION are those of a change just before, and the file is
 * unchanged while its ctime is in the RECORD_SEAL_MS after TIME. Every holder
 * waits that long before record_start(), so a record that is put back misses
 * that interval, unless the leader's clock has gone back into it.
 */
#pragma once

#include <limits.h>
#include <stdint.h>
#include <sys/stat.h>

enum { RECORD_SEAL_MS = 300 };

struct locked_file {
	const char *mount;
	const char *path;                         /* Relative to `mount`. */
	char local[PATH_MAX + sizeof("/.stale")]; /* The mount's .stale. */
	int fd;
	struct stat st;
	uint64_t fence;
};

/* Sets file->fence. It is ours only if the lock is confirmed afterwards. */
int record_read_fence(struct locked_file *file);

/*
 * Voids the record. Returns 1 if it proved that all earlier commands have
 * ended, and otherwise 0. After an error, the command must not start.
 */
int record_start(const struct locked_file *file);

/* Leaves no record if TIME comes too long after the last confirmation. */
void record_end(const struct locked_file *file, uint64_t confirmed_ms);
