/*
 * Sessions: who may send commands, each applied once, and the inode numbers
 * that a session may give to files itself.
 *
 *   seq > last_seq         new
 *   a result is stored     applied before; that is the answer
 *   seq >= floor           new: it was overtaken by others of its session
 *   else                   -EALREADY: applied, and the answer was heard
 *
 * Sessions are few, so the apply thread keeps them all in memory; the database
 * has the same after each entry. A session that ended leaves its number behind
 * for a while: its SESSION_OPEN, proposed twice and applied the second time
 * late, would otherwise bring it back to life without its results.
 *
 * Thread: apply.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/fsm/rules.h"

enum {
	/* Entries after which nothing of an ended session comes any more. */
	ENDED_KEPT = 1 << 20,
	ENDED_LOOKED_AT = 16,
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

/* ---- Each command once ---------------------------------------------- */

struct session *session_find(struct txn *txn, uint64_t id)
{
	struct session *session = NULL;

	HASH_FIND(hh, txn->store->sessions, &id, sizeof(id), session);
	return session;
}

/* Deletes the records of results that lie wholly below the floor. */
static int drop_results(struct txn *txn, const struct session *session,
			uint64_t old_floor)
{
	uint64_t from = old_floor / RESULTS_PER_RECORD;
	uint64_t last = session->record.last_seq / RESULTS_PER_RECORD;
	uint64_t end = session->record.floor / RESULTS_PER_RECORD;
	struct key key;
	uint64_t *ids;
	size_t n;
	size_t i;
	int rv;

	if (end > last + 1) {
		end = last + 1;
	}
	if (from >= end) {
		return 0;
	}
	if (end - from <= COMMAND_BATCH_MAX) {
		for (; from < end; from++) {
			key_results(&key, session->id,
				    from * RESULTS_PER_RECORD);
			txn_delete(txn, FAMILY_SESSION, &key);
		}
		return 0;
	}
	key_of(&key, KEY_RESULTS, session->id);
	rv = txn_list(txn, &key, &ids, &n);
	if (rv != 0) {
		return rv;
	}
	for (i = 0; i < n && ids[i] < end; i++) {
		key_results(&key, session->id, ids[i] * RESULTS_PER_RECORD);
		txn_delete(txn, FAMILY_SESSION, &key);
	}
	free(ids);
	return 0;
}

static int raise_floor(struct txn *txn, struct session *session, uint64_t floor)
{
	uint64_t old_floor = session->record.floor;

	if (floor <= old_floor) {
		return 0;
	}
	session->record.floor = floor;
	session->dirty = true;
	return drop_results(txn, session, old_floor);
}

static int get_results(struct txn *txn, const struct session *session,
		       uint64_t seq, struct record_results *results)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	key_results(&key, session->id, seq);
	rv = txn_get(txn, FAMILY_SESSION, &key, &value, &len);
	if (rv == -ENOENT) {
		results->n = 0;
		return 0;
	}
	if (rv == 0 && record_results_decode(results, seq, value, len) != 0) {
		return store_damaged(txn->store, FAMILY_SESSION, &key);
	}
	return rv;
}

/* What the command came to when it was applied. */
static int answer_again(struct txn *txn, const struct record_result *result,
			struct command_result *out)
{
	struct record_inode inode;
	int rv;

	out->duplicate = true;
	out->verdict = result->verdict;
	out->value = result->value;
	if (result->ino == 0) {
		return 0;
	}
	rv = txn_get_inode(txn, result->ino, &inode);
	if (rv == 0) {
		out->inode = inode.attr;
	} else if (rv == -ENOENT) {
		out->inode.ino = result->ino; /* Removed meanwhile. */
		rv = 0;
	}
	return rv;
}

int session_admit(struct txn *txn, struct session *session,
		  const struct command *cmd, struct command_result *out,
		  bool *apply)
{
	struct record_results results;
	uint32_t i;
	int rv = raise_floor(txn, session, cmd->floor);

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
		out->verdict = -EALREADY;
		return 0;
	}
	rv = get_results(txn, session, cmd->seq, &results);
	if (rv != 0) {
		return rv;
	}
	for (i = 0; i < results.n; i++) {
		if (results.results[i].seq == cmd->seq) {
			return answer_again(txn, &results.results[i], out);
		}
	}
	*apply = true;
	return 0;
}

