/*
 * See story.h. A story is a list of steps, each waiting for what it needs; if
 * that does not come, chance was against it, and the story ends.
 *
 * Thread: the simulator's.
 */
#include <string.h>

#include "store/base/check.h"
#include "tests/sim/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/fault.h"
#include "tests/sim/machine.h"
#include "tests/sim/members.h"
#include "tests/sim/story.h"
#include "tests/sim/world.h"

enum {
	SECOND_US = 1000 * 1000,
	SOON_US = SECOND_US / 2,
	LATER_US = 10 * SECOND_US,
	REPEATED = 200, /* Messages, of those that are known. */
};

/* Who plays in it. */
static struct machine *leader; /* When it begins. */
static struct machine *first;  /* Voters that follow. */
static struct machine *second;
static struct machine *third;
static struct machine *spare; /* No member. */

/* ---- What is waited for ------------------------------------------------- */

static struct consensus_view view_of(const struct machine *m)
{
	struct consensus_view view = {.role = CONSENSUS_IDLE};

	(void)machine_view(m, &view);
	return view;
}

static const struct consensus_member *
member_of(const struct consensus_view *view, const struct machine *m)
{
	unsigned i;

	for (i = 0; i < view->n_members; i++) {
		if (view->members[i].id == m->node->datadir.node_id) {
			return &view->members[i];
		}
	}
	return NULL;
}

static bool has_leader(void)
{
	return machine_leader() != NULL;
}

/* The leader has more than it could commit, and it is on its disk. */
static bool has_uncommitted(void)
{
	struct consensus_view view = view_of(leader);

	return view.role == CONSENSUS_LEADER && view.stored > view.commit;
}

static bool is_changing(void)
{
	return view_of(leader).changing;
}

static bool spare_is_standby(void)
{
	struct consensus_view view = view_of(leader);

	return member_of(&view, spare) != NULL;
}

/* And everybody knows that it is. */
static bool spare_is_committed(void)
{
	return spare_is_standby() && !is_changing() &&
	       !view_of(first).changing && !view_of(second).changing &&
	       !view_of(third).changing;
}

static bool spare_is_voter(void)
{
	struct consensus_view view = view_of(leader);
	const struct consensus_member *m = member_of(&view, spare);

	return m != NULL && m->voter;
}

static bool first_is_alone(void)
{
	return view_of(first).n_members == 1;
}

static bool spare_is_up(void)
{
	return machine_is_up(spare);
}

/* ---- Steps -------------------------------------------------------------- */

/* False: there is no leader. */
static bool cast(void)
{
	struct machine **parts[] = {&first, &second, &third};
	struct consensus_view view;
	unsigned n = 0;
	unsigned i;

	first = second = third = spare = NULL;
	if (!world_wait(has_leader, LATER_US)) {
		return false;
	}
	leader = machine_leader();
	view = view_of(leader);
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		struct machine *m = &machines[i];

		if (m == leader || !machine_is_up(m)) {
			continue;
		}
		if (member_of(&view, m) == NULL) {
			spare = m;
		} else if (n < ARRAY_SIZE(parts)) {
			*parts[n++] = m;
		}
	}
	return first != NULL && spare != NULL &&
	       world_wait(spare_is_up, SOON_US);
}

static void pass(uint64_t us)
{
	(void)world_wait(NULL, us);
}

static void put_on_side(unsigned side_of[], struct machine *m, unsigned side)
{
	if (m != NULL) {
		side_of[m->host->number] = side;
	}
}

/* Sides of: leader, first, second, third, spare. */
static void divide(const char sides[])
{
	unsigned side_of[SIM_HOSTS_MAX] = {0};

	put_on_side(side_of, leader, (unsigned char)sides[0]);
	put_on_side(side_of, first, (unsigned char)sides[1]);
	put_on_side(side_of, second, (unsigned char)sides[2]);
	put_on_side(side_of, third, (unsigned char)sides[3]);
	put_on_side(side_of, spare, (unsigned char)sides[4]);
	fault_partition(side_of);
}

/* ---- GUARD_CHANGE_AFTER_COMMIT ------------------------------------------ */

static struct machine *next; /* The leader after the first one. */

static bool next_claims_to_lead(void)
{
	struct machine *const rest[] = {first, second, third};
	unsigned i;

	for (i = 0; i < ARRAY_SIZE(rest); i++) {
		struct consensus_view view = view_of(rest[i]);

		if (view.role == CONSENSUS_LEADER) {
			next = rest[i];
			return true;
		}
	}
	return false;
}

/* The next one leads without having committed anything, or has by now. */
static bool next_removes_leader(void)
{
	return machine_call(next, core_remove, leader) == 0;
}

