/*
 * A member whose database is damaged gets another one from the other members.
 *
 *   opening  repair_open_store()  it does not open; or it was found damaged
 *                                 when it was read last (notes.h); or it ends
 *                                 before the log begins. An empty one, in a
 *                                 directory that goes at the next start, stands
 *                                 in for it; nobody reads it, see below
 *   loop     repair_begin()       in the place of starting the core
 *   loop     repair_told()        a sign of life of the leader, or of another
 *                                 if nobody seems to lead: CHECKPOINT_REQUEST
 *   there    repair_asked()       one that has applied as much sends it
 *   loop,    arrival.c,           it arrives, is read through, takes the place
 *   pool     install.c            of the empty one; then there is a core, as
 *                                 after any other start
 *
 * Vote, log and identity were opened before, and are as they were written, or
 * the node has ended with status 4; so it does if the log is gone, or the vote
 * older than what the log ends with. The damaged database stays what `current`
 * names until the new one is durable, and is removed then: killed at any
 * moment, the node is where it was, or done.
 *
 * Until it is done the node is, to the others, one that is down: there is no
 * core, so it does not vote, acknowledge, or stand for election, and says
 * nothing to a PING. Reads and changes of its own are refused at once.
 *
 * Why no vote is forgotten: the vote is not touched; but for this: if the
 * database goes to a term T beyond the vote's, the vote becomes {T, nobody}
 * before the database is in use. The node has never voted in T: a vote is
 * saved before it is given. It is what any node does that hears of T.
 *
 * Why nothing acknowledged is forgotten: C be the index that the new database
 * goes to, and t its term there. It was applied on another node, so it is what
 * was committed up to C, whoever sent it, leader or not. The node had
 * acknowledged what is in its log, first to last, and what it had forgotten of
 * it before: that was committed, since it was in the database.
 *
 *   C < first - 1   something between is in neither: it is not wanted. It is
 *                   asked for again; who sends it has applied more by then.
 *                   (Nor one that ends before the checkpoint, if it was one,
 *                   that is damaged: the leader knows that it was here.)
 *   C = first - 1   the log goes on behind it. What it had before was
 *                   committed, so it is the same as what the database has.
 *   C in the log,   everything before is the same (the log matching property),
 *   of term t       and is forgotten. What follows stays.
 *   C in the log,   the entry there was not committed, and so is none behind
 *   other term      it, nor can it be: a leader that has it lacks what was
 *                   committed at C. The log is dropped.
 *   C > last        what was committed of the log is in the database, what was
 *                   not cannot be any more, for the same reason.
 *
 * These are the rules by which a running node installs a checkpoint
 * (install.c), and by which a leader's entries replace others.
 *
 * Failure modes: nobody else is known: the node ends with status 4. A majority
 * waits for repair: it comes from those who are left, if one of them has
 * applied what the log has forgotten; otherwise they wait, until somebody
 * brings back one that has. An old copy of the vote is noticed only if the log
 * or the database is ahead of it.
 *
 * Thread: loop, but for repair_open_store(), save_work() and repair_mark().
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/node/node_i.h"
#include "cluster/raft/configuration.h"
#include "store/base/check.h"

enum {
	/* So long nobody leads; then whoever is there is asked. */
	REPAIR_LEADERLESS_MS = 3000,
};

#define STAND_IN "stand-in.tmp"

static void save_done_cb(uv_work_t *work, int status);

/* ---- Damage ----------------------------------------------------------- */

void repair_mark(struct node *node, const struct err *err)
{
	char db[DATADIR_PATH_MAX];

	mutex_lock(&node->lock);
	memcpy(db, node->datadir.db, sizeof(db));
	mutex_unlock(&node->lock);
	repair_hints_mark_corrupt(&node->datadir, db, err->text);
}

/* ---- Opening ---------------------------------------------------------- */

static bool list_members(const struct entry *change,
			 struct repair_hints_members *out)
{
	struct raft_configuration members;
	unsigned i;

