/*
 * See member.h for the paths.
 *
 *   IDLE -> INVITING -> ADDING -> CATCHING -> IDLE
 *               ^------ REPLACING <---'
 *   IDLE -> GATHERING -> REMOVING | LEAVING -> IDLE
 *   IDLE -> HANDING_OVER -> IDLE
 *
 * member_tick() looks at the configuration and takes the next step; it runs
 * after every change and every MEMBER_TICK_MS while an operation is under way.
 * When leadership is lost the operation ends with MEMBER_NOT_LEADING, and
 * whoever asked asks the next leader.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/membership/member_i.h"
#include "cluster/net/address.h"
#include "store/base/check.h"

/* How a text means a member. The more certain one counts. */
enum likeness {
	UNLIKE,
	CALLED_SO,   /* Several may have this name. */
	MOVED_THERE, /* It says so; the list does not yet. */
	LISTED_SO,   /* By its address or id. */
};

static void tell(struct member *member, uint64_t origin,
		 const struct wire_member *request, int status) ON_LOOP;
static enum likeness likeness(struct member *member,
			      const struct consensus_member *m,
			      const char *text) ON_LOOP;
static bool is_reachable(struct member *member, uint64_t id) ON_LOOP;
static void start_add(struct member *member,
		      const struct consensus_view *view) ON_LOOP;
static void start_remove(struct member *member,
			 const struct consensus_view *view) ON_LOOP;
static void start_transfer(struct member *member,
			   const struct consensus_view *view) ON_LOOP;
static int move(struct member *member, const struct consensus_view *view,
		uint64_t id, const char *address) ON_LOOP;
static void start_move(struct member *member, const struct consensus_view *view,
		       uint64_t peer,
		       const struct wire_member *request) ON_LOOP;
static void tick_add(struct member *member,
		     const struct consensus_view *view) ON_LOOP;
static void tick_gather(struct member *member,
			const struct consensus_view *view) ON_LOOP;
static void tick_remove(struct member *member,
			const struct consensus_view *view) ON_LOOP;
static void finish(struct member *member, int status) ON_LOOP;
static bool quorum_survives(struct member *member,
			    const struct consensus_view *view,
			    uint64_t without) ON_LOOP;
static void tick_leader(struct member *member,
			const struct consensus_view *view) ON_LOOP;

static void invited_cb(void *ctx, int error,
		       const struct wire_hello *hello) ON_LOOP;

static struct consensus *consensus_of(const struct member *member)
{
	return *member->config.consensus;
}

/* ---- At the leader ---------------------------------------------------- */

static void tell(struct member *member, uint64_t origin,
		 const struct wire_member *request, int status)
{
	struct wire_message m = {.type = WIRE_MEMBER_ANSWER};

	if (origin == 0) {
		asker_answered(member, request->id, status);
		return;
	}
	m.member.id = request->id;
	m.member.op = request->op;
	m.member.error = (uint32_t)-status;
	(void)peers_send(member->config.peers, origin, &m, NULL);
}

static void finish(struct member *member, int status)
{
	CHECK(member->phase != MEMBER_IDLE);
	logger_event(member->config.logger, LOGGER_INFO, "member-operation",
		     "op=%d argument=%s result=\"%s\"", member->request.op,
		     member->request.argument,
		     status == 0 ? "done" : strerror(-status));
	member->phase = MEMBER_IDLE;
	peers_uninvite(member->config.peers); /* Without the lead it goes on. */
	tell(member, member->origin, &member->request, status);
}

static const struct consensus_member *
find_member(const struct consensus_view *view, uint64_t id)
{
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		if (view->members[i].id == id) {
			return &view->members[i];
		}
	}
	return NULL;
}

static enum likeness likeness(struct member *member,
			      const struct consensus_member *m,
			      const char *text)
{
	const struct link_identity *self =
		member->config.peers->config.identity;
	const struct peer *peer = peers_find(member->config.peers, m->id);
	const char *address = "";
	const char *name = "";
	char id[17];

	if (m->id == self->node_id) {
		address = self->address;
		name = self->name;
	} else if (peer != NULL) {
		address = peer->address;
		name = peer->name;
	}
	(void)snprintf(id, sizeof(id), "%016" PRIx64, m->id);
	if (strcmp(m->address, text) == 0 || strcmp(id, text) == 0) {
		return LISTED_SO;
	}
	if (strcmp(address, text) == 0) {
		return MOVED_THERE;
	}
	return strcmp(name, text) == 0 ? CALLED_SO : UNLIKE;
}

