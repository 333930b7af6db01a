/*
 * Client sessions, which make each command apply exactly once and hold reserved
 * ranges of inode numbers. A command is classified by its sequence number:
 *
 *   seq > last_seq       new
 *   seq < floor          -EALREADY: applied, and the client has the result
 *   a result is stored   a retry: the stored result is returned
 *   otherwise            new: later commands of the session overtook it
 *
 * Sessions are few, so the apply thread keeps all of them in memory and writes
 * the changed ones with each entry. An ended session leaves a tombstone for a
 * while. Without it, a delayed duplicate of SESSION_OPEN would revive the
 * session without its results.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/bytes.h"
#include "store/fsm/rules.h"

enum {
	/* A tombstone lasts this many entries; no duplicate is that late. */
	TOMBSTONE_ENTRIES = 1 << 20,
	TOMBSTONE_SCAN_MAX = 16,
};

/* ---- Opening the store ---------------------------------------------- */

static struct session *session_add(struct store *store, uint64_t id)
{
	struct session *session = check_calloc(1, sizeof(*session));

	session->id = id;
	HASH_ADD(hh, store->sessions, id, sizeof(session->id), session);
	return session;
}

int session_load(struct store *store)
{
	struct record_session record;
	struct walk walk;
	struct key key;
	uint64_t id;
	int rv;

	key_kind(&key, KEY_SESSION);
	walk_begin(&walk, store, &store->newest, FAMILY_SESSION, &key);
	while ((rv = session_next(&walk, &id, &record)) > 0) {
		session_add(store, id)->record = record;
	}
	walk_end(&walk);
	return rv;
}

void session_unload(struct store *store)
{
	struct session *session = store->sessions;
	struct session *next;

	HASH_CLEAR(hh, store->sessions);
	for (; session != NULL; session = next) {
		next = session->hh.next;
		free(session);
	}
}

/* ---- Deduplication -------------------------------------------------- */

struct session *session_find(struct delta *delta, uint64_t id)
{
	struct session *session = NULL;

	HASH_FIND(hh, delta->store->sessions, &id, sizeof(id), session);
	return session;
}

/* Deletes the records with the keys {kind, id, part} for all part < end. */
static int delete_parts(struct delta *delta, enum key_kind kind, uint64_t id,
			uint64_t end)
{
	struct key key;
	uint64_t *parts;
	size_t n;
	int rv;

	key_of(&key, kind, id);
	rv = delta_list(delta, &key, &parts, &n);
	if (rv != 0) {
		return rv;
	}
	for (size_t i = 0; i < n && parts[i] < end; i++) {
		key_pair(&key, kind, id, parts[i]);
		delta_delete(delta, FAMILY_SESSION, &key);
	}
	free(parts);
	return 0;
}

/* Deletes the result records that lie entirely below the floor. */
static int drop_results(struct delta *delta, const struct session *session,
			uint64_t old_floor)
{
	uint64_t from = old_floor / RESULTS_PER_RECORD;
	uint64_t last = session->record.last_seq / RESULTS_PER_RECORD;
	uint64_t end = session->record.floor / RESULTS_PER_RECORD;
	struct key key;

	end = MIN(end, last + 1);
	if (from >= end) {
		return 0;
	}
	if (end - from > COMMAND_BATCH_MAX) {
		return delete_parts(delta, KEY_RESULTS, session->id, end);
	}
	for (; from < end; from++) {
		key_pair(&key, KEY_RESULTS, session->id, from);
		delta_delete(delta, FAMILY_SESSION, &key);
	}
	return 0;
}

static int raise_floor(struct delta *delta, struct session *session,
		       uint64_t floor)
{
	uint64_t old_floor = session->record.floor;

	if (floor <= old_floor) {
		return 0;
	}
	session->record.floor = floor;
	session->dirty = true;
	return drop_results(delta, session, old_floor);
}

