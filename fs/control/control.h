/*
 * The names, inode numbers and attributes of the control files: virtual files
 * in the root of the mount that show the node's state and its cluster's
 * members. fs/control_ops/table.c lists them.
 *
 * They can be looked up but are not listed in the root. Most have size 0, like
 * the files in /proc. Nothing here waits for the cluster. .stale has inode
 * numbers of its own (stale.h).
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "fs/control/health.h"
#include "fs/control/op_stats.h"
#include "store/base/thread.h"
#include "store/store.h"

/* Inode numbers of control files start here; those of the store are lower. */
#define CONTROL_INO_MIN (1ULL << 63)

struct control_ops;
struct last_errors;

enum { CONTROL_NAMES_MAX = NODE_MEMBERS_MAX };

/* The arguments of control_file.text. */
struct control_query {
	struct control *control;
	const struct control_file *file;
	uid_t uid; /* The reader. */
	struct node_status status;
	struct node_member member; /* For a file of a member. */
	int error; /* The result if the text is NULL; initially -ENOMEM. */
};

/* A row of the table. The fields after `mode` are optional. */
struct control_file {
	const char *name; /* "*" stands for the address of each member. */
	uint32_t mode;
	const char *dir; /* The name of its directory, or NULL for the root. */
	/* Returns an allocated text, and never waits for the cluster. */
	char *(*text)(struct control_query *q);
	const struct control_ops *ops; /* See fs/ops/control_file.h. */
	int arg; /* For a `text` or `ops` that several rows share. */
	uint64_t size;
	bool has_own_share; /* It is charged to SHARE_ERROR (share.h). */
};

typedef void (*control_lock_cb)(void *ctx, uint64_t ino,
				struct store_lock lock);

struct control {
	/* Constant once attached. */
	const struct control_file *files;
	unsigned files_n;
	struct node *node;
	struct last_errors *last_errors;
	pid_t keeper_pid; /* 0 without --keep-mount. */
	int64_t crash_s;  /* As in struct keeper_page. */

	/* The mount keeps these up to date. */
	struct op_stats op_stats;
	struct health_mount mount;
	/*
	 * Reports one lock of each local owner whose session has ended. It is
	 * optional, and `cb` must not block.
	 */
	void (*list_lost_locks)(void *owners, struct node *node,
				control_lock_cb cb, void *ctx);
	void *owners;
};

/* The last row of `files` has no name. */
void control_init(struct control *control, const struct control_file *files,
		  struct last_errors *last_errors);

/* Sets the node that the files describe. Must precede the first lookup. */
void control_attach(struct control *control, struct node *node);

/* Returns true if a present or future control file has this name. */
bool control_is_reserved(uint64_t parent, const char *name);

/* Returns the row of any inode, or NULL if it is no control file. */
const struct control_file *control_file_of(const struct control *control,
					   uint64_t ino);

/* Returns the inode number of a control file, or 0 if there is none. */
uint64_t control_find(struct control *control, uint64_t parent,
		      const char *name);

/* Errors: -ENOENT. */
int control_getattr(struct control *control, uint64_t ino, struct inode *out);

/*
 * Returns the file's current text as the user `uid` sees it, or "" if it has no
 * text function.
 * Errors: -ENOENT, -EISDIR, -EIO, -ENOMEM. Owns: the caller frees *text.
 */
int control_read(struct control *control, uint64_t ino, uid_t uid, char **text);

/* An entry of a control directory. */
struct control_name {
	uint64_t ino;
	uint32_t type; /* S_IFDIR or S_IFREG. */
	char name[NODE_ADDRESS_MAX];
};

/* Lists a directory and returns the count. Errors: -ENOENT, -ENOTDIR. */
int control_list(struct control *control, uint64_t ino,
		 struct control_name out[CONTROL_NAMES_MAX]);

/* Returns the address in "learner@ADDRESS", or NULL for any other name. */
const char *control_learner_address(const char *name);

/* Returns the attributes of a member's directory, even before it has joined. */
void control_member_getattr(struct control *control, uint64_t parent,
			    const char *address, struct inode *out);
