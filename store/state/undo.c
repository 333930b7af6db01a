/* Writes undo records and events; see undo.h. */
#include "store/state/undo.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/disk.h"
#include "store/format/version.h"
#include "store/state/past.h"

enum {
	/* After this much, the batch is written and the disk is measured. */
	BATCH_BYTES = 4 * 1024 * 1024,
	/* A compaction of the history temporarily needs up to this much. */
	COMPACTION_BYTES = 128 * 1024 * 1024,
};

void undo_check_space(struct store *store, const struct database *database)
{
	const uint64_t size = atomic_load(&store->history.bytes);
	uint64_t bytes;

	atomic_store(&store->history.lacks_space,
		     disk_free_bytes(database->dir, &bytes) == 0 &&
			     bytes - MIN(bytes, MIN(size, COMPACTION_BYTES)) <
				     store->config.history.free_bytes_min);
}

int undo_load(struct store *store)
{
	int rv = past_get_recording(store, &store->newest,
				    &store->history.recording);

	undo_check_space(store, store->newest.database);
	return rv != 0 ? rv
		       : past_get_points(store, &store->newest,
					 &store->history.points);
}

/* ---- Commands ------------------------------------------------------- */

/* Starts or stops recording. Only an entry has a time at which to start. */
static void update_recording(struct delta *delta)
{
	const struct store *store = delta->store;
	struct history_recording *recording = &delta->undo.recording;

	if (delta->cluster_version < CLUSTER_VERSION_HISTORY ||
	    store->config.history.retention_ms == 0 ||
	    atomic_load(&store->history.lacks_space)) {
		recording->since = 0;
	} else if (recording->since == 0 && delta->time_ns != 0) {
		recording->since = delta->state.revision;
		recording->since_ns = delta->time_ns;
	}
}

/* Named points are replicated, so every node keeps them. */
static bool is_saving(const struct delta *delta)
{
	return delta->undo.recording.since != 0 ||
	       delta->store->history.points.n > 0;
}

void undo_begin_command(struct delta *delta)
{
	update_recording(delta);
	delta->undo.tag = is_saving(delta) ? delta->state.revision + 1 : 0;
	delta->undo.is_orphan = false;
	delta->claim[0] = '\0';
}

void undo_begin_orphan(struct delta *delta, const struct inode *orphan)
{
	const uint64_t forgotten = delta->store->history.points.forgotten;

	update_recording(delta);
	delta->undo.tag = is_saving(delta) && orphan->revision > forgotten
				  ? orphan->revision
				  : 0;
	delta->undo.is_orphan = true;
}

static void put(struct delta *delta, const struct key *key, const void *value,
		size_t len)
{
	struct store *store = delta->store;
	uint64_t *saved = &delta->undo.recording.saved_bytes;
	const uint64_t before = *saved;

	batch_put_record(delta->batch, FAMILY_HISTORY, key, value, len);
	*saved += key->len + len;
	if (*saved / BATCH_BYTES != before / BATCH_BYTES) {
		delta->undo.fault = delta_write_batch(delta);
		undo_check_space(store, store->newest.database);
	}
}

void undo_end_command(struct delta *delta)
{
	const uint64_t first = delta->undo.tag;
	const uint64_t last = delta->state.revision;
	const struct delta_event *item = delta->events;
	uint8_t record[HISTORY_EVENT_MAX];
	struct key key;

	if (delta->undo.recording.since != 0 && !delta->undo.is_orphan) {
		for (uint64_t r = last; r >= first && delta->undo.fault == 0;
		     r--) {
			struct history_event event;

			item = item->prev;
			event = (struct history_event){
				.event = item->event,
				.first = first,
				.last = last,
				.time_ns = delta->time_ns,
				.node_id = item->node_id,
				.uid = item->uid,
			};
			memcpy(event.claim, delta->claim, strlen(delta->claim));
			key_history_event(&key, r);
			put(delta, &key, record,
			    history_event_encode(&event, record));
		}
	}
	delta->undo.tag = 0;
	update_recording(delta); /* It may have raised the cluster version. */
}

