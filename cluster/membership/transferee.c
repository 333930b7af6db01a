/* The choice of the next leader; see transferee.h. */
#include "cluster/membership/transferee.h"

/* A peer sends its first STATUS after its SETTINGS, so both are known then. */
static bool would_stay_leader(const struct peer *peer)
{
	return peer != NULL && peer->connection != NULL && peer->has_status &&
	       !peer->disk_full &&
	       !(peer->has_settings && peer->settings.is_witness);
}

static bool is_better(const struct consensus_member *a,
		      const struct consensus_member *b)
{
	if (a->transfer_ms != b->transfer_ms) {
		return a->transfer_ms < b->transfer_ms;
	}
	return a->match > b->match;
}

uint64_t transferee_preferred(struct peers *peers,
			      const struct consensus_view *view)
{
	const struct consensus_member *best = NULL;

	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *m = &view->members[i];

		if (m->voter && m->match >= view->commit &&
		    would_stay_leader(peers_find(peers, m->id)) &&
		    (best == NULL || is_better(m, best))) {
			best = m;
		}
	}
	return best == NULL ? 0 : best->id;
}
