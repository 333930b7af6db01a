/* The `meta` records whose contents the header of a backup holds. */
#pragma once

#include "store/backup/format.h"
#include "store/state/store_i.h"

/*
 * Reads the header's cluster version and state.
 * Errors: -EBADMSG, -EIO; see store_fault().
 */
int backup_meta_get(struct store *store, const struct store_view *view,
		    struct backup_header *header);

/* Adds the same records to a batch. */
void backup_meta_put(struct db_batch *batch,
		     const struct backup_header *header);
