/*
 * What a node may do now, worked out anew whenever its role, its members or its
 * disk have changed: where commands and reads go, whom it connects to, whether
 * it refuses; and what .status says.
 *
 * Thread: loop.
 */
#include <stdio.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"

static bool is_reachable(struct node *node, uint64_t id) ON_LOOP;
static void fill_member(struct node *node, const struct consensus_view *view,
			const struct consensus_member *member,
			struct node_member *out) ON_LOOP;
static void fill_members(struct node *node, struct node_status *status,
			 const struct consensus_view *view) ON_LOOP;
static void set_leader(struct node *node,
		       const struct consensus_view *view) ON_LOOP;
static void set_members(struct node *node,
			const struct consensus_view *view) ON_LOOP;

static enum node_state state_of(const struct node *node,
				const struct consensus_view *view)
{
	static const enum node_state states[] = {
		[CONSENSUS_IDLE] = NODE_UNJOINED,
		[CONSENSUS_FOLLOWER] = NODE_FOLLOWER,
		[CONSENSUS_CANDIDATE] = NODE_CANDIDATE,
		[CONSENSUS_LEADER] = NODE_LEADER,
	};

	if (atomic_load(&node->faulted)) {
		return NODE_FAILED;
	}
	if (node->quarantine.active) {
		return NODE_QUARANTINED;
	}
	if (atomic_load(&node->upgrade_required)) {
		return NODE_UPGRADE_REQUIRED;
	}
	if (node->removed) {
		return NODE_REMOVED;
	}
	return states[view->role];
}

static bool is_reachable(struct node *node, uint64_t id)
{
	return id == node->datadir.node_id || peers_is_up(&node->peers, id);
}

/* What the member has of the log; away from the leader, as it said. */
static uint64_t match_of(const struct node *node,
			 const struct consensus_view *view,
			 const struct consensus_member *member)
{
	unsigned i;

	if (member->id == node->datadir.node_id) {
		return view->stored;
	}
	if (view->role == CONSENSUS_LEADER) {
		return member->match;
	}
	for (i = 0; i < node->n_told_matches; i++) {
		if (node->told_matches[i].id == member->id) {
			return node->told_matches[i].index;
		}
	}
	return 0;
}

static void fill_member(struct node *node, const struct consensus_view *view,
			const struct consensus_member *member,
			struct node_member *out)
{
	const struct peer *peer = peers_find(&node->peers, member->id);
	bool is_self = member->id == node->datadir.node_id;

	*out = (struct node_member){
		.id = member->id,
		.voter = member->voter,
		.leader = member->id == view->leader,
		.reachable = is_reachable(node, member->id),
		.match = match_of(node, view, member),
		.last_contact_ms = -1,
	};
	(void)snprintf(out->address, sizeof(out->address), "%s",
		       member->address);
	if (is_self) {
		out->last_contact_ms = (int64_t)uv_now(&node->loop.uv);
		memcpy(out->name, node->name, sizeof(out->name));
	} else if (peer != NULL) {
		(void)snprintf(out->name, sizeof(out->name), "%.*s",
			       NODE_NAME_MAX - 1, peer->name);
		out->error = peer->error;
		out->last_contact_ms =
			peer->connection != NULL
				? (int64_t)peer->connection->received_ms
				: (int64_t)peer->received_ms;
	}
}

static void fill_members(struct node *node, struct node_status *status,
			 const struct consensus_view *view)
{
	unsigned i;

	node->n_members = view->n_members;

	status->voters = 0;
	status->voters_reachable = 0;
	status->leader_address[0] = '\0';
	for (i = 0; i < view->n_members; i++) {
		const struct consensus_member *member = &view->members[i];

		fill_member(node, view, member, &node->members[i]);
		if (member->voter) {
			status->voters++;
			status->voters_reachable +=
				is_reachable(node, member->id) ? 1 : 0;
		}
		if (member->id == view->leader) {
			(void)snprintf(status->leader_address,
				       sizeof(status->leader_address), "%s",
				       member->address);
		}
	}
	/* One that is being added hears the leader before it is a member. */
	status->has_quorum = view->role != CONSENSUS_IDLE &&
			     view->leader != 0 &&
			     is_reachable(node, view->leader) &&
			     (view->role != CONSENSUS_LEADER ||
			      (view->established &&
			       status->voters_reachable > status->voters / 2));
	if (status->has_quorum) {
		node->quorum_lost_ms = 0;
	} else if (node->quorum_lost_ms == 0) {
		node->quorum_lost_ms = uv_now(&node->loop.uv);
	}
}

