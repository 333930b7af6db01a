/*
 * --bootstrap-expect: forms one cluster from the N nodes in --join.
 *
 * An uninitialised node asks the others, in rounds, whether they are ready. A
 * node is ready if it has the same list and no cluster, and no cluster has
 * dialled it. If one of them has a cluster, this node asks to join it. If all
 * are ready in one round, the node with the lowest address creates a cluster of
 * one, which the others then find.
 *
 * There is never a second cluster while a listed node remembers the first: that
 * node is either unreachable or not ready. The exception is a creator that
 * loses its data while it alone knows the cluster. The new cluster therefore
 * serves no request until all N nodes vote, so that nothing is lost in that
 * case.
 *
 * The module stores nothing. A cluster is complete for good once its log shows
 * that it has served, whatever happens to its members later.
 *
 * Thread: loop, unless stated otherwise.
 */
#pragma once

#include "cluster/membership/inquiry.h"
#include "cluster/membership/join.h"

/* Another node of the list. */
struct formation_node {
	char address[WIRE_TEXT];
	struct inquiry inquiry;
	int answer; /* The latest: 0 if ready, else a negative errno. */
};

struct formation {
	/* Constant; the caller sets them. */
	struct join *join;
	unsigned expected; /* N; 0 without --bootstrap-expect. */
	/* Creates the cluster. It is called at most once. */
	void (*create_cb)(void *ctx);
	void *ctx;

	struct formation_node others[CONSENSUS_VOTERS_MAX - 1];
	unsigned n_others;
	char digest[17]; /* A hash of the whole list, in any order. */
	uv_timer_t timer;
	bool complete;
};

/*
 * Checks that `list` has exactly `expected` distinct addresses, `own` among
 * them. Errors, with `err` filled: -EINVAL. Thread: any.
 */
int formation_check_list(const char *list, unsigned expected, const char *own,
			 struct err *err);

/* Call it after join_start(). */
void formation_start(struct formation *f) ON_LOOP;
void formation_stop(struct formation *f) ON_LOOP;

/*
 * Answers WIRE_MEMBER_EXPECT. Returns 0 if this node is ready.
 * Errors: -ENOTEMPTY it has a cluster, -EXDEV its list differs, -EEXIST a
 * cluster lists it as a member, -EAGAIN it has only just started.
 */
int formation_answer(const struct formation *f, const char *digest) ON_LOOP;

/* Whether the node is in a new cluster that must not serve yet. */
bool formation_is_incomplete(struct formation *f,
			     const struct consensus_view *view) ON_LOOP;

/* Names the nodes that this one waits for. Returns false if there are none. */
bool formation_explain(struct formation *f, const struct consensus_view *view,
		       struct problem *out) ON_LOOP;
