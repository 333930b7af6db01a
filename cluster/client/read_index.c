/*
 * See readindex.h. A gate is in one of three lists: forming, active, proved.
 * Each is in the order of arrival, and only its head is checked for expiry: a
 * shortened deadline (patience.h) may pass while an older gate still waits.
 *
 * Why a round is a proof: whoever votes for a newer leader is in that one's
 * term from then on, and does not answer the PING of an older one. So when a
 * majority has answered, none of it had elected anybody newer when the round
 * began, and without it nobody is elected. What was committed by then, this
 * leader knows.
 *
 * A late PONG proves as much, so a PING can be sent again. It has to be: a
 * voter is silent that has not heard of the term yet, or installs a checkpoint.
 * A leader that keeps the lead is answered by a majority in its term.
 *
 * Thread: loop, but for readindex_is_fresh().
 */
#include <errno.h>
#include <string.h>

#include <utlist.h>

#include "cluster/client/deadline.h"
#include "cluster/client/read_index.h"
#include "store/base/check.h"

static void reset_round(struct readindex *r) ON_LOOP;

void readindex_init(struct readindex *r, const struct readindex_io *io,
		    uint64_t self, unsigned timeout_ms)
{
	memset(r, 0, sizeof(*r));
	r->io = *io;
	r->self = self;
	r->timeout_ms = timeout_ms;
	atomic_init(&r->fresh, false);
}

bool readindex_is_fresh(const struct readindex *r)
{
	return atomic_load_explicit(&r->fresh, memory_order_acquire);
}

void readindex_add(struct readindex *r, struct gate *gate, uint64_t now_ms)
{
	gate->deadline_ms =
		patience_deadline_ms(now_ms, r->timeout_ms, r->lost_ms);
	if (readindex_is_fresh(r)) {
		gate->cb(gate, 0);
	} else if (r->refuse != 0) {
		gate->cb(gate, r->refuse);
	} else if (gate->deadline_ms <= now_ms) {
		gate->cb(gate, -ETIMEDOUT);
	} else {
		gate->index = 0;
		DL_APPEND(r->forming.gates, gate);
	}
}

static void answer_head(struct gate **list, int status)
{
	struct gate *gate = *list;

	DL_DELETE(*list, gate);
	gate->cb(gate, status);
}

static void answer_all(struct readindex *r, int status)
{
	while (r->proved != NULL) {
		answer_head(&r->proved, status);
	}
	while (r->active.gates != NULL) {
		answer_head(&r->active.gates, status);
	}
	while (r->forming.gates != NULL) {
		answer_head(&r->forming.gates, status);
	}
}

void readindex_set_fresh(struct readindex *r, bool fresh)
{
	atomic_store_explicit(&r->fresh, fresh, memory_order_release);
	if (fresh) {
		answer_all(r, 0);
	}
}

void readindex_refuse(struct readindex *r, int status)
{
	r->refuse = status;
	if (status != 0) {
		answer_all(r, status);
	}
}

/* ---- Rounds ----------------------------------------------------------- */

/* What the round under way was to prove waits for the next one. */
static void reset_round(struct readindex *r)
{
	unsigned i;

	/* Older than what is forming: they go before it. */
	DL_CONCAT(r->active.gates, r->forming.gates);
	r->forming.gates = r->active.gates;
	r->active.gates = NULL;
	for (i = 0; i < r->active.n_remotes; i++) {
		readindex_requested(r, &r->active.remotes[i]);
	}
	r->active.n_remotes = 0;
	r->is_active = false;
}

static bool same_voters(const struct readindex *r, const uint64_t *voters,
			unsigned n_voters)
{
	return n_voters == r->n_voters &&
	       (n_voters == 0 ||
		memcmp(voters, r->voters, n_voters * sizeof(*voters)) == 0);
}

void readindex_set_leader(struct readindex *r,
			  const struct readindex_leader *leader,
			  const uint64_t *voters, unsigned n_voters)
{
	CHECK(n_voters <= READINDEX_VOTERS_MAX);
	if (r->leader.role == leader->role && r->leader.term == leader->term &&
	    r->leader.id == leader->id && r->leader.epoch == leader->epoch &&
	    same_voters(r, voters, n_voters)) {
		return;
	}
	reset_round(r);
	if (leader->role == READINDEX_ASKING) {
		/* Those who asked ask the new leader, too. */
		r->forming.n_remotes = 0;
	}
	r->leader = *leader;
	r->n_voters = n_voters;
	if (n_voters > 0) {
		memcpy(r->voters, voters, n_voters * sizeof(*voters));
	}
}

static void confirm(struct readindex *r)
{
	struct gate *gate;
	unsigned i;

	DL_FOREACH (r->active.gates, gate) {
		gate->index = r->active_index;
	}
	DL_CONCAT(r->proved, r->active.gates);
	r->active.gates = NULL;
	for (i = 0; i < r->active.n_remotes; i++) {
		r->io.answer(r->io.ctx, r->active.remotes[i].peer,
			     r->active.remotes[i].id, r->active_index);
	}
	r->active.n_remotes = 0;
	r->is_active = false;
}

static void note_voter(struct readindex *r, uint64_t id)
{
	unsigned n = 0;
	unsigned i;

	for (i = 0; i < r->n_voters; i++) {
		if (r->voters[i] == id) {
			r->heard |= 1u << i;
		}
		n += r->heard >> i & 1;
	}
	if (n > r->n_voters / 2) {
		confirm(r);
	}
}