/* Where commands, reads and member requests go. */
static void set_leader(struct node *node, const struct consensus_view *view)
{
	const struct peer *peer = peers_find(&node->peers, view->leader);
	struct read_index_leader reading = {.role = READ_INDEX_NO_LEADER,
					    .term = view->term};
	uint64_t voters[READ_INDEX_VOTERS_MAX];
	unsigned n_voters = 0;
	uint64_t epoch = 0;
	uint64_t leader = 0;
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		if (view->members[i].voter) {
			voters[n_voters++] = view->members[i].id;
		}
	}
	if (view->role == CONSENSUS_LEADER) {
		leader = node->datadir.node_id;
		propose_set_target(&node->propose, PROPOSE_LOCAL, view->term,
				   leader, 0);
		if (view->established) {
			reading.role = READ_INDEX_LEADER;
		}
	} else if (peer != NULL && peer->connection != NULL) {
		leader = view->leader;
		epoch = peer->epoch;
		propose_set_target(&node->propose, PROPOSE_FORWARD, view->term,
				   leader, epoch);
		reading.role = READ_INDEX_FOLLOWER;
	} else {
		propose_set_target(&node->propose, PROPOSE_NO_LEADER,
				   view->term, 0, 0);
	}
	if (view->role != CONSENSUS_LEADER) {
		node->pace = (struct pace){0};
	}
	reading.id = leader;
	reading.epoch = epoch;
	read_index_set_leader(&node->readindex, &reading, voters, n_voters);
	session_expiry_set_leading(&node->liveness,
				   view->role == CONSENSUS_LEADER &&
					   view->established);
}

static void set_members(struct node *node, const struct consensus_view *view)
{
	struct peer_address members[CONSENSUS_MEMBERS_MAX];
	unsigned n = node->removed ? 0 : view->n_members;
	unsigned i;

	for (i = 0; i < n; i++) {
		members[i] = (struct peer_address){view->members[i].id,
						   view->members[i].address};
	}
	peers_set_members(&node->peers, members, n);
}

/*
 * One that was removed may be connected since before this node led, by a leader
 * that lost the lead before it told it, and would never hear of it. Whom a
 * change is about is left alone until it is committed: it may wait for the
 * answer.
 */
static void refuse_removed(struct node *node,
			   const struct consensus_view *view) ON_LOOP;

static void refuse_removed(struct node *node, const struct consensus_view *view)
{
	bool is_settled =
		view->established && !view->changing && !node->removed;

	for (unsigned i = 0; is_settled && i < PEERS_MAX; i++) {
		const struct peer *peer = &node->peers.slots[i];

		/* Its first NEWS may show that this node was rolled back. */
		if (peer->id != 0 && peer->connection != NULL &&
		    !peer->is_member && peer->has_status &&
		    (node->membership.phase == MEMBERSHIP_IDLE ||
		     peer->id != node->membership.target)) {
			peers_exclude(&node->peers, peer->id, view->term);
		}
	}
}

/* Alone, what was applied is fresh: see read_index.h. */
static bool is_fresh(struct node *node,
		     const struct consensus_view *view) ON_LOOP;

static bool is_fresh(struct node *node, const struct consensus_view *view)
{
	bool may_serve = view->alone && view->established &&
			 !node->quarantine.active &&
			 !joining_is_second_cluster(node, view) &&
			 !atomic_load(&node->faulted) &&
			 !atomic_load(&node->upgrade_required);

	if (!may_serve) {
		node->fresh_at = 0;
	} else if (node->fresh_at == 0) {
		node->fresh_at = view->commit;
	}
	return may_serve && store_applied_index(node->store) >= node->fresh_at;
}

static void tell_removed(struct node *node)
{
	if (node->removed && !node->told_removed) {
		node->told_removed = true;
		if (node->config.removed_cb != NULL) {
			node->config.removed_cb(node->config.ctx);
		}
	}
}

/* The leader refuses writes if its own disk or a majority's disks are full. */
static bool is_cluster_full(struct node *node,
			    const struct consensus_view *view) ON_LOOP;

