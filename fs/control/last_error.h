/*
 * The .error control file: one line that explains each user's last failed call.
 *
 *   2026-11-23T03:31:07Z write /app.conf: not applied: no leader for 8.2s;
 *   1 of 3 voters reachable: n1 ok, n2 no route to host, n3 not connected
 *
 * FUSE requests carry inode numbers, so recently looked-up names are cached to
 * reconstruct the path. Its unknown part is shown as "/...". paths.h is not
 * used, for two reasons. It reads the store, which the loop must not wait for
 * when a call fails there. And it cannot name control files, removed files or
 * uncommitted ones.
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
	LAST_ERROR_USERS_MAX = 64, /* Beyond this, the oldest is evicted. */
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
	uint64_t order; /* Higher is newer; 0: unused. */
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

/* Caches the name under which the kernel knows an inode. */
void last_error_note_name(struct last_errors *last_errors, uint64_t ino,
			  uint64_t parent, const char *name);

/* The operation that failed. */
enum verb {
	VERB_LOOKUP,
	VERB_STAT,
	VERB_OPEN,
	VERB_READ,
	VERB_RESUME, /* A write to .watch. */
	VERB_LIST,
	VERB_GETXATTR,
	VERB_LISTXATTR,
	VERB_CHANGE, /* Any modification. All later verbs are modifications. */
	VERB_CREATE,
	VERB_WRITE,
	VERB_CLOSE, /* Commits a deferred create or truncate. */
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
	VERB_PROMOTE,
	VERB_UPGRADE,
	VERB_FORGET,
	VERB_HOLD,
	VERB_CONFIGURE,
	VERB_LOCK,
	VERB_N,
};

struct failed_call {
	enum verb verb;
	uid_t uid;
	uint64_t ino; /* The file, or the directory that contains `name`. */
	/* May be NULL. Names the member of a transfer or promotion. */
	const char *name;
	int status; /* Negative errno. */
	/* The cause, if the caller knows it, or NULL. It will be escaped. */
	const char *reason;
};

/*
 * Records the failure, explained by the node's current state. Ignores routine
 * results such as -ENOENT and -EINTR. Keeps the old line if memory is short.
 */
void last_error_record(struct last_errors *last_errors, struct node *node,
		       const struct failed_call *call);

/*
 * Returns the user's line, or "" if there is none. Owns: the caller frees it.
 */
char *last_error_text(struct last_errors *last_errors, uid_t uid);

/*
 * Formats a line. Returns NULL if memory is short. Owns: the caller frees it.
 */
char *last_error_format(const char *path, const struct failed_call *call,
			const struct node_status *status,
			const struct node_member *members, unsigned n);
