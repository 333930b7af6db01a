/*
 * Encodes and decodes the data of COMMAND_TRANSACTION: comparisons, and the
 * changes that take effect together if all comparisons hold. These are either
 * puts and deletes, which are independent of each other, or edits, each of
 * which sees the tree as the previous one left it.
 * huffleraft-format(5) specifies the encoding.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/format/event.h"

enum {
	TRANSACTION_STEPS_MAX = 128,
	/*
	 * Components of a path. Bounds the directories that puts create. From
	 * CLUSTER_VERSION_GUARDS on, an edit may have any number.
	 */
	TRANSACTION_DEPTH_MAX = 64,
};

/* The values are part of the disk and wire formats. */
enum transaction_op {
	/* The file has `revision`. 0 stands for a file that does not exist. */
	TRANSACTION_IF_REVISION = 1,
	TRANSACTION_IF_VALUE = 2, /* It is a regular file that holds `value`. */
	TRANSACTION_IF_EXISTS = 3,
	TRANSACTION_IF_ABSENT = 4,
	/* Creates a regular file and its parents, or replaces its contents. */
	TRANSACTION_PUT = 5,
	/* Removes a file other than a directory, if it exists. */
	TRANSACTION_DELETE = 6,

	/* The edits, from CLUSTER_VERSION_EDITS on. They create no parents. */

	/*
	 * Creates a file of any type, or replaces the contents of a regular
	 * one, and sets its attributes. `value` may be a link's target.
	 */
	TRANSACTION_MAKE = 7,
	TRANSACTION_SETATTR = 8, /* The file must have the type in `mode`. */
	/* Removes a file or an empty directory, if it exists. */
	TRANSACTION_REMOVE = 9,
	/* For these two, `value` is the path of an existing file. */
	TRANSACTION_LINK = 10,
	TRANSACTION_MOVE = 11, /* The file stops expiring. */
	TRANSACTION_SETXATTR = 12,
	TRANSACTION_REMOVEXATTR = 13, /* If it exists. */
};

#define TRANSACTION_NO_INODE UINT64_MAX

/*
 * With a revision appended, this attribute's name requests a compare-and-swap;
 * see fs/ops/if_rev.h.
 */
#define TRANSACTION_IF_REV_XATTR "user.huffleraft.if_rev."

/* The inodes that a path must lead to. 0 stands for any. */
struct transaction_place {
	uint64_t parent;
	uint64_t ino; /* Or TRANSACTION_NO_INODE. */
};

/* What must hold just before an edit is applied; see CLUSTER_VERSION_GUARDS. */
struct transaction_guard {
	struct transaction_place at;
	struct transaction_place from; /* The file of a link or a move. */
	/* Neither file has a lock, other than a running program's claim. */
	bool is_unlocked;
};

struct transaction_step {
	enum transaction_op op;
	/*
	 * Relative to the root, not NUL-terminated. Links are not followed. An
	 * edit of attributes may name the root as ".".
	 */
	const char *path;
	size_t path_len;
	uint64_t revision;
	const uint8_t *value;
	size_t value_len;
	/* The permissions of a put's new file. In an edit, with the type. */
	uint32_t mode;
	/* For TRANSACTION_PUT. */
	uint64_t ttl_ms; /* 0 keeps the file's TTL, if it has one. */
	bool ephemeral;  /* Binds the file to the command's session. */
	/* Needs CLUSTER_VERSION_PARENT_UMASK, unless it is 0. */
	uint32_t parent_umask;
	/* For TRANSACTION_MAKE and TRANSACTION_SETATTR. */
	uint32_t uid;
	uint32_t gid;
	int64_t mtime_ns;
	const char *name; /* Of an extended attribute. Not NUL-terminated. */
	size_t name_len;
	struct transaction_guard guard; /* Only an edit may have one. */
};