static int get_results(struct delta *delta, const struct session *session,
		       uint64_t seq, struct record_results *results)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	key_results(&key, session->id, seq);
	rv = delta_get(delta, FAMILY_SESSION, &key, &value, &len);
	if (rv == -ENOENT) {
		results->n = 0;
		return 0;
	}
	if (rv == 0 && record_results_decode(results, seq, value, len) != 0) {
		return store_note_corruption(delta->store, FAMILY_SESSION,
					     &key);
	}
	return rv;
}

/* Fills *out from the stored result of a retried command. */
static int replay_result(struct delta *delta,
			 const struct record_result *result,
			 struct command_result *out)
{
	struct record_inode inode;
	int rv;

	out->duplicate = true;
	out->code = result->code;
	out->value = result->value;
	if (result->ino == 0) {
		return 0;
	}
	rv = delta_get_inode(delta, result->ino, &inode);
	if (rv == 0) {
		out->inode = inode.attr;
	} else if (rv == -ENOENT) {
		out->inode.ino = result->ino; /* Removed meanwhile. */
		rv = 0;
	}
	return rv;
}

int session_admit(struct delta *delta, struct session *session,
		  const struct command *cmd, struct command_result *out,
		  bool *apply)
{
	struct record_results results;
	int rv = raise_floor(delta, session, cmd->floor);

	*apply = false;
	if (rv != 0) {
		return rv;
	}
	if (cmd->seq > session->record.last_seq) {
		*apply = true;
		return 0;
	}
	if (cmd->seq < session->record.floor) {
		out->duplicate = true;
		out->code = -EALREADY;
		return 0;
	}
	rv = get_results(delta, session, cmd->seq, &results);
	if (rv != 0) {
		return rv;
	}
	for (uint32_t i = 0; i < results.n; i++) {
		if (results.results[i].seq == cmd->seq) {
			return replay_result(delta, &results.results[i], out);
		}
	}
	*apply = true;
	return 0;
}

/* Inserts a result in order and drops those below the floor. */
static void insert_result(struct record_results *results,
			  const struct record_result *result, uint64_t floor)
{
	struct record_results old = *results;
	bool done = false;

	results->n = 0;
	for (uint32_t i = 0; i < old.n; i++) {
		if (!done && old.results[i].seq > result->seq) {
			results->results[results->n++] = *result;
			done = true;
		}
		if (old.results[i].seq >= floor) {
			results->results[results->n++] = old.results[i];
		}
	}
	if (!done) {
		results->results[results->n++] = *result;
	}
}

int session_store_result(struct delta *delta, struct session *session,
			 const struct command *cmd,
			 const struct command_result *out)
{
	const struct record_result result = {
		.seq = cmd->seq,
		.code = out->code,
		.ino = out->inode.ino,
		.value = out->value,
	};
	uint8_t record[RECORD_RESULTS_MAX];
	struct record_results results;
	const uint8_t *old;
	uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	session->dirty = true;
	session->record.last_seq = MAX(session->record.last_seq, cmd->seq);
	key_results(&key, session->id, cmd->seq);
	rv = delta_get(delta, FAMILY_SESSION, &key, &old, &len);
	if (rv == 0 && record_results_appendable(
			       old, len, session->record.floor, cmd->seq)) {
		/* Fast path: append to the encoded record. */
		rv = delta_edit(delta, FAMILY_SESSION, &key,
				len + RECORD_RESULT_LEN, &value);
		if (rv == 0) {
			record_result_encode(&result, value + len);
		}
		return rv;
	}
	if (rv == 0 || rv == -ENOENT) {
		rv = get_results(delta, session, cmd->seq, &results);
	}
	if (rv != 0) {
		return rv;
	}
	insert_result(&results, &result, session->record.floor);
	len = record_results_encode(&results, record);
	delta_put(delta, FAMILY_SESSION, &key, record, len);
	return 0;
}

