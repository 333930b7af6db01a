/*
 * The requester's side of a membership change; see change.h.
 *
 * A request is sent again whenever the leader changes or answers NOT_LEADER. If
 * it finds no leader within the request timeout, it fails with -EROFS if no
 * leader ever received it, and otherwise with -ETIMEDOUT.
 *
 * A transfer, or the removal of the leader, causes an election. Two such
 * requests could undo each other for ever, so each lasts for at most TERMS_MAX
 * terms. For a transfer, a term that its target leads is the last.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include <utlist.h>

#include "cluster/membership/change_i.h"
#include "store/format/version.h"

/* How long a successful change may take to reach the requester. */
enum { VISIBLE_WAIT_MS = 2000 };

/* Enough for the loss of a leader, a few split votes, and the transfer. */
enum { TERMS_MAX = 6 };

static void complete(struct membership *m, struct membership_request *request,
		     int status)
{
	DL_DELETE(m->requests, request);
	m->n_requests--;
	request->cb(request, status);
}

static struct membership_request *find_request(struct membership *m,
					       uint64_t id)
{
	struct membership_request *request;

	DL_FOREACH (m->requests, request) {
		if (request->message.id == id) {
			return request;
		}
	}
	return NULL;
}

/* Marks an unanswered request to be sent again, and starts its timeout. */
static void requeue(struct membership *m, struct membership_request *request)
{
	if (request->done) {
		return;
	}
	request->sent = false;
	if (request->waiting_since_ms == 0) {
		request->waiting_since_ms = now_ms(m);
	}
}

/* Returns whether this node's configuration shows the requested change. */
static bool is_visible(struct membership *m,
		       const struct membership_request *request) ON_LOOP
{
	const struct consensus_member *found = NULL;
	struct consensus_view view;

	consensus_view(consensus_of(m), &view);
	(void)membership_resolve(m, &view, request->message.argument, &found);
	switch (request->message.op) {
	case WIRE_MEMBER_ADD:
	case WIRE_MEMBER_PROMOTE:
		return found != NULL && found->voter;
	case WIRE_MEMBER_ADD_LEARNER:
		return found != NULL;
	case WIRE_MEMBER_UPGRADE:
		return cluster_version(m) >= wanted_version(&request->message);
	case WIRE_MEMBER_REMOVE:
		/* A removed node never receives its own removal. */
		return found == NULL || found->id == m->config.node_id;
	default:
		return true;
	}
}

/*
 * Success is reported only once the change is visible on this node, or after
 * VISIBLE_WAIT_MS.
 *
 * NOT_LEADER schedules a retry. A non-member never learns the new leader, so
 * the timeout keeps running across such retries until the leader changes.
 */
void membership_answered(struct membership *m, uint64_t id, int status)
{
	struct membership_request *request = find_request(m, id);

	if (request == NULL) {
		return;
	}
	if (status == NOT_LEADER) {
		requeue(m, request);
		request->redirected = true;
	} else if (status != 0 || is_visible(m, request)) {
		complete(m, request, status);
	} else {
		request->done = true;
		request->waiting_since_ms = now_ms(m);
	}
}

static bool knows_all_names(struct membership *m,
			    const struct consensus_view *view) ON_LOOP
{
	for (unsigned i = 0; i < view->n_members; i++) {
		uint64_t id = view->members[i].id;
		const struct peer *peer = peers_find(m->config.peers, id);

		if (id != m->config.node_id &&
		    (peer == NULL || peer->name[0] == '\0')) {
			return false;
		}
	}
	return true;
}

/*
 * Replaces a member's name or address in a request by its id before the request
 * is first sent. By the time of a retry, the name or address may belong to
 * another node, and a new leader that does not know the name yet would consider
 * the member removed. Returns false if the request should wait because some
 * names are still unknown.
 */
static bool pin_member_id(struct membership *m,
			  struct membership_request *request) ON_LOOP
{
	struct wire_member *message = &request->message;
	const struct consensus_member *found;
	struct consensus_view view;
	int rv;

	if (message->is_retry || (message->op != WIRE_MEMBER_REMOVE &&
				  message->op != WIRE_MEMBER_TRANSFER &&
				  message->op != WIRE_MEMBER_PROMOTE)) {
		return true;
	}
	consensus_view(consensus_of(m), &view);
	rv = membership_resolve(m, &view, message->argument, &found);
	if (rv == 0) {
		(void)snprintf(message->argument, sizeof(message->argument),
			       "%016" PRIx64, found->id);
	}
	return rv != -ENOENT || knows_all_names(m, &view) ||
	       now_ms(m) - request->waiting_since_ms >=
		       MEMBERSHIP_CONNECT_WAIT_MS;
}

/* Whether the request names the leader, by the id from pin_member_id(). */
static bool names_leader(const struct membership *m,
			 const struct membership_request *request)
{
	return m->leader != 0 &&
	       strtoull(request->message.argument, NULL, 16) == m->leader;
}

static bool is_transfer(const struct membership_request *request)
{
	return request->message.op == WIRE_MEMBER_TRANSFER;
}

