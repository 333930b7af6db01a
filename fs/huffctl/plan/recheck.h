/*
 * Detects changes made while a revert or an undo waits for confirmation. The
 * guards of the edits would miss them, or find them only half-way through.
 */
#pragma once

#include "fs/huffctl/plan/plan.h"

/* Writes the state of the files that the edits touch to plan->files. */
void recheck_note_files(struct planner *p);

/*
 * Checks that no other file has taken such a name, and that none has a new
 * hard link, mode or owner. A donor that moves, and a file whose revision the
 * plan knows, may not have changed at all.
 * Errors: -ECANCELED, and those of control_read().
 */
int recheck_files(const char *mount, struct plan *plan, struct err *err);
