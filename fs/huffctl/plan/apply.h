/* Applies a plan through .txn, in as few transactions as possible. */
#pragma once

#include "fs/huffctl/plan/plan.h"

/* What one command has done, perhaps with several plans. */
struct applied {
	/* The revision before the command; the caller sets it. */
	int64_t before;
	/* The tree has changed, or may have after a timeout. */
	bool has_changed;
	/* Counts the transactions that edit more than temporary files. */
	uint64_t transactions;
};

/*
 * Applies the edits from the first one on. After an error, the earlier
 * transactions stay applied, and `err` says so.
 * Errors: -ECANCELED a file is not the one that was planned, and others.
 */
int apply_plan(const char *mount, struct plan *plan, struct applied *applied,
	       struct err *err);

/* Adds to an error that the command has made a part of its changes. */
void apply_explain_incomplete(struct err *err);
