/* A start-up or fatal error: a message for the user and an exit status. */
#pragma once

enum err_exit {
	ERR_EXIT_FAILURE = 1,  /* Any other error. */
	ERR_EXIT_USAGE = 2,    /* Command line or configuration. */
	ERR_EXIT_REMOVED = 3,  /* This node is no longer a member. */
	ERR_EXIT_CORRUPT = 4,  /* Corrupt data; the text names the file. */
	ERR_EXIT_MISMATCH = 5, /* Version or cluster identity. */
	ERR_EXIT_IN_USE = 6,   /* Data directory, address or mount point. */

	/* Only huffctl uses these. 75 to 77 are from sysexits.h. */
	ERR_EXIT_COMPARISON = 7,   /* Not applied; a comparison failed. */
	ERR_EXIT_PARTIAL = 8,      /* An undo has left some paths alone. */
	ERR_EXIT_UNAVAILABLE = 75, /* Not applied; a later try may work. */
	ERR_EXIT_UNKNOWN = 76,     /* The change may have been applied. */
	ERR_EXIT_DENIED = 77,      /* The user lacks the permission. */
	ERR_EXIT_LOCK_LOST = 79,   /* The command under a lock was ended. */
};

enum { ERR_TEXT_MAX = 512 };

struct err {
	enum err_exit exit_status;
	char text[ERR_TEXT_MAX];
};

/* Fills `err` unless it is NULL. A long text is truncated. Thread: any. */
void err_set(struct err *err, enum err_exit exit_status, const char *format,
	     ...) __attribute__((format(printf, 3, 4)));

/*
 * Calls err_set() with the other arguments, and then evaluates to `code`. It is
 * a macro so that the compiler knows that the caller fails.
 */
#define FAIL_WITH(code, ...) (err_set(__VA_ARGS__), (code))

/* Adds to the text of `err`, as far as it fits. Thread: any. */
void err_append(struct err *err, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