static bool is_cluster_full(struct node *node,
			    const struct consensus_view *view)
{
	unsigned voters = 0;
	unsigned full = 0;

	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *member = &view->members[i];
		const struct peer *peer = peers_find(&node->peers, member->id);
		bool is_full = peer != NULL && peer->connection != NULL &&
			       peer->disk_full;

		if (is_full && member->id == view->leader) {
			return true;
		}
		voters += member->voter;
		full += member->voter && is_full;
	}
	return full > 0 && full >= voters - voters / 2;
}

/* The durable index that the leader reported to this follower; or 0. */
static uint64_t leader_stored(const struct node *node)
{
	if (node->propose.target != PROPOSE_FORWARD) {
		return 0;
	}
	for (unsigned i = 0; i < node->n_told_matches; i++) {
		if (node->told_matches[i].id == node->propose.target_leader) {
			return node->told_matches[i].index;
		}
	}
	return 0;
}

void driver_publish_delays(struct node *node)
{
	const struct progress_input input = {
		.now_ms = uv_now(&node->loop.uv),
		.timeout_ms = node->config.request_timeout_ms,
		.term = node->status.has_quorum ? node->status.term : 0,
		.applied = store_applied_index(node->store),
		.commit = node->consensus == NULL
				  ? 0
				  : consensus_commit(node->consensus),
		.log_last = log_last(node->log),
		.leader_stored = leader_stored(node),
		.expired_ms = node->propose.expired_ms,
		.blocked = node->saving_vote,
		.installing = node->consensus == NULL,
		.has_session = node->propose.session_open,
	};
	const struct node_delays delays =
		progress_update(&node->progress, &input);

	node->readindex.lost_ms =
		progress_earlier(node->quorum_lost_ms, delays.read_ms);
	node->propose.lost_ms =
		progress_earlier(node->quorum_lost_ms, delays.write_ms);
	if (memcmp(&delays, &node->delays, sizeof(delays)) != 0) {
		mutex_lock(&node->lock);
		node->delays = delays;
		mutex_unlock(&node->lock);
		node->role_changed = true;
	}
}

/* Works out what this node may do now, and tells .status. */
void driver_publish(struct node *node)
{
	struct consensus_view view;
	struct node_status *status = &node->status;
	bool is_uninitialised;
	bool is_stopped;

	if (node->consensus == NULL) {
		return; /* Starting: it will be told what it has to know. */
	}
	consensus_view(node->consensus, &view);
	if (atomic_load(&node->faulted) && !view.alone) {
		/* It takes nothing in: if it leads, another one has to. */
		peers_stop(&node->peers);
	}
	set_members(node, &view);
	refuse_removed(node, &view);
	read_index_set_linearizable(&node->readindex, is_fresh(node, &view));
	set_leader(node, &view);
	full_look(node, &view);
	is_uninitialised = joining_is_uninitialised(node);
	is_stopped = node->removed || node->quarantine.active ||
		     atomic_load(&node->upgrade_required) ||
		     atomic_load(&node->faulted) ||
		     joining_is_second_cluster(node, &view);

	mutex_lock(&node->lock);
	node->fresh = read_index_is_linearizable(&node->readindex);
	status->state = state_of(node, &view);
	status->uninitialised = is_uninitialised && !is_stopped;
	joining_explain(node, &view, status->admission);
	status->leader_id = view.leader;
	status->term = view.term;
	status->disk_full = node->log_full || node->space.full;
	fill_members(node, status, &view);
	status->cluster_full = is_cluster_full(node, &view);
	status->in_snapshot =
		node->receiver.active && leader_stored(node) > view.last;
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
	driver_publish_delays(node);
	events_log(node, &view);
	/* After the status: a refused caller reads the reason from it. */
	read_index_refuse(&node->readindex,
			  is_stopped || is_uninitialised ? -ETIMEDOUT : 0);
	propose_refuse(&node->propose,
		       is_stopped || view.role == CONSENSUS_IDLE ? -EROFS : 0);
	tell_removed(node);
	/* Last: what it answers shows in what was just told. */
	membership_update(&node->membership, view.term,
			  node->propose.target_leader,
			  node->propose.target_epoch);
	moved_look(node, &view);
	repair_note_members(node, &view);
}
