/* Writes undo records and events; see undo.h. */
#include "store/state/undo.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <xxhash.h>

#include "store/base/disk.h"
#include "store/format/version.h"
#include "store/state/past.h"

/* Clocks that differ by less than this agree. */
#define CLOCK_TOLERANCE_NS INT64_C(10000000000)

enum {
	/* After this much, the batch is written and the disk is measured. */
	BATCH_BYTES = 4 * 1024 * 1024,
	/* Smaller contents cost less than the event that replaces them. */
	VERSION_BYTES_MIN = 256,
	LEAP_READS = 256, /* See stored_bytes(). */
};

/* What the current command has replaced or removed of one file. */
struct undo_version {
	uint64_t ino;
	uint64_t bytes;
	UT_hash_handle hh;
};

uint64_t undo_free_bytes_min(const struct store *store)
{
	const uint64_t wanted = atomic_load(&store->history.wanted_free_bytes);

	return MAX(store->config.history.free_bytes_min, wanted);
}

uint64_t undo_check_space(struct store *store, const struct database *database)
{
	const uint64_t size = atomic_load(&store->history.bytes);
	const uint64_t least = undo_free_bytes_min(store);
	uint64_t usable;
	uint64_t bytes;

	if (disk_free_bytes(database->dir, &bytes) != 0) {
		bytes = UINT64_MAX;
	}
	usable = bytes - MIN(bytes, MIN(size, UNDO_COMPACTION_BYTES));
	atomic_store(&store->history.spare_bytes, usable - MIN(usable, least));
	atomic_store(&store->history.lacks_space, usable < least);
	return bytes;
}

int undo_load(struct store *store)
{
	struct store_history *history = &store->history;
	int rv = past_get_recording(store, &store->newest, &history->recording);

	(void)undo_check_space(store, store->newest.database);
	if (rv == 0) {
		rv = past_get_ages(store, &store->newest, &history->ages);
	}
	atomic_store(&history->seen_ns, history->ages.seen_ns);
	if (rv != 0) {
		return rv;
	}
	return past_get_points(store, &store->newest, &history->points);
}

static bool keeps_removed_files(const struct delta *delta)
{
	return delta->cluster_version >= CLUSTER_VERSION_REMOVED_FILES;
}

static bool allows_gaps(const struct delta *delta)
{
	return delta->cluster_version >= CLUSTER_VERSION_HISTORY_GAPS;
}

static bool is_recording(const struct delta *delta)
{
	return delta->undo.recording.since != 0;
}

/* ---- Writing -------------------------------------------------------- */

/* Counts saved bytes, and may write the records so far. */
static void count_saved(struct delta *delta, uint64_t bytes)
{
	struct store *store = delta->store;
	uint64_t *saved = &delta->undo.recording.saved_bytes;
	const uint64_t before = *saved;

	*saved += bytes;
	if (*saved / BATCH_BYTES != before / BATCH_BYTES &&
	    delta->undo.fault == 0) {
		delta->undo.fault = delta_write_batch(delta);
		(void)undo_check_space(store, store->newest.database);
	}
}

/* Adds a record to the batch, and returns its size for count_saved(). */
static uint64_t put_uncounted(struct delta *delta, const struct key *key,
			      const void *value, size_t len)
{
	batch_put_record(delta->batch, FAMILY_HISTORY, key, value, len);
	return key->len + len;
}

static void put(struct delta *delta, const struct key *key, const void *value,
		size_t len)
{
	count_saved(delta, put_uncounted(delta, key, value, len));
}

/* Like put_uncounted(), for a HISTORY_VERSION or a HISTORY_REMOVED. */
static uint64_t add_contents(struct delta *delta, const struct key *key,
			     struct history_contents contents)
{
	uint8_t record[HISTORY_CONTENTS_MAX];

	return put_uncounted(delta, key, record,
			     history_contents_encode(&contents, record));
}

/* ---- Versions ------------------------------------------------------- */

static void note_version(struct delta *delta, uint64_t ino, uint64_t bytes)
{
	struct delta_undo *undo = &delta->undo;
	struct undo_version *version;

	if (undo->tag == 0 || undo->is_orphan || !is_recording(delta) ||
	    !keeps_removed_files(delta)) {
		return;
	}
	HASH_FIND(hh, undo->versions, &ino, sizeof(ino), version);
	if (version == NULL) {
		version = check_calloc(1, sizeof(*version));
		version->ino = ino;
		HASH_ADD(hh, undo->versions, ino, sizeof(ino), version);
	}
	version->bytes += bytes;
}

