/*
 * Requests about members, from who asks to the leader and back.
 *
 *   member_ask() -> send_asked() -> asker_answered() -> cb
 *                      ^                 | by one that does not lead, or
 *                      '-----------------' when another one does
 *
 * Failure modes: without a leader a request ends after the request timeout,
 * with -EROFS if none has ever had it, else with -ETIMEDOUT.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include <utlist.h>

#include "cluster/membership/member_i.h"

/* It is done; how long to wait until this node has heard of it, too. */
enum { SEEN_MS = 2000 };

static bool is_seen(struct member *member,
		    const struct member_asked *asked) ON_LOOP;
static void end_asked(struct member *member, struct member_asked *asked,
		      int status) ON_LOOP;
static void send_asked(struct member *member,
		       struct member_asked *asked) ON_LOOP;

static void answer_asked(struct member *member, struct member_asked *asked,
			 int status)
{
	DL_DELETE(member->asked, asked);
	member->asked_n--;
	asked->cb(asked, status);
}

static struct member_asked *find_asked(struct member *member, uint64_t id)
{
	struct member_asked *asked;

	DL_FOREACH (member->asked, asked) {
		if (asked->request.id == id) {
			return asked;
		}
	}
	return NULL;
}

/* No leader has it any more: it is sent again. */
static void take_back(struct member *member, struct member_asked *asked)
{
	if (asked->done) {
		return;
	}
	asked->sent = false;
	if (asked->unserved_ms == 0) {
		asked->unserved_ms = member_now_ms(member);
	}
}

/*
 * Who was asked does not lead, or not yet, and is asked again. One that is no
 * member never hears who leads: its time goes on until there is another leader.
 */
static void refuse(struct member *member, struct member_asked *asked)
{
	take_back(member, asked);
	asked->refused = true;
}

/* Whether this node's configuration shows what was asked for. */
static bool is_seen(struct member *member, const struct member_asked *asked)
{
	const struct consensus_member *found = NULL;
	struct consensus_view view;

	consensus_view(*member->config.consensus, &view);
	(void)member_find(member, &view, asked->request.argument, &found);
	switch (asked->request.op) {
	case WIRE_MEMBER_ADD:
		return found != NULL && found->voter;
	case WIRE_MEMBER_REMOVE:
		/* This node itself does not hear that it is gone. */
		return found == NULL || found->id == member->config.node_id;
	default:
		return true;
	}
}

/* The leader has answered. */
static void end_asked(struct member *member, struct member_asked *asked,
		      int status)
{
	if (status != 0 || is_seen(member, asked)) {
		answer_asked(member, asked, status);
	} else {
		asked->done = true;
		asked->unserved_ms = member_now_ms(member);
	}
}

void asker_answered(struct member *member, uint64_t id, int status)
{
	struct member_asked *asked = find_asked(member, id);

	if (asked != NULL && status == MEMBER_NOT_LEADING) {
		refuse(member, asked);
	} else if (asked != NULL) {
		end_asked(member, asked, status);
	}
}

static bool knows_all_names(struct member *member,
			    const struct consensus_view *view) ON_LOOP;

static bool knows_all_names(struct member *member,
			    const struct consensus_view *view)
{
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		uint64_t id = view->members[i].id;
		const struct peer *peer = peers_find(member->config.peers, id);

		if (id != member->config.node_id &&
		    (peer == NULL || peer->name[0] == '\0')) {
			return false;
		}
	}
	return true;
}

/*
 * Says by its id which member is meant, before anybody is asked. Its name and
 * address may be another one's when the next leader is asked; and a leader that
 * does not know a name yet would take the member for removed. False: it may
 * soon be known who that is.
 */
static bool settle_member(struct member *member,
			  struct member_asked *asked) ON_LOOP;

