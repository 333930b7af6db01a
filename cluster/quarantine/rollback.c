/* Detects an old copy of the data directory; see rollback.h. */
#include "cluster/quarantine/rollback.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/replica/rpc.h"

enum { EVIDENCE_MAX = 160 };

static_assert((int)CONSENSUS_MEMBERS_MAX <= (int)ROLLBACK_FLOORS_MAX,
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
static bool raise_floors(struct rollback *r, const struct wire_status *status,
			 uint64_t commit)
{
	struct wire_match floors[ROLLBACK_FLOORS_MAX];
	bool raised = false;
	unsigned n;

	for (n = 0; n < status->n_matches && n < ROLLBACK_FLOORS_MAX; n++) {
		const struct wire_match *m = &status->matches[n];
		uint64_t before = floor_of(r, m->id);
		uint64_t index = m->index < commit ? m->index : commit;

		floors[n].id = m->id;
		floors[n].index = index > before ? index : before;
		raised = raised || index > before;
	}
	memcpy(r->floors, floors, n * sizeof(floors[0]));
	r->n_floors = n;
	r->has_risen = r->has_risen || raised;
	return raised;
}

/* Merges a floor that a peer has reported. */
static void merge_floor(struct rollback *r, const struct wire_match *floor)
{
	unsigned i = 0;

	while (i < r->n_floors && r->floors[i].id != floor->id) {
		i++;
	}
	if (i == r->n_floors && i < ROLLBACK_FLOORS_MAX) {
		r->floors[r->n_floors++] = *floor;
		r->has_risen = true;
	} else if (i < r->n_floors && floor->index > r->floors[i].index) {
		r->floors[i] = *floor;
		r->has_risen = true;
	}
}

/* ---- Evidence for other nodes ------------------------------------------ */

void rollback_send_floors(struct rollback *r, const struct peer *peer,
			  bool disk_full)
{
	struct wire_message m = {.type = WIRE_STATUS};

	if (r->n_floors == 0) {
		return;
	}
	m.status.disk_full = disk_full;
	/* The first element has id 0, which marks the rest as floors. */
	m.status.n_matches = (uint8_t)(1 + r->n_floors);
	memcpy(&m.status.matches[1], r->floors,
	       r->n_floors * sizeof(r->floors[0]));
	(void)peers_send(r->replica->peers, peer->id, &m, NULL);
}

void rollback_repeat(struct rollback *r, bool disk_full)
{
	if (!r->has_risen) {
		return;
	}
	r->has_risen = false;
	for (size_t i = 0; i < PEERS_MAX; i++) {
		const struct peer *peer = &r->replica->peers->slots[i];

		if (peer->connection != NULL) {
			rollback_send_floors(r, peer, disk_full);
		}
	}
}

void rollback_update(struct rollback *r)
{
	struct wire_status status;

	/*
	 * Send risen floors soon: only the followers can report a rollback once
	 * this leader is gone.
	 */
	if (rpc_add_matches(r->replica, &status) &&
	    raise_floors(r, &status, consensus_commit(r->replica->consensus))) {
		peers_send_status_soon(r->replica->peers);
	}
}

/* ---- Checking this node ------------------------------------------------ */

static ON_LOOP void check_floor(struct rollback *r, const struct peer *peer)
{
	uint64_t floor = floor_of(r, r->replica->datadir->node_id);
	char evidence[EVIDENCE_MAX];
	uint64_t last;

	if (floor <= r->own_floor) {
		return;
	}
	r->own_floor = floor;
	/* The log may end before a snapshot that was just installed. */
	last = log_last(r->replica->log);
	if (last >= floor || r->replica->datadir->base_index >= floor) {
		return;
	}
	(void)snprintf(evidence, sizeof(evidence),
		       "member %016" PRIx64 " knows that this node had entry "
		       "%" PRIu64 ", but the log ends at %" PRIu64,
		       peer->id, floor, last);
	quarantine_enter(r->quarantine, QUARANTINE_ROLLED_BACK, evidence);
}

/*
 * Detects an old copy whose log reaches the floor, but with uncommitted entries
 * that the cluster has since replaced.
 */
static ON_LOOP void check_term(struct rollback *r, const struct peer *peer,
			       const struct wire_append *append)
{
	char evidence[EVIDENCE_MAX];
	enum entry_type type;
	uint64_t term;

	/*
	 * A conflict with an entry that this node has committed is no rollback
	 * of this node, but a divergence (consensus_has_diverged()).
	 */
	if (append->prev_index <= consensus_commit(r->replica->consensus) ||
	    append->prev_index > r->own_floor ||
	    append->prev_index > append->commit ||
	    log_entry_info(r->replica->log, append->prev_index, &term, &type) !=
		    0 ||
	    term == append->prev_term) {
		return;
	}
	(void)snprintf(evidence, sizeof(evidence),
		       "this node had entry %" PRIu64 " of leader %016" PRIx64
		       ", but the log has another entry there",
		       append->prev_index, peer->id);
	quarantine_enter(r->quarantine, QUARANTINE_ROLLED_BACK, evidence);
}

static ON_LOOP void follow_leader(struct rollback *r, const struct peer *peer)
{
	if (r->status.n_matches > 0) {
		(void)raise_floors(r, &r->status, r->commit);
		check_floor(r, peer);
	}
}

/*
 * A status message has no term, but a connection keeps the order of frames. A
 * status that follows an APPEND is of the same or a later term, so its sender
 * still has the entries that the APPEND reported as committed. A status between
 * two APPENDs of one term is of that term, so the later commit index applies to
 * it too.
 */
bool rollback_on_status(struct rollback *r, const struct peer *peer,
			const struct wire_status *status)
{
	if (status->n_matches > 0 && status->matches[0].id == 0) {
		for (unsigned i = 1; i < status->n_matches; i++) {
			merge_floor(r, &status->matches[i]);
		}
		check_floor(r, peer);
		return true;
	}
	if (peer->epoch == r->epoch) {
		r->status = *status;
		follow_leader(r, peer);
	}
	return false;
}

void rollback_on_append(struct rollback *r, const struct peer *peer,
			const struct wire_append *append)
{
	if (append->term < consensus_term(r->replica->consensus)) {
		return;
	}
	if (peer->epoch != r->epoch || append->term != r->term) {
		r->epoch = peer->epoch;
		r->term = append->term;
		r->status.n_matches = 0;
	}
	r->commit = append->commit;
	follow_leader(r, peer);
	check_term(r, peer, append);
}
