/*
 * The holder's side of a read lease: decides whether a read may skip the read
 * barrier. cluster/replica/lease.h describes the protocol and numbers its
 * rules.
 *
 * Times are those of clock_boot_ms(). The loop changes the state, and readers
 * check it without a lock.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "store/base/thread.h"

/* Constants of the protocol: all members must agree on them. */
enum {
	LEASE_HOLD_MS = 250, /* A holder uses a lease for this long. */
	LEASE_WAIT_MS = 350, /* A leader respects it for this long. */
};

/* Requests that have not brought a lease are at least this far apart. */
enum { LEASE_RETRY_MS = 25 };

/* Starts as all zeros. */
struct lease_holder {
	/* Owned by the loop. */
	uint64_t received; /* The last index that this term's leader sent. */
	uint64_t asked_ms; /* When the last request was sent. */
	/* Until then, the leader may await this node. */
	uint64_t awaited_until_ms;

	/* Written by the loop. */
	_Atomic uint64_t term;
	_Atomic uint64_t expires_ms;
	/* Reads under the lease need this index to be applied. */
	_Atomic uint64_t seen;

	/* Shared: a read from this time on asks for a lease. */
	_Atomic uint64_t renew_ms;
};

/* Returns whether a read that began before this call needs no barrier. */
bool lease_holder_covers(const struct lease_holder *h, uint64_t applied,
			 uint64_t now_ms) ANY_THREAD;

/* Returns true, to one reader only, when it is time to ask for a lease. */
bool lease_holder_take_renewal(struct lease_holder *h,
			       uint64_t now_ms) ANY_THREAD;

/* A higher term ends the lease. The calls below refer to the newest term. */
void lease_holder_set_term(struct lease_holder *h, uint64_t term) ON_LOOP;

/* Notes that the leader has sent the log up to `index`. */
void lease_holder_receive(struct lease_holder *h, uint64_t index) ON_LOOP;

/*
 * Raises `seen` to at least `index`, and returns it. This must precede every
 * message that confirms the index.
 */
uint64_t lease_holder_raise_seen(struct lease_holder *h,
				 uint64_t index) ON_LOOP;

/* Returns whether the leader may be waiting for a confirmation. */
bool lease_holder_owes_confirmation(const struct lease_holder *h,
				    uint64_t now_ms) ON_LOOP;

/* Notes that a request is about to be sent. */
void lease_holder_ask(struct lease_holder *h, uint64_t now_ms) ON_LOOP;

/* Accepts the grant for the request that was sent in `term` at `asked_ms`. */
void lease_holder_accept(struct lease_holder *h, uint64_t term,
			 uint64_t asked_ms, uint64_t now_ms) ON_LOOP;