void session_put_dirty(struct delta *delta)
{
	uint8_t record[RECORD_SESSION_LEN];
	struct key key;

	for (struct session *session = delta->store->sessions; session != NULL;
	     session = session->hh.next) {
		if (session->dirty) {
			session->dirty = false;
			record_session_encode(&session->record, record);
			key_of(&key, KEY_SESSION, session->id);
			delta_put(delta, FAMILY_SESSION, &key, record,
				  sizeof(record));
		}
	}
}

/* ---- Opening and ending --------------------------------------------- */

/* Deletes the bitmap of a reserved range that can no longer be used. */
static int drop_range(struct delta *delta, const struct record_range *range)
{
	if (range->count == 0) {
		return 0;
	}
	return delete_parts(delta, KEY_INO_BITMAP, range->first, UINT64_MAX);
}

/* Ends a session and frees it. */
static int session_end(struct delta *delta, struct session *session)
{
	uint8_t ended[8];
	struct bytes_writer w = bytes_writer_init(ended, sizeof(ended));
	struct key key;
	int rv = delete_parts(delta, KEY_RESULTS, session->id, UINT64_MAX);

	for (int i = 0; rv == 0 && i < RANGE_COUNT; i++) {
		rv = drop_range(delta, &session->record.ranges[i]);
	}
	if (rv == 0) {
		rv = lock_release_session(delta, session->id);
	}
	key_of(&key, KEY_SESSION, session->id);
	delta_delete(delta, FAMILY_SESSION, &key);
	key_of(&key, KEY_ENDED, session->id);
	bytes_put_u64(&w, delta->index);
	delta_put(delta, FAMILY_SESSION, &key, ended, sizeof(ended));
	HASH_DEL(delta->store->sessions, session);
	free(session);
	return rv;
}

static int expire_others_of_node(struct delta *delta, uint64_t node_id)
{
	struct session *session;
	struct session *next;
	int rv = 0;

	for (session = delta->store->sessions; rv == 0 && session != NULL;
	     session = next) {
		next = session->hh.next;
		if (session->record.node_id == node_id) {
			rv = session_end(delta, session);
		}
	}
	return rv;
}

/* Returns 0 if the session has a tombstone, -ENOENT if not, or a fault. */
static int find_tombstone(struct delta *delta, uint64_t session)
{
	const uint8_t *value;
	struct key key;
	size_t len;

	key_of(&key, KEY_ENDED, session);
	return delta_get(delta, FAMILY_SESSION, &key, &value, &len);
}

/* Deletes the tombstone at `walk` if it is old enough. */
static int prune_tombstone(struct delta *delta, const struct walk *walk)
{
	struct bytes_reader r = bytes_reader_init(walk->value, walk->len);
	uint64_t index = bytes_get_u64(&r);

	if (r.failed || r.left > 0) {
		return store_note_corruption(delta->store, FAMILY_SESSION,
					     &walk->key);
	}
	if (delta->index - index > TOMBSTONE_ENTRIES) {
		delta_delete(delta, FAMILY_SESSION, &walk->key);
	}
	return 0;
}

/*
 * Deletes old tombstones. A node that keeps restarting leaves many, so each
 * call examines only a few: those that follow the new session's random ID.
 */
static int prune_tombstones(struct delta *delta, uint64_t session)
{
	struct store *store = delta->store;
	struct walk walk;
	struct key key;
	int rv = 0;

	key_kind(&key, KEY_ENDED);
	walk_begin(&walk, store, &store->newest, FAMILY_SESSION, &key);
	key_of(&key, KEY_ENDED, session);
	walk_seek(&walk, &key);
	for (int i = 0; rv == 0 && i < TOMBSTONE_SCAN_MAX; i++) {
		rv = walk_next(&walk);
		if (rv <= 0) {
			break;
		}
		rv = prune_tombstone(delta, &walk);
	}
	walk_end(&walk);
	return rv;
}

int session_open(struct delta *delta, const struct command *cmd,
		 struct command_result *out)
{
	struct session *session = session_find(delta, cmd->session);
	bool apply;
	int rv;