int member_find(struct member *member, const struct consensus_view *view,
		const char *text, const struct consensus_member **out)
{
	const struct consensus_member *found = NULL;
	enum likeness most = UNLIKE;
	bool several = false;
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		enum likeness how = likeness(member, &view->members[i], text);

		if (how > most) {
			most = how;
			found = &view->members[i];
			several = false;
		} else if (how != UNLIKE && how == most) {
			several = true;
		}
	}
	if (found == NULL) {
		return -ENOENT;
	}
	if (several) {
		return -EINVAL;
	}
	*out = found;
	return 0;
}

static bool is_reachable(struct member *member, uint64_t id)
{
	return id == member->config.node_id ||
	       peers_is_up(member->config.peers, id);
}

/* Whether the voters without this one can go on. */
static bool quorum_survives(struct member *member,
			    const struct consensus_view *view, uint64_t without)
{
	unsigned reachable = 0;
	unsigned voters = 0;
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		const struct consensus_member *m = &view->members[i];

		if (!m->voter || m->id == without) {
			continue;
		}
		voters++;
		reachable += is_reachable(member, m->id) ? 1 : 0;
	}
	return voters > 0 && reachable > voters / 2;
}

static void progressed(struct member *member, uint64_t progress)
{
	if (progress != member->progress) {
		member->progress = progress;
		member->progress_ms = member_now_ms(member);
	}
}

static void invited_cb(void *ctx, int error, const struct wire_hello *hello)
{
	struct member *member = ctx;
	struct consensus_view view;
	const struct consensus_member *found;

	if (error != 0) {
		finish(member, error);
		return;
	}
	consensus_view(consensus_of(member), &view);
	found = find_member(&view, hello->node_id);
	if (found != NULL && found->voter) {
		finish(member, member->request.again ? 0 : -EEXIST);
		return;
	}
	member->target = hello->node_id;
	member->phase = MEMBER_ADDING;
	member->progress_ms = member_now_ms(member);
	member_tick(member);
}

static void start_add(struct member *member, const struct consensus_view *view)
{
	const struct consensus_member *found = NULL;
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	int rv = member_find(member, view, member->request.argument, &found);

	if (rv == -EINVAL) {
		finish(member, rv);
		return;
	}
	if (found != NULL && found->voter) {
		finish(member, member->request.again ? 0 : -EEXIST);
		return;
	}
	if (found != NULL) {
		member->target = found->id;
		member->phase = MEMBER_CATCHING;
		return;
	}
	if (address_split(member->request.argument, host, port) != 0) {
		finish(member, -EINVAL);
		return;
	}
	if (view->n_members >= CONSENSUS_VOTERS_MAX) {
		finish(member, -EMLINK); /* All that are members are to vote. */
		return;
	}
	member->phase = MEMBER_INVITING;
	rv = peers_invite(member->config.peers, member->request.argument,
			  invited_cb, member);
	if (rv != 0) {
		finish(member, rv);
	}
}

static bool is_id(const char *text)
{
	return strlen(text) == 16 && strspn(text, "0123456789abcdef") == 16;
}

/*
 * A member that was known is asked for by its id. So an id that is not there
 * has been removed; but a name may be one that this node has not heard yet.
 */
static void start_remove(struct member *member,
			 const struct consensus_view *view)
{
	const struct consensus_member *found = NULL;
	const struct wire_member *request = &member->request;
	int rv = member_find(member, view, request->argument, &found);

	if (rv == -ENOENT && request->again && is_id(request->argument)) {
		rv = 0;
	}
	if (found == NULL) {
		finish(member, rv);
		return;
	}
	member->target = found->id;
	member->phase = MEMBER_GATHERING;
}

