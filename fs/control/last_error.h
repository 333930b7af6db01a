/*
 * Why a call was refused: what .error tells each user about his last refusal.
 *
 *   2026-11-23T03:31:07Z write /app.conf: not applied: no leader since 8.2s;
 *   reachable 1 of 3 voters: n1 ok, n2 no route to host, n3 not connected
 *
 * The kernel asks by numbers, people think in paths: so the names that it
 * looked up last are remembered. A path that is not known any more is shown as
 * far as it is.
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "store/base/thread.h"
#include "store/format/command.h"

struct node;
struct node_member;
struct node_status;

enum {
	LAST_ERROR_USERS_MAX =
		64, /* Who was refused longest ago is forgotten. */
	LAST_ERROR_NAMES = 256,
	LAST_ERROR_DEPTH_MAX = 64,
};

struct last_error_name {
	uint64_t ino; /* 0: unused. */
	uint64_t parent;
	char name[COMMAND_NAME_MAX + 1];
};

struct last_error {
	uid_t uid;
	uint64_t order; /* Counts up; 0: unused. */
	char *text;
};

struct last_errors {
	struct mutex lock;
	struct last_error users[LAST_ERROR_USERS_MAX] GUARDED_BY(lock);
	uint64_t last_order GUARDED_BY(lock);
	struct last_error_name names[LAST_ERROR_NAMES] GUARDED_BY(lock);
};

void last_error_init(struct last_errors *last_errors);
void last_error_fini(struct last_errors *last_errors);

/* The kernel was told that this is the inode's name. */
void last_error_note_name(struct last_errors *last_errors, uint64_t ino,
			  uint64_t parent, const char *name);

/* What the user did. */
enum verb {
	VERB_LOOKUP,
	VERB_STAT,
	VERB_OPEN,
	VERB_READ,
	VERB_LIST,
	VERB_GETXATTR,
	VERB_LISTXATTR,
	VERB_CHANGE, /* Of any kind: from here on, something would change. */
	VERB_CREATE,
	VERB_WRITE,
	VERB_CLOSE, /* What was truncated and not written. */
	VERB_SETATTR,
	VERB_SETXATTR,
	VERB_REMOVEXATTR,
	VERB_MKDIR,
	VERB_MKNOD,
	VERB_UNLINK,
	VERB_RMDIR,
	VERB_RENAME,
	VERB_SYMLINK,
	VERB_LINK,
	VERB_JOIN,
	VERB_LEAVE,
	VERB_TRANSFER,
	VERB_LOCK,
	VERB_N,
};

/* What was refused. Of VERB_TRANSFER the name is a member's. */
struct failed_call {
	enum verb verb;
	uid_t uid;
	uint64_t ino;     /* Of the file, or of the directory of... */
	const char *name; /* ...this name; NULL: of the file. */
	int status;       /* Negative errno. */
};

/*
 * Remembers it, with the reason as it is now. What is an answer and no refusal
 * (-ENOENT, -EINTR...) is left out.
 */
void last_error_record(struct last_errors *last_errors, struct node *node,
		       const struct failed_call *call);

/* The user's last refusal, a line; "" there was none. Owns: the caller. */
char *last_error_text(struct last_errors *last_errors, uid_t uid);

/*
 * The line, given what the node says of itself. NULL: no memory. Owns: the
 * caller.
 */
char *last_error_format(const char *path, const struct failed_call *call,
			const struct node_status *status,
			const struct node_member *members, unsigned n);
