/*
 * The leader's side of read leases: records who holds one, and computes how far
 * the log may be applied. cluster/replica/lease.h describes the protocol and
 * numbers its rules.
 *
 * Times are those of clock_boot_ms().
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

#include "cluster/client/lease_holder.h"

/* Twice the number of members: one that reconnects has two records. */
enum { LEASE_RECORDS_MAX = 30 };

/*
 * A lease belongs to a connection and not to a node, because the next
 * connection may come from another process (rule 8 of lease.h).
 */
struct lease_owner {
	uint64_t peer;
	uint64_t epoch;
};

static inline bool lease_same_owner(struct lease_owner a, struct lease_owner b)
{
	return a.peer == b.peer && a.epoch == b.epoch;
}

/* A node that holds a lease or has asked for one. */
struct lease_record {
	struct lease_owner owner;
	uint64_t confirmed;
	uint64_t expires_ms;    /* 0: nothing was granted. */
	uint64_t kept_until_ms; /* After that, the record may be reused. */
};

/* Starts as all zeros. */
struct lease_leader {
	uint64_t term;
	uint64_t wait_until_ms; /* Leases of earlier terms may be valid. */
	struct lease_record records[LEASE_RECORDS_MAX];
};

/*
 * Starts to lead `term`, which the calls below refer to. `may_have_holders`
 * says whether an earlier leader can have granted a lease.
 */
void lease_leader_begin(struct lease_leader *l, uint64_t term,
			bool may_have_holders, uint64_t now_ms);

/*
 * Notes a request, so that its sender's confirmations count from now on. If no
 * record is free, the request will not be granted.
 */
void lease_leader_request(struct lease_leader *l, struct lease_owner owner,
			  uint64_t now_ms);

/* Notes that `owner` reads under its lease only after applying `seen`. */
void lease_leader_confirm(struct lease_leader *l, struct lease_owner owner,
			  uint64_t seen);

/*
 * Grants a request that a quorum has confirmed. Returns false if its sender is
 * behind the commit index.
 */
bool lease_leader_grant(struct lease_leader *l, struct lease_owner owner,
			uint64_t commit, uint64_t now_ms);

/* Returns the highest index up to `commit` that no lease holds back. */
uint64_t lease_leader_release(const struct lease_leader *l, uint64_t commit,
			      uint64_t now_ms);

/* Returns whether a lease of an earlier term or another owner may be valid. */
bool lease_leader_has_other(const struct lease_leader *l,
			    struct lease_owner owner, uint64_t now_ms);

/* Returns when the next lease or wait ends, or `now_ms` if all have ended. */
uint64_t lease_leader_deadline_ms(const struct lease_leader *l,
				  uint64_t now_ms);
