/*
 * Scenarios in which libraft fails unless one of our guards is on (enum
 * consensus_guard; see docs/internals/libraft.md). Each attempts what its guard
 * prevents, and continues whether or not that succeeds.
 *
 * A scenario is a sequence of steps, and each waits for a condition. If a
 * condition does not occur with this seed, the scenario ends early without a
 * failure.
 */
#include <string.h>

#include "store/base/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/faults.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"
#include "tests/sim/members.h"
#include "tests/sim/scenario.h"
#include "tests/sim/simulation.h"

enum {
	SECOND_US = 1000 * 1000,
	SOON_US = SECOND_US / 2,
	LATER_US = 10 * SECOND_US,
	REPLAYS = 200, /* The number of replayed messages. */
};

/* The roles in the scenario. */
static struct machine *leader; /* The leader at its start. */
static struct machine *first;  /* The other voters. */
static struct machine *second;
static struct machine *third;
static struct machine *spare; /* Not a member. */

/* ---- Conditions --------------------------------------------------------- */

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

/* Whether the leader has durable entries that are not committed. */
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

/* Whether all voters know that the spare's addition is committed. */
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

/* Returns false if there is no leader, no follower or no spare. */
static bool assign_roles(void)
{
	struct machine **roles[] = {&first, &second, &third};
	struct consensus_view view;
	unsigned n = 0;
	unsigned i;

	first = second = third = spare = NULL;
	if (!simulation_wait(has_leader, LATER_US)) {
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
		} else if (n < ARRAY_SIZE(roles)) {
			*roles[n++] = m;
		}
	}
	return first != NULL && spare != NULL &&
	       simulation_wait(spare_is_up, SOON_US);
}

static void run_for(uint64_t us)
{
	(void)simulation_wait(NULL, us);
}

static void put_on_side(unsigned side_of[], struct machine *m, unsigned side)
{
	if (m != NULL) {
		side_of[m->host->number] = side;
	}
}

/*
 * Partitions the network. One letter each gives the side of leader, first,
 * second, third and spare.
 */
static void partition(const char sides[])
{
	unsigned side_of[SIM_HOSTS_MAX] = {0};

	put_on_side(side_of, leader, (unsigned char)sides[0]);
	put_on_side(side_of, first, (unsigned char)sides[1]);
	put_on_side(side_of, second, (unsigned char)sides[2]);
	put_on_side(side_of, third, (unsigned char)sides[3]);
	put_on_side(side_of, spare, (unsigned char)sides[4]);
	faults_partition(side_of);
}

/* ---- GUARD_CHANGE_AFTER_COMMIT ------------------------------------------ */

static struct machine *next; /* The second leader. */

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

/* With the guard, this succeeds only after a commit in the new term. */
static bool next_removes_leader(void)
{
	return machine_call(next, core_remove, leader) == 0;
}

static bool next_has_committed_removal(void)
{
	struct consensus_view view = view_of(next);

	return member_of(&view, leader) == NULL && !view.changing;
}

/* Makes the second leader `first`, so that partition() can refer to it. */
static void rename_next(void)
{
	struct machine **roles[] = {&second, &third};
	unsigned i;

	for (i = 0; i < ARRAY_SIZE(roles); i++) {
		if (*roles[i] == next) {
			*roles[i] = first;
			first = next;
		}
	}
}

/*
 * Starts with four voters. The leader promotes a fifth, and only those two get
 * that entry. The next leader removes the old one and commits that on two of
 * the three remaining voters. The old leader then wins three votes of five.
 *
 * Source: Ongaro, "bug in single-server membership changes" (raft-dev, 2015).
 */
static void scenario_change_after_commit(void)
{
	members_request(leader, NODE_ADD, spare);
	if (!simulation_wait(spare_is_standby, LATER_US)) {
		return;
	}
	partition("aaaab"); /* The spare must not catch up yet. */
	if (!simulation_wait(spare_is_committed, SOON_US)) {
		return;
	}
	partition("abbba");
	if (!simulation_wait(spare_is_voter, SOON_US) ||
	    !simulation_wait(next_claims_to_lead, LATER_US)) {
		return;
	}
	rename_next();
	if (!simulation_wait(next_removes_leader, LATER_US)) {
		return;
	}
	partition("abbca");
	if (!simulation_wait(next_has_committed_removal, LATER_US)) {
		return;
	}
	run_for(SOON_US); /* Let clients get acknowledgements. */
	partition("abbaa");
	run_for(LATER_US);
}