static void start_transfer(struct member *member,
			   const struct consensus_view *view)
{
	const struct consensus_member *found = NULL;
	int rv = member_find(member, view, member->request.argument, &found);

	if (rv != 0 || !found->voter) {
		finish(member, -EINVAL);
	} else if (found->id == member->config.node_id) {
		finish(member, 0);
	} else {
		member->target = found->id;
		member->phase = MEMBER_HANDING_OVER;
		rv = consensus_transfer(consensus_of(member), found->id,
					member_now_ms(member));
		if (rv != 0) {
			finish(member, rv == -ENOENT ? -EINVAL : rv);
		}
	}
}

/* Takes it for a fault only if the vote could not be saved. */
static void note_fault(struct member *member, int rv)
{
	if (rv == -EIO) {
		member->config.fault_cb(member->config.ctx, rv);
	}
}

/* What it says of itself, if it is connected; else what the list says. */
static const char *said_address(struct member *member,
				const struct consensus_member *m) ON_LOOP;

static const char *said_address(struct member *member,
				const struct consensus_member *m)
{
	const struct peer *peer = peers_find(member->config.peers, m->id);
	const char *said = m->address;
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];

	if (m->id == member->config.node_id) {
		said = member->config.peers->config.identity->address;
	} else if (peer != NULL && peer->link != NULL) {
		said = peer->address;
	}
	return address_split(said, host, port) == 0 ? said : m->address;
}

/*
 * A member has another address. Whoever had that one before, and is connected
 * from elsewhere, moves along: two may have swapped theirs. It asks again until
 * its own list of members shows it, so this one needs no phases.
 */
static int move(struct member *member, const struct consensus_view *view,
		uint64_t id, const char *address)
{
	const char *addresses[CONSENSUS_MEMBERS_MAX];
	unsigned n = view->n_members;
	unsigned at = n;
	unsigned moves;
	unsigned i;

	for (i = 0; i < n; i++) {
		addresses[i] = view->members[i].address;
		at = view->members[i].id == id ? i : at;
	}
	if (at == n) {
		return -ENOENT;
	}
	if (strcmp(addresses[at], address) == 0) {
		return 0;
	}
	addresses[at] = address;
	for (moves = 1; moves < n; moves++) {
		for (i = 0; i < n; i++) {
			if (i != at &&
			    strcmp(addresses[i], addresses[at]) == 0) {
				break;
			}
		}
		if (i == n) {
			break;
		}
		addresses[i] = said_address(member, &view->members[i]);
		at = i;
	}
	return consensus_readdress(consensus_of(member), addresses,
				   member_now_ms(member));
}

static void start_move(struct member *member, const struct consensus_view *view,
		       uint64_t peer, const struct wire_member *request)
{
	uint64_t id = peer == 0 ? member->config.node_id : peer;
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	int rv = -EINVAL;

	if (address_split(request->argument, host, port) == 0) {
		rv = move(member, view, id, request->argument);
	}
	note_fault(member, rv);
	tell(member, peer, request, rv);
}

/* The same, asked for over another connection, or by somebody else. */
static void take_over(struct member *member, uint64_t peer,
		      const struct wire_member *request) ON_LOOP;

static void take_over(struct member *member, uint64_t peer,
		      const struct wire_member *request)
{
	uint64_t origin = member->origin;
	const struct wire_member before = member->request;

	member->origin = peer;
	member->request.id = request->id;
	if (origin != peer || before.id != request->id) {
		tell(member, origin, &before, -EBUSY); /* One is answered. */
	}
}

void member_requested(struct member *member, uint64_t peer,
		      const struct wire_member *request)
{
	struct consensus_view view;
	int rv = 0;

	consensus_view(consensus_of(member), &view);
	if (!view.established) {
		rv = MEMBER_NOT_LEADING;
	} else if (request->op == WIRE_MEMBER_MOVE) {
		start_move(member, &view, peer, request);
		return;
	} else if (member->phase != MEMBER_IDLE && request->again &&
		   request->op == member->request.op &&
		   strcmp(request->argument, member->request.argument) == 0) {
		take_over(member, peer, request);
		return;
	} else if (member->phase != MEMBER_IDLE) {
		rv = -EBUSY;
	}
	if (rv != 0) {
		tell(member, peer, request, rv);
		return;
	}
	member->request = *request;
	member->origin = peer;
	member->progress = 0;
	member->progress_ms = member_now_ms(member);
	member->phase = MEMBER_INVITING; /* Not idle, for finish(). */
	switch (request->op) {
	case WIRE_MEMBER_ADD:
		start_add(member, &view);
		break;
	case WIRE_MEMBER_REMOVE:
		start_remove(member, &view);
		break;
	case WIRE_MEMBER_TRANSFER:
		start_transfer(member, &view);
		break;
	default:
		finish(member, -EINVAL);
		break;
	}
	member_tick(member);
}

