/* Encodes a read view as a backup, one chunk at a time; see writer.h. */
#include "store/backup/writer.h"

#include <stdlib.h>
#include <sys/param.h>

#include "store/backup/meta_i.h"

struct backup_writer {
	struct store *store;
	struct store_view *view;
	struct backup_header header;
	bool needs_state; /* The record "state" is due. */
	struct id_list orphans;
	struct walk walk; /* Of the current family. */
	int failed;
	bool is_last; /* `chunk` ends the backup. */
	uint64_t checksum;
	size_t len;    /* Bytes in `chunk`. */
	size_t copied; /* How many of them the caller has read. */
	uint8_t chunk[BACKUP_CHUNK_MAX];
};

static int encode_header(struct backup_writer *writer, uint64_t cluster_id)
{
	struct backup_header *header = &writer->header;
	int rv = backup_meta_get(writer->store, writer->view, header);

	if (rv != 0) {
		return rv;
	}
	header->cluster_id = cluster_id;
	header->time_ns = clock_realtime_ns();
	writer->needs_state = header->state.revision != 0;
	writer->checksum = backup_header_encode(header, writer->chunk);
	writer->len = BACKUP_HEADER_LEN;
	return 0;
}

int backup_writer_open(struct backup_writer **out, struct store *store,
		       uint64_t cluster_id)
{
	struct backup_writer *writer = check_calloc(1, sizeof(*writer));
	int rv;

	writer->store = store;
	writer->view = store_view_open(store);
	walk_begin_uncached(&writer->walk, store, writer->view, FAMILY_INODE);
	rv = orphan_list_read_all(store, writer->view, &writer->orphans);
	if (rv == 0) {
		rv = encode_header(writer, cluster_id);
	}
	if (rv != 0) {
		backup_writer_close(writer);
		return rv;
	}
	*out = writer;
	return 0;
}

/* Moves the walk to the next family of a backup, if there is one. */
static bool next_family(struct backup_writer *writer)
{
	for (unsigned i = writer->walk.family + 1; i < FAMILY_COUNT; i++) {
		if (backup_has_family((enum family)i) &&
		    family_is_used((enum family)i,
				   writer->header.cluster_version)) {
			walk_end(&writer->walk);
			walk_begin_uncached(&writer->walk, writer->store,
					    writer->view, (enum family)i);
			return true;
		}
	}
	return false;
}

/* Returns 1 after it has appended a record, 0 at the end, or an error. */
static int encode_record(struct backup_writer *writer, struct bytes_writer *w)
{
	struct walk *walk = &writer->walk;
	uint8_t key[ENCODED_KEY_MAX];
	struct backup_record record;
	int rv;

	do {
		rv = orphan_list_skip(&writer->orphans, walk);
	} while (rv == 0 && next_family(writer));
	if (rv <= 0) {
		return rv;
	}
	(void)key_encode(key, walk->family, &walk->key);
	record = (struct backup_record){key, 1 + walk->key_len, walk->value,
					walk->len};
	if (!backup_record_is_valid(&record)) {
		return store_note_corruption(writer->store, walk->family,
					     &walk->key);
	}
	backup_record_encode(w, &record);
	CHECK(!w->failed);
	return 1;
}

static void encode_state(const struct record_state *state,
			 struct bytes_writer *w)
{
	uint8_t encoded[ENCODED_KEY_MAX];
	uint8_t value[RECORD_STATE_MAX];
	struct backup_record record = {.key = encoded, .value = value};
	struct key key;

	key_state(&key);
	record.key_len = key_encode(encoded, FAMILY_META, &key);
	record.len = record_state_encode(state, value);
	backup_record_encode(w, &record);
}

static int encode_chunk(struct backup_writer *writer)
{
	struct bytes_writer w = bytes_writer_init(
		writer->chunk + BACKUP_LENGTH_LEN, BACKUP_RECORDS_MAX);
	int rv = 1;

	if (writer->needs_state) {
		encode_state(&writer->header.state, &w);
		writer->needs_state = false;
	}
	while (rv > 0 && w.left >= BACKUP_RECORD_MAX) {
		rv = encode_record(writer, &w);
	}
	if (rv < 0) {
		return rv;
	}
	writer->is_last = w.left == BACKUP_RECORDS_MAX;
	writer->len = backup_chunk_seal(
		writer->chunk, BACKUP_RECORDS_MAX - w.left, &writer->checksum);
	writer->copied = 0;
	return 0;
}

ssize_t backup_writer_read(struct backup_writer *writer, void *buf, size_t len)
{
	size_t done = 0;

	while (writer->failed == 0 && done < len) {
		const size_t n = MIN(len - done, writer->len - writer->copied);

		if (n > 0) {
			memcpy((uint8_t *)buf + done,
			       writer->chunk + writer->copied, n);
			writer->copied += n;
			done += n;
		} else if (writer->is_last) {
			break;
		} else {
			writer->failed = encode_chunk(writer);
		}
	}
	return writer->failed != 0 ? writer->failed : (ssize_t)done;
}

void backup_writer_close(struct backup_writer *writer)
{
	walk_end(&writer->walk);
	store_view_close(writer->store, writer->view);
	free(writer->orphans.ids);
	free(writer);
}
