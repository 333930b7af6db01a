/*
 * Copies the present state to a new database; see salvage.h.
 *
 * An iterator reads all versions of the records in its range, and a lookup only
 * the newest version of one. So the contents of files are looked up block by
 * block. Each read verifies a checksum.
 */
#include "store/backup/salvage.h"

#include <errno.h>

#include "store/backup/loader.h"
#include "store/backup/meta_i.h"

struct salvage {
	struct store *store;
	struct backup_loader *loader;
	salvage_progress_cb *progress_cb;
	struct err *err; /* Stays empty for errors of the store. */
};

static int put(struct salvage *s, enum family family, const struct key *key,
	       const uint8_t *value, size_t len)
{
	uint8_t encoded[ENCODED_KEY_MAX];
	const struct backup_record record = {
		encoded, key_encode(encoded, family, key), value, len};

	return backup_loader_put(s->loader, &record, s->err);
}

/* Copies the blocks of the inode at which the walk stands. */
static int copy_blocks(struct salvage *s, const struct walk *walk)
{
	const uint64_t ino = bytes_get_be64(walk->key.bytes);
	struct db_value value;
	struct inode inode;
	struct key key;
	int rv = store_getattr(s->store, NULL, ino, &inode);

	if (rv != 0 || !S_ISREG(inode.mode) || inode.size <= INLINE_MAX) {
		return rv;
	}
	for (uint64_t at = 0; rv == 0 && at < inode.size; at += BLOCK_SIZE) {
		key_block(&key, ino, (uint32_t)(at / BLOCK_SIZE));
		rv = store_get(s->store, &s->store->newest, FAMILY_DATA, &key,
			       &value);
		if (rv == 0) {
			rv = put(s, FAMILY_DATA, &key, value.bytes, value.len);
			db_value_free(&value);
		}
		if (rv == 0 || rv == -ENOENT) {
			rv = s->progress_cb(s->err);
		}
	}
	return rv;
}

/* Skips the named points, and the attributes of removed files. */
static int copy_record(struct salvage *s, const struct walk *walk)
{
	struct db_value value;
	struct key key;

	key_points(&key);
	if (walk->family == FAMILY_META && key_compare(&walk->key, &key) == 0) {
		return 0;
	}
	if (walk->family == FAMILY_XATTR) {
		int rv;

		key_inode(&key, bytes_get_be64(walk->key.bytes));
		rv = store_get(s->store, &s->store->newest, FAMILY_INODE, &key,
			       &value);
		if (rv != 0) {
			return rv == -ENOENT ? 0 : rv;
		}
		db_value_free(&value);
	}
	return put(s, walk->family, &walk->key, walk->value, walk->len);
}

static int copy_family(struct salvage *s, enum family family)
{
	const bool is_data = family == FAMILY_DATA;
	struct walk walk = {0};
	int rv;

	walk_begin_uncached(&walk, s->store, &s->store->newest,
			    is_data ? FAMILY_INODE : family);
	while ((rv = walk_next(&walk)) > 0) {
		rv = is_data ? copy_blocks(s, &walk) : copy_record(s, &walk);
		if (rv != 0 || (rv = s->progress_cb(s->err)) != 0) {
			break;
		}
	}
	walk_end(&walk);
	return rv;
}

static int copy_all(struct salvage *s)
{
	struct backup_header header = {0};
	int rv = backup_meta_get(s->store, &s->store->newest, &header);

	for (int i = 0; rv == 0 && i < FAMILY_COUNT; i++) {
		if (i != FAMILY_ORPHAN && i != FAMILY_HISTORY) {
			rv = copy_family(s, (enum family)i);
		}
	}
	if (rv != 0 && s->err->text[0] == '\0') {
		store_fault(s->store, s->err);
	}
	return rv == 0 ? backup_loader_finish(s->loader, &header, s->err) : rv;
}

int store_salvage(const char *from, const char *to,
		  salvage_progress_cb *progress_cb, struct err *err)
{
	const struct store_config config = {.dir = from, .read_only = true};
	struct salvage s = {.progress_cb = progress_cb, .err = err};
	int rv = store_open(&s.store, &config, err);

	if (rv != 0) {
		return rv;
	}
	rv = backup_loader_open(&s.loader, to, err);
	if (rv == 0) {
		err->text[0] = '\0';
		rv = copy_all(&s);
		backup_loader_close(s.loader);
	}
	store_close(s.store);
	return rv;
}

int store_salvage_drop_points(struct store *store)
{
	struct db_batch *batch = db_batch_new();
	struct key key;
	struct err err;
	int rv;

	key_points(&key);
	batch_delete_record(batch, FAMILY_META, &key);
	rv = db_write(store->newest.database->db, batch, &err);
	db_batch_free(batch);
	return store_note_error(store, rv, &err);
}