	if (configuration_decode(change->data, change->len, true, &members) !=
	    0) {
		return false;
	}
	out->n = 0;
	for (i = 0; i < members.n && out->n < REPAIR_HINTS_MEMBERS_MAX; i++) {
		struct repair_hints_member *member = &out->members[out->n++];

		member->id = members.servers[i].id;
		(void)snprintf(member->address, sizeof(member->address), "%s",
			       members.servers[i].address);
	}
	raft_configuration_close(&members);
	return true;
}

/* The newest list that the log has, if it has one. */
static bool find_in_log(struct node *node,
			struct repair_hints_members *out) OFF_LOOP;

static bool find_in_log(struct node *node, struct repair_hints_members *out)
{
	uint64_t first = log_first(node->log);
	struct entry *entry;
	enum entry_type type;
	uint64_t index;
	uint64_t term;
	size_t n;
	bool found;

	for (index = log_last(node->log); index >= first; index--) {
		if (log_entry_info(node->log, index, &term, &type) == 0 &&
		    type == ENTRY_CHANGE &&
		    log_read(node->log, index, 1, 1, &entry, &n) == 0) {
			found = list_members(entry, out);
			entry_unref(entry);
			return found;
		}
	}
	return false;
}

/*
 * Whether there are others to get it from. A list that the log has is never
 * older than the note. With neither, --join says so.
 */
static bool has_others(struct node *node) OFF_LOOP;

static bool has_others(struct node *node)
{
	struct repair_hints_members *known = &node->repair.known;
	unsigned i;

	if (node->datadir.cluster_id == 0) {
		return false;
	}
	if (!find_in_log(node, known) &&
	    repair_hints_load_members(&node->datadir, known) != 0) {
		return node->config.join != NULL;
	}
	for (i = 0; i < known->n; i++) {
		if (known->members[i].id != node->datadir.node_id) {
			return true;
		}
	}
	return false;
}

/* An old copy of the database, or what RocksDB made in the place of one. */
static bool ends_before_log(const struct node *node, struct err *err)
{
	uint64_t applied_index = store_applied_index(node->store);
	uint64_t first = log_first(node->log);

	if (first <= applied_index + 1) {
		return false;
	}
	err_set(err, ERR_EXIT_CORRUPT,
		"%s: goes to entry %llu, but the log begins with %llu",
		node->datadir.db, (unsigned long long)applied_index,
		(unsigned long long)first);
	return true;
}

/*
 * The core would look at this, but sees the next database only: a vote that is
 * gone, or is an old copy, must not become a new one by repair_raise_vote(),
 * nor a log that is gone be taken for one that a checkpoint has emptied.
 */
static int check_rest(const struct node *node, struct err *err)
{
	const struct datadir *d = &node->datadir;
	uint64_t first = log_first(node->log);
	uint64_t last_term = 1; /* It is a member: somebody has led. */
	enum entry_type type;

	if (log_entry_info(node->log, log_last(node->log), &last_term, &type) !=
		    0 &&
	    (d->base_index == 0 || first != d->base_index + 1)) {
		err_set(err, ERR_EXIT_CORRUPT, "%s: there are no entries",
			d->log);
		return -EBADMSG;
	}
	if (vote_term(node->vote) < last_term ||
	    vote_term(node->vote) < d->base_term) {
		err_set(err, ERR_EXIT_CORRUPT,
			"%s: term %llu is older than the log or the database",
			d->vote, (unsigned long long)vote_term(node->vote));
		return -EBADMSG;
	}
	return 0;
}

/* -EBADMSG: only the other members can help, and there are some. */
static int open_own(struct node *node, bool *is_for_others,
		    struct err *err) OFF_LOOP;

static int open_own(struct node *node, bool *is_for_others, struct err *err)
{
	int rv;

	*is_for_others = repair_hints_is_corrupt(&node->datadir, err) &&
			 has_others(node);
	if (*is_for_others) {
		return -EBADMSG;
	}
	/* The log or another member has its contents, or the start fails. */
	if (node->datadir.cluster_id != 0 &&
	    access(node->datadir.db, F_OK) != 0) {
		logger_event(&node->logger, LOGGER_WARNING, "database-missing",
			     "dir=%s", node->datadir.db);
	}
	rv = open_store(node, node->datadir.db, err);
	if (rv == 0 && ends_before_log(node, err) && has_others(node)) {
		store_close(node->store);
		node->store = NULL;
		rv = -EBADMSG;
		*is_for_others = true;
	} else if (rv == -EBADMSG) {
		*is_for_others = has_others(node);
	}
	return rv;
}