static bool settle_member(struct member *member, struct member_asked *asked)
{
	struct wire_member *request = &asked->request;
	const struct consensus_member *found;
	struct consensus_view view;
	int rv;

	if (request->again || (request->op != WIRE_MEMBER_REMOVE &&
			       request->op != WIRE_MEMBER_TRANSFER)) {
		return true;
	}
	consensus_view(*member->config.consensus, &view);
	rv = member_find(member, &view, request->argument, &found);
	if (rv == 0) {
		(void)snprintf(request->argument, sizeof(request->argument),
			       "%016" PRIx64, found->id);
	}
	return rv != -ENOENT || knows_all_names(member, &view) ||
	       member_now_ms(member) - asked->unserved_ms >= MEMBER_GATHER_MS;
}

static void send_asked(struct member *member, struct member_asked *asked)
{
	struct wire_message m = {.type = WIRE_MEMBER_REQUEST};
	uint64_t leader = member->target_key[1];
	bool is_here = leader == member->config.node_id;

	m.member = asked->request;
	if (!is_here && (leader == 0 ||
			 !peers_send(member->config.peers, leader, &m, NULL))) {
		return;
	}
	asked->sent = true;
	asked->unserved_ms = asked->refused ? asked->unserved_ms : 0;
	if (is_here) {
		member_requested(member, 0, &m.member);
		asked = find_asked(member, m.member.id); /* Or it is gone. */
	}
	if (asked != NULL && asked->sent) {
		asked->request.again = true;
	}
}

/* Answers it if its time is over. */
static bool end_overdue(struct member *member, struct member_asked *asked)
{
	uint64_t waited_ms = member_now_ms(member) - asked->unserved_ms;

	if (asked->done && waited_ms >= SEEN_MS) {
		answer_asked(member, asked, 0);
		return true;
	}
	if (!asked->sent && waited_ms >= member->config.request_timeout_ms) {
		answer_asked(member, asked,
			     asked->request.again ? -ETIMEDOUT : -EROFS);
		return true;
	}
	return false;
}

void asker_tick(struct member *member)
{
	struct member_asked *asked;
	struct member_asked *next;

	DL_FOREACH_SAFE (member->asked, asked, next) {
		if (asked->done && is_seen(member, asked)) {
			answer_asked(member, asked, 0);
		} else if (!end_overdue(member, asked) && !asked->sent &&
			   settle_member(member, asked)) {
			send_asked(member, asked);
			/* It may have been answered, and the next one, too. */
			return;
		}
	}
}

void asker_tick_alone(struct member *member)
{
	struct member_asked *asked;
	struct member_asked *next;

	DL_FOREACH_SAFE (member->asked, asked, next) {
		take_back(member, asked);
		(void)end_overdue(member, asked);
	}
}

void member_ask(struct member *member, struct member_asked *asked)
{
	asked->request.id = ++member->next_id;
	asked->sent = false;
	asked->done = false;
	asked->refused = false;
	asked->unserved_ms = member_now_ms(member);
	DL_APPEND(member->asked, asked);
	member->asked_n++;
	if (member->closing) {
		answer_asked(member, asked, -EROFS);
	} else if (member->asked_n > MEMBER_ASKED_MAX) {
		answer_asked(member, asked, -EBUSY);
	} else {
		member_tick(member);
	}
}

void member_answered(struct member *member, const struct wire_member *answer)
{
	const struct member_asked *asked = find_asked(member, answer->id);

	if (asked != NULL && asked->sent) {
		asker_answered(member, answer->id,
			       -(int)(answer->error & 0xfff));
	}
}

void member_withdraw(struct member *member, uint64_t ticket)
{
	struct member_asked *asked;

	DL_FOREACH (member->asked, asked) {
		if (asked->ticket == ticket) {
			answer_asked(member, asked, -EINTR);
			return;
		}
	}
}

void asker_begin_anew(struct member *member)
{
	struct member_asked *asked;

	DL_FOREACH (member->asked, asked) {
		take_back(member, asked);
		asked->refused = false;
	}
}

void asker_stop(struct member *member)
{
	while (member->asked != NULL) {
		answer_asked(member, member->asked,
			     member->asked->request.again ? -ETIMEDOUT
							  : -EROFS);
	}
}
