/*
 * The name index, which maps each inode but the root to its names.
 *
 * The record under the inode number alone holds the primary name, under which
 * changes of the inode are reported. The primary name is the first that the
 * inode got, so that a new hard link does not divert events from the watchers
 * of the old path. Each further link has a key of its own, and one of them
 * takes over when the primary name is removed.
 *
 * names_build() writes the index outside any entry, before the batch that
 * raises the cluster version. Until that batch the records mean nothing:
 * backups, dumps and fsck skip them, and store_open() deletes those that a
 * crash or a snapshot has left. The entry then builds the index again.
 *
 * Each event walks up to the root, so the primary names of directories are also
 * cached in a table of fixed size, in which the inode number selects the slot.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "store/fsm/rules.h"

enum { BUILD_BATCH_NAMES = 1024, ANCESTOR_SLOTS = 128 * 1024 };

struct ancestor {
	uint64_t ino; /* 0 in an empty slot. */
	uint64_t parent;
	uint8_t len;
	/* A longer name is read from the database. Such names are few. */
	char bytes[15];
};

static struct ancestor *slot_of(struct store *store, uint64_t ino)
{
	if (store->ancestors == NULL) {
		store->ancestors =
			check_calloc(ANCESTOR_SLOTS, sizeof(struct ancestor));
	}
	return &store->ancestors[ino % ANCESTOR_SLOTS];
}

static bool is_indexed(const struct delta *delta)
{
	return family_is_used(FAMILY_NAME, delta->cluster_version);
}

static bool has_one_name(const struct record_inode *inode)
{
	return S_ISDIR(inode->attr.mode) || inode->attr.nlink == 1;
}

static void put_primary(struct delta *delta, uint64_t ino,
			const struct record_name *name)
{
	struct ancestor *slot = slot_of(delta->store, ino);
	struct key value;
	struct key key;

	if (slot->ino == ino) {
		slot->ino = 0;
	}
	key_inode(&key, ino);
	key_dentry(&value, name->parent, name->bytes, name->len);
	delta_put(delta, FAMILY_NAME, &key, value.bytes, value.len);
}

static void put_further(struct delta *delta, uint64_t ino,
			const struct record_name *name)
{
	struct key key;

	key_further_name(&key, ino, name);
	delta_put(delta, FAMILY_NAME, &key, NULL, 0);
}

static void delete_further(struct delta *delta, uint64_t ino,
			   const struct record_name *name)
{
	struct key key;

	key_further_name(&key, ino, name);
	delta_delete(delta, FAMILY_NAME, &key);
}

int names_get(struct delta *delta, uint64_t ino, struct record_name *out)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	key_inode(&key, ino);
	rv = delta_get(delta, FAMILY_NAME, &key, &value, &len);
	if (rv == -ENOENT ||
	    (rv == 0 && record_name_decode(out, value, len) != 0)) {
		return store_note_corruption(delta->store, FAMILY_NAME, &key);
	}
	return rv;
}

int names_get_ancestor(struct delta *delta, uint64_t ino,
		       struct record_name *out)
{
	struct ancestor *slot = slot_of(delta->store, ino);
	int rv;

	if (slot->ino == ino) {
		out->parent = slot->parent;
		out->len = slot->len;
		out->bytes =
			out->len <= sizeof(slot->bytes) ? slot->bytes : NULL;
		return 0;
	}
	rv = names_get(delta, ino, out);
	if (rv == 0 && !delta->is_trial) {
		*slot = (struct ancestor){.ino = ino,
					  .parent = out->parent,
					  .len = (uint8_t)out->len};
		memcpy(slot->bytes, out->bytes,
		       MIN(out->len, sizeof(slot->bytes)));
	}
	return rv;
}

/* Returns 1 if `name` is the inode's primary name, 0 if not, or a fault. */
static int is_primary(struct delta *delta, const struct record_inode *inode,
		      const struct record_name *name)
{
	struct record_name primary = {0};
	int rv;

	if (has_one_name(inode)) {
		return 1;
	}
	rv = names_get(delta, inode->attr.ino, &primary);
	return rv != 0 ? rv : record_name_equals(&primary, name);
}

/*
 * Replaces the primary name `old` with the next name in key order, wrapping
 * around. Always taking the first name would be slow, because the search would
 * step over the deleted keys of all earlier names.
 */
static int promote(struct delta *delta, uint64_t ino,
		   const struct record_name *old)
{
	struct record_name name;
	struct key prefix;
	struct key after;
	struct key next;
	int rv;

	key_inode(&prefix, ino);
	key_further_name(&after, ino, old);
	rv = delta_next_key(delta, FAMILY_NAME, &prefix, &after, &next);
	if (rv == -ENOENT) {
		rv = delta_next_key(delta, FAMILY_NAME, &prefix, &prefix,
				    &next);
	}
	if (rv == -ENOENT ||
	    (rv == 0 && record_name_decode(&name, next.bytes + prefix.len,
					   next.len - prefix.len) != 0)) {
		return store_note_corruption(delta->store, FAMILY_NAME,
					     &prefix);
	}
	if (rv == 0) {
		delta_delete(delta, FAMILY_NAME, &next);
		put_primary(delta, ino, &name);
	}
	return rv;
}

