/*
 * Monitors the free space of the data directory's file system, so that the node
 * can reject writes before the disk is completely full. Releases the ballast
 * (ballast.h) when space runs low, and reserves it again when there is enough.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "cluster/disk/ballast.h"
#include "cluster/loop/job.h"

enum {
	SPACE_PERIOD_MS = 1000,
	/* Writing this many bytes triggers a check at once. */
	SPACE_CHECK_BYTES = 4 * 1024 * 1024,
	/*
	 * Extra free space required to reserve the ballast. Without it, the
	 * next small write would release the ballast again.
	 */
	SPACE_MARGIN_BYTES = 1024 * 1024,
};

struct space_config {
	struct loop *loop;
	const char *path;
	uint64_t reserve_bytes;  /* With less free, the disk counts as full. */
	struct ballast *ballast; /* Open. No other module may use it. */
	/*
	 * Called on the loop after each check while the disk or the log is
	 * full, and once when the disk is no longer full.
	 */
	void (*checked_cb)(void *ctx);
	void *ctx;
};

struct space {
	struct space_config config; /* Constant. */

	/* Owned by the loop. */
	uv_timer_t timer;
	struct job job; /* Checks the space, or adjusts the ballast. */
	bool closing;
	bool full;
	bool log_full;
	uint64_t written_bytes; /* Written since the last check. */

	/* Owned by the pool thread while the job is running. */
	uint64_t measured_bytes;

	/* Shared. */
	_Atomic uint64_t free_bytes;
};

/* Initialises the monitor and starts the first check. */
void space_init(struct space *space, const struct space_config *config) ON_LOOP;

/* Accounts for bytes that are about to be written. */
void space_add_written(struct space *space, size_t bytes) ON_LOOP;

/*
 * Sets whether the log has run out of space. While it has, the ballast is
 * released and checked_cb is called every SPACE_PERIOD_MS, however much space
 * the file system reports.
 */
void space_set_log_full(struct space *space, bool log_full) ON_LOOP;

/* Stops checking. The loop stays alive until a check in flight has finished. */
void space_stop(struct space *space) ON_LOOP;
