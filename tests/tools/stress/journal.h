/*
 * The journal of a load: what was begun, and what became of it. It is text,
 * on another file system than the one that is tested:
 *
 *   start ID THREAD OPERATION NAME BODY_LEN [NEW_NAME]
 *   done ID ERRNO SEEN
 *
 * SEEN is what a read found: the ID of the write whose value it is, or one of
 * absent, empty, bad; "-" for other operations. A last line without its end is
 * that of a writer that died, and is not looked at.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { JOURNAL_NAME_MAX = 64 };

enum operation {
	OPERATION_WRITE,  /* Replace, or make. */
	OPERATION_APPEND, /* A line: the ID. */
	OPERATION_CREATE, /* With O_EXCL; empty. */
	OPERATION_UNLINK,
	OPERATION_READ,
	OPERATION_RENAME, /* To NEW_NAME, over what is there. */
	OPERATION_N,
};

/* What a file can be, besides the value of write number 1, 2, 3... */
enum {
	SEEN_NOTHING = 0, /* Was not looked at. */
	SEEN_ABSENT = -1,
	SEEN_EMPTY = -2,
	SEEN_BAD = -3, /* Torn, mixed, or of another file. */
};

struct record {
	bool is_start;
	uint64_t id;

	/* Of a start. */
	unsigned thread;
	enum operation operation;
	char name[JOURNAL_NAME_MAX];
	char new_name[JOURNAL_NAME_MAX]; /* "" unless it is a RENAME. */
	size_t body_len;

	/* Of an end. */
	int error;
	int64_t seen;
};

const char *operation_name(enum operation operation);

struct journal {
	int fd;
	bool sync; /* Each record; for tests that take the power away. */
};

/* All die on errors of the journal's own file system. */
void journal_open(struct journal *journal, const char *path, bool sync);
void journal_close(struct journal *journal);
void journal_write(const struct journal *journal, const struct record *record);

/* Calls back for each record, in order. Dies on a line that is none. */
void journal_read(const char *path,
		  void (*record_cb)(void *ctx, const struct record *record),
		  void *ctx);
