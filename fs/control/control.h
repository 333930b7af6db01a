/*
 * Virtual files in the root: what the node says about itself, and the members
 * as directories.
 *
 *   .status .status.json .members .leader .error .health
 *   .join/HOST:PORT/{id,role,state,match,last_contact}
 *
 * They are found by name and not listed in the root, have size 0 like the files
 * of /proc, and never wait for the cluster. Their numbers begin at
 * CONTROL_INO_MIN.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "store/base/thread.h"
#include "store/store.h"

/* Inode numbers of control files start here; those of the store are lower. */
#define CONTROL_INO_MIN (1ULL << 63)

struct last_errors;

enum {
	/* Members have numbers as long as so many came after them. */
	CONTROL_ADDRESSES = 64,
	CONTROL_NAMES_MAX = NODE_MEMBERS_MAX,
};

/* Which number a member's directory has: by its address. */
struct control {
	/* Constant once attached. */
	struct node *node;
	struct last_errors *last_errors;

	struct mutex lock;
	char addresses[CONTROL_ADDRESSES][NODE_ADDRESS_MAX] GUARDED_BY(lock);
	unsigned n GUARDED_BY(lock); /* Ever given. */
};

void control_init(struct control *control, struct last_errors *last_errors);
void control_fini(struct control *control);

/* Sets the node that the files describe. Must precede the first lookup. */
void control_attach(struct control *control, struct node *node);

/* True for names that users cannot make, whether there is a file or not. */
bool control_is_reserved(uint64_t parent, const char *name);

/* The number of the virtual file, or 0. */
uint64_t control_find(struct control *control, uint64_t parent,
		      const char *name);

/* Errors: -ENOENT. */
int control_getattr(struct control *control, uint64_t ino, struct inode *out);

/*
 * The contents at this moment, as this user sees them. Errors: -ENOENT,
 * -EISDIR, -ENOMEM. Owns: the caller frees *text.
 */
int control_read(struct control *control, uint64_t ino, uid_t uid, char **text,
		 size_t *len);

/* A name in a virtual directory. */
struct control_name {
	uint64_t ino;
	uint32_t type; /* S_IFDIR or S_IFREG. */
	char name[NODE_ADDRESS_MAX];
};

/*
 * What is in a virtual directory; returns how many. Errors: -ENOENT, -ENOTDIR.
 */
int control_list(struct control *control, uint64_t ino,
		 struct control_name out[CONTROL_NAMES_MAX]);

/* The directory of members: mkdir adds one, rmdir removes one. */
bool control_is_join(uint64_t ino);

/* The directory of the member with this address, which may be new. */
void control_member(struct control *control, const char *address,
		    struct inode *out);

/* The file that leadership is handed over by. */
bool control_is_leader(uint64_t ino);