static bool next_has_committed_that(void)
{
	struct consensus_view view = view_of(next);

	return member_of(&view, leader) == NULL && !view.changing;
}

/* Makes the next leader `first`, so that divide() can speak of it. */
static void rename_next(void)
{
	struct machine **parts[] = {&second, &third};
	unsigned i;

	for (i = 0; i < ARRAY_SIZE(parts); i++) {
		if (*parts[i] == next) {
			*parts[i] = first;
			first = next;
		}
	}
}

/*
 * Source: Ongaro, "bug in single-server membership changes" (raft-dev, 2015).
 * Four voters. The leader makes a fifth one vote, and only the two of them hear
 * of it. The next leader removes the old one, and only two hear of that, who
 * are enough of three. Then the old one wins three votes of five.
 */
static void story_change_after_commit(void)
{
	members_ask(leader, NODE_ADD, spare);
	if (!world_wait(spare_is_standby, LATER_US)) {
		return;
	}
	divide("aaaab"); /* It shall not catch up yet. */
	if (!world_wait(spare_is_committed, SOON_US)) {
		return;
	}
	divide("abbba");
	if (!world_wait(spare_is_voter, SOON_US) ||
	    !world_wait(next_claims_to_lead, LATER_US)) {
		return;
	}
	rename_next();
	if (!world_wait(next_removes_leader, LATER_US)) {
		return;
	}
	divide("abbca");
	if (!world_wait(next_has_committed_that, LATER_US)) {
		return;
	}
	pass(SOON_US); /* For clients to be told that something is done. */
	divide("abbaa");
	pass(LATER_US);
}

/* ---- GUARD_SINGLE_CHANGE: two members change places --------------------- */

/* The leader is alone; the other one is said to have what only it has. */
static void story_single_change(void)
{
	divide("abbbb");
	if (world_wait(has_uncommitted, SOON_US)) {
		(void)machine_call(leader, core_swap_first, NULL);
	}
	pass(LATER_US);
}

/* ---- GUARD_CHANGE_FIRST ------------------------------------------------- */

/* A follower that was off is sent commands and a CHANGE at once. */
static void story_change_first(void)
{
	first->off = true;
	machine_crash(first);
	pass(2 * (uint64_t)SECOND_US);
	members_ask(leader, NODE_ADD, spare);
	(void)world_wait(members_idle, LATER_US);
	pass(SECOND_US);
	machine_let_go(first);
	pass(LATER_US);
}

/* ---- GUARD_COMPACTED_PREFIX --------------------------------------------- */

static bool first_has_all(void)
{
	return view_of(first).commit >= view_of(leader).commit;
}

/*
 * What the follower says does not arrive for a while: the leader goes on from
 * where it last heard of, which the follower has compacted since.
 */
static void story_compacted_prefix(void)
{
	unsigned j;

	for (j = 0; j < SIM_HOSTS_MAX; j++) {
		sim_net.cut[first->host->number][j] = true;
	}
	pass(6 * (uint64_t)SECOND_US);
	/* What it said is lost with the connections. */
	sim_net_break_all_of(first->host);
	fault_heal();
	pass(3 * (uint64_t)SECOND_US);
	if (machine_leads(leader) && machine_is_up(first) &&
	    !world_wait(first_has_all, 3 * (uint64_t)SECOND_US)) {
		check_violated("a follower that lacks nothing gets nothing");
	}
}

/* ---- GUARD_CONNECTION_EPOCH --------------------------------------------- */

static uint64_t lost; /* What it did not sync goes up to here. */

/* What it lost, as far as the leader has heard. */
static bool first_has_it_again(void)
{
	struct consensus_view view = view_of(leader);
	const struct consensus_member *m =
		machine_is_up(first) ? member_of(&view, first) : NULL;

	return m != NULL && m->match == lost;
}

static uint64_t epoch; /* Of the leader's connection to it. */

/* Between two events nobody is on the loop. */
static const struct peer *peer_of_first(void)
	THREAD_ATTRIBUTE(no_thread_safety_analysis);

static const struct peer *peer_of_first(void)
{
	return machine_is_up(first) && machine_is_up(leader)
		       ? peers_find(&leader->node->peers,
				    first->node->datadir.node_id)
		       : NULL;
}

static bool first_is_connected_anew(void)
{
	const struct peer *peer = peer_of_first();

	return peer != NULL && peer->connection != NULL && peer->epoch != epoch;
}

