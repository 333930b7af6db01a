/* Converts between `meta` records and a backup's header; see meta_i.h. */
#include "store/backup/meta_i.h"

int backup_meta_get(struct store *store, const struct store_view *view,
		    struct backup_header *header)
{
	struct load l;
	int version;

	key_format(&l.key);
	if (!load_begin(&l, store, view, FAMILY_META)) {
		return load_missed(&l);
	}
	version = load_end(&l, record_format_decode(l.bytes, l.len));
	header->cluster_version = (uint32_t)version;
	return version < 0 ? version : load_state(store, view, &header->state);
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
