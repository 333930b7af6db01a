/*
 * Runs scripted scenarios of the pair commit on simulated clusters. The rules
 * are those of cluster/replica/pair_commit.h.
 * tests/unit/cluster/raft/test_pair.c covers rules 3 to 5.
 */
#include <stdio.h>

#include "cluster/replica/rpc.h"
#include "store/format/version.h"
#include "tests/sim/faults.h"
#include "tests/sim/lease_reads.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/sim_apply.h"
#include "tests/sim/steps.h"

enum {
	SEEDS = 3,
	HANG_US = 400 * MS_US,
	/* Bits of lease_hosts. */
	LEADER = 1 << 0,
	PARTNER = 1 << 1,
	OTHER = 1 << 2,
};

static struct machine *leader = &machines[0];
static struct machine *partner = &machines[1];
static struct machine *const other = &machines[2];
static struct machine *const fourth = &machines[3];

/* ---- Steps -------------------------------------------------------------- */

static void hang_log(const struct machine *m, uint64_t us)
{
	m->host->hung_until_us = sim.now_us + us;
}

static void hold_messages(const struct machine *from, const struct machine *to)
{
	sim_net.cut[from->host->number][to->host->number] = true;
}

static bool is_open(void)
{
	return leader->node->replica.pair.open_index != 0;
}

static bool is_closed(void)
{
	return !is_open();
}

static void wait_for_quiet(void)
{
	run_for(sim_until_host_ms(leader->host, sim_host_ms(leader->host) +
							PAIR_QUIET_MS + 1));
}

static void change(enum node_change_op op, const struct machine *m)
{
	members_request(leader, op, m);
	expect(simulation_wait(members_idle, LIMIT_US) && members_status() == 0,
	       "a change of members succeeds");
}

static uint64_t last_before;

static bool leader_has_write(void)
{
	return log_last(leader->node->replica.log) > last_before;
}

static void forward_a_write(struct machine *m)
{
	last_before = log_last(leader->node->replica.log);
	begin_write(m);
	expect(simulation_wait(leader_has_write, PROMPT_US),
	       "a write is forwarded");
}

/*
 * Writes at the partner, while no acknowledgement reaches the leader. Returns
 * true if the write is answered anyway.
 */
static bool commits_as_pair(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (&machines[i] != leader && &machines[i] != partner) {
			hang_log(&machines[i], HANG_US);
		}
	}
	forward_a_write(partner);
	hold_messages(partner, leader);
	return simulation_wait(write_is_done, PROMPT_US);
}

static void write_early(void)
{
	expect(commits_as_pair(), "the write takes one round trip");
}

static void write_late(void)
{
	expect(!commits_as_pair(), "the write waits for the leader");
}

/* The partner's log recovers first. */
static void announce_to_a_hung_log(void)
{
	hang_log(partner, HANG_US);
	hang_log(other, SECOND_US);
	forward_a_write(partner);
	expect(simulation_wait(is_open, PROMPT_US), "the write is announced");
}

static void read_within(struct machine *m, uint64_t limit_us)
{
	const uint64_t began_us = sim.now_us;

	(void)read_at(m);
	expect(sim.now_us - began_us < limit_us, "the read is not delayed");
}

/* ---- Where it applies --------------------------------------------------- */

static void hang_the_leaders_log(void)
{
	hang_log(leader, HANG_US);
	write_late();
}

static void add_a_learner(void)
{
	change(NODE_ADD_LEARNER, fourth);
	run_for(SECOND_US);
}

static void write_at_a_learner(void)
{
	add_a_learner();
	partner = fourth;
	write_late();
}

static void use_an_old_version(void)
{
	struct store *store = leader->node->replica.store;

	sim_apply_feign_version(store, CLUSTER_VERSION_OLDEST - 1);
	write_late();
	sim_apply_feign_version(store, CLUSTER_VERSION_NEWEST);
}

static void read_before_writing(void)
{
	struct machine *const readers[] = {leader, other};

	for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
		(void)read_at(readers[i]);
		(void)read_at(partner);
		write_late();
		faults_heal();
		run_for(SECOND_US);
	}
	(void)read_at(partner);
	write_early();
}

static int await_commits(struct consensus *, uint64_t, uint64_t)
{
	assert_on_loop();
	rpc_await_commits(&other->node->replica);
	return 0;
}

static void watch_elsewhere(void)
{
	(void)machine_call(other, await_commits, NULL);
	run_for(PROMPT_US);
	write_early();
}

/* ---- Reads -------------------------------------------------------------- */

static void read_everywhere(void)
{
	add_a_learner();
	write_early();
	(void)lease_reads_begin(leader, false);
	(void)lease_reads_begin(other, false);
	(void)read_at(fourth);
}

static void read_at_the_partner(void)
{
	announce_to_a_hung_log();
	read_within(partner, PROMPT_US);
	expect(is_open(), "nothing is withdrawn");
}

