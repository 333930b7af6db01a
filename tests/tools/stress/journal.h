/*
 * The journal in which loadcheck records the start and the result of each
 * operation. It is a text file, kept outside the file system under test:
 *
 *    start ID THREAD OPERATION NAME BODY_LEN [NEW_NAME]
 *    done ID ERRNO SEEN
 *
 * For a read, SEEN is the ID of the write whose value it returned, or "absent",
 * "empty" or "bad". For other operations it is "-". A last line without a
 * newline comes from a writer that was killed, and is ignored.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { JOURNAL_NAME_MAX = 64 };

enum operation {
	OPERATION_WRITE,  /* Replaces or creates the file. */
	OPERATION_APPEND, /* Appends a line containing the ID. */
	OPERATION_CREATE, /* Creates an empty file with O_EXCL. */
	OPERATION_UNLINK,
	OPERATION_READ,
	OPERATION_RENAME, /* Renames to NEW_NAME, replacing it. */
	OPERATION_N,
};

/* States of a file. A positive state is the ID of the write that it holds. */
enum {
	SEEN_NOTHING = 0, /* The operation was not a read. */
	SEEN_ABSENT = -1,
	SEEN_EMPTY = -2,
	SEEN_BAD = -3, /* Torn, mixed, or another file's value. */
};

struct record {
	bool is_start;
	uint64_t id;

	/* Start records only. */
	unsigned thread;
	enum operation operation;
	char name[JOURNAL_NAME_MAX];
	char new_name[JOURNAL_NAME_MAX]; /* Empty except for a rename. */
	size_t body_len;

	/* Done records only. */
	int error;
	int64_t seen;
};

const char *operation_name(enum operation operation);

struct journal {
	int fd;
	bool sync; /* Sync every record, for power-loss tests. */
};

/* These functions exit the program on any I/O error. */
void journal_open(struct journal *journal, const char *path, bool sync);
void journal_close(struct journal *journal);
void journal_write(const struct journal *journal, const struct record *record);

/* Calls record_cb for each record in order. Exits on a malformed line. */
void journal_read(const char *path,
		  void (*record_cb)(void *ctx, const struct record *record),
		  void *ctx);