/* ---- GUARD_SINGLE_CHANGE: two members change places --------------------- */

/*
 * The leader is isolated. After the swap, libraft credits a follower with
 * entries that only the leader has.
 */
static void scenario_single_change(void)
{
	partition("abbbb");
	if (simulation_wait(has_uncommitted, SOON_US)) {
		(void)machine_call(leader, core_swap_first, NULL);
	}
	run_for(LATER_US);
}

/* ---- GUARD_CHANGE_FIRST ------------------------------------------------- */

/* A restarted follower gets commands and a configuration in one message. */
static void scenario_change_first(void)
{
	first->off = true;
	machine_crash(first);
	run_for(2 * (uint64_t)SECOND_US);
	members_request(leader, NODE_ADD, spare);
	(void)simulation_wait(members_idle, LATER_US);
	run_for(SECOND_US);
	machine_power_on(first);
	run_for(LATER_US);
}

/* ---- GUARD_COMPACTED_PREFIX --------------------------------------------- */

static bool first_has_caught_up(void)
{
	return view_of(first).commit >= view_of(leader).commit;
}

/*
 * The follower's replies are lost for a while. The leader then resumes from the
 * last acknowledged index, which the follower has since compacted.
 */
static void scenario_compacted_prefix(void)
{
	unsigned j;

	for (j = 0; j < SIM_HOSTS_MAX; j++) {
		sim_net.cut[first->host->number][j] = true;
	}
	run_for(6 * (uint64_t)SECOND_US);
	/* Drop the replies that are still queued. */
	sim_net_break_all_of(first->host);
	faults_heal();
	run_for(3 * (uint64_t)SECOND_US);
	if (machine_leads(leader) && machine_is_up(first) &&
	    !simulation_wait(first_has_caught_up, 3 * (uint64_t)SECOND_US)) {
		invariant_violated("replication stalls after compaction");
	}
}

/* ---- GUARD_CONNECTION_EPOCH --------------------------------------------- */

static uint64_t lost; /* The last index that `first` loses in its crash. */

/* Whether the leader knows that `first` has the lost entries again. */
static bool first_has_recovered(void)
{
	struct consensus_view view = view_of(leader);
	const struct consensus_member *m =
		machine_is_up(first) ? member_of(&view, first) : NULL;

	return m != NULL && m->match == lost;
}

static uint64_t epoch; /* Of the leader's connection to `first`. */

/* Safe off the loop, because it runs between two events. */
static const struct peer *peer_of_first(void)
	THREAD_ATTRIBUTE(no_thread_safety_analysis);

static const struct peer *peer_of_first(void)
{
	return machine_is_up(first) && machine_is_up(leader)
		       ? peers_find(&leader->node->peers,
				    first->node->datadir.node_id)
		       : NULL;
}

static bool first_has_reconnected(void)
{
	const struct peer *peer = peer_of_first();

	return peer != NULL && peer->connection != NULL && peer->epoch != epoch;
}

/* Isolates `first` for a while, then waits for its new connection. */
static bool reconnect_first(void)
{
	partition("abaaa");
	run_for(SECOND_US);
	epoch = peer_of_first() == NULL ? 0 : peer_of_first()->epoch;
	sim_net_break_all_of(first->host);
	faults_heal();
	return simulation_wait(first_has_reconnected, LATER_US);
}

/* The other clocks almost stop, so that the leader misses no answer. */
static void restart_first_unnoticed(void)
{
	epoch = peer_of_first() == NULL ? 0 : peer_of_first()->epoch;
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (&machines[i] != first) {
			sim_set_clock_rate(&sim.hosts[i], 1);
		}
	}
	sim_net_break_all_of(first->host);
	machine_crash(first);
	machine_schedule_start(first, 1);
	(void)simulation_wait(first_has_reconnected, LATER_US);
	faults_heal();
}

/*
 * A follower loses its unsynced entries, rejects the next append, and then
 * catches up. Replaying that rejection makes the leader go back to before the
 * follower's match index.
 */
