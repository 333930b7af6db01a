/* What lock.c and lock_limit.c need of each other. */
#pragma once

#include "store/format/lockset.h"
#include "store/state/delta.h"

/*
 * Refuses with -ENOLCK if the command may not raise a file's weight from
 * `before` to `after`.
 */
int lock_limit_check(struct delta *delta, const struct command *cmd,
		     size_t before, size_t after, struct command_result *out);

/* Adds a change to the total, and the changes in `users` to their counts. */
int lock_limit_count(struct delta *delta, int64_t change,
		     struct lock_tally *users);