	if (session != NULL) {
		if (session->record.node_id != cmd->node_id) {
			return refuse(out, -EEXIST);
		}
		rv = session_admit(delta, session, cmd, out, &apply);
		if (rv == 0 && apply) {
			rv = session_store_result(delta, session, cmd, out);
		}
		out->code = 0; /* Opening an open session succeeds. */
		return rv;
	}
	if (cmd->node_id == 0) {
		return refuse(out, -EINVAL);
	}
	rv = find_tombstone(delta, cmd->session);
	if (rv == 0) {
		out->ended = cmd->session;
		return refuse(out, -ESTALE);
	}
	if (rv != -ENOENT) {
		return rv;
	}
	rv = expire_others_of_node(delta, cmd->node_id);
	if (rv != 0) {
		return rv;
	}
	if (HASH_COUNT(delta->store->sessions) >= STORE_SESSIONS_MAX) {
		return refuse(out, -EUSERS); /* Nothing was changed above. */
	}
	rv = prune_tombstones(delta, cmd->session);
	if (rv != 0) {
		return rv;
	}
	session = session_add(delta->store, cmd->session);
	session->record.node_id = cmd->node_id;
	session->record.opened = delta->index;
	session->record.floor = cmd->floor;
	rv = expiry_remove_abandoned(delta);
	return rv != 0 ? rv : session_store_result(delta, session, cmd, out);
}

int session_expire(struct delta *delta, const struct command *cmd,
		   struct command_result *out)
{
	struct session *target = session_find(delta, cmd->target);
	int rv;

	if (target == NULL) {
		return refuse(out, -ESTALE);
	}
	out->ended = cmd->target;
	rv = session_end(delta, target);
	return rv != 0 ? rv : expiry_remove_abandoned(delta);
}

/* ---- Inode numbers -------------------------------------------------- */

int session_reserve(struct delta *delta, struct session *session,
		    const struct command *cmd, struct command_result *out)
{
	struct record_range *ranges = session->record.ranges;
	int rv;

	if (cmd->count == 0) {
		return refuse(out, -EINVAL);
	}
	rv = drop_range(delta, &ranges[0]);
	if (rv != 0) {
		return rv;
	}
	memmove(&ranges[0], &ranges[1], (RANGE_COUNT - 1) * sizeof(ranges[0]));
	ranges[RANGE_COUNT - 1] = (struct record_range){
		.first = delta->state.next_ino,
		.count = cmd->count,
	};
	out->value = delta->state.next_ino;
	delta->state.next_ino += cmd->count;
	session->dirty = true;
	return 0;
}

int session_claim_ino(struct delta *delta, const struct session *session,
		      uint64_t ino, bool *may_use)
{
	const struct record_range *range = NULL;
	const uint8_t *old;
	struct key key;
	uint8_t *bitmap;
	uint64_t nth;
	size_t len;
	int rv;

	for (int i = 0; i < RANGE_COUNT; i++) {
		const struct record_range *r = &session->record.ranges[i];

		if (ino >= r->first && ino - r->first < r->count) {
			range = r;
		}
	}
	*may_use = false;
	if (range == NULL) {
		return 0;
	}
	nth = ino - range->first;
	key_ino_bitmap(&key, range->first, nth);
	nth %= INOS_PER_BITMAP;
	rv = delta_get(delta, FAMILY_SESSION, &key, &old, &len);
	if (rv == 0 && len != RECORD_INO_BITMAP_LEN) {
		return store_note_corruption(delta->store, FAMILY_SESSION,
					     &key);
	}
	if (rv == 0 && (old[nth / 8] >> (nth % 8) & 1) != 0) {
		return 0;
	}
	if (rv == 0 || rv == -ENOENT) {
		rv = delta_edit(delta, FAMILY_SESSION, &key,
				RECORD_INO_BITMAP_LEN, &bitmap);
	}
	if (rv == 0) {
		bitmap[nth / 8] |= (uint8_t)(1U << (nth % 8));
		*may_use = true;
	}
	return rv;
}
