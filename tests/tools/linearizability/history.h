/*
 * The history of operations on files through several mounts, and whether there
 * is an order of them that explains what each saw: whether it is linearizable.
 *
 * history.c has the format. The parts, in the order of their use:
 *
 *   history_read.c     lines to events
 *   history_content.c  what a file can hold, as numbers
 *   history_model.c    what an operation does to a key
 *   history_search.c   the order, if there is one
 *   history_judge.c    one search for each group of keys that depend on each
 *                      other
 *   history_explain.c  of a history without an order: the part that shows it
 *
 * Thread: any one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum {
	HISTORY_NAME_MAX = 255,           /* Bytes of a key and of a token. */
	HISTORY_EVENTS_MAX = 1 << 23,     /* Of a history. */
	HISTORY_CONTENTS_MAX = 1 << 24,   /* All that all files ever held. */
	HISTORY_LOCK_CLIENTS_MAX = 62,    /* Of one group of keys. */
	HISTORY_LINE_BYTES_MAX = 4 << 20, /* One read of a long file. */
};

#define HISTORY_NEVER UINT64_MAX

enum history_operation {
	HISTORY_SET,    /* The value is this token and nothing else. */
	HISTORY_EMPTY,  /* The value is empty; O_TRUNC without a write. */
	HISTORY_TOUCH,  /* There is a file; O_CREAT without a write. */
	HISTORY_APPEND, /* This token is behind the others. Makes the file. */
	HISTORY_CREATE, /* O_EXCL: an empty file, if there was none. */
	HISTORY_READ,
	HISTORY_UNLINK,
	HISTORY_RENAME, /* Over what is there. */
	HISTORY_LOCK,   /* For this client alone. */
	HISTORY_SHARE,  /* With others who share it. */
	HISTORY_UNLOCK,
	HISTORY_OPERATION_N,
};

enum history_result {
	HISTORY_OK,
	HISTORY_MAYBE, /* Until its end, or for ever if that is NEVER; or not.
			*/
	HISTORY_NONE,  /* There was no such file. */
	HISTORY_EXISTS,
	HISTORY_BUSY,
	HISTORY_REFUSED, /* Has no effect and saw nothing. */
	HISTORY_RESULT_N,
};

struct history_event {
	uint64_t begin_ns;
	uint64_t end_ns;
	size_t line; /* Of the input, from 1. */
	uint32_t client;
	uint32_t key;
	uint32_t other;   /* Of a rename: what it is called afterwards. */
	uint32_t token;   /* Of what writes; 0: none. */
	uint32_t content; /* Of a read that is OK. */
	uint8_t operation;
	uint8_t result;
};

/* True of an event that changes nothing: without it there is only more order.
 */
bool history_only_looks(const struct history_event *event);

/* ---- Contents: one number for each sequence of tokens ------------------ */

enum { CONTENT_ABSENT = 0, CONTENT_EMPTY = 1 };

struct contents;

struct contents *contents_new(void);
void contents_free(struct contents *contents);
/* The number of `parent` with this token behind it. Dies of CONTENTS_MAX. */
uint32_t contents_with(struct contents *contents, uint32_t parent,
		       uint32_t token);
/* Of a content with a token: its last one, and what is before it. */
uint32_t contents_token(const struct contents *contents, uint32_t content);
uint32_t contents_parent(const struct contents *contents, uint32_t content);
/* The same without the token, wherever it is. */
uint32_t contents_without(struct contents *contents, uint32_t content,
			  uint32_t token);
/* True once for each number between two calls of contents_forget_visits(). */
bool contents_visit(struct contents *contents, uint32_t content);
void contents_forget_visits(struct contents *contents);

/* ---- The model --------------------------------------------------------- */

/*
 * Makes the event happen. `state` has a word for each key: its content, or who
 * holds its lock. False, and nothing is changed, if it cannot have happened so.
 */
bool history_step(struct contents *contents, uint64_t *state,
		  const struct history_event *event);

/* ---- The search -------------------------------------------------------- */

enum history_verdict {
	HISTORY_RIGHT,
	HISTORY_WRONG,
	HISTORY_UNDECIDED, /* It would have taken more than its limits. */
};

struct history_limits {
	uint64_t steps;    /* Of one search. */
	size_t memo_bytes; /* The same. */
};

/*
 * One group of keys. `events` are of keys and clients that are numbered from 0.
 * *steps grows by what it took.
 */
enum history_verdict history_search(struct contents *contents,
				    struct history_event *events, size_t n,
				    const struct history_limits *limits,
				    uint64_t *steps);

/* ---- A history --------------------------------------------------------- */

struct history;

struct history *history_new(void);
void history_free(struct history *history);
/* Takes one line, which it cuts up. NULL, or what is wrong with it. */
const char *history_add(struct history *history, char *line);

const struct history_event *history_events(const struct history *history,
					   size_t *n);
/* How many there are; tokens are numbered from 1. */
size_t history_keys(const struct history *history);
size_t history_tokens(const struct history *history);
struct contents *history_contents(struct history *history);
/* As a line of the input, with its number in front. */
void history_print(const struct history *history,
		   const struct history_event *event, FILE *out);

struct history_summary {
	size_t events;
	size_t groups;
	size_t group_max; /* Events of the largest. */
	size_t wrong;     /* Groups. */
	size_t undecided;
	uint64_t steps;
};

/* Searches for all orders, and explains to `out` where there is none. */
enum history_verdict history_judge(struct history *history,
				   const struct history_limits *limits,
				   FILE *out, struct history_summary *summary);

/* ---- Between judging and explaining ------------------------------------- */

/* The events of one group, numbered as history_search() wants it. */
struct history_group {
	struct history *history;
	const struct history_limits *limits;
	struct history_event *events; /* By their end. */
	size_t n;
	uint64_t
		*seen_ns; /* For each token: when the first read of it ended. */
	uint64_t steps;   /* Of all searches. */
};

/* Searches a copy from which is taken what cannot matter. */
enum history_verdict history_search_group(struct history_group *group,
					  const struct history_event *events,
					  size_t n);

/*
 * Of a group that is wrong: prints the shortest beginning of it that is,
 * without all that can be left out so that what remains still has no order.
 */
void history_explain(struct history_group *group, FILE *out);
