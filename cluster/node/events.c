/* Logs the changes of the published status; see events.h. */
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/node/node_i.h"

static void log_leader(struct node *node, const struct consensus_view *view)
{
	assume_sole_writer();
	struct events *logged = &node->events;

	if (view->role == CONSENSUS_CANDIDATE && !logged->election) {
		logged->election = true;
		logger_event(&node->logger, LOGGER_INFO, "election-started",
			     "term=%" PRIu64 " last_leader=%016" PRIx64,
			     view->term, logged->leader);
	}
	if (view->leader == 0) {
		return;
	}
	logged->election = false;
	if (view->leader == logged->leader && view->term == logged->term) {
		return;
	}
	logged->leader = view->leader;
	logged->term = view->term;
	counter_increment(&logged->leader_changes);
	logger_event(&node->logger, LOGGER_INFO, "leader-changed",
		     "leader=%016" PRIx64 " address=%s term=%" PRIu64
		     " state=%s",
		     view->leader,
		     node->status.published.leader_address[0] == '\0'
			     ? "unknown"
			     : node->status.published.leader_address,
		     view->term, node_state_name(node->status.published.state));
}

/*
 * The short gap of a start or of an ordinary election is no loss of quorum.
 * After SERVICE_OUTAGE_MS, silent voters no longer count as reachable.
 */
static void log_quorum(struct node *node)
{
	assume_sole_writer();
	const struct node_status *s = &node->status.published;
	struct events *logged = &node->events;
	const bool is_minority = s->voters_reachable <= s->voters / 2;
	const uint64_t gap_ms =
		MAX(2 * (uint64_t)node->config.election_timeout_ms,
		    SERVICE_OUTAGE_MS);
	uint64_t now_ms = uv_now(&node->loop.uv);

	if (s->has_quorum) {
		if (logged->quorum_lost_ms != 0) {
			logger_event(&node->logger, LOGGER_INFO,
				     "quorum-regained",
				     "ms=%" PRIu64 " reachable=%u voters=%u",
				     now_ms - logged->quorum_lost_ms,
				     s->voters_reachable, s->voters);
		}
		logged->quorum_lost_ms = 0;
	} else if (logged->quorum_lost_ms == 0 &&
		   ((s->has_had_quorum && is_minority) ||
		    now_ms - node->status.quorum_lost_ms > gap_ms)) {
		logged->quorum_lost_ms = node->status.quorum_lost_ms;
		logger_event(&node->logger, LOGGER_WARNING, "quorum-lost",
			     "reachable=%u voters=%u term=%" PRIu64 " cause=%s",
			     s->voters_reachable, s->voters, s->term,
			     is_minority ? "too-few-voters" : "no-leader");
	}
}

static void log_members(struct node *node, const struct consensus_view *view)
{
	assume_sole_writer();
	struct events *logged = &node->events;
	unsigned voters = node->status.published.voters;
	unsigned learners = 0;

	for (unsigned i = 0; i < view->n_members; i++) {
		learners += view->members[i].learner;
	}
	if (logged->members != 0 &&
	    (voters != logged->voters || view->n_members != logged->members)) {
		logger_event(&node->logger, LOGGER_INFO, "members-changed",
			     "voters=%u standbys=%u learners=%u", voters,
			     view->n_members - voters - learners, learners);
	}
	logged->voters = voters;
	logged->members = view->n_members;
}

static void log_stall(struct node *node, const struct consensus_view *view)
{
	assume_sole_writer();
	bool stalled = node->status.delayed_since.write_ms != 0;

	if (stalled != node->events.stalled &&
	    node->status.published.has_quorum) {
		node->events.stalled = stalled;
		logger_event(&node->logger,
			     stalled ? LOGGER_WARNING : LOGGER_INFO,
			     stalled ? "stalled" : "stall-ended",
			     "last=%" PRIu64 " stored=%" PRIu64
			     " commit=%" PRIu64 " applied=%" PRIu64,
			     view->last, view->stored, view->commit,
			     store_applied_index(node->replica.store));
	}
}

static void log_quota(struct node *node)
{
	struct store_usage usage;
	struct node_quota quota;
	bool exhausted;

	store_usage(node->replica.store, &usage);
	quota = quota_status(&node->quota, &usage);
	exhausted = quota.bytes_exhausted || quota.inodes_exhausted;
	if (exhausted != node->events.quota) {
		node->events.quota = exhausted;
		logger_event(&node->logger,
			     exhausted ? LOGGER_WARNING : LOGGER_INFO,
			     exhausted ? "quota-reached" : "quota-available",
			     "bytes=%" PRIu64 "/%" PRIu64 " inodes=%" PRIu64
			     "/%" PRIu64,
			     quota.bytes, quota.bytes_max, quota.inodes,
			     quota.inodes_max);
	}
}

static void log_other_cluster(struct node *node)
{
	const struct problem *p = &node->status.published.membership;
	const bool found = p->kind != PROBLEM_NONE;

	if (found && !node->events.other_cluster) {
		logger_event(&node->logger, LOGGER_ERROR, "other-cluster",
			     "reason=\"%s\"", p->detail);
	}
	node->events.other_cluster = found;
}

void events_log(struct node *node, const struct consensus_view *view)
{
	assume_sole_writer();
	enum node_state state = node->status.published.state;

	if (state != NODE_FOLLOWER && state != NODE_CANDIDATE &&
	    state != NODE_LEADER) {
		return;
	}
	log_leader(node, view);
	log_quorum(node);
	log_members(node, view);
	log_stall(node, view);
	log_quota(node);
	log_other_cluster(node);
}
