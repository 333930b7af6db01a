/*
 * A linearizability checker for file and lock operations.
 *
 * A history is a set of operations, each with an invocation time, a response
 * time and a result. It is linearizable if every operation can be given a
 * linearization point between its invocation and its response such that a
 * sequential model, executing the operations in that order, returns the
 * recorded results. Such an order is called a linearization.
 *
 * A key is the name of a file or a lock. A token is a unique string that one
 * operation writes, so a read identifies the writes that it observed. An
 * operation is indeterminate if its client never learnt the outcome.
 *
 * main.c documents the input format. The other parts are:
 *
 *    parse.c    parses lines into operations, and prints them
 *    content.c  interns file contents as integers
 *    model.c    the sequential specification of files and locks
 *    search.c   searches for a linearization of one partition
 *    check.c    partitions the history by key and checks each partition
 *    explain.c  shrinks a violation to a small counterexample
 *
 * Thread: any, one at a time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum {
	HISTORY_NAME_MAX = 255,           /* Bytes in a key or a token. */
	HISTORY_OPS_MAX = 1 << 23,        /* Operations in a history. */
	HISTORY_CONTENTS_MAX = 1 << 24,   /* Distinct file contents. */
	HISTORY_LOCK_CLIENTS_MAX = 62,    /* Clients that use one lock. */
	HISTORY_LINE_BYTES_MAX = 4 << 20, /* Fits a read of a long file. */
};

/* The response time of an operation that never returned. */
#define HISTORY_NEVER UINT64_MAX

enum history_op_type {
	HISTORY_SET,    /* Replaces the contents with one token. */
	HISTORY_EMPTY,  /* Empties the file: O_TRUNC without a write. */
	HISTORY_TOUCH,  /* Ensures the file exists: O_CREAT without a write. */
	HISTORY_APPEND, /* Appends a token, creating the file if needed. */
	HISTORY_CREATE, /* Creates an empty file with O_EXCL. */
	HISTORY_READ,
	HISTORY_UNLINK,
	HISTORY_RENAME, /* Replaces the target if it exists. */
	HISTORY_LOCK,   /* Takes an exclusive lock. */
	HISTORY_SHARE,  /* Takes a shared lock. */
	HISTORY_UNLOCK,
	HISTORY_OP_TYPE_N,
};

enum history_result {
	HISTORY_OK,
	/* Indeterminate: took effect within its interval, or never. */
	HISTORY_MAYBE,
	HISTORY_NONE, /* The file did not exist. */
	HISTORY_EXISTS,
	HISTORY_BUSY,
	HISTORY_REFUSED, /* Failed without any effect or observation. */
	HISTORY_RESULT_N,
};

struct history_op {
	uint64_t invoke_ns;
	uint64_t response_ns;
	size_t line; /* Line number in the input, from 1. */
	uint32_t client;
	uint32_t key;
	uint32_t target;  /* The target of a rename; otherwise equal to key. */
	uint32_t token;   /* The token written, or 0. */
	uint32_t content; /* The contents that a successful read returned. */
	uint8_t type;
	uint8_t result;
};

/*
 * Returns true if the operation changes no state. Removing such an operation
 * from a linearizable history leaves it linearizable.
 */
bool history_is_read_only(const struct history_op *op);

/* ---- File contents: each sequence of tokens has an integer ID ---------- */

enum { CONTENT_ABSENT = 0, CONTENT_EMPTY = 1 };

struct contents;

struct contents *contents_new(void);
void contents_free(struct contents *contents);
/*
 * Returns the ID of `parent` with `token` appended. Exits the program beyond
 * HISTORY_CONTENTS_MAX IDs.
 */
uint32_t contents_append(struct contents *contents, uint32_t parent,
			 uint32_t token);
/* These split non-empty contents into the last token and the prefix. */
uint32_t contents_token(const struct contents *contents, uint32_t content);
uint32_t contents_parent(const struct contents *contents, uint32_t content);
/* Returns the ID of `content` with every occurrence of `token` removed. */
uint32_t contents_without(struct contents *contents, uint32_t content,
			  uint32_t token);
/*
 * Marks `content` as visited. Returns true on the first visit since
 * contents_reset_visits().
 */
bool contents_visit(struct contents *contents, uint32_t content);
void contents_reset_visits(struct contents *contents);

/* ---- The sequential model ---------------------------------------------- */

/*
 * Applies the operation to `state`, which has one word per key: a content ID or
 * the holders of a lock. Returns false, leaving `state` unchanged, if the model
 * cannot return the recorded result in this state.
 */
bool history_step(struct contents *contents, uint64_t *state,
		  const struct history_op *op);

/* ---- The search -------------------------------------------------------- */

enum history_outcome {
	HISTORY_LINEARIZABLE,
	HISTORY_VIOLATION,
	HISTORY_UNDECIDED, /* The search reached its step or memory limit. */
};

struct history_limits {
	uint64_t steps;    /* Per search. */
	size_t memo_bytes; /* Per search, for the visited configurations. */
};

/*
 * Searches for a linearization of one partition, whose keys and lock clients
 * must be numbered from 0. Reorders `ops`, and adds the number of steps taken
 * to *steps.
 */
enum history_outcome history_search(struct contents *contents,
				    struct history_op *ops, size_t n,
				    const struct history_limits *limits,
				    uint64_t *steps);

/* ---- Parsing and checking a history ------------------------------------ */

struct history;

struct history *history_new(void);
void history_free(struct history *history);
/* Parses one line, modifying it. Returns NULL, or an error message. */
const char *history_add(struct history *history, char *line);

const struct history_op *history_ops(const struct history *history, size_t *n);
/* These count the keys (numbered from 0) and the tokens (numbered from 1). */
size_t history_keys(const struct history *history);
size_t history_tokens(const struct history *history);
struct contents *history_contents(struct history *history);
/* Prints the operation in the input format, prefixed with its line number. */
void history_print(const struct history *history, const struct history_op *op,
		   FILE *out);

struct history_summary {
	size_t ops;
	size_t partitions;
	size_t partition_max; /* Operations in the largest partition. */
	size_t violations;    /* Partitions that are not linearizable. */
	size_t undecided;
	uint64_t steps;
};

/* Checks every partition, and prints counterexamples to `out`. */
enum history_outcome history_check(struct history *history,
				   const struct history_limits *limits,
				   FILE *out, struct history_summary *summary);

/* ---- Shared by check.c and explain.c ----------------------------------- */

/*
 * The operations on a set of keys that are independent of all other keys,
 * renumbered for history_search().
 */
struct history_partition {
	struct history *history;
	const struct history_limits *limits;
	struct history_op *ops; /* Sorted by response time. */
	size_t n;
	/* Per token: the earliest response of a read that returned it. */
	uint64_t *first_read_ns;
	uint64_t steps; /* Total over all searches. */
};

/*
 * Searches for a linearization of `ops`, which must be sorted by response time.
 * Works on a copy in which indeterminate writes are resolved where possible.
 */
enum history_outcome history_search_partition(struct history_partition *part,
					      const struct history_op *ops,
					      size_t n);

/*
 * Prints a counterexample for a partition that is not linearizable: its
 * shortest violating prefix, without the operations that the violation does not
 * need.
 */
void history_explain(struct history_partition *part, FILE *out);