void undo_remove(struct delta *delta, uint64_t ino)
{
	note_version(delta, ino, 0);
}

/* Writes the inode's HISTORY_VERSION, if the command has noted one. */
static void put_version(struct delta *delta, uint64_t ino,
			const struct event *event)
{
	struct undo_version *version;
	struct history_contents contents = {0};
	struct key key;

	HASH_FIND(hh, delta->undo.versions, &ino, sizeof(ino), version);
	if (version == NULL) {
		return;
	}
	contents.path = XXH3_64bits(event->path, event->path_len);
	contents.bytes = version->bytes;
	HASH_DEL(delta->undo.versions, version);
	free(version);
	key_history_pair(&key, HISTORY_VERSION, event->revision, ino);
	count_saved(delta, add_contents(delta, &key, contents));
}

void undo_free_versions(struct delta *delta)
{
	struct undo_version *version = delta->undo.versions;
	struct undo_version *next;

	HASH_CLEAR(hh, delta->undo.versions);
	for (; version != NULL; version = next) {
		next = version->hh.next;
		free(version);
	}
}

/* ---- Commands ------------------------------------------------------- */

/*
 * A node whose own option turns the history off may later apply a stored
 * setting that turns it on. Until it has the latest settings, it goes on
 * recording, or starts to if the tree is new. Pruning can delete those records
 * later.
 */
static bool wants_history(const struct delta *delta)
{
	const struct store *store = delta->store;
	const struct settings *stored = &delta->state.settings;

	if (settings_get(stored, SETTING_HISTORY_RETENTION,
			 store->config.history.retention_ms) != 0) {
		return true;
	}
	return !settings_has(stored, SETTING_HISTORY_RETENTION) &&
	       atomic_load(&store->awaits_settings) &&
	       (is_recording(delta) ||
		delta->state.revision == STORE_FIRST_REVISION);
}

/*
 * Starts or stops recording. Recording starts only within a log entry, which
 * supplies the time.
 */
static void update_recording(struct delta *delta)
{
	const struct store *store = delta->store;
	struct history_recording *recording = &delta->undo.recording;

	if (delta->cluster_version < CLUSTER_VERSION_HISTORY ||
	    !wants_history(delta) ||
	    (!keeps_removed_files(delta) &&
	     atomic_load(&store->history.lacks_space))) {
		recording->since = 0;
	} else if (recording->since == 0 && delta->time_ns != 0) {
		recording->since = delta->state.revision;
		recording->since_ns = delta->time_ns;
	}
}

/* Every node keeps the named points, even with its history off. */
static bool is_saving(const struct delta *delta)
{
	return is_recording(delta) || delta->store->history.points.n > 0;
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
	delta->undo.tag = 0;
	if (is_saving(delta) && orphan->revision > forgotten) {
		delta->undo.tag = orphan->revision;
	}
	delta->undo.is_orphan = true;
}

/*
 * Returns history_event.seen_ns for the current command. Writes a HISTORY_STEP
 * if time_ns or history_event_latest() goes backwards, so that the events
 * between two steps are sorted by time.
 */
static int64_t note_time(struct delta *delta)
{
	const struct store_history *history = &delta->store->history;
	const int64_t time_ns = delta->time_ns;
	struct history_times *last = &delta->undo.last;
	const int64_t now_ns = atomic_load(&history->now_ns);
	int64_t seen_ns = atomic_load(&history->seen_ns);
	int64_t latest_ns = time_ns;
	struct key key;

	/*
	 * The leader's clock went back, so use this node's time even if the
	 * node lags.
	 */
	if (last->time_ns - CLOCK_TOLERANCE_NS > time_ns) {
		seen_ns = MAX(seen_ns, now_ns);
	}
	if (seen_ns - CLOCK_TOLERANCE_NS > time_ns) {
		latest_ns = seen_ns + CLOCK_TOLERANCE_NS;
	}
	/*
	 * Keep the previous time if it is only a little later. Otherwise clocks
	 * at the edge of the tolerance would cause many steps.
	 */
	if (last->latest_ns > latest_ns &&
	    last->latest_ns - 3 * CLOCK_TOLERANCE_NS < latest_ns) {
		latest_ns = last->latest_ns;
	}
	if (time_ns < last->time_ns || latest_ns < last->latest_ns ||
	    last->time_ns == 0) {
		key_history_of(&key, HISTORY_STEP, delta->undo.tag);
		put(delta, &key, "", 0);
	}
	*last = (struct history_times){time_ns, latest_ns};
	return latest_ns > time_ns ? latest_ns : 0;
}

