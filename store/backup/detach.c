/* Removes all but the tree from a database; see detach.h. */
#include "store/backup/detach.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "store/backup/meta_i.h"
#include "store/fsck/fsck.h"

enum { CACHE_BYTES = 4 * 1024 * 1024 };

/*
 * Returns whether the named points may need the record. They outlast a
 * recovery. Other revisions cannot, because the revision counter skips ahead;
 * the next pruning deletes their records.
 */
static bool serves_points(enum family family, const struct key *key)
{
	struct key points;

	key_points(&points);
	return family == FAMILY_HISTORY
		       ? key->len > 1
		       : family == FAMILY_META &&
				 key_compare(key, &points) == 0;
}

static int delete_family(struct store *store, enum family family,
			 struct db_batch *batch)
{
	struct walk walk;
	int rv;

	walk_begin(&walk, store, &store->newest, family, NULL);
	while ((rv = walk_next(&walk)) > 0) {
		if (!serves_points(family, &walk.key)) {
			batch_delete_record(batch, family, &walk.key);
		}
	}
	walk_end(&walk);
	return rv;
}

static void put_meta(struct db_batch *batch, const struct backup_header *header,
		     const void *members, size_t len)
{
	uint8_t *record = check_malloc(sizeof(uint64_t) + len);
	struct bytes_writer w =
		bytes_writer_init(record, sizeof(uint64_t) + len);
	struct key key;

	backup_meta_put(batch, header);
	bytes_put_u64(&w, header->state.index);
	bytes_put(&w, members, len);
	key_members(&key);
	batch_put_record(batch, FAMILY_META, &key, record,
			 sizeof(uint64_t) + len);
	free(record);
}

/*
 * Returns the time in microseconds, plus the lowest multiple of RESTORE_GAP
 * that puts it at least RESTORE_GAP above `counter`.
 *
 * The low bits always come from the clock, because a counter of a cluster that
 * was itself restored may be ahead of it.
 */
static uint64_t skip_ahead(uint64_t counter)
{
	const uint64_t now_us = (uint64_t)MAX(clock_realtime_ns(), 0) / 1000 %
				COUNTER_START_LIMIT;
	const uint64_t lowest = counter + RESTORE_GAP;

	return MAX(now_us, lowest + (now_us - lowest) % RESTORE_GAP);
}

static void advance_counters(struct record_state *state)
{
	state->index = skip_ahead(state->index);
	state->term++;
	if (state->revision != 0) {
		state->revision = skip_ahead(state->revision);
		state->fence = skip_ahead(state->fence);
	}
}

/* Keeps what a backup would keep. store_open() has deleted the orphans. */
static int rewrite(struct store *store, const void *members, size_t len,
		   struct store_detached *out)
{
	struct db *db = store->newest.database->db;
	struct db_batch *batch = db_batch_new();
	struct backup_header header = {0};
	struct err err;
	int rv = backup_meta_get(store, &store->newest, &header);

	if (rv == 0 && header.state.index == 0) {
		/*
		 * store_open() has just created an empty database. Going on
		 * with it would lose the data.
		 */
		err_set(&err, ERR_EXIT_CORRUPT, "%s: empty",
			store->newest.database->dir);
		rv = store_note_error(store, -EBADMSG, &err);
	}
	for (int i = 0; rv == 0 && i < FAMILY_COUNT; i++) {
		if (!backup_has_family((enum family)i)) {
			rv = delete_family(store, (enum family)i, batch);
		}
	}
	if (rv == 0) {
		advance_counters(&header.state);
		put_meta(batch, &header, members, len);
		rv = store_note_error(store, db_write(db, batch, &err), &err);
	}
	if (rv == 0) {
		rv = store_note_error(store, db_flush(db, &err), &err);
	}
	db_batch_free(batch);
	*out = (struct store_detached){header.state.index, header.state.term,
				       header.cluster_version};
	return rv;
}

int store_detach(const char *dir, const void *members, size_t len,
		 struct store_detached *out, struct err *err)
{
	const struct store_config config = {.dir = dir,
					    .cache_bytes = CACHE_BYTES};
	struct store *store;
	int rv = store_open(&store, &config, err);

	if (rv != 0) {
		return rv;
	}
	rv = rewrite(store, members, len, out);
	if (rv == 0) {
		rv = fsck_verify(store);
	}
	if (rv != 0) {
		store_fault(store, err);
	}
	store_close(store);
	return rv;
}
