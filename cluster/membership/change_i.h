/* What the leader (change.c) and the requester (request.c) share. */
#pragma once

#include <errno.h>
#include <stdlib.h>

#include "cluster/membership/change.h"

/* The answer that makes a requester retry with the next leader. */
enum { NOT_LEADER = -ENOLINK };

static inline struct consensus *consensus_of(const struct membership *m)
{
	return *m->config.consensus;
}

static inline uint64_t now_ms(const struct membership *m)
{
	return uv_now(&m->config.loop->uv);
}

static inline unsigned cluster_version(const struct membership *m)
{
	return m->config.peers->config.identity->cluster_version;
}

/* Returns the cluster version that an UPGRADE asks for. */
static inline unsigned long wanted_version(const struct wire_member *message)
{
	return strtoul(message->argument, NULL, 10);
}

/* ---- change.c ---------------------------------------------------------- */

/*
 * Takes the next step on both sides. It runs after every change, and every
 * MEMBERSHIP_TICK_MS while work is pending.
 */
void membership_tick(struct membership *m) ON_LOOP;

/*
 * Finds a member by address, id or name.
 * Errors: -ENOENT, or -EINVAL if several members match equally well.
 */
int membership_resolve(struct membership *m, const struct consensus_view *view,
		       const char *text,
		       const struct consensus_member **out) ON_LOOP;

/* ---- request.c --------------------------------------------------------- */

/* Handles the answer of the leader, which may be this node. */
void membership_answered(struct membership *m, uint64_t id, int status) ON_LOOP;
/* Sends, completes or expires the requests that are due. */
void membership_tick_requests(struct membership *m) ON_LOOP;
void membership_fail_requests(struct membership *m) ON_LOOP;