static void scenario_connection_epoch(void)
{
	struct apply_throttle *throttle = &leader->node->replica.throttle;
	bool is_ready;
	unsigned i;

	first->host->hung_until_us = sim.now_us + LATER_US;
	run_for(SECOND_US / 5);
	clients_stop();
	run_for(SECOND_US / 5);
	first->host->hung_until_us = 0;
	lost = view_of(leader).last;
	restart_first_unnoticed();
	throttle->next_ms = UINT64_MAX; /* Its new session must add no entry. */
	is_ready = simulation_wait(first_has_recovered, LATER_US) &&
		   reconnect_first();
	throttle->next_ms = 0;
	if (!is_ready) {
		return;
	}
	for (i = 0; i < REPLAYS && machine_is_up(leader); i++) {
		(void)machine_call(leader, core_replay, NULL);
	}
	if (machine_leads(leader)) {
		members_request(leader, NODE_ADD, spare);
		(void)simulation_wait(members_idle, LATER_US);
	}
	run_for(SECOND_US);
	if (machine_leads(leader) &&
	    !simulation_wait(first_has_caught_up, SECOND_US)) {
		invariant_violated(
			"replication stalls after a replayed rejection");
	}
}

/* ---- GUARD_CHANGE_ALONE ------------------------------------------------- */

/* Submits the batch during another change, so that libraft rejects it. */
static void scenario_change_alone(void)
{
	members_request(leader, NODE_ADD, spare);
	if (simulation_wait(is_changing, LATER_US)) {
		(void)machine_call(leader, core_submit_mixed_batch, NULL);
	}
	run_for(LATER_US);
}

/* ---- GUARD_NO_TIMER_SPIN: a member becomes a spare ---------------------- */

static void scenario_no_timer_spin(void)
{
	members_request(leader, NODE_ADD, spare);
	if (simulation_wait(members_idle, LATER_US) && members_status() == 0) {
		partition("aaaab"); /* A reply would renew the timer. */
		(void)machine_call(leader, core_make_spare, spare);
	}
	run_for(LATER_US);
}

/* ---- GUARD_NO_SELF_REMOVAL ---------------------------------------------- */

/* The remaining voter of two is alone and leads at once, in the same term. */
static void scenario_no_self_removal(void)
{
	if (machine_call(leader, core_remove, leader) == 0) {
		(void)simulation_wait(first_is_alone, SOON_US);
	}
	partition("abbbb");
	run_for(LATER_US);
}

/* ---- The table ---------------------------------------------------------- */

const struct scenario guard_scenarios[] = {
	{
		.name = "change_after_commit",
		.guard = GUARD_CHANGE_AFTER_COMMIT,
		.voters = 4,
		.run = scenario_change_after_commit,
		.expected_failure = "state machine safety|leader completeness",
	},
	{
		.name = "single_change",
		.guard = GUARD_SINGLE_CHANGE,
		.voters = 3,
		.run = scenario_single_change,
		.expected_failure = "state machine safety|leader completeness",
	},
	{
		.name = "change_first",
		.guard = GUARD_CHANGE_FIRST,
		.voters = 3,
		.run = scenario_change_first,
		.expected_failure = "does not converge|check failed",
	},
	{
		.name = "compacted_prefix",
		.guard = GUARD_COMPACTED_PREFIX,
		.voters = 3,
		.flush_interval_bytes = 1000,
		.run = scenario_compacted_prefix,
		.expected_failure =
			"replication stalls after compaction|does not converge|"
			"check failed",
	},
	{
		.name = "connection_epoch",
		.guard = GUARD_CONNECTION_EPOCH,
		.voters = 3,
		.run = scenario_connection_epoch,
		.expected_failure =
			"stalls after a replayed rejection|does not converge",
	},
	{
		.name = "change_alone",
		.guard = GUARD_CHANGE_ALONE,
		.voters = 3,
		.run = scenario_change_alone,
		.expected_failure = "check failed",
	},
	{
		.name = "no_timer_spin",
		.guard = GUARD_NO_TIMER_SPIN,
		.voters = 3,
		.run = scenario_no_timer_spin,
		.expected_failure = "simulated time does not advance",
	},
	{
		.name = "no_self_removal",
		.guard = GUARD_NO_SELF_REMOVAL | GUARD_NEW_TERM_AT_START |
			 GUARD_NEW_TERM_AT_TIMEOUT,
		.voters = 2,
		.run = scenario_no_self_removal,
		.expected_failure = "election safety|log matching",
	},
};

const unsigned guard_scenarios_n = ARRAY_SIZE(guard_scenarios);

void scenario_run(const struct scenario *scenario)
{
	if (assign_roles()) {
		run_for(SECOND_US);
		scenario->run();
	}
}
