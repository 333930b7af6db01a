/*
 * Reads every inode at and below one inode, in bounded memory.
 *
 * Looking up each name's inode costs several times as much as stepping to the
 * next record. So the reader collects a batch of names, sorts them by inode
 * number, and reads their inodes in one pass. The top comes first, and the
 * others in no useful order.
 *
 * Names in the root that belong to control files are left out.
 *
 * Errors, besides those listed: -EBADMSG, -EIO. Thread: any, one at a time.
 */
#pragma once

#include "store/store.h"

struct subtree;

/* Valid until the next call. */
struct subtree_entry {
	struct inode inode;
	const char *path; /* "" for the top, or else "/NAME...". */
	size_t path_len;
	/* The whole contents or the link's target if at hand, or else NULL. */
	const uint8_t *data;
};

/*
 * Begins at `path`, which has the form of an event's path. A batch takes about
 * `batch_bytes`, and a larger one is faster. Entries with the name `skipped`
 * are left out, and not entered. That name and the view must outlast `out`.
 * Errors: -ENOENT, -ENOTDIR, -ENAMETOOLONG.
 * Owns: the caller, until subtree_close().
 */
int subtree_open(struct subtree **out, struct store *store,
		 struct store_view *view, const char *path, const char *skipped,
		 size_t batch_bytes);
void subtree_close(struct subtree *tree); /* Accepts NULL. */

/*
 * Returns 1 and the next entry, or 0 at the end.
 * Errors: -EAGAIN it has skipped many removed names, so call it again;
 * -ENAMETOOLONG an entry's path exceeds PATH_MAX bytes.
 */
int subtree_next(struct subtree *tree, struct subtree_entry *out);

/* Releases what the iterators pin, as store_dir_pause() does. */
void subtree_pause(struct subtree *tree);
