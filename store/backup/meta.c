/* Converts between `meta` records and a backup's header; see meta_i.h. */
#include <errno.h>

#include "store/backup/meta_i.h"

/* Reads a record that must exist. The caller frees *out. */
static int get_required(struct store *store, const struct store_view *view,
			const struct key *key, struct db_value *out)
{
	int rv = store_get(store, view, FAMILY_META, key, out);

	return rv == -ENOENT ? store_note_corruption(store, FAMILY_META, key)
			     : rv;
}

int backup_meta_get(struct store *store, const struct store_view *view,
		    struct backup_header *header)
{
	struct bytes_reader r;
	struct db_value value;
	struct key key;
	int rv;

	key_format(&key);
	rv = get_required(store, view, &key, &value);
	if (rv != 0) {
		return rv;
	}
	r = bytes_reader_init(value.bytes, value.len);
	header->cluster_version = bytes_get_u32(&r);
	db_value_free(&value);
	if (r.failed || r.left > 0) {
		return store_note_corruption(store, FAMILY_META, &key);
	}
	key_state(&key);
	rv = get_required(store, view, &key, &value);
	if (rv != 0) {
		return rv;
	}
	rv = record_state_decode(&header->state, value.bytes, value.len);
	db_value_free(&value);
	return rv == 0 ? 0 : store_note_corruption(store, FAMILY_META, &key);
}

void backup_meta_put(struct db_batch *batch, const struct backup_header *header)
{
	const uint32_t version = htole32(header->cluster_version);
	uint8_t state[RECORD_STATE_MAX];
	struct key key;

	key_format(&key);
	batch_put_record(batch, FAMILY_META, &key, &version, RECORD_FORMAT_LEN);
	key_state(&key);
	batch_put_record(batch, FAMILY_META, &key, state,
			 record_state_encode(&header->state, state));
}
