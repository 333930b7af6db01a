/* Collects the counters of a node's modules; see metrics.h. */
#include "cluster/node/metrics.h"

#include "cluster/node/node_i.h"

void node_metrics(struct node *node, struct node_metrics *out)
{
	struct replica *r = &node->replica;

	*out = (struct node_metrics){
		.read_barriers = atomic_load(&node->read_barriers),
		.leader_changes = atomic_load(&node->events.leader_changes),
		.proposals_failed = atomic_load(&r->propose.failures),
		.read_barriers_failed = atomic_load(&r->read_index.failures),
		.lease_reads = atomic_load(&r->lease.reads),
		.sessions_lost = atomic_load(&r->sessions_lost),
		.locks_held = store_locks_held(r->store),
		.watchers = watch_watchers(node->watch),
		.watch_gaps = watch_gaps(node->watch),
		.log_syncs = histogram_read(log_sync_durations(r->log)),
		.applies = histogram_read(&r->apply_durations),
		.snapshots_sent = histogram_read(&node->sender.durations),
		.snapshots_installed = histogram_read(&node->install.durations),
	};
}
