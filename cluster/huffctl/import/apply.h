/* Applies a plan through .txn, in as few transactions as possible. */
#pragma once

#include "cluster/huffctl/import/plan.h"

/* Returns whether apply_plan() needs only one transaction. */
bool apply_is_atomic(const struct plan *plan);

/*
 * Applies the edits from the first one on. After an error, the earlier
 * transactions stay applied, and `err` says so.
 */
int apply_plan(const char *mount, struct plan *plan, struct err *err);