static int check_state(const struct node *node, struct err *err)
{
	struct datadir_state state = {
		.vote_term = vote_term(node->vote),
		.log = {log_first(node->log), log_last(node->log), 0},
		.applied_index = store_applied_index(node->store),
	};
	enum entry_type type;

	(void)log_entry_info(node->log, state.log.last, &state.log.last_term,
			     &type);
	return datadir_check_state(&node->datadir, &state, err);
}

int repair_open_store(struct node *node, struct err *err)
{
	char stand_in[DATADIR_PATH_MAX + sizeof(STAND_IN)];
	bool is_for_others;
	int rv = open_own(node, &is_for_others, err);

	if (!is_for_others) {
		return rv == 0 ? check_state(node, err) : rv;
	}
	rv = check_rest(node, err);
	if (rv != 0) {
		return rv;
	}
	logger_event(&node->logger, LOGGER_ERROR, "database-damaged",
		     "reason=\"%s\"", err->text);
	mutex_lock(&node->lock);
	node->status.state = NODE_REPAIRING;
	(void)snprintf(node->status.reason, sizeof(node->status.reason), "%.*s",
		       (int)sizeof(node->status.reason) - 1, err->text);
	mutex_unlock(&node->lock);
	memcpy(node->repair.damaged_db, node->datadir.db,
	       sizeof(node->repair.damaged_db));
	(void)snprintf(stand_in, sizeof(stand_in), "%s/" STAND_IN,
		       node->datadir.path);
	rv = open_store(node, stand_in, err);
	node->repair.active = rv == 0;
	return rv;
}

/* ---- Asking ----------------------------------------------------------- */

void repair_begin(void *arg)
{
	struct node *node = arg;
	const struct repair_hints_members *known = &node->repair.known;
	struct peer_address members[REPAIR_HINTS_MEMBERS_MAX];
	unsigned i;

	assert_on_loop();
	for (i = 0; i < known->n; i++) {
		members[i] = (struct peer_address){known->members[i].id,
						   known->members[i].address};
	}
	node->repair.begun = true;
	peers_set_members(&node->peers, members, known->n);
	propose_refuse(&node->propose, -EROFS);
	read_index_refuse(&node->readindex, -ETIMEDOUT);
	node->repair.led_ms = uv_now(&node->loop.uv);
	logger_event(&node->logger, LOGGER_WARNING, "repairing",
		     "members=%llu log=%llu-%llu", (unsigned long long)known->n,
		     (unsigned long long)log_first(node->log),
		     (unsigned long long)log_last(node->log));
}

uint64_t repair_least(const struct node *node)
{
	uint64_t forgotten = log_first(node->log) - 1;

	return forgotten > node->datadir.base_index ? forgotten
						    : node->datadir.base_index;
}

/* A stream that its sender has given up says nothing any more. */
static bool is_arriving(const struct node *node, uint64_t now_ms)
{
	const struct snapshot_receiver *r = &node->receiver;

	return r->active && (r->ended || now_ms - node->repair.heard_ms <
						 WIRE_SNAPSHOT_TIMEOUT_MS);
}

void repair_told(struct node *node, const struct peer *peer,
		 const struct wire_status *news)
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_REQUEST};
	uint64_t now_ms = uv_now(&node->loop.uv);

	if (!node->repair.active || node->removed || node->closing) {
		return;
	}
	if (news->n_matches > 0) {
		node->repair.led_ms = now_ms; /* Whoever says that leads. */
	} else if (now_ms - node->repair.led_ms < REPAIR_LEADERLESS_MS) {
		return;
	}
	if (!is_arriving(node, now_ms)) {
		m.snapshot.index = repair_least(node);
		(void)peers_send(&node->peers, peer->id, &m, NULL);
	}
}

