/* Reads the records HISTORY_GAP; see gap.h. */
#include "store/state/gap.h"

#include <stdlib.h>

static int next_gap(struct walk *walk, struct history_gap *out)
{
	const int rv = walk_next(walk);

	if (rv <= 0) {
		return rv;
	}
	if (walk->key_len == 1 + sizeof(uint64_t) &&
	    walk->len == sizeof(uint64_t)) {
		out->first = ~key_history_number(&walk->key, 0);
		out->last = bytes_get_be64(walk->value);
		if (out->first > 0 && out->first <= out->last) {
			return 1;
		}
	}
	*out = (struct history_gap){0};
	return walk_note_corruption(walk);
}

int gap_find(struct store *store, const struct store_view *view,
	     uint64_t revision, struct history_gap *out)
{
	struct walk walk;
	struct key key;
	int rv;

	key_history(&key, HISTORY_GAP);
	walk_begin(&walk, store, view, FAMILY_HISTORY, &key);
	/*
	 * The keys hold complements, which sort newest first. The seek thus
	 * finds the last gap that starts at or before the revision.
	 */
	key_history_of(&key, HISTORY_GAP, ~revision);
	walk_seek(&walk, &key);
	rv = next_gap(&walk, out);
	walk_end(&walk);
	return rv > 0 ? revision <= out->last : rv;
}

int gaps_read(struct store *store, const struct store_view *view,
	      struct gaps *out)
{
	struct history_gap gap;
	struct walk walk;
	struct key prefix;
	size_t size = 0;
	int rv;

	key_history(&prefix, HISTORY_GAP);
	walk_begin(&walk, store, view, FAMILY_HISTORY, &prefix);
	while ((rv = next_gap(&walk, &gap)) > 0) {
		check_grow((void **)&out->at, out->n, &size, sizeof(gap));
		out->at[out->n++] = gap;
	}
	walk_end(&walk);
	return rv;
}

static int compare_gap(const void *key, const void *item)
{
	const uint64_t revision = *(const uint64_t *)key;
	const struct history_gap *gap = item;

	return revision > gap->last ? -1 : revision < gap->first;
}

const struct history_gap *gaps_find(const struct gaps *gaps, uint64_t revision)
{
	if (gaps->n == 0) {
		return NULL;
	}
	return bsearch(&revision, gaps->at, gaps->n, sizeof(gaps->at[0]),
		       compare_gap);
}
