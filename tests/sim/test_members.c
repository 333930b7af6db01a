/*
 * Runs scripted scenarios of membership changes, joins and leadership transfers
 * on simulated clusters.
 *
 * Usage: test_members [PATTERN]   runs the matching scenarios, with logs
 */
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <unistd.h>

#include "cluster/raft/consensus_i.h"
#include "tests/sim/faults.h"
#include "tests/sim/lease_reads.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/steps.h"

enum { SEEDS = 3, PENDING = 1 };

/* `a` leads at the start. */
static struct machine *const a = &machines[0];
static struct machine *b = &machines[1];
static struct machine *c = &machines[2];
static struct machine *d = &machines[3];
static struct machine *e = &machines[4];
static struct machine *const joiner = &machines[5];
static int first_status;
static int second_status;

/* ---- Steps -------------------------------------------------------------- */

#define WAIT_UNTIL(condition, limit_s)                                         \
	for (const uint64_t end_us =                                           \
		     sim.now_us + (uint64_t)(limit_s) * SECOND_US;             \
	     !(condition);) {                                                  \
		expect(sim_step(end_us), #condition);                          \
	}

static void run_seconds(uint64_t n)
{
	run_for(n * SECOND_US);
}

static struct consensus_view view_of(const struct machine *m)
{
	struct consensus_view view = {.role = CONSENSUS_IDLE};

	(void)machine_view(m, &view);
	return view;
}

static void set_cut(const struct machine *x, const struct machine *y,
		    bool is_cut)
{
	sim_net.cut[x->host->number][y->host->number] = is_cut;
	sim_net.cut[y->host->number][x->host->number] = is_cut;
	sim_net_healed();
}

/* Data that the machine has sent is lost too. */
static void power_off(struct machine *m)
{
	sim_net_break_all_of(m->host);
	m->off = true;
	machine_crash(m);
}

/* If a follower has won an election, makes it `b` and returns true. */
static bool find_successor(void)
{
	struct machine **const roles[] = {&b, &c, &d, &e};

	for (size_t i = 0; i < ARRAY_SIZE(roles); i++) {
		struct machine *m = *roles[i];

		if (view_of(m).role == CONSENSUS_LEADER) {
			*roles[i] = b;
			b = m;
			return true;
		}
	}
	return false;
}

static void call(struct machine *m, core_fn fn, const struct machine *about)
{
	expect(machine_call(m, fn, about) == 0, "the leader appends an entry");
}

static void answered_cb(void *ctx, int status)
{
	*(int *)ctx = status;
}

static void request(struct machine *m, enum node_change_op op,
		    const struct machine *target, int *status)
{
	*status = PENDING;
	machine_change(m, op, target, answered_cb, status);
}

static void change(enum node_change_op op, const struct machine *target)
{
	members_request(a, op, target);
	WAIT_UNTIL(members_idle() && members_status() == 0, 10);
	run_seconds(3); /* All members connect to each other. */
}

/* ---- Changes that overlap ----------------------------------------------- */

/* The CHANGE of `a` has a higher index than the one that is pending at `c`. */
static void deliver_a_deposed_leaders_change(void)
{
	unsigned side_of[SIM_HOSTS_MAX] = {0};

	isolate(a);
	call(a, core_submit_no_op, NULL);
	call(a, core_submit_no_op, NULL);
	call(a, core_remove, e);
	WAIT_UNTIL(find_successor(), 10);
	run_for(PROMPT_US);

	side_of[b->host->number] = side_of[c->host->number] = 1;
	faults_partition(side_of);
	call(b, core_remove, e);
	run_for(PROMPT_US);
	set_cut(a, c, false);
	run_for(PROMPT_US);
	set_cut(a, c, true);

	WAIT_UNTIL(machine_leads(a) || machine_leads(d) || machine_leads(e),
		   10);
	faults_heal();
	run_seconds(3);
	for (unsigned i = 0; i < 5; i++) {
		expect(view_of(&machines[i]).n_members == 5,
		       "each node has five members");
	}
}

static bool has_queue_for(const struct machine *m)
{
	return send_find_peer(a->node->replica.consensus,
			      m->node->datadir.node_id)
		       ->queue != NULL;
}

/* The queued message gets the commit index of the time when it is sent. */
static void remove_a_congested_learner(void)
{
	change(NODE_ADD_LEARNER, b);
	sim_net.cuts_congest = true;
	set_cut(a, b, true);
	WAIT_UNTIL(has_queue_for(b), 1);

	a->host->database_hangs = true;
	a->host->hung_until_us = sim.now_us + PROMPT_US;
	begin_write(a);
	run_for(MS_US);
	call(a, core_remove, b);
	WAIT_UNTIL(!view_of(a).changing, 1);
	set_cut(a, b, false);
	run_for(PROMPT_US);
	expect(!lease_reads_begin(a, false), "the read waits for the write");

	faults_heal();
	run_seconds(2);
	expect(read_at(a), "later reads need no barrier");
}

static void read_during_the_last_removal(void)
{
	change(NODE_ADD_LEARNER, b);
	a->host->hung_until_us = sim.now_us + LIMIT_US;
	call(a, core_remove, b);
	run_for(PROMPT_US);
	(void)lease_reads_begin(a, false);
	run_for(PROMPT_US);
	expect(!lease_reads_is_waiting(a), "the read does not wait");
}

/* With the promotion, `a` needs the learner's vote, and refuses `c` its own. */
static void reach_only_the_learner(void)
{
	change(NODE_ADD_LEARNER, d);
	isolate(a);
	call(a, consensus_promote, d);
	sim_net_break_all_of(a->host);
	WAIT_UNTIL(find_successor(), 10);
	set_cut(b, c, true);
	run_for(SECOND_US / 4);
	power_off(b);
	faults_heal();
	WAIT_UNTIL(machine_leader() != NULL, 20);
	machine_power_on(b);
}

static void delay_the_first_commit(void)
{
	const uint64_t *sent =
		&sim_net.sent_bytes[b->host->number][d->host->number];
	uint64_t sent_before;

	change(NODE_ADD_LEARNER, d);
	a->host->hung_until_us = c->host->hung_until_us = sim.now_us + LIMIT_US;
	call(a, consensus_transfer, b);
	run_seconds(1);
	sent_before = *sent;
	while (!machine_leads(b)) {
		expect(view_of(d).leader == b->node->datadir.node_id,
		       "the learner keeps its leader");
		run_for(PROMPT_US);
	}
	expect(*sent - sent_before < 32 * UINT64_C(1024),
	       "the leader sends little but heartbeats");
	run_for(SECOND_US / 4);
	expect(view_of(d).commit == view_of(b).last, "the learner catches up");
}

/* ---- Joins -------------------------------------------------------------- */

static void begin_join(void)
{
	joiner->joins = true;
	machine_stop(joiner);
	machine_schedule_start(joiner, 0);
	WAIT_UNTIL(view_of(joiner).leader != 0, 10);
}

static bool has_joined(void)
{
	return view_of(joiner).admitted && machine_lists_member(b, joiner);
}

static void cut_off_the_joiner(uint64_t seconds)
{
	isolate(joiner);
	sim_net_break_all_of(joiner->host);
	run_seconds(seconds);
	faults_heal();
}

/* The outlook decides how long huffctl join waits after a failed request. */
THREAD_ATTRIBUTE(no_thread_safety_analysis)
static void expect_outlook(enum problem_outlook outlook)
{
	expect(joiner->node->join.error != 0, "a request has failed");
	expect(joiner->node->status.published.membership.outlook == outlook,
	       "waiting is advised only once a leader has begun the addition");
}

static void join_with_a_long_outage(void)
{
	begin_join();
	cut_off_the_joiner(40);
	expect(!machine_lists_member(a, joiner), "the leader has given up");
	expect_outlook(PROBLEM_PENDING);
	WAIT_UNTIL(has_joined(), 15);
}

static void lose_the_quorum_during_a_join(void)
{
	begin_join();
	isolate(a);
	sim_net_break_all_of(a->host);
	set_cut(b, c, true);
	WAIT_UNTIL(joiner->node->join.error == -EROFS, 60);
	run_for(PROMPT_US);
	expect_outlook(PROBLEM_PENDING);
	faults_heal();
	WAIT_UNTIL(has_joined(), 30);
}

static void join_without_a_first_contact(void)
{
	joiner->joins = true;
	machine_stop(joiner);
	machine_schedule_start(joiner, 0);
	cut_off_the_joiner(40);
	expect_outlook(PROBLEM_UNCERTAIN);
	WAIT_UNTIL(has_joined(), 15);
}

static void join_with_a_short_outage(void)
{
	begin_join();
	cut_off_the_joiner(5);
	WAIT_UNTIL(has_joined(), 5);
}

static void lose_the_addition(void)
{
	set_cut(a, b, true);
	set_cut(a, c, true);
	begin_join();
	WAIT_UNTIL(machine_is_member(joiner), 1);
	run_for(PROMPT_US);
	power_off(a);
	faults_heal();
	WAIT_UNTIL(machine_leader() != NULL, 10);
	machine_power_on(a);
	WAIT_UNTIL(has_joined(), 45);
}

static void never_catch_up(void)
{
	static const uint64_t pauses_s[] = {30, 60, 120, 240, 300, 300};

	begin_join();
	for (size_t i = 0; i < ARRAY_SIZE(pauses_s); i++) {
		const uint64_t lost_ms = sim_host_ms(joiner->host);

		cut_off_the_joiner(35);
		if (i == 1) {
			change(NODE_ADD, c);
		}
		WAIT_UNTIL(view_of(joiner).leader != 0,
			   pauses_s[i] * 9 / 8 - 20);
		expect(sim_host_ms(joiner->host) - lost_ms >=
			       (pauses_s[i] - 2) * 1000,
		       "the pause doubles up to its limit");
	}
	WAIT_UNTIL(has_joined(), 5);
}

/* Only the first entry needs no leader, so `b` can apply nothing else. */
static void join_after_a_snapshot_of_the_first_entry(void)
{
	char applied_file[SIM_PATH_MAX];

	machine_corrupt(a);
	a->off = true;
	power_off(b);
	(void)snprintf(applied_file, sizeof(applied_file), "%s/applied",
		       b->host->dir);
	(void)unlink(applied_file); /* It is only a hint. */
	machine_power_on(a);
	machine_power_on(b);
	WAIT_UNTIL(machine_leader() != NULL, 20);
	expect(log_first(a->node->replica.log) == 2,
	       "the snapshot has replaced only the first entry");
	change(NODE_TRANSFER, a);
	begin_join();
	WAIT_UNTIL(has_joined(), 5);
}

/* No later CHANGE shows a learner that its addition is committed. */
static void crash_and_remove_a_new_learner(void)
{
	joiner->is_learner = true;
	begin_join();
	WAIT_UNTIL(has_joined(), 5);
	run_for(PROMPT_US);
	power_off(joiner);
	change(NODE_REMOVE, joiner);
}

static void expect_no_join(void)
{
	const uint64_t end_us = sim.now_us + UINT64_C(60) * SECOND_US;

	machine_power_on(joiner);
	while (sim_step(end_us)) {
		expect(!machine_lists_member(a, joiner), "the node stays out");
	}
	expect(machine_is_up(joiner), "the node runs");
}

static void restart_a_removed_learner(void)
{
	crash_and_remove_a_new_learner();
	set_cut(a, joiner, true); /* Only the leader reports a removal. */
	expect_no_join();
	expect(joiner->node->join.error == 0, "the node has not asked to join");
	faults_heal();
	WAIT_UNTIL(joiner->node->replica.removed, 10);
}

/* It has no room to replay its Raft log up to the addition. */
static void restart_a_removed_learner_with_little_space(void)
{
	crash_and_remove_a_new_learner();
	joiner->host->disk_low = true;
	expect_no_join();
	joiner->host->disk_low = false;
	machine_crash(joiner);
}

/* The leader does this when a former member's first status message arrives. */
static int send_notice(struct consensus *consensus, uint64_t id, uint64_t)
{
	assert_on_loop();
	peers_exclude(&machine_leader()->node->peers, id,
		      consensus->raft.current_term);
	return 0;
}

static void expect_failed_addition(const struct machine *removed)
{
	WAIT_UNTIL(removed->node->replica.removed, 1);
	faults_heal();
	WAIT_UNTIL(first_status != PENDING, 10);
	expect(first_status == -ENOTEMPTY, "the node must be emptied first");
	WAIT_UNTIL(!machine_lists_member(a, removed), 1);
}

/* The notice of the removal crosses the node's answer to the invitation. */
THREAD_ATTRIBUTE(no_thread_safety_analysis)
static void add_a_node_that_learns_of_its_removal(void)
{
	/* With the lower id, a node keeps the connection that it has dialled.
	 */
	const bool is_b = b->node->datadir.node_id < c->node->datadir.node_id;
	struct machine *removed = is_b ? b : c;
	struct machine *leader = is_b ? c : b;
	const uint64_t id = removed->node->datadir.node_id;
	struct peers *peers = &leader->node->peers;

	power_off(removed);
	change(NODE_REMOVE, removed);
	change(NODE_TRANSFER, leader);
	machine_power_on(removed);
	WAIT_UNTIL(peers_is_up(peers, id), 10);
	request(leader, NODE_ADD, removed, &first_status);
	WAIT_UNTIL(peers->invite != NULL && peers->invite->is_up, 1);
	sim_net.cut[removed->host->number][leader->host->number] = true;
	run_for(MS_US);
	set_cut(leader, removed, true);
	call(leader, send_notice, removed);
	sim_net.cut[removed->host->number][leader->host->number] = false;
	sim_net_healed();
	run_for(PROMPT_US);
	expect(machine_lists_member(a, removed), "the addition begins");
	faults_heal();
	expect_failed_addition(removed);
}

/* The notice is from `a`, so the connection to the new leader outlasts it. */
THREAD_ATTRIBUTE(no_thread_safety_analysis)
static void add_a_node_before_a_former_leaders_notice(void)
{
	const uint64_t id = c->node->datadir.node_id;
	bool *is_notice_held = &sim_net.cut[a->host->number][c->host->number];

	power_off(c);
	change(NODE_REMOVE, c);
	set_cut(b, c, true);
	machine_power_on(c);
	WAIT_UNTIL(machine_is_up(c) && peers_is_up(&a->node->peers, id) &&
			   peers_is_up(&c->node->peers, a->id),
		   10);
	*is_notice_held = true;
	call(a, send_notice, c);
	call(a, consensus_transfer, b);
	WAIT_UNTIL(machine_leads(b), 1);

	request(b, NODE_ADD, c, &first_status);
	set_cut(b, c, false);
	WAIT_UNTIL(machine_lists_member(b, c), 1);
	set_cut(b, c, true);
	expect(peers_is_up(&c->node->peers, b->id), "the new leader connects");
	set_cut(a, c, false);
	expect_failed_addition(c);
}

/* `d` still dials the removed node, which refuses it as a wiped one would. */
static void miss_the_removal_of_another_node(void)
{
	power_off(d);
	change(NODE_REMOVE, e);
	expect(e->node->replica.removed, "the node learns of its removal");
	isolate(d);
	set_cut(d, e, false);
	machine_power_on(d);
	run_seconds(10);
	expect(machine_lists_member(d, e), "the member has missed the removal");

	power_off(a);
	faults_heal();
	WAIT_UNTIL(machine_leader() != NULL && !machine_lists_member(d, e), 10);
	(void)write_at(d);
	machine_power_on(a);
}

/* ---- Transfers ---------------------------------------------------------- */

static void expect_both_answers(uint64_t elections_max)
{
	const uint64_t term = view_of(a).term;

	WAIT_UNTIL(first_status != PENDING && second_status != PENDING, 10);
	run_seconds(2);
	expect(view_of(machine_leader()).term - term <= elections_max,
	       "the elections end");
}

/* `a` would refuse the second request, so the next leader gets both. */
static void oppose_two_transfers(void)
{
	isolate(a);
	request(b, NODE_TRANSFER, c, &first_status);
	request(c, NODE_TRANSFER, b, &second_status);
	expect_both_answers(4);
	expect((machine_leads(c) ? first_status : second_status) == 0,
	       "the request for the last leader succeeds");
	expect((machine_leads(c) ? second_status : first_status) == -EAGAIN,
	       "the request that its target has not answered fails");
}

static void oppose_transfers_to_unreachable_nodes(void)
{
	set_cut(d, b, true);
	set_cut(e, a, true);
	request(d, NODE_TRANSFER, b, &first_status);
	request(e, NODE_TRANSFER, a, &second_status);
	expect_both_answers(12);
	expect(first_status != 0 && second_status != 0,
	       "only the target's answer means success");
}

/* A leader that is to be removed first hands over. */
static void leave_together(void)
{
	request(a, NODE_REMOVE, a, &first_status);
	WAIT_UNTIL(find_successor(), 1);
	request(b, NODE_REMOVE, b, &second_status);
	expect_both_answers(12);
	expect(view_of(machine_leader()).n_members == 1, "one node has left");
	expect((machine_leads(a) ? first_status : second_status) != 0,
	       "the request of the remaining node fails");
}

static void transfer_to_a_witness(void)
{
	c->is_witness = true;
	machine_stop(c);
	run_seconds(10);
	request(b, NODE_TRANSFER, c, &first_status);
	WAIT_UNTIL(first_status == 0, 1);
	run_seconds(10);
	expect(machine_leads(c), "the witness keeps leading");
}

/* Unlike with `disk_full`, the node can still write its Raft log. */
static void fill_disk(struct machine *m)
{
	m->node->space.config.reserve_bytes = UINT64_MAX / 2;
	run_seconds(5);
}

/* The target hands over as soon as it is elected. */
static void transfer_to_a_full_node(void)
{
	fill_disk(c);
	for (unsigned i = 0; i < 9; i++) {
		const uint64_t term = view_of(a).term;

		request(&machines[i % 3], NODE_TRANSFER, c, &first_status);
		run_seconds(2);
		expect(first_status == 0, "the transfer succeeds");
		expect(view_of(a).term == term + 2, "the target hands over");
	}
}

static void transfer_to_a_full_node_that_is_cut_off(void)
{
	fill_disk(c);
	isolate(c);
	request(b, NODE_TRANSFER, c, &first_status);
	WAIT_UNTIL(first_status == -EAGAIN, 5);
}

static void transfer_across_a_crash(void)
{
	isolate(a);
	request(b, NODE_TRANSFER, c, &first_status);
	WAIT_UNTIL(first_status == 0 && machine_leads(c), 10);
}

static void transfer_back_to_a_deposed_leader(void)
{
	isolate(c);
	call(a, consensus_transfer, b);
	WAIT_UNTIL(machine_leads(b), 1);
	request(c, NODE_TRANSFER, a, &first_status);
	run_for(PROMPT_US);
	faults_heal();
	WAIT_UNTIL(first_status == 0 && machine_leads(a), 5);
}

/* ---- Running ------------------------------------------------------------ */

/* ---- Avoiding leadership ------------------------------------------------ */

static void avoid_leadership(struct machine *m)
{
	m->avoids_leadership = true;
	machine_stop(m);
	run_seconds(10);
}

/* Makes it the leader as an election would, and not as a user's choice. */
static void elect(const struct machine *m)
{
	if (!machine_leads(m)) {
		call(machine_leader(), consensus_transfer, m);
		WAIT_UNTIL(machine_leads(m), 1);
	}
}

static void expect_rest_at(const struct machine *m)
{
	uint64_t term;

	WAIT_UNTIL(machine_leads(m), 5);
	term = view_of(m).term;
	for (unsigned i = 0; i < 100; i++) {
		expect(!view_of(m).transferring, "no transfer holds up writes");
		run_for(SECOND_US / 10);
	}
	expect(machine_leads(m) && view_of(m).term == term, "leadership rests");
}

static void avoid_with_one_ordinary_voter(void)
{
	uint64_t term;

	avoid_leadership(b);
	avoid_leadership(c);
	elect(c);
	term = view_of(c).term;
	expect_rest_at(a);
	expect(view_of(a).term == term + 1, "one transfer is enough");
	change(NODE_TRANSFER, c);
	expect_rest_at(c);
}

static void avoid_at_a_stop(void)
{
	avoid_leadership(b);
	machine_stop(a);
	WAIT_UNTIL(machine_leader() != NULL, 1);
	expect(machine_leads(c), "the ordinary voter takes over");
}

static void avoid_everywhere(void)
{
	avoid_leadership(a);
	avoid_leadership(b);
	avoid_leadership(c);
	elect(c);
	expect_rest_at(c);
}

static void avoid_beside_a_witness(void)
{
	b->is_witness = true;
	machine_stop(b);
	run_seconds(10);
	avoid_leadership(c);
	elect(b);
	power_off(a);
	expect_rest_at(c);
	machine_power_on(a);
	expect_rest_at(a);
}

static void avoid_beside_unfit_voters(void)
{
	avoid_leadership(c);
	fill_disk(b);
	a->host->hung_until_us = UINT64_MAX;
	elect(c);
	expect_rest_at(c);
	faults_heal();
	expect_rest_at(a);
}

static const struct members_scenario {
	const char *name;
	void (*run)(void);
	unsigned voters;
} scenarios[] = {
	{"a deposed leader's CHANGE commits nothing",
	 deliver_a_deposed_leaders_change, 5},
	{"the last member reads all that a removed learner shows",
	 remove_a_congested_learner, 1},
	{"the last member reads while its Raft log hangs",
	 read_during_the_last_removal, 1},
	{"a learner blocks no election", reach_only_the_learner, 3},
	{"a learner gets heartbeats before the first commit",
	 delay_the_first_commit, 3},
	{"a join is repeated after a long outage", join_with_a_long_outage, 3},
	{"a join outlasts a loss of the quorum", lose_the_quorum_during_a_join,
	 3},
	{"a join that has reached nobody promises nothing",
	 join_without_a_first_contact, 3},
	{"a join goes on after a short outage", join_with_a_short_outage, 3},
	{"a join is repeated if its addition is lost", lose_the_addition, 3},
	{"a join that cannot end leaves time for other changes", never_catch_up,
	 2},
	{"a join succeeds after a snapshot at index 1",
	 join_after_a_snapshot_of_the_first_entry, 2},
	{"a removed learner does not join again", restart_a_removed_learner, 3},
	{"a removed learner with little space does not join again",
	 restart_a_removed_learner_with_little_space, 3},
	{"an addition fails if the node just learns of its removal",
	 add_a_node_that_learns_of_its_removal, 3},
	{"an addition fails if a former leader's notice of removal is late",
	 add_a_node_before_a_former_leaders_notice, 3},
	{"a member that has missed a removal works without the removed node",
	 miss_the_removal_of_another_node, 5},
	{"opposing transfers end", oppose_two_transfers, 3},
	{"opposing transfers to unreachable nodes end",
	 oppose_transfers_to_unreachable_nodes, 5},
	{"two nodes that both leave stop handing over", leave_together, 2},
	{"a transfer to a witness lasts", transfer_to_a_witness, 3},
	{"a transfer to a full node succeeds", transfer_to_a_full_node, 3},
	{"a transfer to a full node that is cut off fails",
	 transfer_to_a_full_node_that_is_cut_off, 3},
	{"a transfer outlasts the loss of the leader", transfer_across_a_crash,
	 3},
	{"a transfer returns to a leader that was just deposed",
	 transfer_back_to_a_deposed_leader, 3},
	{"a node avoids leadership unless a user chose it",
	 avoid_with_one_ordinary_voter, 3},
	{"a stopping leader passes over a node that avoids leadership",
	 avoid_at_a_stop, 3},
	{"leadership rests if all avoid it", avoid_everywhere, 3},
	{"a node that avoids leadership ranks above a witness",
	 avoid_beside_a_witness, 3},
	{"a node that avoids leadership keeps it from full and lagging voters",
	 avoid_beside_unfit_voters, 3},
};

static const struct members_scenario *current;

static void script(void)
{
	run_seconds(3);
	expect(machine_leads(a), "the first machine leads");
	current->run();
}

int main(int argc, char **argv)
{
	struct simulation_config config = {
		.spares = true, .script = script, .verbose = argc > 1};
	bool all_passed = true;
	unsigned n = 0;

	runner_init(argv);
	for (size_t i = 0; i < ARRAY_SIZE(scenarios); i++) {
		bool passed;

		current = &scenarios[i];
		if (argc > 1 && fnmatch(argv[1], current->name, 0) != 0) {
			continue;
		}
		config.voters = current->voters;
		passed = runner_passes(&config, SEEDS);
		printf("%s %u - %s\n", passed ? "ok" : "not ok", ++n,
		       current->name);
		all_passed = all_passed && passed;
	}
	runner_fini();
	printf("1..%u\n", n);
	return all_passed ? 0 : 1;
}
