/*
 * Thread: loop.
 */
#include "cluster/quarantine/rollback.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/node/node_i.h"

enum { EVIDENCE_MAX = 160 };

_Static_assert((int)CONSENSUS_MEMBERS_MAX <= (int)ROLLBACK_FLOORS_MAX,
	       "every member has a floor");

static uint64_t floor_of(const struct rollback *r, uint64_t id)
{
	for (unsigned i = 0; i < r->n_floors; i++) {
		if (r->floors[i].id == id) {
			return r->floors[i].index;
		}
	}
	return 0;
}

/*
 * Takes the match indexes and the commit index of one leader in one term, and
 * forgets nodes that are no longer members. Returns true if a floor rose.
 */
static bool raise_floors(struct rollback *r, const struct wire_status *news,
			 uint64_t commit)
{
	struct wire_match floors[ROLLBACK_FLOORS_MAX];
	bool raised = false;
	unsigned n;

	for (n = 0; n < news->n_matches && n < ROLLBACK_FLOORS_MAX; n++) {
		const struct wire_match *m = &news->matches[n];
		uint64_t before = floor_of(r, m->id);
		uint64_t index = m->index < commit ? m->index : commit;

		floors[n].id = m->id;
		floors[n].index = index > before ? index : before;
		raised = raised || index > before;
	}
	memcpy(r->floors, floors, n * sizeof(floors[0]));
	r->n_floors = n;
	return raised;
}

/* Takes a floor that another node knows. */
static void merge_floor(struct rollback *r, const struct wire_match *floor)
{
	unsigned i = 0;

	while (i < r->n_floors && r->floors[i].id != floor->id) {
		i++;
	}
	if (i == r->n_floors && i < ROLLBACK_FLOORS_MAX) {
		r->floors[r->n_floors++] = *floor;
	} else if (i < r->n_floors && floor->index > r->floors[i].index) {
		r->floors[i] = *floor;
	}
}

/* ---- Evidence for other nodes ------------------------------------------ */

void rollback_connected(struct node *node, const struct peer *peer)
{
	const struct rollback *r = &node->rollback;
	struct wire_message m = {.type = WIRE_STATUS};

	if (r->n_floors == 0) {
		return;
	}
	m.status.disk_full = node->log_full || node->space.full;
	/* The first element has id 0, which marks the rest as floors. */
	m.status.n_matches = (uint8_t)(1 + r->n_floors);
	memcpy(&m.status.matches[1], r->floors,
	       r->n_floors * sizeof(r->floors[0]));
	(void)peers_send(&node->peers, peer->id, &m, NULL);
}

void rollback_update(struct node *node)
{
	struct consensus_view view;
	struct wire_status news;

	consensus_view(node->consensus, &view);
	if (view.role != CONSENSUS_LEADER) {
		return;
	}
	news.n_matches = (uint8_t)view.n_members;
	for (unsigned i = 0; i < view.n_members; i++) {
		const struct consensus_member *m = &view.members[i];

		news.matches[i].id = m->id;
		news.matches[i].index =
			m->id == node->datadir.node_id ? view.stored : m->match;
	}
	/* Only followers can report a rollback after this leader is gone. */
	if (raise_floors(&node->rollback, &news, view.commit)) {
		peers_send_status_soon(&node->peers);
	}
}

/* ---- Checking this node ------------------------------------------------ */

static void check_floor(struct node *node, const struct peer *peer) ON_LOOP;

static void check_floor(struct node *node, const struct peer *peer)
{
	uint64_t floor = floor_of(&node->rollback, node->datadir.node_id);
	char evidence[EVIDENCE_MAX];
	uint64_t last;

	if (floor <= node->rollback.own_floor) {
		return;
	}
	node->rollback.own_floor = floor;
	/* The log may end before a snapshot that was just installed. */
	last = log_last(node->log);
	if (last >= floor || node->datadir.base_index >= floor) {
		return;
	}
	(void)snprintf(evidence, sizeof(evidence),
		       "member %016" PRIx64 " knows that this node had entry "
		       "%" PRIu64 ", but the log ends at %" PRIu64,
		       peer->id, floor, last);
	quarantine_enter(node, QUARANTINE_ROLLED_BACK, evidence);
}

/* An old copy may end with uncommitted entries that reach past the floor. */
static void check_term(struct node *node, const struct peer *peer,
		       const struct wire_append *append) ON_LOOP;

static void check_term(struct node *node, const struct peer *peer,
		       const struct wire_append *append)
{
	char evidence[EVIDENCE_MAX];
	enum entry_type type;
	uint64_t term;

	/* A conflict with an entry that this node has committed: divergence. */
	if (append->prev_index <= consensus_commit(node->consensus) ||
	    append->prev_index > node->rollback.own_floor ||
	    append->prev_index > append->commit ||
	    log_entry_info(node->log, append->prev_index, &term, &type) != 0 ||
	    term == append->prev_term) {
		return;
	}
	(void)snprintf(evidence, sizeof(evidence),
		       "this node had entry %" PRIu64 " of leader %016" PRIx64
		       ", but the log has another entry there",
		       append->prev_index, peer->id);
	quarantine_enter(node, QUARANTINE_ROLLED_BACK, evidence);
}

static void follow_leader(struct node *node, const struct peer *peer) ON_LOOP;

static void follow_leader(struct node *node, const struct peer *peer)
{
	struct rollback *r = &node->rollback;

	if (r->news.n_matches > 0) {
		(void)raise_floors(r, &r->news, r->commit);
		check_floor(node, peer);
	}
}

/*
 * NEWS has no term, but a connection keeps the order of frames. NEWS after an
 * APPEND is of the same or a later term, so its sender still has the entries
 * that the APPEND reported as committed. NEWS between two APPENDs of one term
 * is of that term, so the later commit index applies to it too.
 */
bool rollback_on_news(struct node *node, const struct peer *peer,
		      const struct wire_status *news)
{
	if (news->n_matches > 0 && news->matches[0].id == 0) {
		for (unsigned i = 1; i < news->n_matches; i++) {
			merge_floor(&node->rollback, &news->matches[i]);
		}
		check_floor(node, peer);
		return true;
	}
	if (peer->epoch == node->rollback.epoch) {
		node->rollback.news = *news;
		follow_leader(node, peer);
	}
	return false;
}

void rollback_on_append(struct node *node, const struct peer *peer,
			const struct wire_append *append)
{
	struct rollback *r = &node->rollback;

	if (append->term < consensus_term(node->consensus)) {
		return;
	}
	if (peer->epoch != r->epoch || append->term != r->term) {
		r->epoch = peer->epoch;
		r->term = append->term;
		r->news.n_matches = 0;
	}
	r->commit = append->commit;
	follow_leader(node, peer);
	check_term(node, peer, append);
}
