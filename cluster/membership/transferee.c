/* The choice of the next leader; see transferee.h. */
#include "cluster/membership/transferee.h"

/* How suitable a node is as the leader. */
enum rank { RANK_UNFIT, RANK_RELUCTANT, RANK_ORDINARY };

static enum rank rank_of(const struct wire_settings *settings)
{
	if (settings->is_witness) {
		return RANK_UNFIT;
	}
	return settings->avoids_leadership ? RANK_RELUCTANT : RANK_ORDINARY;
}

/* The rank is known from the first STATUS on, which follows the SETTINGS. */
static enum rank rank_of_peer(const struct peer *peer)
{
	if (peer == NULL || peer->connection == NULL || !peer->has_status ||
	    peer->disk_full) {
		return RANK_UNFIT;
	}
	return peer->has_settings ? rank_of(&peer->settings) : RANK_ORDINARY;
}

static bool is_better(const struct consensus_member *a, enum rank a_rank,
		      const struct consensus_member *b, enum rank b_rank)
{
	if (a->transfer_ms != b->transfer_ms) {
		return a->transfer_ms < b->transfer_ms;
	}
	return a_rank != b_rank ? a_rank > b_rank : a->match > b->match;
}

static ON_LOOP uint64_t choose(struct peers *peers,
			       const struct consensus_view *view,
			       enum rank above)
{
	const struct consensus_member *best = NULL;
	enum rank best_rank = RANK_UNFIT;

	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *m = &view->members[i];
		const enum rank rank = rank_of_peer(peers_find(peers, m->id));

		if (m->voter && m->match >= view->commit && rank > above &&
		    (best == NULL || is_better(m, rank, best, best_rank))) {
			best = m;
			best_rank = rank;
		}
	}
	return best == NULL ? 0 : best->id;
}

uint64_t transferee_preferred(struct peers *peers,
			      const struct consensus_view *view)
{
	return choose(peers, view, RANK_UNFIT);
}

uint64_t transferee_superior(struct peers *peers,
			     const struct consensus_view *view,
			     const struct wire_settings *own)
{
	return choose(peers, view, rank_of(own));
}
