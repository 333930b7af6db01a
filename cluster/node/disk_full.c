/* The cluster's reaction to full disks; see disk_full.h. */
#include "cluster/node/disk_full.h"

#include "cluster/membership/transferee.h"

/* Election timeouts between two attempts to transfer leadership. */
enum { ATTEMPT_TIMEOUTS = 30 };

bool disk_full_here(const struct disk_full *d)
{
	return d->replica->log_full || d->space->full || d->store_waits ||
	       snapshot_receiver_lacks_space(d->receiver);
}

static ON_LOOP bool peer_is_full(const struct disk_full *d, uint64_t id)
{
	return peers_is_up(d->replica->peers, id) &&
	       peers_find(d->replica->peers, id)->disk_full;
}

/* Does not count this node's own disk. */
static ON_LOOP bool majority_is_full(const struct disk_full *d,
				     const struct consensus_view *view)
{
	unsigned voters = 0;
	unsigned full = 0;

	for (unsigned i = 0; i < view->n_members; i++) {
		if (view->members[i].voter) {
			voters++;
			full += peer_is_full(d, view->members[i].id);
		}
	}
	return voters > 0 && full >= voters - voters / 2;
}

bool disk_full_elsewhere(const struct disk_full *d,
			 const struct consensus_view *view)
{
	for (unsigned i = 0; i < view->n_members; i++) {
		if (view->members[i].id == view->leader &&
		    peer_is_full(d, view->leader)) {
			return true;
		}
	}
	return majority_is_full(d, view);
}

/*
 * Returns the preferred voter, else the connected one with free space and the
 * longest log, or 0.
 */
static ON_LOOP uint64_t find_transferee(const struct disk_full *d,
					const struct consensus_view *view)
{
	const uint64_t preferred =
		transferee_preferred(d->replica->peers, view);
	const struct consensus_member *best = NULL;

	if (preferred != 0) {
		return preferred;
	}
	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *m = &view->members[i];

		if (m->voter && peers_is_up(d->replica->peers, m->id) &&
		    !peer_is_full(d, m->id) &&
		    (best == NULL || m->match > best->match)) {
			best = m;
		}
	}
	return best == NULL ? 0 : best->id;
}

/*
 * Returns true while a transfer is in progress. A transfer blocks all commands,
 * even those that would free space, so a failed attempt is repeated only after
 * a long pause.
 */
static ON_LOOP bool transfer_leadership(struct disk_full *d,
					const struct consensus_view *view)
{
	const uint64_t timeout_ms = d->replica->config.election_timeout_ms;
	const uint64_t now_ms = uv_now(&d->replica->loop->uv);
	const uint64_t transferee = find_transferee(d, view);

	if (transferee == 0) {
		d->transfer_ms = 0;
		return false;
	}
	if (d->transfer_ms == 0 ||
	    now_ms - d->transfer_ms >= ATTEMPT_TIMEOUTS * timeout_ms) {
		d->transfer_ms = now_ms;
		(void)replica_transfer_leadership(d->replica, transferee);
	}
	return view->transferring || now_ms - d->transfer_ms < timeout_ms;
}

void disk_full_update(struct disk_full *d, const struct consensus_view *view)
{
	struct replica *r = d->replica;
	const bool leads = r->propose.target == PROPOSE_LOCAL;
	bool full;

	d->store_waits = store_waits_for_space(r->store);
	full = disk_full_here(d);
	if (full != d->announced) {
		d->announced = full;
		logger_event(
			r->logger, LOGGER_WARNING,
			full ? "disk-full" : "disk-has-room-again",
			"free_bytes=%llu",
			(unsigned long long)atomic_load(&d->space->free_bytes));
		peers_send_status(r->peers);
	}
	if (!full || !leads) {
		d->transfer_ms = 0;
	}
	propose_set_disk_full(&r->propose,
			      leads && (full ? !transfer_leadership(d, view)
					     : majority_is_full(d, view)));
}
