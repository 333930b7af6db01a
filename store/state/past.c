/* Reads records at a past revision; see past.h. */
#include "store/state/past.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/bytes.h"

static struct store_view present_of(const struct store_view *view)
{
	return (struct store_view){view->database, view->snapshot, 0};
}

/* Returns 1 at the first undo record of `key` above the revision, or 0. */
static int seek_undo(struct walk *undo, enum family family,
		     const struct key *key, uint64_t revision)
{
	struct key wanted;
	int rv;

	key_undo(&wanted, family, key, revision + 1);
	walk_seek(undo, &wanted);
	rv = walk_next(undo);
	return rv <= 0 ? rv
		       : undo->key_len == wanted.len &&
				 memcmp(undo->key.bytes, wanted.bytes,
					wanted.len - 8) == 0;
}

static int get_record(struct store *store, const struct store_view *view,
		      enum family family, const struct key *key,
		      struct db_value *out)
{
	const struct store_view present = present_of(view);
	const bool is_mark = family == FAMILY_DATA &&
			     bytes_get_be32(key->bytes + 8) == HISTORY_BLOCKS;
	struct key prefix;
	struct walk undo;
	int rv;

	key_undo(&prefix, family, key, 0);
	prefix.len -= 8;
	walk_begin(&undo, store, &present, FAMILY_HISTORY, &prefix);
	rv = seek_undo(&undo, family, key, view->revision);
	if (rv == 0) {
		rv = store_get(store, &present, family, key, out);
	} else if (rv > 0 && (is_mark || undo.len == 0)) {
		rv = is_mark ? -EFBIG : -ENOENT;
	} else if (rv > 0) {
		*out = (struct db_value){.len = undo.len - 1,
					 .copy = check_malloc(undo.len)};
		out->bytes = memcpy(out->copy, undo.value + 1, out->len);
		rv = 0;
	}
	walk_end(&undo);
	return rv;
}

int past_get(struct store *store, const struct store_view *view,
	     enum family family, const struct key *key, struct db_value *out)
{
	struct record_inode inode;
	int rv = family == FAMILY_ORPHAN
			 ? -ENOENT
			 : get_record(store, view, family, key, out);

	/* The creation of an inode has no undo record. */
	if (rv == 0 && family == FAMILY_INODE &&
	    record_inode_decode(&inode, bytes_get_be64(key->bytes), out->bytes,
				out->len) == 0 &&
	    inode.attr.revision > view->revision) {
		db_value_free(out);
		rv = -ENOENT;
	}
	return rv;
}

/* ---- Walks ---------------------------------------------------------- */

/* Merges the current keys with those that have undo records. */
struct past_walk {
	uint64_t revision;
	struct walk current;
	struct walk undo;
};

void past_walk_begin(struct walk *walk, const struct store_view *view,
		     const struct key *prefix)
{
	const struct store_view present = present_of(view);
	struct past_walk *past = check_malloc(sizeof(*past));
	struct key undo;

	past->revision = view->revision;
	walk_begin(&past->current, walk->store, &present, walk->family, prefix);
	key_undo(&undo, walk->family, prefix, 0);
	undo.len = 1 + prefix->len;
	walk_begin(&past->undo, walk->store, &present, FAMILY_HISTORY, &undo);
	walk->past = past;
	walk->from = *prefix;
}

/*
 * Sets walk->key to the least key from walk->from on that either walk has.
 * Returns as walk_next(), and sets *exists if the key has a current record.
 */
static int next_key(struct walk *walk, bool *exists)
{
	struct past_walk *past = walk->past;
	enum family family;
	struct key undo = {.len = 1 + walk->from.len};
	uint64_t tag;
	int rv;

	walk_seek(&past->current, &walk->from);
	rv = walk_next(&past->current);
	if (rv < 0) {
		return rv;
	}
	*exists = rv > 0;
	undo.bytes[0] = (uint8_t)walk->family;
	memcpy(undo.bytes + 1, walk->from.bytes, walk->from.len);
	walk_seek(&past->undo, &undo);
	rv = walk_next(&past->undo);
	if (rv > 0 &&
	    key_undo_decode(&past->undo.key, &family, &walk->key, &tag) != 0) {
		return store_note_corruption(walk->store, FAMILY_HISTORY,
					     &past->undo.key);
	}
	if (rv > 0 &&
	    (!*exists || key_compare(&walk->key, &past->current.key) < 0)) {
		*exists = false;
		return 1;
	}
	if (rv < 0 || !*exists) {
		return rv;
	}
	walk->key = past->current.key;
	return walk->key.len <= DENTRY_KEY_MAX
		       ? 1
		       : store_note_corruption(walk->store, walk->family,
					       &walk->key);
}

int past_walk_next(struct walk *walk)
{
	struct past_walk *past = walk->past;
	bool exists;
	int rv;

	while ((rv = next_key(walk, &exists)) > 0) {
		walk->key_len = walk->key.len;
		walk->from = walk->key;
		walk->from.bytes[walk->from.len++] = 1; /* Past its versions. */
		rv = seek_undo(&past->undo, walk->family, &walk->key,
			       past->revision);
		if (rv > 0 && past->undo.len > 0) {
			walk->value = past->undo.value + 1;
			walk->len = past->undo.len - 1;
			return 1;
		}
		if (rv == 0 && exists) {
			walk->value = past->current.value;
			walk->len = past->current.len;
			return 1;
		}
		if (rv < 0) {
			break;
		}
	}
	return rv;
}

void past_walk_end(struct walk *walk)
{
	walk_end(&walk->past->current);
	walk_end(&walk->past->undo);
	free(walk->past);
}

/* ---- Other records -------------------------------------------------- */

int past_get_recording(struct store *store, const struct store_view *view,
		       struct history_recording *out)
{
	struct db_value value;
	struct key key;
	int rv;

	*out = (struct history_recording){0};
	key_history(&key, HISTORY_RECORDING);
	rv = store_get(store, view, FAMILY_HISTORY, &key, &value);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	rv = history_recording_decode(out, value.bytes, value.len);
	db_value_free(&value);
	return rv == 0 ? 0 : store_note_corruption(store, FAMILY_HISTORY, &key);
}

int past_get_points(struct store *store, const struct store_view *view,
		    struct history_points *out)
{
	struct db_value value;
	struct key key;
	int rv;

	out->index = 0;
	out->forgotten = 0;
	out->n = 0;
	key_points(&key);
	rv = store_get(store, view, FAMILY_META, &key, &value);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	rv = history_points_decode(out, value.bytes, value.len);
	db_value_free(&value);
	return rv == 0 ? 0 : store_note_corruption(store, FAMILY_META, &key);
}
