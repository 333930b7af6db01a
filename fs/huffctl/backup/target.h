/*
 * Keeps a backup from harming the node that it comes from.
 *
 * Inside the mount, a backup would be lost with the cluster, and each would
 * contain the earlier ones. On the node's disk, it has to leave free:
 *
 * 1. The space that huffctl doctor says the node may need. That also covers the
 *    space below which the history shrinks.
 * 2. A quarter of the disk, if the history holds more than its automatic limit
 *    or a removal could make it do so. The history may exceed that limit only
 *    while a quarter is free (store/history/budget.c). A tree within the limit
 *    needs no quarter, so its backups go on when the disk is fuller.
 */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

struct backup_target {
	char dir[PATH_MAX];
	uint64_t needed_bytes; /* 0 if `dir` is not on the node's disk. */
	const char *needed_by;
};

/* Exits if `path`, or else its directory, is in the mount. NULL is stdout. */
void backup_target_refuse_mount(const char *mount, const char *path);

/* Finds what a backup to `file` must leave free. Exits if it cannot. */
void backup_target_init(struct backup_target *out, const char *mount,
			const char *file);

/* Checks that `len` more bytes may be written. Errors, with `err`: -ENOSPC. */
int backup_target_check(const struct backup_target *target, size_t len,
			struct err *err);
