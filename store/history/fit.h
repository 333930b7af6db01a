/*
 * Fits a snapshot to the disk of its receiver. The sender opens its checkpoint
 * as a store of its own and shrinks the history there, so its own history loses
 * nothing.
 *
 *   store_checkpoint()
 *     history_fit_open()  history_fit_run()  history_fit_close()
 *   store_checkpoint_end()
 */
#pragma once

#include "store/store.h"

struct history_fit {
	struct store *copy;     /* NULL unless it is open. */
	uint64_t history_bytes; /* How much the copy may keep. */
};

/*
 * Opens the checkpoint if it is larger than `room` and its history is larger
 * than `history_min`, which the copy may keep in any case. Otherwise fit->copy
 * is NULL. Errors: those of store_open(); -ENOSPC this node lacks the space to
 * rewrite the tree without giving up its own history.
 */
int history_fit_open(struct history_fit *fit, struct store *store,
		     uint64_t room, uint64_t history_min) OFF_LOOP;

/*
 * Shrinks the history and rewrites the tables, which can take minutes.
 * Errors: -ECANCELED, -ENOSPC, -EBADMSG, -EIO (which may also be corruption),
 * -EUCLEAN as history_prune().
 */
int history_fit_run(struct history_fit *fit) OFF_LOOP;

/* Makes history_fit_run() end soon, from another thread. Blocks briefly. */
void history_fit_stop(struct history_fit *fit) OFF_LOOP;

/* Closes the copy, if it is open, for sending. Errors: -ENOSPC, -EIO. */
int history_fit_close(struct history_fit *fit) OFF_LOOP;

/*
 * Makes the pruning of a receiver give up history, as far as it must to have
 * this much free disk space. 0 ends that.
 */
void history_make_room(struct store *store, uint64_t bytes) ANY_THREAD;
