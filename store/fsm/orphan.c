/*
 * Orphan inodes: files whose last link was removed but which may still be open.
 * Each node keeps and deletes its own, without coordination.
 *
 *   orphan_add()         moves the inode record to FAMILY_ORPHAN; the data
 *                        blocks and extended attributes stay in place
 *   store_apply()        applies commands to it if this node still has it,
 *                        unless it has expired
 *   store_sweep()        checks every STORE_ORPHAN_GRACE_MS whether it is
 *                        open, and deletes it if not; the history may adopt
 *                        its blocks
 *   orphan_load()        runs in store_open(), and deletes it unless open
 *                        files have outlived the last process
 *
 * The separate family keeps applying deterministic: rules that affect
 * replicated state never see an orphan.
 *
 * WRITE, SETATTR, TRUNCATE, SETXATTR and REMOVEXATTR can change an orphan. On
 * every node, their stored result then has 0 as its code, inode and value.
 *
 * Installing a snapshot deletes all orphans, except for those of the sender
 * whose deletion must wait for disk space (undo_keeps_orphan()).
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <utlist.h>

#include "store/fsm/rules.h"

/* Limits per sweep, so that entries are not delayed for long. */
enum {
	SWEEP_MAX = 512,                   /* Orphans checked. */
	SWEEP_BYTES_MAX = 8 * 1024 * 1024, /* Bytes deleted. */
};

/*
 * The revision of the orphans that an earlier process has left. Of the inodes
 * in the tree, only the root can have this revision.
 */
enum { REVISION_UNKNOWN = STORE_FIRST_REVISION };

void orphan_count_bytes(struct store *store, uint64_t more, uint64_t less)
{
	/* No atomic addition is needed: only this thread changes it. */
	atomic_store_explicit(&store->orphan_bytes,
			      atomic_load(&store->orphan_bytes) + more - less,
			      memory_order_relaxed);
}

static void enqueue(struct store *store, uint64_t ino, uint64_t bytes,
		    uint64_t revision)
{
	struct orphan *orphan = check_calloc(1, sizeof(*orphan));

	orphan->ino = ino;
	orphan->revision = revision;
	mutex_lock(&store->orphan_lock);
	HASH_ADD(hh, store->orphans_by_ino, ino, sizeof(ino), orphan);
	mutex_unlock(&store->orphan_lock);
	DL_APPEND(store->orphans, orphan);
	orphan_count_bytes(store, bytes, 0);
	(void)atomic_fetch_add(&store->orphan_inodes, 1);
}

/*
 * Returns the revision that an orphan shows: that of its EVENT_DELETE or, if a
 * rename replaced it, that of the EVENT_MOVED_FROM. No file in the tree keeps
 * either revision. The revision before a deletion would not do, because it
 * belongs to another file, which can take the path when its directory is
 * renamed.
 */
static uint64_t revision_to_show(const struct delta *delta,
				 const struct inode *inode)
{
	const bool is_replaced =
		delta->events != NULL &&
		delta->events->prev->event.replaced == inode->ino;

	return is_replaced ? inode->revision - 1 : inode->revision;
}

int orphan_add(struct delta *delta, struct record_inode *inode)
{
	uint64_t bytes;
	struct key key;
	int rv = xattr_bytes(delta, inode->attr.ino, &bytes);

	if (rv != 0) {
		return rv;
	}
	bytes += inode->attr.size;
	delta->state.bytes -= bytes;
	delta->state.inodes--;
	key_inode(&key, inode->attr.ino);
	delta_delete(delta, FAMILY_INODE, &key);
	delta_put_inode(delta, inode);
	if (!delta->is_trial) {
		enqueue(delta->store, inode->attr.ino, bytes,
			revision_to_show(delta, &inode->attr));
	}
	return 0;
}

void orphan_mark_expired(struct store *store, uint64_t ino)
{
	struct orphan *orphan = store->orphans->prev;

	CHECK(orphan->ino == ino);
	orphan->expired = true;
}

static const struct orphan *find(const struct store *store, uint64_t ino)
{
	const struct orphan *orphan;

	HASH_FIND(hh, store->orphans_by_ino, &ino, sizeof(ino), orphan);
	return orphan;
}

bool orphan_has_expired(const struct store *store, uint64_t ino)
{
	const struct orphan *orphan = find(store, ino);

	return orphan != NULL && orphan->expired;
}

uint64_t store_orphan_revision(struct store *store, uint64_t ino)
{
	const struct orphan *orphan;
	uint64_t revision;

	mutex_lock(&store->orphan_lock);
	orphan = find(store, ino);
	revision = orphan != NULL ? orphan->revision : REVISION_UNKNOWN;
	mutex_unlock(&store->orphan_lock);
	return revision;
}

size_t store_expired_orphans(const struct store *store, uint64_t **out)
{
	const struct orphan *orphan;
	size_t n = 0;

	*out = check_calloc(HASH_COUNT(store->orphans_by_ino) + 1,
			    sizeof(**out));
	DL_FOREACH (store->orphans, orphan) {
		if (orphan->expired) {
			(*out)[n++] = orphan->ino;
		}
	}
	return n;
}

static void orphan_free(struct store *store, struct orphan *orphan)
{
	mutex_lock(&store->orphan_lock);
	CHECK(store->orphans_by_ino != NULL);
	HASH_DEL(store->orphans_by_ino, orphan);
	mutex_unlock(&store->orphan_lock);
	free(orphan);
}

/* ---- Deleting ------------------------------------------------------- */