static void put_events(struct delta *delta)
{
	const struct delta_event *item = delta->events;
	uint8_t record[HISTORY_EVENT_MAX];
	struct history_event event = {
		.first = delta->undo.tag,
		.last = delta->state.revision,
		.time_ns = delta->time_ns,
		.seen_ns = keeps_removed_files(delta) ? note_time(delta) : 0,
	};
	struct key key;

	memcpy(event.claim, delta->claim, strlen(delta->claim));
	for (uint64_t r = event.last; r >= event.first; r--) {
		item = item->prev;
		event.event = item->event;
		event.node_id = item->node_id;
		event.uid = item->uid;
		key_history_of(&key, HISTORY_EVENT, r);
		put(delta, &key, record, history_event_encode(&event, record));
		put_version(delta, item->event.ino, &item->event);
		put_version(delta, item->event.replaced, &item->event);
	}
}

void undo_end_command(struct delta *delta)
{
	if (is_recording(delta) && !delta->undo.is_orphan &&
	    delta->undo.tag <= delta->state.revision) {
		put_events(delta);
	}
	undo_free_versions(delta);
	delta->undo.tag = 0;
	/* The command may have changed the cluster version or a setting. */
	update_recording(delta);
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
	history->last = delta->undo.last;
}

/* ---- Records -------------------------------------------------------- */

/* Returns 0 if the record must be written, 1 if it exists, or a fault. */
static int claim_record(struct delta *delta, const struct key *undo)
{
	struct store *store = delta->store;
	struct load l;

	if (!delta_mark(delta, FAMILY_HISTORY, undo)) {
		return 1;
	}
	if (!delta->undo.is_orphan) {
		return 0;
	}
	/*
	 * An orphan keeps its tag, so an earlier entry may have written the
	 * record.
	 */
	l.key = *undo;
	if (!load_begin(&l, store, &store->newest, FAMILY_HISTORY)) {
		return l.fault;
	}
	return load_end(&l, 1);
}

static void put_block(struct delta *delta, const struct key *of,
		      const struct key *undo, const struct db_value *old)
{
	uint8_t header[UNDO_HEADER_LEN];
	struct key key;
	uint64_t bytes;

	key_saved_block(&key, of, delta->undo.tag);
	undo_header_encode(header, UNDO_BLOCK, old->len);
	bytes = put_uncounted(delta, &key, old->bytes, old->len);
	bytes += put_uncounted(delta, undo, header, sizeof(header));
	count_saved(delta, bytes);
	note_version(delta, bytes_get_be64(of->bytes), bytes);
}

static void put_value(struct delta *delta, const struct key *undo,
		      const struct db_value *old)
{
	const uint64_t ino = key_history_number(undo, 0);
	uint8_t *record = check_malloc(1 + old->len);
	struct record_inode inode;

	record[0] = UNDO_VALUE;
	memcpy(record + 1, old->bytes, old->len);
	put(delta, undo, record, 1 + old->len);
	free(record);
	if (old->len <= VERSION_BYTES_MIN) {
		return;
	}
	/* Without gaps, pruning can free only the contents of a small file. */
	if (allows_gaps(delta)) {
		note_version(delta, ino, old->len);
	} else if (undo->bytes[0] == FAMILY_INODE &&
		   record_inode_decode(&inode, ino, old->bytes, old->len) ==
			   0 &&
		   S_ISREG(inode.attr.mode) &&
		   inode.attr.size >= VERSION_BYTES_MIN) {
		note_version(delta, ino, inode.attr.size);
	}
}

/*
 * Saves the record `key` in an undo record for `of`. The two keys differ only
 * for a block; see key_undo_block().
 */
static void save(struct delta *delta, enum family family, const struct key *key,
		 const struct key *of)
{
	struct db_value old;
	struct key undo;
	int rv;

	if (delta->undo.tag == 0 || delta->undo.fault != 0) {
		return;
	}
	key_undo(&undo, family, of, delta->undo.tag);
	rv = claim_record(delta, &undo);
	if (rv == 0) {
		rv = delta_peek(delta, family, key, &old);
	}
	if (rv == 0) {
		if (family == FAMILY_DATA && keeps_removed_files(delta)) {
			put_block(delta, of, &undo, &old);
		} else {
			put_value(delta, &undo, &old);
		}
		db_value_free(&old);
	} else if (rv == -ENOENT && family != FAMILY_INODE) {
		/*
		 * Record the absence, except that of an inode: no earlier
		 * directory entry leads to a new inode.
		 */
		put(delta, &undo, "", 0);
		if (family == FAMILY_DATA && allows_gaps(delta)) {
			note_version(delta, bytes_get_be64(of->bytes),
				     undo.len);
		}
	} else if (rv < 0 && rv != -ENOENT) {
		delta->undo.fault = rv;
	}
}

