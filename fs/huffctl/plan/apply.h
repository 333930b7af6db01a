/* Applies a plan through .txn, in as few transactions as possible. */
#pragma once

#include "fs/huffctl/plan/plan.h"

/* What one command has done, perhaps with several plans. */
struct applied {
	int64_t before;        /* The revision, which the caller sets. */
	bool has_changed;      /* It may have, at least. */
	uint64_t transactions; /* Those that edit a path of the user. */
};

/*
 * Applies the edits from the first one on. After an error, the earlier
 * transactions stay applied, and `err` says so.
 * Errors: -ECANCELED a file is not the one that was planned, and others.
 */
int apply_plan(const char *mount, struct plan *plan, struct applied *applied,
	       struct err *err);