/* The leader hears nothing of it for long, and then has a new connection. */
static bool silence_first(void)
{
	divide("abaaa");
	pass(SECOND_US);
	epoch = peer_of_first() == NULL ? 0 : peer_of_first()->epoch;
	sim_net_break_all_of(first->host);
	fault_heal();
	return world_wait(first_is_connected_anew, LATER_US);
}

/*
 * A follower loses what it had not synced, and rejects the next message; then
 * it gets all of it. The rejection, heard once more, makes the leader go back
 * to before what it knows that the follower has.
 */
static void story_connection_epoch(void)
{
	unsigned i;

	first->host->hung_until_us = sim.now_us + LATER_US;
	pass(SECOND_US / 5);
	clients_stop();
	pass(SECOND_US / 5);
	first->host->hung_until_us = 0;
	lost = view_of(leader).last;
	machine_crash(first);
	machine_plan_start(first, 1);
	/* Before it has anything to say of its own: it has no session yet. */
	if (!world_wait(first_has_it_again, LATER_US) || !silence_first()) {
		return;
	}
	for (i = 0; i < REPEATED && machine_is_up(leader); i++) {
		(void)machine_call(leader, core_repeat, NULL);
	}
	if (machine_leads(leader)) {
		members_ask(leader, NODE_ADD, spare);
		(void)world_wait(members_idle, LATER_US);
	}
	pass(SECOND_US);
	if (machine_leads(leader) && !world_wait(first_has_all, SECOND_US)) {
		check_violated("a follower that lacks little gets nothing");
	}
}

/* ---- GUARD_CHANGE_ALONE ------------------------------------------------- */

/* While another one is under way, so that the core refuses it. */
static void story_change_alone(void)
{
	members_ask(leader, NODE_ADD, spare);
	if (world_wait(is_changing, LATER_US)) {
		(void)machine_call(leader, core_submit_both, NULL);
	}
	pass(LATER_US);
}

/* ---- GUARD_NO_TIMER_SPIN: a member becomes a spare ---------------------- */

static void story_no_timer_spin(void)
{
	members_ask(leader, NODE_ADD, spare);
	if (world_wait(members_idle, LATER_US) && members_status() == 0) {
		(void)machine_call(leader, core_make_spare, spare);
	}
	pass(LATER_US);
}

/* ---- GUARD_NO_SELF_REMOVAL ---------------------------------------------- */

/* The other one of two is alone then, and leads at once: in the same term. */
static void story_no_self_removal(void)
{
	if (machine_call(leader, core_remove, leader) == 0) {
		(void)world_wait(first_is_alone, SOON_US);
	}
	divide("abbbb");
	pass(LATER_US);
}

/* ---- All of them -------------------------------------------------------- */

const struct story stories[] = {
	{
		.name = "change_after_commit",
		.guard = GUARD_CHANGE_AFTER_COMMIT,
		.voters = 4,
		.run = story_change_after_commit,
		.harm = "state machine safety|leader completeness",
	},
	{
		.name = "single_change",
		.guard = GUARD_SINGLE_CHANGE,
		.voters = 3,
		.run = story_single_change,
		.harm = "state machine safety|leader completeness",
	},
	{
		.name = "change_first",
		.guard = GUARD_CHANGE_FIRST,
		.voters = 3,
		.run = story_change_first,
		.harm = "does not become whole|check failed",
	},
	{
		.name = "compacted_prefix",
		.guard = GUARD_COMPACTED_PREFIX,
		.voters = 3,
		.flush_interval_bytes = 1000,
		.run = story_compacted_prefix,
		.harm = "lacks nothing gets nothing|does not become whole|"
			"check failed",
	},
	{
		.name = "connection_epoch",
		.guard = GUARD_CONNECTION_EPOCH,
		.voters = 3,
		.run = story_connection_epoch,
		.harm = "lacks little gets nothing|does not become whole",
	},
	{
		.name = "change_alone",
		.guard = GUARD_CHANGE_ALONE,
		.voters = 3,
		.run = story_change_alone,
		.harm = "check failed",
	},
	{
		.name = "no_timer_spin",
		.guard = GUARD_NO_TIMER_SPIN,
		.voters = 3,
		.run = story_no_timer_spin,
		.harm = "time stands still",
	},
	{
		.name = "no_self_removal",
		.guard = GUARD_NO_SELF_REMOVAL | GUARD_NEW_TERM_AT_START |
			 GUARD_NEW_TERM_AT_TIMEOUT,
		.voters = 2,
		.run = story_no_self_removal,
		.harm = "election safety|log matching",
	},
};

const unsigned stories_n = ARRAY_SIZE(stories);

void story_run(const struct story *story)
{
	if (cast()) {
		pass(SECOND_US);
		story->run();
	}
}