static void tick_add(struct member *member, const struct consensus_view *view)
{
	const struct consensus_member *found =
		find_member(view, member->target);
	int rv;

	if (found == NULL && member->phase == MEMBER_CATCHING) {
		finish(member, -ENOENT); /* Removed by somebody. */
		return;
	}
	if (found == NULL) {
		const struct peer *peer =
			peers_find(member->config.peers, member->target);

		if (peer == NULL) {
			finish(member, -ECONNRESET);
			return;
		}
		rv = consensus_add(consensus_of(member), member->target,
				   member->request.argument,
				   member_now_ms(member));
		if (rv != 0 && rv != -EBUSY && rv != -EAGAIN) {
			note_fault(member, rv);
			finish(member, rv);
		}
		return;
	}
	member->phase = MEMBER_CATCHING;
	if (found->voter && !view->changing) {
		finish(member, 0);
		return;
	}
	progressed(member, found->match + member->config.streamed_cb(
						  member->config.ctx));
	if (member_now_ms(member) - member->progress_ms > MEMBER_STALLED_MS) {
		if (!found->voter) {
			(void)consensus_remove(consensus_of(member), found->id,
					       member_now_ms(member));
		}
		finish(member, -ETIMEDOUT);
	}
}

/* A leader that shall go. */
static void leave(struct member *member) ON_LOOP;

static void leave(struct member *member)
{
	member->phase = MEMBER_LEAVING;
	member->progress_ms = member_now_ms(member);
	if (consensus_transfer(consensus_of(member), 0,
			       member_now_ms(member)) != 0) {
		finish(member, -EBUSY);
	}
}

/*
 * Members that have joined just now are connected to who led then, but perhaps
 * not yet to each other, and one of them may be the leader that is asked next.
 */
static void tick_gather(struct member *member,
			const struct consensus_view *view)
{
	bool is_alone = view->n_members == 1;

	if (!quorum_survives(member, view, member->target)) {
		if (is_alone || member_now_ms(member) - member->progress_ms >=
					MEMBER_GATHER_MS) {
			finish(member, -EBUSY);
		}
	} else if (member->target == member->config.node_id) {
		leave(member);
	} else {
		member->phase = MEMBER_REMOVING;
		tick_remove(member, view);
	}
}

static void tick_remove(struct member *member,
			const struct consensus_view *view)
{
	int rv = 0;

	if (find_member(view, member->target) != NULL) {
		rv = consensus_remove(consensus_of(member), member->target,
				      member_now_ms(member));
	} else if (!view->changing) {
		finish(member, 0); /* It may be the one that waits for it. */
		peers_exclude(member->config.peers, member->target, view->term);
		return;
	}
	if (rv != 0 && rv != -EBUSY && rv != -EAGAIN) {
		note_fault(member, rv);
		finish(member, rv);
	} else if (member_now_ms(member) - member->progress_ms >
		   MEMBER_STALLED_MS) {
		finish(member, -ETIMEDOUT);
	}
}

/*
 * A node without a cluster, or of another one, answers at its address: its data
 * is gone. One that only restarts says nothing of the kind.
 */
static bool is_wiped(struct member *member, uint64_t id) ON_LOOP;

static bool is_wiped(struct member *member, uint64_t id)
{
	const struct peer *peer = peers_find(member->config.peers, id);

	return peer != NULL && peer->link == NULL && peer->error == -ENOTEMPTY;
}

/*
 * It votes when it has caught up. One that was wiped never will, and is in the
 * way of the node that has its address now; whoever waits for it means that.
 */
static int settle_standby(struct member *member, uint64_t id) ON_LOOP;