void undo_save(struct delta *delta, enum family family, const struct key *key)
{
	save(delta, family, key, key);
}

/* ---- Contents ------------------------------------------------------- */

/*
 * Returns whether a named point may have the file with a size above INLINE_MAX
 * and at most `most`.
 */
static bool points_need(struct store *store, uint64_t ino, uint64_t most)
{
	const struct history_points *points = &store->history.points;
	struct store_view view = store->newest;
	struct inode inode;

	for (uint32_t i = 0; i < points->n; i++) {
		int rv;

		view.revision = points->at[i].revision;
		if (view.revision > store->state.revision) {
			return true; /* The point is not in the database yet. */
		}
		rv = store_getattr(store, &view, ino, &inode);
		if (rv == -ENOENT) {
			continue;
		}
		if (rv != 0 ||
		    (inode.size > INLINE_MAX && inode.size <= most)) {
			return true;
		}
	}
	return false;
}

/*
 * Returns how much of a file a past tree can show. No tree shows what was
 * appended to an orphan after its removal. If the size at the removal is
 * unknown, the whole file counts.
 */
static uint64_t visible_bytes(struct delta *delta, const struct inode *inode)
{
	struct store *store = delta->store;
	struct store_view view = store->newest;
	struct history_event removal;
	struct inode before;
	struct load l;
	int rv;

	key_history_of(&l.key, HISTORY_EVENT, delta->undo.tag);
	if (!delta->undo.is_orphan || inode->size <= INLINE_MAX ||
	    !load_begin(&l, store, &view, FAMILY_HISTORY)) {
		return inode->size;
	}
	rv = history_event_decode(&removal, delta->undo.tag, l.bytes, l.len);
	(void)load_end(&l, 0);
	if (rv != 0) {
		return inode->size;
	}
	view.revision = removal.first - 1;
	if (store_getattr(store, &view, inode->ino, &before) != 0) {
		return inode->size;
	}
	return MIN(inode->size, before.size);
}

/*
 * Returns whether the disk has room to copy `bytes` to the history. The amount
 * that one write can replace always counts as fitting.
 */
static bool has_room(struct delta *delta, uint64_t bytes)
{
	return !keeps_removed_files(delta) || bytes <= COMMAND_DATA_MAX ||
	       bytes <= atomic_load(&delta->store->history.spare_bytes);
}

/* Returns how much one command may copy of a large file. */
static uint64_t copy_limit(const struct delta *delta, bool fits)
{
	if (!keeps_removed_files(delta)) {
		return 0;
	}
	return fits ? HISTORY_COPY_BYTES_MAX : HISTORY_FILE_BYTES_MAX;
}

/* Passes the loss to pruning, which stores and reports it. */
static void note_skipped(struct delta *delta, enum history_loss loss)
{
	struct store_history *history = &delta->store->history;

	if (keeps_removed_files(delta) && is_recording(delta)) {
		atomic_store(&history->skipped_loss, loss);
		atomic_store(&history->skipped_revision, delta->undo.tag);
	}
}

void undo_save_blocks(struct delta *delta, const struct inode *inode,
		      uint64_t from, uint64_t end)
{
	const uint64_t tag = delta->undo.tag;
	const uint64_t size = tag != 0 ? visible_bytes(delta, inode) : 0;
	uint64_t readable_max = UINT64_MAX; /* Of the file's earlier sizes. */
	struct key key;
	struct key of;
	bool is_too_large;
	bool fits;

	end = MIN(end, size);
	if (size <= INLINE_MAX || from >= end) {
		return;
	}
	fits = has_room(delta, MIN(end - from, HISTORY_COPY_BYTES_MAX));
	is_too_large = size > HISTORY_FILE_BYTES_MAX &&
		       end - from > copy_limit(delta, fits);
	if (is_too_large) {
		key_block(&key, inode->ino, HISTORY_BLOCKS);
		undo_save(delta, FAMILY_DATA, &key); /* The size mark. */
		/* Trees in which the file was smaller still need a copy. */
		readable_max = HISTORY_FILE_BYTES_MAX;
	}
	if (!fits && is_recording(delta)) {
		key_history_pair(&key, HISTORY_DROPPED, inode->ino, tag);
		put(delta, &key, "", 0);
		note_skipped(delta, HISTORY_LOSS_DISK);
	} else if (is_too_large) {
		note_skipped(delta, HISTORY_LOSS_TRUNCATION);
	}
	if ((!fits || !is_recording(delta)) &&
	    !points_need(delta->store, inode->ino, readable_max)) {
		return;
	}
	end = MIN(end, readable_max);
	for (from -= from % BLOCK_SIZE; from < end; from += BLOCK_SIZE) {
		const uint32_t block = (uint32_t)(from / BLOCK_SIZE);

		key_block(&key, inode->ino, block);
		key_undo_block(&of, inode->ino, block);
		save(delta, FAMILY_DATA, &key, &of);
	}
}

