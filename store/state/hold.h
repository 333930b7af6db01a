/*
 * The trees that this node keeps for a while, because a revert reads them.
 *
 * Pruning spares a held tree, and gives up other history in its place. Readers
 * ignore the holds, so a hold that comes too late cannot make them read a wrong
 * tree. Holds survive a restart, and end ten minutes after their last renewal.
 *
 * Errors, besides those listed: -EBADMSG, -EIO. Thread: any but the loop.
 */
#pragma once

#include "store/format/history.h"

/*
 * Adds or renews a hold. The revision 0 ends all holds of the owner.
 * Errors: -EBUSY other trees take all slots; -ENOSPC.
 */
int hold_set(struct store *store, uint64_t revision, uint64_t owner,
	     int64_t now_ns);

/* Reads the holds that have not ended. */
int hold_list(struct store *store, const struct store_view *view,
	      int64_t now_ns, struct history_holds *out);

bool hold_has_tree(const struct history_holds *holds, uint64_t revision);

/* Returns true if a held tree before `end` has the inode. */
bool hold_has_inode(const struct history_holds *holds, struct store *store,
		    struct store_view view, uint64_t ino, uint64_t end);

/* Adds the held trees before kept->horizon to kept->hours, with times of 0. */
void hold_keep(const struct history_holds *holds, struct history_kept *kept);
