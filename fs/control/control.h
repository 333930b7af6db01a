/*
 * The control files: virtual files in the root of the mount that show the
 * node's state and its cluster's members.
 *
 *   .status .status.json .members .leader .error .health .metrics .locks
 *   .ctl/{promote,upgrade}
 *   .join/HOST:PORT/{id,role,state,match,last_contact}
 *
 * They can be looked up but are not listed in the root. They have size 0, like
 * the files in /proc, and never wait for the cluster. .snapshot, .watch,
 * .revision and .txn do wait, and fs/ops/ serves them. .stale has inode numbers
 * of its own (stale.h).
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "fs/control/health.h"
#include "fs/control/op_stats.h"
#include "store/base/thread.h"
#include "store/store.h"

/* Inode numbers of control files start here; those of the store are lower. */
#define CONTROL_INO_MIN (1ULL << 63)

struct last_errors;

enum {
	/* Member addresses that keep their inode numbers at one time. */
	CONTROL_ADDRESSES = 64,
	CONTROL_NAMES_MAX = NODE_MEMBERS_MAX,
	/*
	 * The size of .snapshot. With 0, sendfile(2), tar(1) and others that
	 * stop at the size would copy nothing and report success. With 1 they
	 * ask for a page or for that one byte, and the READ can fail.
	 */
	CONTROL_SNAPSHOT_SIZE = 1,
};

struct control {
	/* Constant once attached. */
	struct node *node;
	struct last_errors *last_errors;

	/* The mount feeds these. */
	struct op_stats op_stats;
	struct health_mount mount;

	struct mutex lock;
	/* A ring. An address's slot determines its member's inode numbers. */
	char addresses[CONTROL_ADDRESSES][NODE_ADDRESS_MAX] GUARDED_BY(lock);
	unsigned assigned_n GUARDED_BY(lock); /* Slots assigned so far. */
};

void control_init(struct control *control, struct last_errors *last_errors);
void control_fini(struct control *control);

/* Sets the node that the files describe. Must precede the first lookup. */
void control_attach(struct control *control, struct node *node);

/* Returns true if a present or future control file has this name. */
bool control_is_reserved(uint64_t parent, const char *name);

/* Returns the inode number of a control file, or 0 if there is none. */
uint64_t control_find(struct control *control, uint64_t parent,
		      const char *name);

/* Errors: -ENOENT. */
int control_getattr(struct control *control, uint64_t ino, struct inode *out);

/*
 * Returns the file's current contents, as the user `uid` sees them. Not for
 * .snapshot, .watch, .revision and .txn, which have handlers of their own.
 * Errors: -ENOENT, -EISDIR, -EIO, -ENOMEM. Owns: the caller frees *text.
 */
int control_read(struct control *control, uint64_t ino, uid_t uid, char **text,
		 size_t *len);

/* An entry of a control directory. */
struct control_name {
	uint64_t ino;
	uint32_t type; /* S_IFDIR or S_IFREG. */
	char name[NODE_ADDRESS_MAX];
};

/* Lists a directory and returns the count. Errors: -ENOENT, -ENOTDIR. */
int control_list(struct control *control, uint64_t ino,
		 struct control_name out[CONTROL_NAMES_MAX]);

bool control_is_error(uint64_t ino);

/* mkdir and rmdir in .join change the members. */
bool control_is_join(uint64_t ino);

/* Returns the change that a write to the file requests, or 0 if read-only. */
enum node_change_op control_write_op(uint64_t ino);

/* Returns the address in "learner@ADDRESS", or NULL for any other name. */
const char *control_learner_address(const char *name);

/* .snapshot has no text and waits for the cluster; fs/ops/backup.c serves it.
 */
bool control_is_snapshot(uint64_t ino);

/* These two wait for the cluster too; fs/ops/watch.c serves them. */
bool control_is_watch(uint64_t ino);
bool control_is_revision(uint64_t ino);

/* .txn can only be written; fs/ops/txn_file.c serves it. */
bool control_is_txn(uint64_t ino);

/* Returns the attributes of a member's directory, even before it has joined. */
void control_member_getattr(struct control *control, const char *address,
			    struct inode *out);
