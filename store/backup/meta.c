/* Converts between `meta` records and a backup's header; see meta_i.h. */
#include <errno.h>
#include <sys/param.h>

#include "store/backup/meta_i.h"

/* Reads a record that must exist and have `len` bytes. */
static int get_exactly(struct store *store, const struct store_view *view,
		       const struct key *key, void *out, size_t len)
{
	struct db_value value;
	bool is_valid = false;
	int rv = store_get(store, view, FAMILY_META, key, &value);

	if (rv == 0) {
		is_valid = value.len == len;
		memcpy(out, value.bytes, MIN(len, value.len));
		db_value_free(&value);
	} else if (rv != -ENOENT) {
		return rv;
	}
	return is_valid ? 0 : store_note_corruption(store, FAMILY_META, key);
}

int backup_meta_get(struct store *store, const struct store_view *view,
		    struct backup_header *header)
{
	uint8_t state[RECORD_STATE_LEN];
	uint32_t version = 0;
	struct key key;
	int rv;

	key_format(&key);
	rv = get_exactly(store, view, &key, &version, RECORD_FORMAT_LEN);
	if (rv != 0) {
		return rv;
	}
	header->cluster_version = le32toh(version);
	key_state(&key);
	rv = get_exactly(store, view, &key, state, sizeof(state));
	if (rv == 0 &&
	    record_state_decode(&header->state, state, sizeof(state)) != 0) {
		rv = store_note_corruption(store, FAMILY_META, &key);
	}
	return rv;
}

void backup_meta_put(struct db_batch *batch, const struct backup_header *header)
{
	const uint32_t version = htole32(header->cluster_version);
	uint8_t state[RECORD_STATE_LEN];
	struct key key;

	key_format(&key);
	batch_put_record(batch, FAMILY_META, &key, &version, RECORD_FORMAT_LEN);
	key_state(&key);
	record_state_encode(&header->state, state);
	batch_put_record(batch, FAMILY_META, &key, state, sizeof(state));
}
