/*
 * Provides the values of a plan's edits while it is applied. Contents in .rev
 * are read only when their edit is due, because a copy of them all could fill
 * the disk, and make the node drop history. Only contents that the node might
 * prune are copied before the first edit.
 */
#pragma once

#include "fs/huffctl/plan/plan.h"

struct values {
	const char *mount;
	struct plan *plan;
	/* A spool: the values that are copied first, then those of `edits`. */
	int copies;
	const struct plan_edit *edits;
	size_t n;
};

/* Owns: the caller calls values_close(), also after an error. */
int values_open(struct values *v, const char *mount, struct plan *plan,
		struct err *err);
void values_close(struct values *v);

/* Prepares values_read() for the edits of a transaction, except its upload. */
int values_fetch(struct values *v, struct plan_edit *edits, size_t n,
		 struct err *err);

/* Errors: those of spool_read(). */
int values_read(const struct values *v, const struct plan_edit *edit,
		void *out);

/*
 * Copies a part of an upload to the same place in `to`, without a time limit.
 * Fills `err` only if reading fails.
 */
int values_copy(const struct values *v, const struct plan_edit *edit,
		struct spool_range part, int to, struct err *err);