void repair_asked(struct node *node, const struct peer *peer, uint64_t index)
{
	if (!atomic_load(&node->faulted) &&
	    !atomic_load(&node->upgrade_required) &&
	    store_applied_index(node->store) >= index) {
		snapshot_sender_start(&node->sender, peer->id);
	}
}

void repair_heard(struct node *node, const struct peer *peer,
		  const struct wire_message *m)
{
	if (!node->repair.active || m->type < WIRE_SNAPSHOT_BEGIN ||
	    m->type > WIRE_SNAPSHOT_END) {
		return;
	}
	node->repair.heard_ms = uv_now(&node->loop.uv);
	if (snapshot_receiver_on_message(&node->receiver, peer, m) != 0) {
		peers_refuse(&node->peers, peer->id, EPROTO);
	}
}

void repair_removed(struct node *node, uint64_t by, uint64_t term)
{
	uint64_t last_term = node->datadir.base_term;
	enum entry_type type;

	if (!node->repair.active) {
		return;
	}
	(void)log_entry_info(node->log, log_last(node->log), &last_term, &type);
	if (term < last_term) {
		return;
	}
	logger_event(&node->logger, LOGGER_WARNING, "removed",
		     "said_by=%016llx", (unsigned long long)by);
	node->removed = true;
	node->told_removed = true;
	mutex_lock(&node->lock);
	node->status.state = NODE_REMOVED;
	mutex_unlock(&node->lock);
	if (node->config.removed_cb != NULL) {
		node->config.removed_cb(node->config.ctx);
	}
}

/* ---- Being repaired --------------------------------------------------- */

int repair_raise_vote(struct node *node, uint64_t term)
{
	return term <= vote_term(node->vote) ? 0
					     : driver_save_vote(node, term, 0);
}

void repair_done(struct node *node)
{
	node->repair.active = false;
	node->repair.begun = false;
	mutex_lock(&node->lock);
	if (!node->quarantine.active) {
		node->status.reason[0] = '\0';
	}
	mutex_unlock(&node->lock);
	logger_event(&node->logger, LOGGER_INFO, "repaired", "applied=%llu",
		     (unsigned long long)store_applied_index(node->store));
	session_start(&node->session);
}

/* ---- Noting who the others are ---------------------------------------- */

/* What changes meanwhile is noted with the next news. */

static void save_work(uv_work_t *work)
{
	struct node *node = CONTAINER_OF(work, struct node, repair.work);

	node->repair.rv =
		repair_hints_save_members(&node->datadir, &node->repair.saved);
}

static void save_done_cb(uv_work_t *work, int status)
{
	struct node *node = CONTAINER_OF(work, struct node, repair.work);
	int rv = status != 0 ? status : node->repair.rv;

	assert_on_loop();
	node->repair.saving = false;
	if (rv != 0) {
		/* So that it is tried again with the next news. */
		memset(&node->repair.saved, 0, sizeof(node->repair.saved));
	}
	/* News arrives often, so an error is logged only once. */
	if (rv != 0 && rv != node->repair.save_error) {
		logger_event(&node->logger, LOGGER_WARNING, "members-not-saved",
			     "reason=\"%s\"", strerror(-rv));
	}
	node->repair.save_error = rv;
}

void repair_note_members(struct node *node, const struct consensus_view *view)
{
	struct repair *repair = &node->repair;
	struct repair_hints_members now = {0};
	unsigned i;

	_Static_assert((int)CONSENSUS_MEMBERS_MAX <=
			       (int)REPAIR_HINTS_MEMBERS_MAX,
		       "all members fit");
	if (repair->saving || view->changing || view->n_members == 0 ||
	    node->removed || node->closing) {
		return;
	}
	for (i = 0; i < view->n_members; i++) {
		now.members[i].id = view->members[i].id;
		(void)snprintf(now.members[i].address,
			       sizeof(now.members[i].address), "%s",
			       view->members[i].address);
	}
	now.n = view->n_members;
	if (memcmp(&now, &repair->saved, sizeof(now)) == 0) {
		return;
	}
	repair->saved = now;
	repair->saving = true;
	CHECK(uv_queue_work(&node->loop.uv, &repair->work, save_work,
			    save_done_cb) == 0);
}
