/*
 * What a full disk means for the cluster. A full follower takes in less and
 * less; the others go on. Whoever leads refuses what needs room, for all: so a
 * leader that is full hands over to a member with room, and refuses only if
 * there is none.
 *
 *   full_look()              a disk is full, or no more
 *     consensus_transfer()   nothing is taken in until another one leads
 *
 * Thread: loop.
 */
#include <errno.h>

#include "cluster/node/node_i.h"

/* From one attempt to hand over to the next. */
enum { ATTEMPT_TIMEOUTS = 30 };

/* A voter that is connected, not this node. */
static const struct peer *
find_voter(struct node *node, const struct consensus_member *member) ON_LOOP;

static const struct peer *find_voter(struct node *node,
				     const struct consensus_member *member)
{
	const struct peer *peer = peers_find(&node->peers, member->id);

	return member->voter && peer != NULL && peer->connection != NULL ? peer
									 : NULL;
}

/*
 * Of the voters, by what the others have said. This node's own disk is not
 * counted.
 */
static bool majority_is_full(struct node *node,
			     const struct consensus_view *view) ON_LOOP;

static bool majority_is_full(struct node *node,
			     const struct consensus_view *view)
{
	unsigned voters = 0;
	unsigned full = 0;
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		const struct peer *peer = find_voter(node, &view->members[i]);

		voters += view->members[i].voter;
		full += peer != NULL && peer->disk_full;
	}
	return voters > 0 && full >= voters - voters / 2;
}

/* The voter with room that has most of the log; 0: there is none. */
static uint64_t find_heir(struct node *node,
			  const struct consensus_view *view) ON_LOOP;

static uint64_t find_heir(struct node *node, const struct consensus_view *view)
{
	const struct consensus_member *heir = NULL;
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		const struct consensus_member *member = &view->members[i];
		const struct peer *peer = find_voter(node, member);

		if (peer != NULL && !peer->disk_full &&
		    (heir == NULL || member->match > heir->match)) {
			heir = member;
		}
	}
	return heir == NULL ? 0 : heir->id;
}

/*
 * True if another one may lead soon: then nothing is refused. An attempt lasts
 * for an election timeout, and nothing is taken in meanwhile, not even what
 * makes room: so the next one is made only after a while.
 */
static bool hands_over(struct node *node,
		       const struct consensus_view *view) ON_LOOP;

static bool hands_over(struct node *node, const struct consensus_view *view)
{
	const uint64_t timeout_ms = node->config.election_timeout_ms;
	uint64_t now_ms = uv_now(&node->loop.uv);
	uint64_t heir = find_heir(node, view);
	int rv;

	if (heir == 0) {
		node->relieved_ms = 0;
		return false;
	}
	if (node->relieved_ms == 0 ||
	    now_ms - node->relieved_ms >= ATTEMPT_TIMEOUTS * timeout_ms) {
		node->relieved_ms = now_ms;
		rv = consensus_transfer(node->consensus, heir, now_ms);
		driver_handle(node, rv == -EIO ? rv : 0);
	}
	return now_ms - node->relieved_ms < timeout_ms;
}

static void tell(struct node *node, bool full) ON_LOOP;

static void tell(struct node *node, bool full)
{
	node->told_full = full;
	logger_event(&node->logger, LOGGER_WARNING,
		     full ? "disk-full" : "disk-has-room-again",
		     "free_bytes=%llu",
		     (unsigned long long)atomic_load(&node->space.free_bytes));
	peers_send_status(&node->peers);
}

void full_look(struct node *node, const struct consensus_view *view)
{
	bool full = node->log_full || node->space.full;
	bool leads = node->propose.target == PROPOSE_LOCAL;

	if (full != node->told_full) {
		tell(node, full);
	}
	if (!full || !leads) {
		node->relieved_ms = 0;
	}
	node->propose.disk_full =
		leads &&
		(full ? !hands_over(node, view) : majority_is_full(node, view));
	compaction_disk_full(&node->compaction, full);
}
