/*
 * The list of edits that make a directory of a mount match a source. Making it
 * changes nothing, and it does not depend on the source afterwards.
 *
 * Removals come first, so that they free space. Parents precede their entries,
 * and the times of directories come last.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>

#include "cluster/huffctl/online/spool.h"
#include "store/format/event.h"
#include "store/format/transaction.h"

struct plan_request {
	const char *source; /* A directory, or NULL for an archive. */
	int archive;        /* Its descriptor, above the standard ones. */
	const char *mount;
	const char *dir; /* Relative to the mount's root, which is ".". */
	bool deletes;    /* What the source lacks. */
	/*
	 * The source is a tree in .rev, in which `dir` may be any file or none.
	 * Missing parents, all owners and trusted.* are restored too.
	 */
	bool is_revert;
};

/* Files that the user must be told of. */
struct plan_files {
	uint64_t n;
	char example[256]; /* The path of one of them, perhaps truncated. */
};

struct plan {
	FILE *edits;
	int values; /* A spool. */
	uint64_t edits_n;
	uint64_t bytes;             /* The sum of transaction_step_size(). */
	uint64_t list_hash;         /* Of what plan_print() prints. */
	struct plan_files left_out; /* Devices, or files that expire. */
	/* A revert destroys them, and they are too large for the history. */
	struct plan_files unkept;
	bool is_archive_empty;
};

struct plan_edit {
	/*
	 * Its value is at `offset` in plan->values. A TRANSACTION_MOVE has the
	 * contents of a file that is too large for a transaction, which must
	 * first be written under another name.
	 */
	struct transaction_step step;
	uint64_t offset;
	enum event_op summary; /* For the user; 0 if the edit is a detail. */
	bool is_joined;        /* No reader should see the state before it. */
	char text[PATH_MAX + NAME_MAX]; /* The step's path and name. */
};

/* Owns: the caller calls plan_close(), also after an error. */
int plan_make(const struct plan_request *request, struct plan *out,
	      struct err *err);
void plan_close(struct plan *plan);

/* Reads the edit at the position of plan->edits, which begins at the first. */
int plan_read(struct plan *plan, struct plan_edit *out, struct err *err);

/* Reads all edits, and prints their summaries. */
int plan_print(struct plan *plan, struct err *err);
