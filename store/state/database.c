/*
 * Records as the database has them: the family is the first byte of a key.
 * Thread: any.
 */
#include <errno.h>
#include <string.h>

#include "store/state/store_i.h"

int store_get(struct store *store, const struct store_view *view,
	      enum family family, const struct key *key, struct db_value *out)
{
	uint8_t whole[WHOLE_KEY_MAX];
	size_t len = key_whole(whole, family, key);
	struct err err;

	return store_failed(store,
			    db_get(view->database->db, view->snapshot, whole,
				   len, out, &err),
			    &err);
}

void walk_begin(struct walk *walk, struct store *store,
		const struct store_view *view, enum family family,
		const struct key *prefix)
{
	static const struct key all = {.len = 0};
	uint8_t whole[WHOLE_KEY_MAX];
	size_t len = key_whole(whole, family, prefix == NULL ? &all : prefix);

	walk->store = store;
	walk->family = family;
	walk->iter =
		db_iter_open(view->database->db, view->snapshot, whole, len);
}

int walk_next(struct walk *walk)
{
	struct db_record record;
	struct err err;
	int rv = db_iter_next(walk->iter, &record, &err);

	if (rv <= 0) {
		return store_failed(walk->store, rv, &err);
	}
	walk->key_len = record.key_len - 1;
	walk->key.len = walk->key_len < KEY_MAX ? walk->key_len : KEY_MAX;
	memcpy(walk->key.bytes, record.key + 1, walk->key.len);
	walk->value = record.value;
	walk->len = record.len;
	return 1;
}

void walk_seek(struct walk *walk, const struct key *key)
{
	uint8_t whole[WHOLE_KEY_MAX];
	size_t len = key_whole(whole, walk->family, key);

	db_iter_seek(walk->iter, whole, len);
}

void walk_end(struct walk *walk)
{
	db_iter_close(walk->iter);
}