/* What a step holds besides its operation and its path. */
enum transaction_field {
	TRANSACTION_HAS_REVISION = 1 << 0,
	TRANSACTION_HAS_PUT_OPTIONS = 1 << 1, /* mode, and those of a put */
	TRANSACTION_HAS_ATTRIBUTES = 1 << 2,  /* mode, uid, gid, mtime_ns */
	TRANSACTION_HAS_NAME = 1 << 3,
	TRANSACTION_HAS_VALUE = 1 << 4,
	TRANSACTION_HAS_FROM = 1 << 5, /* The value is a path. */
};

bool transaction_has(const struct transaction_step *step,
		     enum transaction_field field);

/* Returns the number of bytes that a step takes of COMMAND_DATA_MAX. */
size_t transaction_step_size(const struct transaction_step *step);

/*
 * Validates one step on its own, without reading the value of a regular file or
 * an attribute. Errors, with `err` filled: -EINVAL, -ENAMETOOLONG.
 */
int transaction_check_step(const struct transaction_step *step,
			   struct err *err);

/* The words for an edit and for a file type in .txn, or NULL for others. */
const char *transaction_edit_name(enum transaction_op op);
const char *transaction_type_name(uint32_t mode);

/* Returns whether an edit may change the extended attribute of this name. */
bool transaction_allows_xattr(const char *name, size_t len);

/*
 * Validates and encodes the steps, which may be in any order. No path may begin
 * with a reserved name (reserved.h), and the path of a put or delete may not be
 * at or below that of another. Edits may not be mixed with puts and deletes.
 * Errors, with `err` filled: -EINVAL, -ENAMETOOLONG, -EFBIG (too many steps or
 * more than COMMAND_DATA_MAX bytes). Owns: the caller frees *data.
 */
int transaction_encode(const struct transaction_step *steps, size_t n,
		       uint8_t **data, size_t *len, struct err *err);

/* A claim has 1 to EVENT_CLAIM_MAX printable ASCII characters, but no space. */
bool transaction_is_claim(const char *text, size_t len);

/*
 * Appends a valid claim to the result of transaction_encode(), which it may
 * move. A transaction without room for it stays as it is.
 */
void transaction_add_claim(const char *claim, uint8_t **data, size_t *len);

struct transaction {
	struct transaction_step steps[TRANSACTION_STEPS_MAX];
	size_t n;
	/* The user for whom the caller says it acts. May be empty. */
	char claim[EVENT_CLAIM_MAX + 1];
};

/*
 * Decodes and validates the steps. Paths and values point into `data`.
 * Errors: -EINVAL.
 */
int transaction_decode(struct transaction *out, const uint8_t *data,
		       size_t len);

/* Returns whether a step of an encoded transaction may add to the tree. */
bool transaction_needs_space(const uint8_t *data, size_t len);

bool transaction_has_edits(const struct transaction *transaction);

/* These return the cluster version that a valid step or transaction needs. */
unsigned transaction_step_version(const struct transaction_step *step);
unsigned transaction_version(const struct transaction *transaction);

static inline bool transaction_is_edit(const struct transaction_step *step)
{
	return step->op >= TRANSACTION_MAKE;
}

static inline bool transaction_is_change(const struct transaction_step *step)
{
	return step->op == TRANSACTION_PUT || step->op == TRANSACTION_DELETE;
}

static inline bool transaction_is_root(const struct transaction_step *step)
{
	return step->path_len == 1 && step->path[0] == '.';
}

/* Returns a step with the path at which a link or a move finds its file. */
static inline struct transaction_step
transaction_from(const struct transaction_step *step)
{
	return (struct transaction_step){.op = step->op,
					 .path = (const char *)step->value,
					 .path_len = step->value_len};
}

/* Returns the length of the path's component that begins at offset `at`. */
size_t transaction_name_len(const struct transaction_step *step, size_t at);

/* Fills `err` with the step's path, which is not escaped, and `why`. */
void transaction_explain(const struct transaction_step *step, const char *why,
			 struct err *err);