static void write_at_both_followers(void)
{
	write_early();
	forward_a_write(other);
	run_for(PROMPT_US);
	(void)read_at(other);
}

static bool partner_is_up(void)
{
	return machine_is_up(partner);
}

/* The old lease keeps the entry from being released. */
static void restart_the_partner(void)
{
	obtain_lease(partner);
	write_early();
	machine_crash(partner);
	sim_net_break_all_of(leader->host);
	faults_heal();
	machine_schedule_start(partner, 0);
	expect(simulation_wait(partner_is_up, LIMIT_US),
	       "the partner restarts");
	(void)lease_reads_begin(leader, true);
	(void)read_at(partner);
}

static void remove_the_partner(void)
{
	write_early();
	hang_log(leader, HANG_US);
	expect(machine_call(leader, core_remove, partner) == 0,
	       "the partner is removed");
	run_for(PROMPT_US);
	(void)read_at(leader);
}

static void crash_the_pair(void)
{
	hold_messages(leader, other);
	write_early();
	machine_crash(partner);
	machine_crash(leader);
	faults_heal();
	(void)read_at(other);
}

static void transfer_past_the_partner(void)
{
	write_early();
	isolate(partner);
	(void)lease_reads_begin(leader, false);
	change(NODE_TRANSFER, other);
	(void)read_at(other);
}

/* As if the writer had reconnected, perhaps from another process. */
static void forward_on_an_old_connection(void)
{
	hang_log(partner, HANG_US);
	forward_a_write(partner);
	leader->node->replica.pair.writer.epoch--;
	expect(!simulation_wait(is_open, PROMPT_US), "nothing is announced");
}

/* The log does not reach the announced index again. */
static void lose_the_announced_entries(void)
{
	hold_messages(leader, partner);
	hold_messages(leader, other);
	for (unsigned i = 0; i < 10; i++) {
		expect(machine_call(leader, core_submit_no_op, NULL) == 0,
		       "an entry is appended");
	}
	forward_a_write(partner);
	expect(simulation_wait(is_open, PROMPT_US), "the write is announced");
	expect(simulation_wait(write_is_done, LIMIT_US), "another node leads");
	faults_heal();
	run_for(SECOND_US);
	change(NODE_TRANSFER, leader);
	isolate(partner);
	read_within(leader, PROMPT_US);
}

/* ---- Leases ------------------------------------------------------------- */

static void hold_a_lease_at_the_partner(void)
{
	obtain_lease(partner);
	write_early();
	expect(read_at(partner), "the read is local");
}

static void hold_a_lease_at_the_leader(void)
{
	obtain_lease(leader);
	wait_for_quiet();
	write_late();
}

static void hold_a_lease_elsewhere(void)
{
	obtain_lease(other);
	isolate(other);
	wait_for_quiet();
	write_late();
}

static void hold_a_lease_of_an_earlier_term(void)
{
	obtain_lease(other);
	isolate(other);
	/* While it seems connected, rule 11 also prevents an announcement. */
	sim_net_break_link(partner->host, other->host);
	change(NODE_TRANSFER, partner);
	leader = partner;
	partner = &machines[0];
	run_for(PROMPT_US);
	write_late();
}

/* An announcement would make the read wait for the end of the lease. */
static void lose_a_former_writer(void)
{
	(void)read_at(leader);
	(void)write_at(partner);
	run_for(SECOND_US);
	obtain_lease(partner);
	isolate(partner);
	begin_write(leader);
	run_for(PROMPT_US);
	read_within(other, PROMPT_US);
}

static void ask_for_a_lease(void)
{
	obtain_lease(leader);
	run_for(SECOND_US);
	write_early();
	(void)read_at(leader);
}

/* ---- Withdrawals -------------------------------------------------------- */

static void read_beside_hung_logs(void)
{
	announce_to_a_hung_log();
	read_within(leader, PROMPT_US);
}

/* The partner acknowledges more than the leader's disk has. */
static void overtake_the_leaders_log(void)
{
	announce_to_a_hung_log();
	hang_log(leader, SECOND_US);
	expect(machine_call(leader, core_submit_no_op, NULL) == 0,
	       "an entry is appended");
	hold_messages(partner, leader);
	expect(simulation_wait(write_is_done, LIMIT_US), "the pair commits");
	run_for(PROMPT_US);
	sim_net_break_link(leader->host, partner->host);
	faults_partition((const unsigned[SIM_HOSTS_MAX]){0});
	expect(simulation_wait(is_closed, HANG_US), "the leader commits");
}

static void store_after_a_withdrawal(void)
{
	announce_to_a_hung_log();
	read_within(other, PROMPT_US);
	hold_messages(partner, leader);
	run_for(HANG_US + PROMPT_US);
	(void)read_at(leader);
}