static bool is_voter(const struct readindex *r, uint64_t id)
{
	unsigned i;

	for (i = 0; i < r->n_voters; i++) {
		if (r->voters[i] == id) {
			return true;
		}
	}
	return false;
}

/* Answers those whom their own request proves the leader; the others stay. */
static void answer_proved(struct readindex *r, uint64_t commit)
{
	struct readindex_round *round = &r->forming;
	bool two_suffice = r->n_voters / 2 + 1 <= 2 && is_voter(r, r->self);
	unsigned left = 0;
	unsigned i;

	for (i = 0; i < round->n_remotes; i++) {
		const struct readindex_remote *remote = &round->remotes[i];

		if (two_suffice && remote->term == r->leader.term &&
		    is_voter(r, remote->peer)) {
			r->io.answer(r->io.ctx, remote->peer, remote->id,
				     commit);
		} else {
			round->remotes[left++] = *remote;
		}
	}
	round->n_remotes = left;
}

void readindex_flush(struct readindex *r, uint64_t commit, uint64_t applied)
{
	if (r->leader.role == READINDEX_LEADING) {
		answer_proved(r, commit);
	}
	if (!r->is_active && r->leader.role != READINDEX_WAITING &&
	    (r->forming.gates != NULL || r->forming.n_remotes > 0)) {
		r->active = r->forming;
		r->forming.gates = NULL;
		r->forming.n_remotes = 0;
		r->is_active = true;
		r->active_id++;
		r->active_index = commit;
		r->heard = 0;
		if (r->leader.role == READINDEX_LEADING) {
			r->io.ping(r->io.ctx, r->leader.term, r->active_id);
			note_voter(r, r->self);
		} else if (!r->io.request(r->io.ctx, r->active_id)) {
			reset_round(r);
		}
	}
	readindex_applied(r, applied);
}

void readindex_repeat(struct readindex *r, uint64_t now_ms, unsigned every_ms)
{
	if (readindex_ping_of(r) == 0) {
		return;
	}
	if (r->pinged_id != r->active_id) {
		r->pinged_id = r->active_id;
		r->pinged_ms = now_ms;
	} else if (now_ms - r->pinged_ms >= every_ms) {
		r->pinged_ms = now_ms;
		r->io.ping(r->io.ctx, r->leader.term, r->active_id);
	}
}

void readindex_requested(struct readindex *r,
			 const struct readindex_remote *remote)
{
	struct readindex_round *round = &r->forming;

	/* One that cannot be kept is asked again by a node in trouble only. */
	if (round->n_remotes < READINDEX_REMOTE_MAX) {
		round->remotes[round->n_remotes++] = *remote;
	}
}

void readindex_answered(struct readindex *r, uint64_t id, uint64_t index)
{
	if (r->leader.role == READINDEX_ASKING && r->is_active &&
	    id == r->active_id) {
		r->active_index = index;
		confirm(r);
	}
}

void readindex_ponged(struct readindex *r, uint64_t peer, uint64_t term,
		      uint64_t id)
{
	if (r->leader.role == READINDEX_LEADING && r->is_active &&
	    term == r->leader.term && id == r->active_id) {
		note_voter(r, peer);
	}
}

uint64_t readindex_ping_of(const struct readindex *r)
{
	return r->leader.role == READINDEX_LEADING && r->is_active
		       ? r->active_id
		       : 0;
}

void readindex_applied(struct readindex *r, uint64_t applied)
{
	while (r->proved != NULL && r->proved->index <= applied) {
		answer_head(&r->proved, 0);
	}
}

uint64_t readindex_awaited(const struct readindex *r)
{
	return r->proved == NULL ? 0 : r->proved->index;
}

/* ---- Giving up -------------------------------------------------------- */

static void expire(struct gate **list, uint64_t now_ms)
{
	while (*list != NULL && (*list)->deadline_ms <= now_ms) {
		answer_head(list, -ETIMEDOUT);
	}
}

void readindex_expire(struct readindex *r, uint64_t now_ms)
{
	expire(&r->proved, now_ms);
	expire(&r->active.gates, now_ms);
	expire(&r->forming.gates, now_ms);
}

uint64_t readindex_deadline_ms(const struct readindex *r)
{
	const struct gate *heads[] = {r->proved, r->active.gates,
				      r->forming.gates};
	uint64_t deadline_ms = 0;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(heads); i++) {
		if (heads[i] != NULL &&
		    (deadline_ms == 0 || heads[i]->deadline_ms < deadline_ms)) {
			deadline_ms = heads[i]->deadline_ms;
		}
	}
	return deadline_ms;
}

static bool withdraw_from(struct gate **list, uint64_t ticket)
{
	struct gate *gate;

	DL_FOREACH (*list, gate) {
		if (gate->ticket == ticket) {
			DL_DELETE(*list, gate);
			gate->cb(gate, -EINTR);
			return true;
		}
	}
	return false;
}

void readindex_withdraw(struct readindex *r, uint64_t ticket)
{
	if (!withdraw_from(&r->forming.gates, ticket) &&
	    !withdraw_from(&r->active.gates, ticket)) {
		(void)withdraw_from(&r->proved, ticket);
	}
}