static bool deposes_leader(const struct membership *m,
			   const struct membership_request *request)
{
	return names_leader(m, request)
		       ? request->message.op == WIRE_MEMBER_REMOVE
		       : is_transfer(request);
}

static void send_request(struct membership *m,
			 struct membership_request *request) ON_LOOP
{
	struct wire_message frame = {.type = WIRE_MEMBER_REQUEST};
	uint64_t leader = m->leader;
	bool is_local = leader == m->config.node_id;

	frame.member = request->message;
	if (!is_local && (leader == 0 ||
			  !peers_send(m->config.peers, leader, &frame, NULL))) {
		return;
	}
	request->sent = true;
	if (request->terms == 0 && deposes_leader(m, request)) {
		request->terms = 1;
	}
	if (!request->redirected) {
		request->waiting_since_ms = 0;
	}
	if (is_local) {
		membership_on_request(m, 0, &frame.member);
		/* That call may have completed the request. */
		request = find_request(m, frame.member.id);
	}
	if (request != NULL && request->sent) {
		request->message.is_retry = true;
	}
}

/* Completes a request that has timed out, and returns whether it did. */
static bool expire(struct membership *m, struct membership_request *request)
{
	uint64_t age_ms = now_ms(m) - request->waiting_since_ms;

	if (request->done && age_ms >= VISIBLE_WAIT_MS) {
		complete(m, request, 0);
		return true;
	}
	if (!request->done && request->terms > TERMS_MAX) {
		complete(m, request,
			 is_transfer(request) ? -EAGAIN : -ETIMEDOUT);
		return true;
	}
	if (!request->sent && age_ms >= m->config.request_timeout_ms) {
		complete(m, request,
			 request->message.is_retry ? -ETIMEDOUT : -EROFS);
		return true;
	}
	return false;
}

void membership_tick_requests(struct membership *m)
{
	struct membership_request *request;
	struct membership_request *next;

	DL_FOREACH_SAFE (m->requests, request, next) {
		if (consensus_of(m) == NULL) {
			/* Raft is suspended, so only the timeouts run. */
			requeue(m, request);
			(void)expire(m, request);
		} else if (request->done && is_visible(m, request)) {
			complete(m, request, 0);
		} else if (!expire(m, request) && !request->sent &&
			   pin_member_id(m, request)) {
			send_request(m, request);
			/* Callbacks may have freed `next`. */
			return;
		}
	}
}

void membership_submit(struct membership *m, struct membership_request *request)
{
	request->message.id = ++m->next_id;
	request->sent = false;
	request->done = false;
	request->terms = 0;
	request->redirected = false;
	request->waiting_since_ms = now_ms(m);
	DL_APPEND(m->requests, request);
	m->n_requests++;
	if (m->closing) {
		complete(m, request, -EROFS);
	} else if (m->n_requests > MEMBERSHIP_REQUESTS_MAX) {
		complete(m, request, -EBUSY);
	} else {
		membership_tick(m);
	}
}

void membership_on_answer(struct membership *m,
			  const struct wire_member *answer)
{
	const struct membership_request *request = find_request(m, answer->id);

	if (request != NULL && request->sent) {
		membership_answered(m, answer->id,
				    -(int)(answer->error & 0xfff));
	}
}

void membership_cancel(struct membership *m, uint64_t request_id)
{
	struct membership_request *request;

	DL_FOREACH (m->requests, request) {
		if (request->request_id == request_id) {
			complete(m, request, -EINTR);
			return;
		}
	}
}

static bool leader_is_full(const struct membership *m) ON_LOOP
{
	struct peers *peers = m->config.peers;
	const struct peer *peer = peers_find(peers, m->leader);
	struct wire_status own = {0};

	if (m->leader != m->config.node_id) {
		return peer != NULL && peer->disk_full;
	}
	peers->config.fill_status_cb(peers->config.ctx, &own);
	return own.disk_full;
}

static void count_term(const struct membership *m,
		       struct membership_request *request, bool is_new) ON_LOOP
{
	if (request->terms == 0) {
		return;
	}
	request->terms += is_new;
	if (is_transfer(request) && names_leader(m, request)) {
		request->terms = MAX(request->terms, TERMS_MAX);
		/*
		 * A target whose disk is full hands over before it can answer,
		 * so count the transfer as done.
		 */
		request->done |= leader_is_full(m);
	}
}

void membership_update(struct membership *m, uint64_t term, uint64_t leader,
		       uint64_t epoch)
{
	const bool is_new_term = term != m->term;
	struct membership_request *request;

	if (is_new_term || leader != m->leader || epoch != m->epoch) {
		m->term = term;
		m->leader = leader;
		m->epoch = epoch;
		DL_FOREACH (m->requests, request) {
			requeue(m, request);
			request->redirected = false;
			count_term(m, request, is_new_term);
		}
	}
	membership_tick(m);
}

void membership_fail_requests(struct membership *m)
{
	while (m->requests != NULL) {
		complete(m, m->requests,
			 m->requests->message.is_retry ? -ETIMEDOUT : -EROFS);
	}
}
