/*
 * Detects changes made while a revert or an undo waits for confirmation. The
 * guards of the edits would miss such changes, or find them only after a part
 * of the plan is applied.
 */
#pragma once

#include "fs/huffctl/plan/plan.h"

/* Writes the state of the files that the edits touch to plan->files. */
void recheck_note_files(struct planner *p);

/*
 * Checks that no other file has taken the name of a touched file, and that no
 * touched file has a new hard link, mode or owner. A donor that moves, and a
 * file whose revision the plan knows, must not have changed at all.
 * Errors: -ECANCELED, and those of control_read().
 */
int recheck_files(const char *mount, struct plan *plan, struct err *err);