void undo_end_entry(struct delta *delta)
{
	const struct history_recording *recording = &delta->undo.recording;
	uint8_t record[HISTORY_RECORDING_LEN];
	struct key key;

	if (memcmp(recording, &delta->store->history.recording,
		   sizeof(*recording)) != 0) {
		key_history(&key, HISTORY_RECORDING);
		history_recording_encode(recording, record);
		batch_put_record(delta->batch, FAMILY_HISTORY, &key, record,
				 sizeof(record));
	}
}

void undo_committed(const struct delta *delta)
{
	struct store_history *history = &delta->store->history;

	(void)atomic_fetch_add(&history->bytes,
			       delta->undo.recording.saved_bytes -
				       history->recording.saved_bytes);
	history->recording = delta->undo.recording;
}

/* ---- Records -------------------------------------------------------- */

/* Returns 0 if the record must be written, 1 if it exists, or a fault. */
static int claim(struct delta *delta, const struct key *undo)
{
	struct store *store = delta->store;
	struct db_value value;
	int rv;

	if (!delta_mark(delta, FAMILY_HISTORY, undo)) {
		return 1;
	}
	if (!delta->undo.is_orphan) {
		return 0;
	}
	rv = store_get(store, &store->newest, FAMILY_HISTORY, undo, &value);
	if (rv == 0) {
		db_value_free(&value);
		return 1;
	}
	return rv == -ENOENT ? 0 : rv;
}

static int save(struct delta *delta, enum family family, const struct key *key)
{
	struct db_value old;
	uint8_t *record;
	struct key undo;
	int rv;

	key_undo(&undo, family, key, delta->undo.tag);
	rv = claim(delta, &undo);
	if (rv == 0) {
		rv = delta_peek(delta, family, key, &old);
	}
	if (rv == 0) {
		record = check_malloc(1 + old.len);
		record[0] = 1;
		memcpy(record + 1, old.bytes, old.len);
		db_value_free(&old);
		put(delta, &undo, record, 1 + old.len);
		free(record);
	} else if (rv == -ENOENT && family != FAMILY_INODE) {
		/* No earlier directory entry leads to a new inode. */
		put(delta, &undo, "", 0);
	}
	return rv > 0 || rv == -ENOENT ? 0 : rv;
}

void undo_save(struct delta *delta, enum family family, const struct key *key)
{
	if (delta->undo.tag != 0 && delta->undo.fault == 0) {
		const int rv = save(delta, family, key);

		if (rv != 0) {
			delta->undo.fault = rv;
		}
	}
}

/* Returns false only if no named point keeps blocks of the file. */
static bool points_need(struct store *store, uint64_t ino)
{
	const struct history_points *points = &store->history.points;
	struct store_view view = store->newest;
	struct inode inode;

	for (uint32_t i = 0; i < points->n; i++) {
		int rv;

		view.revision = points->at[i].revision;
		if (view.revision > store->state.revision) {
			return true; /* It is not in the database yet. */
		}
		rv = store_getattr(store, &view, ino, &inode);
		if (rv == 0 ? inode.size > INLINE_MAX &&
				      inode.size <= HISTORY_FILE_BYTES_MAX
			    : rv != -ENOENT) {
			return true;
		}
	}
	return false;
}

void undo_save_blocks(struct delta *delta, const struct inode *inode,
		      uint64_t from, uint64_t end)
{
	struct key key;

	end = MIN(end, inode->size);
	if (delta->undo.tag == 0 || inode->size <= INLINE_MAX || from >= end) {
		return;
	}
	if (inode->size > HISTORY_FILE_BYTES_MAX) {
		key_block(&key, inode->ino, HISTORY_BLOCKS);
		undo_save(delta, FAMILY_DATA, &key);
	}
	if (delta->undo.recording.since == 0 &&
	    !points_need(delta->store, inode->ino)) {
		return;
	}
	/* A large file may have been small enough at an earlier revision. */
	end = MIN(end, HISTORY_FILE_BYTES_MAX);
	for (from -= from % BLOCK_SIZE; from < end; from += BLOCK_SIZE) {
		key_block(&key, inode->ino, (uint32_t)(from / BLOCK_SIZE));
		undo_save(delta, FAMILY_DATA, &key);
	}
}

bool undo_keeps_orphan(struct store *store, uint64_t ino)
{
	return atomic_load(&store->history.lacks_space) &&
	       points_need(store, ino);
}