static int settle_standby(struct member *member, uint64_t id)
{
	struct consensus *consensus = consensus_of(member);
	int rv;

	if (!is_wiped(member, id)) {
		return consensus_promote(consensus, id, member_now_ms(member));
	}
	rv = consensus_remove(consensus, id, member_now_ms(member));
	if (rv != 0) {
		return rv;
	}
	logger_event(member->config.logger, LOGGER_WARNING, "standby-removed",
		     "member=%016" PRIx64 " reason=\"its data is gone\"", id);
	if (member->phase == MEMBER_CATCHING && member->target == id) {
		member->phase = MEMBER_REPLACING;
	}
	return 0;
}

/* One at a time, whoever asked for it; some may never catch up. */
static void settle_standbys(struct member *member,
			    const struct consensus_view *view) ON_LOOP;

static void settle_standbys(struct member *member,
			    const struct consensus_view *view)
{
	int rv = view->changing ? 0 : -EBUSY;
	unsigned i;

	for (i = 0; rv != 0 && rv != -EIO && i < view->n_members; i++) {
		if (!view->members[i].voter) {
			rv = settle_standby(member, view->members[i].id);
			note_fault(member, rv);
		}
	}
}

static bool has_standby(const struct consensus_view *view)
{
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		if (!view->members[i].voter) {
			return true;
		}
	}
	return false;
}

static void tick_leader(struct member *member,
			const struct consensus_view *view)
{
	switch (member->phase) {
	case MEMBER_IDLE:
	case MEMBER_INVITING:
		break;
	case MEMBER_ADDING:
	case MEMBER_CATCHING:
		tick_add(member, view);
		break;
	case MEMBER_REPLACING:
		/* The next leader must not find the old one and the new. */
		if (!view->changing) {
			start_add(member, view);
		}
		break;
	case MEMBER_GATHERING:
		tick_gather(member, view);
		break;
	case MEMBER_REMOVING:
		tick_remove(member, view);
		break;
	case MEMBER_LEAVING:
	case MEMBER_HANDING_OVER:
		/* Still leading after so long: it did not want it. */
		if (member_now_ms(member) - member->progress_ms >
		    2 * (uint64_t)member->config.election_timeout_ms) {
			finish(member, member->phase == MEMBER_LEAVING
					       ? -EBUSY
					       : -EAGAIN);
		}
		break;
	}
	settle_standbys(member, view);
}

/* ---- Both ------------------------------------------------------------- */

static void timer_cb(uv_timer_t *timer)
{
	struct member *member = timer->data;

	assert_on_loop();
	member_tick(member);
}

static void start_timer(struct member *member)
{
	if (!uv_is_active((uv_handle_t *)&member->timer)) {
		CHECK(uv_timer_start(&member->timer, timer_cb, MEMBER_TICK_MS,
				     0) == 0);
	}
}

void member_tick(struct member *member)
{
	struct consensus_view view;
	bool busy;

	if (member->closing) {
		return;
	}
	if (consensus_of(member) == NULL) {
		/* A checkpoint is being installed, which may take long. */
		asker_tick_alone(member);
		if (member->asked != NULL) {
			start_timer(member);
		}
		return;
	}
	consensus_view(consensus_of(member), &view);
	if (view.established) {
		tick_leader(member, &view);
	} else if (member->phase != MEMBER_IDLE) {
		/* Of a transfer, too: it is not known who leads now. */
		finish(member, MEMBER_NOT_LEADING);
	}
	asker_tick(member);
	busy = member->phase != MEMBER_IDLE || member->asked != NULL ||
	       (view.established && has_standby(&view));
	if (busy) {
		start_timer(member);
	}
}

void member_changed(struct member *member, uint64_t term, uint64_t leader,
		    uint64_t epoch)
{
	const uint64_t key[3] = {term, leader, epoch};

	if (memcmp(key, member->target_key, sizeof(key)) != 0) {
		memcpy(member->target_key, key, sizeof(key));
		asker_begin_anew(member);
	}
	member_tick(member);
}

void member_init(struct member *member, const struct member_config *config)
{
	memset(member, 0, sizeof(*member));
	member->config = *config;
	CHECK(uv_timer_init(&config->loop->uv, &member->timer) == 0);
	member->timer.data = member;
}

void member_stop(struct member *member)
{
	member->closing = true;
	member->phase = MEMBER_IDLE;
	asker_stop(member);
	uv_close((uv_handle_t *)&member->timer, NULL);
}