/*
 * Estimates how many of a file's first `size` bytes are not in holes. The
 * result may be a little high: the walk skips ahead in long runs of blocks,
 * because the apply thread must not read them all. It also stops at `size`,
 * because an old RocksDB would read the blocks that a truncation has deleted.
 */
static uint64_t stored_bytes(struct delta *delta, uint64_t ino, uint64_t size)
{
	uint64_t bytes = 0;
	uint64_t next = 0; /* A block's number. */
	uint64_t run = 0;
	struct walk walk;
	struct key key;
	int rv;

	key_inode(&key, ino);
	walk_begin(&walk, delta->store, &delta->store->newest, FAMILY_DATA,
		   &key);
	for (unsigned n = 0; (rv = walk_next(&walk)) > 0; n++) {
		const uint64_t block = bytes_get_be32(walk.key.bytes + 8);
		uint64_t leap;

		if (block != next) {
			run = 0; /* A hole has ended the run. */
		}
		leap = run / 2 + n / LEAP_READS;
		bytes += walk.len + leap * BLOCK_SIZE;
		run += leap + 1;
		next = block + leap + 1;
		if (next * BLOCK_SIZE >= size) {
			break;
		}
		key_block(&key, ino, (uint32_t)next);
		walk_seek(&walk, &key);
	}
	walk_end(&walk);
	return rv < 0 ? size : MIN(bytes, size);
}

/* Adds `bytes` to the HISTORY_VERSION that the file's removal has written. */
static void enlarge_version(struct delta *delta, uint64_t ino, uint64_t bytes)
{
	struct history_contents contents = {0};
	struct load l;

	key_history_pair(&l.key, HISTORY_VERSION, delta->undo.tag, ino);
	if (load_begin(&l, delta->store, &delta->store->newest,
		       FAMILY_HISTORY)) {
		(void)history_contents_decode(&contents, l.bytes, l.len);
		(void)load_end(&l, 0);
		contents.bytes += bytes;
		(void)add_contents(delta, &l.key, contents);
	} else if (l.fault == 0) {
		/*
		 * Pruning has passed the removal while the file was still open,
		 * so ask for another scan.
		 */
		key_history(&l.key, HISTORY_UNSCANNED);
		(void)put_uncounted(delta, &l.key, "", 0);
	} else {
		delta->undo.fault = l.fault;
	}
}

bool undo_adopt_blocks(struct delta *delta, const struct inode *orphan)
{
	struct history_contents contents = {.tag = delta->undo.tag};
	struct key key;

	if (!keeps_removed_files(delta) || contents.tag == 0) {
		return false;
	}
	contents.bytes = visible_bytes(delta, orphan);
	if (contents.bytes <= INLINE_MAX ||
	    (!is_recording(delta) &&
	     !points_need(delta->store, orphan->ino, UINT64_MAX))) {
		return false;
	}
	delta_drop_blocks(delta, orphan->ino,
			  (uint32_t)howmany(contents.bytes, BLOCK_SIZE),
			  (uint32_t)howmany(orphan->size, BLOCK_SIZE));
	if (allows_gaps(delta) && contents.bytes > BLOCK_SIZE) {
		contents.holes =
			contents.bytes -
			stored_bytes(delta, orphan->ino, contents.bytes);
		contents.bytes -= contents.holes;
	}
	enlarge_version(delta, orphan->ino, contents.bytes);
	key_history_of(&key, HISTORY_REMOVED, orphan->ino);
	/*
	 * Bypass count_saved(), which may write the batch early. These records
	 * must not be written before the orphan is deleted.
	 */
	delta->undo.recording.saved_bytes +=
		add_contents(delta, &key, contents) + contents.bytes;
	return true;
}

bool undo_keeps_orphan(struct store *store, uint64_t ino)
{
	return store_cluster_version(store) < CLUSTER_VERSION_REMOVED_FILES &&
	       atomic_load(&store->history.lacks_space) &&
	       points_need(store, ino, HISTORY_FILE_BYTES_MAX);
}
