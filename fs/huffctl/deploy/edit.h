/*
 * The record of the edit, a change of the source, that this machine has tried
 * last. Rules 11, 15 and 18 in deployment.h say when an edit is "blamed" for a
 * failed reload. The record is written before the switch, and later only
 * overwritten or removed, which needs no free space. Like a listing, it has the
 * machine's byte order.
 *
 * The record is removed when the reload succeeds, when the staged source
 * differs, and by a reset. Unless the edit is blamed, it is also removed when
 * the reload fails without a working rollback, or the source changes nothing.
 */
#pragma once

#include "fs/huffctl/deploy/deployment.h"

enum edit_state {
	EDIT_NONE,    /* There is no record. */
	EDIT_TRIED,   /* The result of the reload is not known. */
	EDIT_SUSPECT, /* Rolled back after a timeout, or at boot or shutdown. */
	/* Rolled back. The blame is final once the file `reload` is gone. */
	EDIT_BLAMED,
};

/* The record fits into one sector, so that overwriting it is atomic. */
struct edit {
	uint64_t contents;
	uint64_t revision;
	uint32_t state;
	uint16_t source_changed; /* If 0, the record is not published. */
	/* The reload must not start a stopped service. */
	uint16_t may_stay_stopped;
	char reason[487]; /* The error of the failed reload. */
	uint8_t retries;  /* In release 0.9.0, the last byte of `reason`. */
};

/* A missing or damaged record has the state EDIT_NONE. */
struct edit edit_load(void);

/*
 * Returns whether the blame is final. That takes one successful reload of the
 * previous files.
 */
bool edit_is_blamed(const struct edit *edit);

/* A step that records the staged edit and the service's state, or a retry. */
void edit_begin(void *deployment);

/* Records that the reload has failed with d->failure. */
void edit_fail(const struct deployment *d);

/*
 * Removes the record of an edit whose reload has proved nothing. After a retry,
 * restores the earlier blame instead.
 */
void edit_abandon(void);

/* Abandons an EDIT_TRIED record, unless its switch or reload is still due. */
void edit_abandon_if_finished(void);
