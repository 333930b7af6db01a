/*
 * Finds the gaps that history_changes_delete() has left in the history. A gap
 * is a range of revisions whose events are deleted. Of its trees, only the last
 * is kept. No two gaps are adjacent, so the trees before and after each
 * remaining command are kept.
 *
 * Errors: -EBADMSG, -EIO. Thread: any.
 */
#pragma once

#include "store/state/store_i.h"

struct history_gap {
	uint64_t first;
	uint64_t last;
};

/* Returns 1 if the revision lies in a gap, or 0. */
int gap_find(struct store *store, const struct store_view *view,
	     uint64_t revision, struct history_gap *out);

struct gaps {
	struct history_gap *at; /* Newest first. */
	size_t n;
};

/* Reads all into *out, which is zeroed. The caller frees out->at. */
int gaps_read(struct store *store, const struct store_view *view,
	      struct gaps *out);

/* Returns the gap in which the revision lies, or NULL. */
const struct history_gap *gaps_find(const struct gaps *gaps, uint64_t revision);
