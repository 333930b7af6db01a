/* Hashes the records of a read view; see tree_hash.h. */
#include "store/fsck/tree_hash.h"

#include <endian.h>
#include <stdlib.h>

#include <xxhash.h>

#include "store/state/store_i.h"

/* Sessions and locks are not part of the tree, and other families are local. */
static const enum family families[] = {
	FAMILY_INODE, FAMILY_DENTRY, FAMILY_XATTR,
	FAMILY_DATA,  FAMILY_NAME,   FAMILY_EXPIRY,
};

struct tree_hash {
	struct store *store;
	struct store_view *view;
	struct id_list orphans;
	size_t begun_n;   /* Families whose walk has begun. */
	struct walk walk; /* Of the last of them. */
	struct tree_hash_result result;
};

static uint64_t hash_settings(struct settings settings)
{
	const unsigned n = settings_encoded_count(&settings);

	for (unsigned i = 0; i < n; i++) {
		settings.plus_one[i] = htole64(settings.plus_one[i]);
	}
	return n == 0 ? 0 : XXH3_64bits(&settings, n * sizeof(uint64_t));
}

struct tree_hash *tree_hash_open(struct store *store)
{
	struct tree_hash *h = check_calloc(1, sizeof(*h));

	h->store = store;
	h->view = store_view_open(store);
	h->result.index = store_applied_index(store);
	h->result.revision = store_revision(store);
	h->result.hash = hash_settings(store_settings(store));
	return h;
}

/* Moves to the next record of any family. Returns as walk_next(). */
static int next_record(struct tree_hash *h)
{
	int rv = h->begun_n > 0
			 ? orphan_list_skip(&h->orphans, &h->walk)
			 : orphan_list_read_all(h->store, h->view, &h->orphans);

	while (rv == 0 && h->begun_n < ARRAY_SIZE(families)) {
		if (h->begun_n > 0) {
			walk_end(&h->walk);
		}
		walk_begin_uncached(&h->walk, h->store, h->view,
				    families[h->begun_n++]);
		rv = orphan_list_skip(&h->orphans, &h->walk);
	}
	return rv;
}

static void add_record(struct tree_hash *h)
{
	const struct walk *walk = &h->walk;
	uint8_t key[ENCODED_KEY_MAX];
	const size_t key_len = key_encode(key, walk->family, &walk->key);
	uint64_t *hash = &h->result.hash;

	h->result.bytes += key_len + walk->len;
	*hash = XXH3_64bits_withSeed(key, key_len, *hash);
	*hash = XXH3_64bits_withSeed(walk->value, walk->len, *hash);
}

int tree_hash_step(struct tree_hash *h, uint64_t bytes,
		   struct tree_hash_result *out)
{
	const uint64_t end = h->result.bytes + bytes;
	int rv = 1;

	while (h->result.bytes < end && (rv = next_record(h)) > 0) {
		add_record(h);
	}
	*out = h->result;
	return rv;
}

void tree_hash_close(struct tree_hash *h)
{
	if (h == NULL) {
		return;
	}
	if (h->begun_n > 0) {
		walk_end(&h->walk);
	}
	store_view_close(h->store, h->view);
	free(h->orphans.ids);
	free(h);
}