static int delete_records(struct delta *delta, uint64_t ino)
{
	struct record_inode inode;
	struct key key;
	int rv;

	delta->see_orphans = true;
	rv = delta_get_inode(delta, ino, &inode);
	key_inode(&key, ino);
	if (rv == -ENOENT || (rv == 0 && inode.attr.nlink != 0)) {
		return store_note_corruption(delta->store, FAMILY_ORPHAN, &key);
	}
	if (rv == 0) {
		undo_begin_orphan(delta, &inode.attr);
		rv = xattr_remove_all(delta, ino);
	}
	if (rv != 0) {
		return rv;
	}
	if (S_ISREG(inode.attr.mode) &&
	    !undo_adopt_blocks(delta, &inode.attr)) {
		content_replace(delta, &inode, NULL, 0);
	} else {
		delta->state.bytes -= inode.attr.size;
	}
	delta_delete(delta, FAMILY_ORPHAN, &key);
	return 0;
}

/* Deletes an orphan in its own write batch, outside any log entry. */
static int delete_orphan(struct store *store, uint64_t ino)
{
	struct delta delta;
	int rv;

	delta_begin(&delta, store, store->state.index);
	rv = delete_records(&delta, ino);
	if (rv == 0) {
		orphan_count_bytes(store, delta.state.bytes,
				   store->state.bytes);
		delta.state = store->state;
		rv = delta_commit(&delta);
	}
	delta_end(&delta);
	if (rv == 0) {
		(void)atomic_fetch_add(&store->sweeps, 1);
	}
	return rv;
}

/* Sets the due time of the orphans added since the last sweep. */
static void set_due(struct store *store, uint64_t due_ms)
{
	struct orphan *last = store->orphans->prev;

	while (last->due_ms == 0) {
		last->due_ms = due_ms;
		last = last->prev;
	}
}

static int sweep(struct store *store, uint64_t now_ms)
{
	const struct store_config *config = &store->config;
	const uint64_t bytes = atomic_load(&store->orphan_bytes);
	int rv = 0;

	for (unsigned n = 0; rv == 0 && n < SWEEP_MAX; n++) {
		struct orphan *first = store->orphans;
		uint64_t deleted = bytes - atomic_load(&store->orphan_bytes);

		if (first == NULL || first->due_ms > now_ms ||
		    deleted >= SWEEP_BYTES_MAX) {
			break;
		}
		DL_DELETE(store->orphans, first);
		if (undo_keeps_orphan(store, first->ino) ||
		    (config->is_open_cb != NULL &&
		     config->is_open_cb(config->ctx, first->ino))) {
			first->due_ms = now_ms + STORE_ORPHAN_GRACE_MS;
			DL_APPEND(store->orphans, first);
			continue;
		}
		rv = delete_orphan(store, first->ino);
		(void)atomic_fetch_sub(&store->orphan_inodes, 1);
		orphan_free(store, first);
	}
	return rv;
}

int store_sweep(struct store *store, uint64_t now_ms, uint64_t *next_ms)
{
	int rv;

	assert_on_apply();
	*next_ms = 0;
	if (store->failed != 0 || store->orphans == NULL) {
		return store->failed;
	}
	set_due(store, now_ms + STORE_ORPHAN_GRACE_MS);
	rv = sweep(store, now_ms);
	if (rv != 0) {
		store->failed = rv;
	} else if (store->orphans != NULL) {
		*next_ms = store->orphans->due_ms;
	}
	return rv;
}

static int keep_orphan(struct store *store, uint64_t ino)
{
	struct record_inode inode;
	struct delta delta;
	uint64_t bytes;
	int rv;

	delta_begin(&delta, store, store->state.index);
	delta.see_orphans = true;
	rv = delta_get_inode(&delta, ino, &inode);
	if (rv == 0) {
		rv = xattr_bytes(&delta, ino, &bytes);
	}
	delta_end(&delta);
	if (rv != 0) {
		return rv;
	}
	enqueue(store, ino, bytes + inode.attr.size, REVISION_UNKNOWN);
	for (size_t i = 0; i < store->config.expired_n; i++) {
		if (store->config.expired[i] == ino) {
			orphan_mark_expired(store, ino);
			break;
		}
	}
	return 0;
}

int orphan_load(struct store *store)
{
	struct id_list list;
	int rv = orphan_list_read(store, &store->newest, &list);

	for (size_t i = 0; rv == 0 && i < list.n; i++) {
		const uint64_t counted = atomic_load(&store->orphan_bytes);

		if (store->config.keeps_orphans ||
		    undo_keeps_orphan(store, list.ids[i])) {
			rv = keep_orphan(store, list.ids[i]);
		} else {
			rv = delete_orphan(store, list.ids[i]);
			/* Undo the subtraction: this one was never counted. */
			atomic_store(&store->orphan_bytes, counted);
		}
	}
	free(list.ids);
	return rv;
}

void orphan_unload(struct store *store)
{
	struct orphan *orphan;

	while ((orphan = store->orphans) != NULL) {
		DL_DELETE(store->orphans, orphan);
		orphan_free(store, orphan);
	}
}

void orphan_replace(struct store *store, struct store *fresh)
{
	orphan_unload(store);
	store->orphans = fresh->orphans;
	fresh->orphans = NULL;
	mutex_lock(&store->orphan_lock);
	store->orphans_by_ino = fresh->orphans_by_ino;
	mutex_unlock(&store->orphan_lock);
	fresh->orphans_by_ino = NULL;
	atomic_store(&store->orphan_bytes, atomic_load(&fresh->orphan_bytes));
	atomic_store(&store->orphan_inodes, atomic_load(&fresh->orphan_inodes));
}