static void lose_a_withdrawal(void)
{
	announce_to_a_hung_log();
	hang_log(partner, SECOND_US);
	hold_messages(leader, partner);
	(void)lease_reads_begin(leader, false);
	run_for(PROMPT_US);
	sim_net_break_link(leader->host, partner->host);
	faults_partition((const unsigned[SIM_HOSTS_MAX]){0});
	read_within(leader, SECOND_US / 2);
}

static int deliver_old_replies(struct consensus *c, uint64_t id, uint64_t)
{
	struct replica *r = &leader->node->replica;
	struct wire_message m = {.type = WIRE_PAIR_WITHDRAWN};

	assert_on_loop();
	m.pair.term = consensus_term(c) - 1;
	m.pair.index = r->pair.announced;
	pair_commit_on_message(r, peers_find(r->peers, id), &m);
	m.pair.term = consensus_term(c);
	m.pair.index = r->pair.announced - 1;
	pair_commit_on_message(r, peers_find(r->peers, id), &m);
	return 0;
}

static void reply_to_old_withdrawals(void)
{
	write_early();
	(void)machine_call(leader, deliver_old_replies, partner);
	(void)read_at(leader);
}

/* As after a forwarded write that the leader refuses. */
static void forward_without_an_entry(void)
{
	struct pair_commit *pair = &leader->node->replica.pair;

	read_beside_hung_logs();
	pair->writer = pair->partner;
	expect(!simulation_wait(is_open, HANG_US),
	       "an index is announced once");
}

/* ---- Running ------------------------------------------------------------ */

static const struct pair_scenario {
	const char *name;
	void (*run)(void);
	unsigned voters;
	unsigned lease_hosts;
} scenarios[] = {
	{"two of two voters commit", write_early, 2, 0},
	{"two of three voters commit", write_early, 3, 0},
	{"an old cluster version has no pairs", use_an_old_version, 3, 0},
	{"reads elsewhere pause it", read_before_writing, 3, 0},
	{"watchers do not pause it", watch_elsewhere, 3, 0},
	{"a write survives the pair's crash", crash_the_pair, 3, 0},
	{"a write survives a transfer", transfer_past_the_partner, 3, 0},
	{"lost entries hold no reads", lose_the_announced_entries, 3, 0},
	{"a former writer holds no reads", lose_a_former_writer, 3, PARTNER},
	{"a leader's hung log holds no reads", overtake_the_leaders_log, 2, 0},
	{"rule 1: a leader ahead of its disk", hang_the_leaders_log, 3, 0},
	{"rule 2: four voters", write_late, 4, 0},
	{"rule 2: a learner", write_at_a_learner, 3, 0},
	{"rule 6: reads at other nodes", read_everywhere, 3, 0},
	{"rule 6: a request for a lease", ask_for_a_lease, 3, LEADER},
	{"rule 7: the partner's reads", read_at_the_partner, 3, 0},
	{"rule 7: a second writer", write_at_both_followers, 3, 0},
	{"rule 7: a partner that restarts", restart_the_partner, 3, PARTNER},
	{"rule 7: an old connection", forward_on_an_old_connection, 2, 0},
	{"rule 8: the partner's lease", hold_a_lease_at_the_partner, 3,
	 PARTNER},
	{"rule 8: the leader's lease", hold_a_lease_at_the_leader, 3, LEADER},
	{"rule 8: another lease", hold_a_lease_elsewhere, 3, OTHER},
	{"rule 8: an earlier term", hold_a_lease_of_an_earlier_term, 3, OTHER},
	{"rule 9: a removed partner", remove_the_partner, 2, 0},
	{"rule 10: one hung log of two", read_beside_hung_logs, 2, 0},
	{"rule 10: a log that recovers", store_after_a_withdrawal, 3, 0},
	{"rule 10: a lost withdrawal", lose_a_withdrawal, 3, 0},
	{"rule 10: old replies", reply_to_old_withdrawals, 3, 0},
	{"rule 10: no second announcement", forward_without_an_entry, 3, 0},
};

static const struct pair_scenario *current;

static void script(void)
{
	run_for(SECOND_US);
	expect(machine_leads(leader), "the first machine leads");
	current->run();
	faults_heal();
	expect(simulation_wait(write_is_done, LIMIT_US), "the write ends");
}

static bool passes(void)
{
	const struct simulation_config config = {
		.voters = current->voters,
		.spares = true,
		.script = script,
		.lease_hosts = current->lease_hosts,
	};

	return runner_passes(&config, SEEDS);
}

int main(int, char **argv)
{
	bool all_passed = true;

	runner_init(argv);
	printf("1..%zu\n", ARRAY_SIZE(scenarios));
	for (size_t i = 0; i < ARRAY_SIZE(scenarios); i++) {
		bool passed;

		current = &scenarios[i];
		passed = passes();
		printf("%s %zu - %s\n", passed ? "ok" : "not ok", i + 1,
		       current->name);
		all_passed = all_passed && passed;
	}
	runner_fini();
	return all_passed ? 0 : 1;
}