/* Inserts it in order, leaving out what is below the floor. */
static void insert_result(struct record_results *results,
			  const struct record_result *result, uint64_t floor)
{
	struct record_results old = *results;
	bool done = false;
	uint32_t i;

	results->n = 0;
	for (i = 0; i < old.n; i++) {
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

int session_keep(struct txn *txn, struct session *session,
		 const struct command *cmd, const struct command_result *out)
{
	const struct record_result result = {
		.seq = cmd->seq,
		.verdict = out->verdict,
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
	if (cmd->seq > session->record.last_seq) {
		session->record.last_seq = cmd->seq;
	}
	key_results(&key, session->id, cmd->seq);
	rv = txn_get(txn, FAMILY_SESSION, &key, &old, &len);
	if (rv == 0 && record_results_appendable(
			       old, len, session->record.floor, cmd->seq)) {
		/* The usual case: one more of this entry. */
		rv = txn_edit(txn, FAMILY_SESSION, &key,
			      len + RECORD_RESULT_LEN, &value);
		if (rv == 0) {
			record_result_encode(&result, value + len);
		}
		return rv;
	}
	if (rv == 0 || rv == -ENOENT) {
		rv = get_results(txn, session, cmd->seq, &results);
	}
	if (rv != 0) {
		return rv;
	}
	insert_result(&results, &result, session->record.floor);
	len = record_results_encode(&results, record);
	txn_put(txn, FAMILY_SESSION, &key, record, len);
	return 0;
}

void session_put_dirty(struct txn *txn)
{
	uint8_t record[RECORD_SESSION_LEN];
	struct session *session;
	struct key key;

	for (session = txn->store->sessions; session != NULL;
	     session = session->hh.next) {
		if (session->dirty) {
			session->dirty = false;
			record_session_encode(&session->record, record);
			key_of(&key, KEY_SESSION, session->id);
			txn_put(txn, FAMILY_SESSION, &key, record,
				sizeof(record));
		}
	}
}

/* ---- Opening and ending --------------------------------------------- */

/* Forgets which numbers of a range were used: nobody may use it any more. */
static int drop_range(struct txn *txn, const struct record_range *range)
{
	struct key key;
	uint64_t *ids;
	size_t n;
	size_t i;
	int rv;

	if (range->count == 0) {
		return 0;
	}
	key_of(&key, KEY_NUMBERS, range->first);
	rv = txn_list(txn, &key, &ids, &n);
	if (rv != 0) {
		return rv;
	}
	for (i = 0; i < n; i++) {
		key_numbers(&key, range->first, ids[i] * NUMBERS_PER_RECORD);
		txn_delete(txn, FAMILY_SESSION, &key);
	}
	free(ids);
	return 0;
}

/* Ends a session and frees it. */
static int session_end(struct txn *txn, struct session *session)
{
	uint8_t ended[8];
	struct bytes_writer w = bytes_writer_init(ended, sizeof(ended));
	struct key key;
	uint64_t *ids;
	size_t n;
	size_t i;
	int rv;

	key_of(&key, KEY_RESULTS, session->id);
	rv = txn_list(txn, &key, &ids, &n);
	if (rv != 0) {
		return rv;
	}
	for (i = 0; i < n; i++) {
		key_results(&key, session->id, ids[i] * RESULTS_PER_RECORD);
		txn_delete(txn, FAMILY_SESSION, &key);
	}
	free(ids);
	for (i = 0; rv == 0 && i < RANGE_COUNT; i++) {
		rv = drop_range(txn, &session->record.ranges[i]);
	}
	if (rv == 0) {
		rv = lock_forget_session(txn, session->id);
	}
	key_of(&key, KEY_SESSION, session->id);
	txn_delete(txn, FAMILY_SESSION, &key);
	key_of(&key, KEY_ENDED, session->id);
	bytes_put_u64(&w, txn->index);
	txn_put(txn, FAMILY_SESSION, &key, ended, sizeof(ended));
	HASH_DEL(txn->store->sessions, session);
	free(session);
	return rv;
}

static int expire_others_of_node(struct txn *txn, uint64_t node_id)
{
	struct session *session;
	struct session *next;
	int rv = 0;

	for (session = txn->store->sessions; rv == 0 && session != NULL;
	     session = next) {
		next = session->hh.next;
		if (session->record.node_id == node_id) {
			rv = session_end(txn, session);
		}
	}
	return rv;
}

/* 0: it has ended; -ENOENT: not that it is known. */
static int find_ended(struct txn *txn, uint64_t session)
{
	const uint8_t *value;
	struct key key;
	size_t len;

	key_of(&key, KEY_ENDED, session);
	return txn_get(txn, FAMILY_SESSION, &key, &value, &len);
}

/* A record of when a session ended: is it worth remembering? */
static int look_at_ended(struct txn *txn, const struct walk *walk)
{
	struct bytes_reader r = bytes_reader_init(walk->value, walk->len);
	uint64_t index = bytes_get_u64(&r);

	if (r.failed || r.left > 0) {
		return store_damaged(txn->store, FAMILY_SESSION, &walk->key);
	}
	if (txn->index - index > ENDED_KEPT) {
		txn_delete(txn, FAMILY_SESSION, &walk->key);
	}
	return 0;
}

/*
 * Sessions that ended long ago need not be remembered. There may be many, of a
 * node that starts again and again; so a few are looked at each time: those
 * whose numbers follow that of the new session, which may be any.
 */
static int prune_ended(struct txn *txn, uint64_t session)
{
	struct store *store = txn->store;
	struct walk walk;
	struct key key;
	int rv = 0;
	int i;

	key_kind(&key, KEY_ENDED);
	walk_begin(&walk, store, &store->newest, FAMILY_SESSION, &key);
	key_of(&key, KEY_ENDED, session);
	walk_seek(&walk, &key);
	for (i = 0; rv == 0 && i < ENDED_LOOKED_AT; i++) {
		rv = walk_next(&walk);
		if (rv <= 0) {
			break;
		}
		rv = look_at_ended(txn, &walk);
	}
	walk_end(&walk);
	return rv;
}

int session_open(struct txn *txn, const struct command *cmd,
		 struct command_result *out)
{
	struct session *session = session_find(txn, cmd->session);
	bool apply;
	int rv;

	if (session != NULL) {
		if (session->record.node_id != cmd->node_id) {
			return refuse(out, -EEXIST);
		}
		rv = session_admit(txn, session, cmd, out, &apply);
		if (rv == 0 && apply) {
			rv = session_keep(txn, session, cmd, out);
		}
		out->verdict = 0; /* It is open, and that was asked for. */
		return rv;
	}
	if (cmd->node_id == 0) {
		return refuse(out, -EINVAL);
	}
	rv = find_ended(txn, cmd->session);
	if (rv == 0) {
		out->ended = cmd->session;
		return refuse(out, -ESTALE);
	}
	if (rv != -ENOENT) {
		return rv;
	}
	rv = expire_others_of_node(txn, cmd->node_id);
	if (rv != 0) {
		return rv;
	}
	if (HASH_COUNT(txn->store->sessions) >= STORE_SESSIONS_MAX) {
		return refuse(out, -EUSERS); /* So none was expired. */
	}
	rv = prune_ended(txn, cmd->session);
	if (rv != 0) {
		return rv;
	}
	session = session_add(txn->store, cmd->session);
	session->record.node_id = cmd->node_id;
	session->record.opened = txn->index;
	session->record.floor = cmd->floor;
	return session_keep(txn, session, cmd, out);
}

int session_expire(struct txn *txn, const struct command *cmd,
		   struct command_result *out)
{
	struct session *target = session_find(txn, cmd->target);

	if (target == NULL) {
		return refuse(out, -ESTALE);
	}
	out->ended = cmd->target;
	return session_end(txn, target);
}

/* ---- Inode numbers -------------------------------------------------- */

int session_reserve(struct txn *txn, struct session *session,
		    const struct command *cmd, struct command_result *out)
{
	struct record_range *ranges = session->record.ranges;
	int rv;

	if (cmd->count == 0) {
		return refuse(out, -EINVAL);
	}
	rv = drop_range(txn, &ranges[0]);
	if (rv != 0) {
		return rv;
	}
	memmove(&ranges[0], &ranges[1], (RANGE_COUNT - 1) * sizeof(ranges[0]));
	ranges[RANGE_COUNT - 1] = (struct record_range){
		.first = txn->state.next_ino,
		.count = cmd->count,
	};
	out->value = txn->state.next_ino;
	txn->state.next_ino += cmd->count;
	session->dirty = true;
	return 0;
}

int session_use_number(struct txn *txn, const struct session *session,
		       uint64_t ino, bool *may_use)
{
	const struct record_range *range = NULL;
	const uint8_t *old;
	struct key key;
	uint8_t *marks;
	uint64_t nth;
	size_t len;
	int rv;
	int i;

	for (i = 0; i < RANGE_COUNT; i++) {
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
	key_numbers(&key, range->first, nth);
	nth %= NUMBERS_PER_RECORD;
	rv = txn_get(txn, FAMILY_SESSION, &key, &old, &len);
	if (rv == 0 && len != RECORD_NUMBERS_LEN) {
		return store_damaged(txn->store, FAMILY_SESSION, &key);
	}
	if (rv == 0 && (old[nth / 8] >> (nth % 8) & 1) != 0) {
		return 0;
	}
	if (rv == 0 || rv == -ENOENT) {
		rv = txn_edit(txn, FAMILY_SESSION, &key, RECORD_NUMBERS_LEN,
			      &marks);
	}
	if (rv == 0) {
		marks[nth / 8] |= (uint8_t)(1U << (nth % 8));
		*may_use = true;
	}
	return rv;
}
