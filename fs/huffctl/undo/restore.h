/* The steps that revert and undo share. They exit after an error. */
#pragma once

#include "fs/huffctl/plan/plan.h"

/* Names the target of PATH, if PATH is a symbolic link. */
void restore_note_link(const struct arguments *args);

/* Checks PATH, and calls restore_note_link(). */
void restore_check_path(const struct arguments *args);

/* Holds request->tree, makes the plan, and lists its changes. */
void restore_plan(struct plan_request *request, struct plan *out);

/* Prints the totals after `heading`, and the warnings. */
void restore_show_totals(const struct plan_request *request,
			 const struct plan *plan, const char *heading);

/* Asks, and applies the very plan that was listed. Closes it. */
void restore_apply(const struct plan_request *request, struct plan *plan);
