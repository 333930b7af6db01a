/*
 * Keeps a member away from its cluster while its machine lacks the member's
 * address. That machine may be a clone, and the original may vote meanwhile.
 * Only the address tells the two apart, so this holds even if the original is
 * down.
 *
 * 1. The machine must have the address that the node listens on.
 * 2. If that is a wildcard, the advertised host takes its place, once it is
 *    known to be the machine's own and not a forwarded one: the node has found
 *    it on an interface, or has taken it from --join.
 * 3. The file <data>/address.local keeps that knowledge. For a name, its last
 *    local IP address suffices, so a member needs no name service to start.
 *
 * Without the address the node gets no new peers, as in a partition. Unlike a
 * quarantine, that ends when the address appears.
 *
 * A running node keeps its connections for PEERS_SILENCE_MS, as it would with a
 * pulled cable. A clone gains nothing from that: they were made while the
 * machine had the address. Then they close, even if they use another address.
 *
 * If the node is the only voter of several members, its reads and writes wait
 * for at most that time, and then fail.
 */
#pragma once

#include "cluster/net/address.h"
#include "cluster/net/lookup.h"
#include "cluster/quarantine/quarantine.h"

enum { MISSING_ADDRESS_RECORD_MAX = 2 * ADDRESS_MAX };

struct missing_address {
	/* Constant; the caller sets them. */
	struct quarantine *quarantine;
	bool is_from_join; /* The node has found its address in --join. */

	/* Constant after missing_address_open(). */
	int first_result;       /* The first listen_address_check(). */
	char host[ADDRESS_MAX]; /* The advertised host in rule 2, or "". */
	bool is_name;           /* `host` is no IP address. */

	/* Owned by the job while it runs, and otherwise by the loop. */
	struct sockaddr_storage address; /* AF_UNSPEC for an unknown name. */
	bool is_own;                     /* The machine must have `address`. */
	char record[MISSING_ADDRESS_RECORD_MAX]; /* As saved, or "". */
	int save_error; /* Of the last attempt; logged when it changes. */

	/* Owned by the loop. */
	bool is_watched;
	struct job job;
	struct lookup *lookup;
	uint64_t next_lookup_ms;
	uint64_t lost_ms; /* When it was found missing. */
	bool is_lasting; /* Missing since the start, or for PEERS_SILENCE_MS. */
	struct problem problem; /* PROBLEM_NONE unless it is missing. */
};

/*
 * Makes the first check; call it before the replica starts. `listen` is the
 * bound address, or AF_UNSPEC. Owns: missing_address_stop().
 */
void missing_address_open(struct missing_address *m,
			  const struct sockaddr *listen) OFF_LOOP;

/* Starts another check. Call it once a second. */
void missing_address_check(struct missing_address *m) ON_LOOP;

/* Closes the connections now. The address must be missing. */
void missing_address_disconnect(struct missing_address *m) ON_LOOP;

void missing_address_stop(struct missing_address *m) ON_LOOP;

static inline bool missing_address_is_active(const struct missing_address *m)
{
	return m->problem.kind != PROBLEM_NONE;
}