void names_add(struct delta *delta, const struct record_inode *inode,
	       const struct record_name *name)
{
	if (!is_indexed(delta)) {
		return;
	}
	if (has_one_name(inode)) {
		put_primary(delta, inode->attr.ino, name);
	} else {
		put_further(delta, inode->attr.ino, name);
	}
}

int names_remove(struct delta *delta, const struct record_inode *inode,
		 const struct record_name *name)
{
	struct key key;
	int rv;

	if (!is_indexed(delta)) {
		return 0;
	}
	if (has_one_name(inode)) {
		key_inode(&key, inode->attr.ino);
		delta_delete(delta, FAMILY_NAME, &key);
		return 0;
	}
	rv = is_primary(delta, inode, name);
	if (rv == 0) {
		delete_further(delta, inode->attr.ino, name);
	}
	return rv > 0 ? promote(delta, inode->attr.ino, name) : rv;
}

int names_move(struct delta *delta, const struct record_inode *inode,
	       const struct record_name *from, const struct record_name *to)
{
	int rv;

	if (!is_indexed(delta)) {
		return 0;
	}
	rv = is_primary(delta, inode, from);
	if (rv > 0) {
		put_primary(delta, inode->attr.ino, to);
	} else if (rv == 0) {
		delete_further(delta, inode->attr.ino, from);
		put_further(delta, inode->attr.ino, to);
	}
	return rv < 0 ? rv : 0;
}

/* ---- Building the index --------------------------------------------- */

/* Indexes the directory entry at `walk`. */
static int index_dentry(struct delta *delta, const struct walk *walk)
{
	struct record_dentry dentry;
	struct record_name name;
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	if (record_name_decode(&name, walk->key.bytes, walk->key.len) != 0 ||
	    record_dentry_decode(&dentry, walk->value, walk->len) != 0) {
		return store_note_corruption(delta->store, FAMILY_DENTRY,
					     &walk->key);
	}
	key_inode(&key, dentry.ino);
	rv = delta_get(delta, FAMILY_NAME, &key, &value, &len);
	if (rv == -ENOENT) {
		put_primary(delta, dentry.ino, &name);
		return 0;
	}
	if (rv == 0) {
		put_further(delta, dentry.ino, &name);
	}
	return rv;
}

/* Returns 1 if more entries may follow, 0 at the end, or an error. */
static int index_batch(struct store *store, struct walk *walk)
{
	struct delta delta;
	int more = 1;
	int rv = 0;

	delta_begin(&delta, store, store->state.index);
	for (int i = 0; rv == 0 && more > 0 && i < BUILD_BATCH_NAMES; i++) {
		more = walk_next(walk);
		rv = more > 0 ? index_dentry(&delta, walk) : more;
	}
	if (rv == 0) {
		rv = delta_commit(&delta);
	}
	delta_end(&delta);
	return rv != 0 ? rv : more;
}

/* Logs nothing for an empty tree, since each new cluster indexes one. */
static void log_build(const struct store *store, const char *event)
{
	if (store->config.logger != NULL && store->state.inodes > 1) {
		logger_event(store->config.logger, LOGGER_INFO, event,
			     "inodes=%llu",
			     (unsigned long long)store->state.inodes);
	}
}

int names_build(struct store *store)
{
	struct walk walk;
	int rv;

	log_build(store, "name-index-begun");
	walk_begin_uncached(&walk, store, &store->newest, FAMILY_DENTRY);
	do {
		rv = index_batch(store, &walk);
	} while (rv > 0);
	walk_end(&walk);
	if (rv == 0) {
		log_build(store, "name-index-built");
	}
	return rv;
}

int names_delete_unfinished(struct store *store)
{
	static const uint8_t first = FAMILY_NAME;
	static const uint8_t end = FAMILY_NAME + 1;
	struct db_batch *batch;
	struct walk walk;
	struct err err;
	int rv;

	if (family_is_used(FAMILY_NAME, store_cluster_version(store))) {
		return 0;
	}
	walk_begin(&walk, store, &store->newest, FAMILY_NAME, NULL);
	rv = walk_next(&walk);
	walk_end(&walk);
	if (rv <= 0) {
		return rv;
	}
	batch = db_batch_new();
	db_batch_delete_range(batch, &first, &end, sizeof(first));
	rv = db_write(store->newest.database->db, batch, &err);
	db_batch_free(batch);
	return store_note_error(store, rv, &err);
}
