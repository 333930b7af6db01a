/*
 * Watches the free space of the data directory's disk, so that changes are
 * refused while there is still room to go on with; and has the ballast make
 * some when others have left none.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "cluster/disk/ballast.h"
#include "cluster/loop/loop.h"

enum {
	SPACE_PERIOD_MS = 1000,
	SPACE_BYTES = 4 * 1024 * 1024, /* Written: look again at once. */
	/* That must be free beside the ballast when it is made: else the next
	 * small file would take it away again. */
	SPACE_MARGIN_BYTES = 1024 * 1024,
};

/* The free space of a file system that reports no size. */
#define SPACE_UNLIMITED ((uint64_t)1 << 50)

struct space {
	/* Constant. */
	struct loop *loop;
	const char *path;
	uint64_t reserve_bytes;
	struct ballast *ballast;
	void (*looked_cb)(void *ctx);
	void *ctx;

	/* Owned by the loop. */
	uv_timer_t timer;
	uv_work_t work;
	bool running;
	bool closing;
	bool full;
	bool watched;
	uint64_t bytes;     /* Written since the last look, */
	uint64_t looked_ms; /* which began then. */

	/* Of the pool thread while `running`. */
	int rv;
	uint64_t found_bytes;

	/* Shared. */
	_Atomic uint64_t free_bytes;
};

struct space_config {
	struct loop *loop;
	const char *path;
	uint64_t reserve_bytes;
	struct ballast *ballast; /* Open; the space's from now on. */
	/*
	 * There is less free than the reserve: each SPACE_PERIOD_MS; or again
	 * more: once. On the loop.
	 */
	void (*looked_cb)(void *ctx);
	void *ctx;
};

/* Takes a first look at once. Thread: loop. */
void space_init(struct space *space, const struct space_config *config) ON_LOOP;

/* So many bytes are on their way to the disk. Thread: loop. */
void space_note(struct space *space, size_t bytes) ON_LOOP;

/*
 * Whether it is called each SPACE_PERIOD_MS whatever is free: something else
 * says that the disk is full. Thread: loop.
 */
void space_watch(struct space *space, bool watched) ON_LOOP;

/* Thread: loop; the loop ends after a look that is under way. */
void space_stop(struct space *space) ON_LOOP;
