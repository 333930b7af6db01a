/* The steps that revert and undo share. They exit after an error. */
#pragma once

#include "fs/huffctl/plan/plan.h"

/* If PATH is a symbolic link, tells the user to name its target instead. */
void restore_note_link(const struct arguments *args);

/* Checks PATH, and calls restore_note_link(). */
void restore_check_path(const struct arguments *args);

/* Keeps request->tree from being pruned, makes the plan, and lists it. */
void restore_plan(struct plan_request *request, struct plan *out);

/* Prints the totals after `heading`, and the warnings. */
void restore_show_totals(const struct plan_request *request,
			 const struct plan *plan, const char *heading);

/* Asks the user, applies the very plan that was listed, and closes it. */
void restore_apply(const struct plan_request *request, struct plan *plan);
