/* What import and revert tell the user on standard error, besides errors. */
#pragma once

#include "fs/huffctl/plan/apply.h"

/* Prints the warnings about a plan, before it is applied. */
void advice_warn(const struct plan_request *request, const struct plan *plan);

/*
 * Prints the command that reverses what was applied, if that will work. Call it
 * after applying all or part of a plan whose `no_undo` is empty.
 */
void advice_undo(const struct plan_request *request, const struct plan *plan,
		 const struct applied *applied);

/* Prints a path in the mount as one word for a shell. */
void advice_print_path(FILE *out, const char *mount, const char *path);

/* Prints the rest of an undo command, after its path. */
void advice_print_range(FILE *out, uint64_t first, uint64_t last,
			const char *user, const char *node);
