/*
 * Files without a name: each node looks after its own.
 *
 *   nameless_add()     the last name goes: the inode's record moves from the
 *                      kind `inode` to `nameless`; bytes and attributes stay
 *   store_apply()      what changes it changes it here, if it is here still
 *   store_sweep()      asks once in STORE_NAMELESS_MS whether it is open;
 *                      if not, deletes it
 *   nameless_clear()   the store is opened, so nobody has anything open
 *
 * So all that the nodes have alike is found without this list, and what is on
 * it cannot be found by a rule that all must decide alike.
 *
 * Thread: apply, but for the reading at the end.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <utlist.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/fsm/content.h"
#include "store/fsm/rules.h"

/* At a time, since entries wait: */
enum {
	SWEEP_MAX = 512,                    /* files that are asked for, */
	SWEEP_BYTES_MAX = 64 * 1024 * 1024, /* and of what is deleted. */
};

void nameless_count(struct store *store, uint64_t more, uint64_t less)
{
	/* Only this thread changes it. */
	atomic_store_explicit(&store->nameless_bytes,
			      atomic_load(&store->nameless_bytes) + more - less,
			      memory_order_relaxed);
}

int nameless_add(struct txn *txn, struct record_inode *inode)
{
	struct store *store = txn->store;
	struct nameless *nameless;
	uint64_t bytes;
	struct key key;
	int rv = xattr_bytes(txn, inode->attr.ino, &bytes);

	if (rv != 0) {
		return rv;
	}
	bytes += inode->attr.size;
	txn->state.bytes -= bytes;
	txn->state.inodes--;
	key_inode(&key, inode->attr.ino);
	txn_delete(txn, FAMILY_INODE, &key);
	txn_put_inode(txn, inode);

	nameless = check_calloc(1, sizeof(*nameless));
	nameless->ino = inode->attr.ino;
	DL_APPEND(store->nameless, nameless);
	nameless_count(store, bytes, 0);
	(void)atomic_fetch_add(&store->nameless_inodes, 1);
	return 0;
}

/* ---- Deleting ------------------------------------------------------- */

static int delete_in(struct txn *txn, uint64_t ino)
{
	struct record_inode inode;
	struct key key;
	int rv;

	txn->nameless = true;
	rv = txn_get_inode(txn, ino, &inode);
	key_inode(&key, ino);
	if (rv == -ENOENT || (rv == 0 && inode.attr.nlink != 0)) {
		return store_damaged(txn->store, FAMILY_NAMELESS, &key);
	}
	if (rv == 0) {
		rv = xattr_remove_all(txn, ino);
	}
	if (rv != 0) {
		return rv;
	}
	if (S_ISREG(inode.attr.mode)) {
		content_replace(txn, &inode, NULL, 0);
	} else {
		txn->state.bytes -= inode.attr.size;
	}
	txn_delete(txn, FAMILY_NAMELESS, &key);
	return 0;
}

/* In a batch of its own, which belongs to no entry. */
static int delete_one(struct store *store, uint64_t ino)
{
	struct txn txn;
	int rv;

	txn_begin(&txn, store, store->state.index);
	rv = delete_in(&txn, ino);
	if (rv == 0) {
		nameless_count(store, txn.state.bytes, store->state.bytes);
		txn.state = store->state;
		rv = txn_commit(&txn);
	}
	txn_end(&txn);
	if (rv == 0) {
		(void)atomic_fetch_add(&store->sweeps, 1);
	}
	return rv;
}

/* Those that came since the last time. */
static void set_due(struct store *store, uint64_t due_ms)
{
	struct nameless *last = store->nameless->prev;

	while (last->due_ms == 0) {
		last->due_ms = due_ms;
		last = last->prev;
	}
}

static int sweep(struct store *store, uint64_t now_ms)
{
	const struct store_config *config = &store->config;
	const uint64_t bytes = atomic_load(&store->nameless_bytes);
	struct nameless *first;
	unsigned n;
	int rv = 0;

	for (n = 0;
	     rv == 0 && n < SWEEP_MAX &&
	     bytes - atomic_load(&store->nameless_bytes) < SWEEP_BYTES_MAX;
	     n++) {
		first = store->nameless;
		if (first == NULL || first->due_ms > now_ms) {
			break;
		}
		DL_DELETE(store->nameless, first);
		if (config->is_open_cb != NULL &&
		    config->is_open_cb(config->ctx, first->ino)) {
			first->due_ms = now_ms + STORE_NAMELESS_MS;
			DL_APPEND(store->nameless, first);
			continue;
		}
		rv = delete_one(store, first->ino);
		(void)atomic_fetch_sub(&store->nameless_inodes, 1);
		free(first);
	}
	return rv;
}

int store_sweep(struct store *store, uint64_t now_ms, uint64_t *next_ms)
{
	int rv;

	assert_on_apply();
	*next_ms = 0;
	if (store->failed != 0 || store->nameless == NULL) {
		return store->failed;
	}
	set_due(store, now_ms + STORE_NAMELESS_MS);
	rv = sweep(store, now_ms);
	if (rv != 0) {
		store->failed = rv;
	} else if (store->nameless != NULL) {
		*next_ms = store->nameless->due_ms;
	}
	return rv;
}

int nameless_clear(struct store *store)
{
	struct nameless_list list;
	size_t i;
	int rv = nameless_get_list(store, &store->newest, &list);

	for (i = 0; rv == 0 && i < list.n; i++) {
		rv = delete_one(store, list.inos[i]);
	}
	free(list.inos);
	atomic_store(&store->nameless_bytes, 0); /* They were not counted. */
	return rv;
}

void nameless_unload(struct store *store)
{
	struct nameless *nameless;

	while ((nameless = store->nameless) != NULL) {
		DL_DELETE(store->nameless, nameless);
		free(nameless);
	}
}

/* ---- What is no part of the replicated state (any thread) ------------- */

int nameless_get_list(struct store *store, const struct store_view *view,
		      struct nameless_list *list)
{
	struct walk walk;
	int rv;

	*list = (struct nameless_list){.n = 0};
	walk_begin(&walk, store, view, FAMILY_NAMELESS, NULL);
	while ((rv = walk_next(&walk)) > 0) {
		if (walk.key_len != 8) {
			rv = store_damaged(store, FAMILY_NAMELESS, &walk.key);
			break;
		}
		if (list->n == list->size) {
			list->size = list->size * 2 + 16;
			list->inos = check_realloc(
				list->inos, list->size * sizeof(uint64_t));
		}
		list->inos[list->n++] = bytes_get_be64(walk.key.bytes);
	}
	walk_end(&walk);
	return rv;
}

bool nameless_is_own(const struct nameless_list *list, enum family family,
		     const struct key *key)
{
	uint64_t ino;

	if (family == FAMILY_NAMELESS) {
		return true;
	}
	if ((family != FAMILY_DATA && family != FAMILY_XATTR) || list->n == 0 ||
	    key->len < 8) {
		return false;
	}
	ino = bytes_get_be64(key->bytes);
	return bsearch(&ino, list->inos, list->n, sizeof(ino), compare_ids) !=
	       NULL;
}
