/*
 * The record of the edit that this machine has tried last; see rules 11 and 15.
 * It is written before the switch, and later only overwritten or removed, which
 * needs no free space. Like a listing, it has the machine's byte order.
 *
 * The record is removed when the reload succeeds, or fails without a working
 * rollback; when the staged source differs or changes nothing; and by a reset.
 */
#pragma once

#include "fs/huffctl/deploy/deployment.h"

enum edit_state {
	EDIT_NONE,    /* There is no record. */
	EDIT_TRIED,   /* The result of the reload is not known. */
	EDIT_SUSPECT, /* Rolled back after a timeout, or at boot or shutdown. */
	EDIT_BLAMED,  /* Rolled back. Final once `reload` is gone. */
};

/* The record fits into one sector, so that overwriting it is atomic. */
struct edit {
	uint64_t contents;
	uint64_t revision;
	uint32_t state;
	uint16_t source_changed; /* If 0, the record is not published. */
	uint16_t was_stopped; /* The service was stopped before the switch. */
	char reason[488];     /* The error of the failed reload. */
};

/* A missing or damaged record has the state EDIT_NONE. */
struct edit edit_load(void);

/* Returns false while the reload of the previous files is due. */
bool edit_is_blamed(const struct edit *edit);

/* A step that records the staged edit, and the state of the service. */
void edit_begin(void *deployment);

/* Records d->failure. */
void edit_fail(const struct deployment *d);

/* Removes an EDIT_TRIED record, unless its switch or reload is still due. */
void edit_drop_if_finished(void);
