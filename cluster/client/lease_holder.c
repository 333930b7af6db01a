/* The holder's side of a read lease; see lease_holder.h. */
#include "cluster/client/lease_holder.h"

#include <sys/param.h>

/*
 * The order of the loads matters. `seen` is raised before a lease begins, so it
 * is loaded after the expiry. It is lowered only after a change of term, which
 * the second load of the term detects.
 */
bool lease_holder_covers(const struct lease_holder *h, uint64_t applied,
			 uint64_t now_ms)
{
	const uint64_t term = atomic_load(&h->term);

	return now_ms < atomic_load(&h->expires_ms) &&
	       applied >= atomic_load(&h->seen) &&
	       term == atomic_load(&h->term);
}

bool lease_holder_take_renewal(struct lease_holder *h, uint64_t now_ms)
{
	uint64_t renew_ms = atomic_load(&h->renew_ms);

	return now_ms >= renew_ms &&
	       atomic_compare_exchange_strong(&h->renew_ms, &renew_ms,
					      now_ms + LEASE_RETRY_MS);
}

/* Rule 7 of lease.h. A new leader may replace the entries up to `seen`. */
void lease_holder_set_term(struct lease_holder *h, uint64_t term)
{
	if (term <= atomic_load(&h->term)) {
		return;
	}
	atomic_store(&h->expires_ms, 0);
	atomic_store(&h->term, term);
	atomic_store(&h->seen, 0);
	atomic_store(&h->renew_ms, 0);
	h->received = 0;
	h->awaited_until_ms = 0;
}

void lease_holder_receive(struct lease_holder *h, uint64_t index)
{
	h->received = MAX(h->received, index);
}

uint64_t lease_holder_raise_seen(struct lease_holder *h, uint64_t index)
{
	if (index > atomic_load(&h->seen)) {
		atomic_store(&h->seen, index);
	}
	return atomic_load(&h->seen);
}

bool lease_holder_owes_confirmation(const struct lease_holder *h,
				    uint64_t now_ms)
{
	return now_ms < h->awaited_until_ms &&
	       h->received > atomic_load(&h->seen);
}

void lease_holder_ask(struct lease_holder *h, uint64_t now_ms)
{
	h->asked_ms = now_ms;
	h->awaited_until_ms = now_ms + LEASE_WAIT_MS;
}

/* Rule 1 of lease.h: count from the request, as the grant may come late. */
void lease_holder_accept(struct lease_holder *h, uint64_t term,
			 uint64_t asked_ms, uint64_t now_ms)
{
	if (term != atomic_load(&h->term) || asked_ms > h->asked_ms) {
		return;
	}
	h->awaited_until_ms = now_ms + LEASE_WAIT_MS;
	if (asked_ms + LEASE_HOLD_MS > atomic_load(&h->expires_ms)) {
		atomic_store(&h->expires_ms, asked_ms + LEASE_HOLD_MS);
		atomic_store(&h->renew_ms, asked_ms + LEASE_HOLD_MS / 2);
	}
}
