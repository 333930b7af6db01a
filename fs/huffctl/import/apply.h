/* Applies a plan through .txn, in as few transactions as possible. */
#pragma once

#include "fs/huffctl/import/plan.h"

/*
 * Applies the edits from the first one on. After an error, the earlier
 * transactions stay applied, and `err` says so. Sets *has_changed if any may
 * be. Errors: -ECANCELED a file is not the one that was planned, and others.
 */
int apply_plan(const char *mount, struct plan *plan, bool *has_changed,
	       struct err *err);
