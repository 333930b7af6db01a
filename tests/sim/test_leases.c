/*
 * Runs scripted scenarios of read leases on simulated clusters.
 *
 * A scenario for a rule of cluster/replica/lease.h must pass, and must end in a
 * stale read with that rule off. The other scenarios check what leases cost, in
 * simulated time, and what a frozen clock does.
 */
#include <stdio.h>
#include <string.h>

#include "tests/sim/faults.h"
#include "tests/sim/lease_reads.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/steps.h"

enum { SEEDS = 2, DELAY_MAX_US = 400 * MS_US };

/* The roles at the start of a scenario. */
static struct machine *const leader = &machines[0];
static struct machine *const holder = &machines[1];
static struct machine *const other = &machines[2];

/* ---- Steps -------------------------------------------------------------- */

/* The leader's messages to the holder wait in the network. */
static void hold_messages(void)
{
	sim_net.cut[leader->host->number][holder->host->number] = true;
}

static void hang_disk(const struct machine *m)
{
	m->host->hung_until_us = sim.now_us + SECOND_US;
}

static bool other_leads(void)
{
	return machine_leads(other);
}

static void transfer_to_other(void)
{
	members_request(leader, NODE_TRANSFER, other);
	expect(simulation_wait(other_leads, LIMIT_US), "a transfer succeeds");
}

/* ---- The rules ---------------------------------------------------------- */

static void delay_a_grant(void)
{
	obtain_lease(holder);
	run_for(SECOND_US);
	hold_messages();
	(void)lease_reads_begin(holder, false);
	run_for(PROMPT_US);
	(void)write_at(leader);
	faults_heal();
	run_for(SECOND_US);
}

static void expect_no_grant(struct machine *m)
{
	(void)lease_reads_begin(m, false);
	run_for(PROMPT_US);
	expect(m->node->replica.lease.holder.expires_ms <= sim_host_ms(m->host),
	       "no lease is granted");
}

/* The others may have elected a new leader. */
static void ask_without_a_quorum(void)
{
	obtain_lease(leader);
	run_for(SECOND_US);
	isolate(leader);
	expect_no_grant(leader);
}

/* The next leader may lack COMMAND_USE_LEASES, and would not wait. */
static void ask_before_the_mark_is_committed(void)
{
	hang_disk(holder);
	hang_disk(other);
	expect_no_grant(leader);
	run_for(SECOND_US);
	obtain_lease(leader);
}

static void ask_from_behind(void)
{
	obtain_lease(holder);
	run_for(SECOND_US);
	hold_messages();
	(void)write_at(leader);
	(void)lease_reads_begin(holder, false);
	run_for(PROMPT_US);
	faults_heal();
	hang_disk(holder);
	run_for(SECOND_US);
}

static void confirm_without_applying(void)
{
	obtain_lease(holder);
	hang_disk(holder);
	expect(write_at(leader) < PROMPT_US, "a holder's disk delays no write");
}

static void cut_off_a_holder(void)
{
	obtain_lease(holder);
	isolate(holder);
	(void)write_at(leader);
}

static void write_at_a_follower(void)
{
	obtain_lease(holder);
	isolate(holder);
	(void)write_at(other);
}

static bool has_new_leader(void)
{
	return machine_leads(holder) || machine_leads(other);
}

/* The followers do not learn that the last write was released. */
static void read_at_a_new_leader(void)
{
	obtain_lease(holder);
	run_for(2 * (uint64_t)SECOND_US);
	(void)write_at(leader);
	isolate(leader);
	expect(simulation_wait(has_new_leader, LIMIT_US), "a node is elected");
	(void)read_at(machine_leads(holder) ? holder : other);
}

static void change_the_term(void)
{
	confirm_without_applying();
	transfer_to_other();
	run_for(SECOND_US);
}

static bool holder_is_disconnected(void)
{
	struct node_status status;
	struct sim_host *before = sim_enter(leader->host);

	node_status(leader->node, &status);
	(void)sim_enter(before);
	return status.voters_reachable < status.voters;
}

static void reset_a_connection(void)
{
	obtain_lease(holder);
	sim_net_break_all_of(holder->host);
	expect(simulation_wait(holder_is_disconnected, PROMPT_US),
	       "the leader notices the reset");
	isolate(holder);
	(void)write_at(leader);
}

static void transfer_past_a_holder(void)
{
	obtain_lease(holder);
	isolate(holder);
	transfer_to_other();
	(void)write_at(other);
}

static void transfer_away_from_a_holder(void)
{
	obtain_lease(leader);
	members_request(leader, NODE_TRANSFER, other);
	/* The old leader does not learn of the new term. */
	sim_net.cut[other->host->number][leader->host->number] = true;
	sim_net.cut[holder->host->number][leader->host->number] = true;
	expect(simulation_wait(other_leads, LIMIT_US), "a transfer succeeds");
	(void)write_at(other);
}

static bool leader_is_up(void)
{
	return machine_is_up(leader);
}

/* A sole voter leads as soon as it starts. */
static void restart_a_sole_voter(void)
{
	members_request(leader, NODE_ADD_LEARNER, holder);
	expect(simulation_wait(members_idle, LIMIT_US) && members_status() == 0,
	       "a learner is added");
	obtain_lease(holder);
	isolate(holder);
	machine_crash(leader);
	machine_schedule_start(leader, 0);
	expect(simulation_wait(leader_is_up, LIMIT_US), "the voter restarts");
	(void)write_at(leader);
}

/* ---- Clocks ------------------------------------------------------------- */

/* Pauses the machine during a write. Its messages arrive after it resumes. */
static void pause_during_a_write(struct machine *m, bool stops_clock)
{
	struct sim_host *host = m->host;
	const uint64_t before_ms = sim_host_ms(host);

	isolate(m);
	host->paused = true;
	host->resume_us = sim.now_us + DELAY_MAX_US + PROMPT_US;
	(void)write_at(leader);
	if (stops_clock) {
		host->clock_offset_us -=
			(sim_host_ms(host) - before_ms) * MS_US;
		sim_clock_changed(host);
	}
	host->paused = false;
	(void)lease_reads_begin(m, false);
	faults_heal();
	run_for(SECOND_US);
}

static void pause_a_holder(void)
{
	obtain_lease(holder);
	pause_during_a_write(holder, false);
}

static void freeze_a_holder(void)
{
	obtain_lease(holder);
	pause_during_a_write(holder, true);
}

static void freeze_another_node(void)
{
	obtain_lease(holder);
	expect(!read_at(other), "the default mode uses ReadIndex");
	pause_during_a_write(other, true);
}

static void read_for_a_lock(void)
{
	obtain_lease(holder);
	expect(!lease_reads_begin(holder, true), "the read uses ReadIndex");
}

/* ---- Costs -------------------------------------------------------------- */

static void crash_a_holder(void)
{
	obtain_lease(holder);
	holder->off = true;
	machine_crash(holder);
	expect(write_at(other) < DELAY_MAX_US, "the delay is at most 0.4 s");
	expect(write_at(other) < PROMPT_US, "only one write is delayed");
	machine_power_on(holder);
}

/* It goes on asking, and its requests arrive. */
static void deafen_a_holder(void)
{
	uint64_t total_us = 0;

	obtain_lease(holder);
	hold_messages();
	for (unsigned i = 0; i < 10; i++) {
		(void)lease_reads_begin(holder, false);
		total_us += write_at(leader);
		run_for(PROMPT_US);
	}
	expect(total_us < DELAY_MAX_US + PROMPT_US, "writes are delayed once");
}

/* Programs keep starting to read at the holder, although none can finish. */
static void write_beside_a_hung_log(void)
{
	uint64_t delay_us = 0;

	for (unsigned i = 0; i < 50; i++) {
		struct sim_host *before = sim_enter(holder->host);
		uint64_t us;

		(void)lease_covers_read(&holder->node->replica);
		(void)sim_enter(before);
		run_for(PROMPT_US);
		us = write_at(leader);
		delay_us += us < PROMPT_US ? 0 : us;
	}
	expect(delay_us < DELAY_MAX_US, "the delays add up to at most 0.4 s");
}

static void hang_a_holders_log(void)
{
	obtain_lease(holder);
	holder->host->hung_until_us = sim.now_us + LIMIT_US;
	write_beside_a_hung_log();
}

/* Until it acknowledges an entry, it gets entries only with heartbeats. */
static void return_with_a_hung_log(void)
{
	obtain_lease(holder);
	isolate(holder);
	run_for(SECOND_US / 2);
	(void)write_at(leader);
	run_for(SECOND_US);
	faults_heal();
	holder->host->hung_until_us = sim.now_us + LIMIT_US;
	run_for(SECOND_US);
	write_beside_a_hung_log();
}

static void stop_a_holder(void)
{
	obtain_lease(holder);
	machine_stop(holder);
	expect(write_at(leader) < PROMPT_US, "no write is delayed");
}

static void write_and_read_at(struct machine *m)
{
	obtain_lease(m);
	for (unsigned i = 0; i < 100; i++) {
		expect(write_at(m) < PROMPT_US, "no write is delayed");
		expect(read_at(m), "every read is local");
		run_for(PROMPT_US);
	}
}

static void write_at_holders(void)
{
	write_and_read_at(holder);
	write_and_read_at(leader);
}

static void stay_idle(void)
{
	uint64_t last;

	obtain_lease(holder);
	last = log_last(leader->node->replica.log);
	run_for(LIMIT_US);
	expect(log_last(leader->node->replica.log) == last, "the log is idle");
	isolate(holder);
	expect(write_at(leader) < PROMPT_US, "the lease has ended");
}

static void transfer_without_leases(void)
{
	(void)read_at(other);
	transfer_to_other();
	expect(write_at(other) < PROMPT_US, "the new leader does not wait");
}

/* ---- Running ------------------------------------------------------------ */

static const struct lease_scenario {
	const char *name;
	void (*run)(void);
	unsigned rule; /* Without this rule a read is stale; 0: none. */
	bool is_stale; /* A read is stale although all rules are on. */
	bool one_voter;
} scenarios[] = {
	{"a late grant", delay_a_grant, .rule = 1},
	{"a request from behind", ask_from_behind, .rule = 2},
	{"a holder that lags", confirm_without_applying, .rule = 3},
	{"a holder that is cut off", cut_off_a_holder, .rule = 4},
	{"a write at a follower", write_at_a_follower, .rule = 5},
	{"a read at a new leader", read_at_a_new_leader, .rule = 6},
	{"a new term at a holder that lags", change_the_term, .rule = 7},
	{"a connection that is reset", reset_a_connection, .rule = 8},
	{"a transfer past a holder", transfer_past_a_holder, .rule = 9},
	{"a leader that holds a lease", transfer_away_from_a_holder, .rule = 9},
	{"a sole voter that restarts", restart_a_sole_voter, .rule = 9,
	 .one_voter = true},
	{"a leader without a quorum grants nothing", ask_without_a_quorum,
	 .rule = 0},
	{"the first lease waits for the mark", ask_before_the_mark_is_committed,
	 .rule = 0},
	{"a paused holder reads nothing stale", pause_a_holder, .rule = 0},
	{"a holder with a frozen clock reads a stale value", freeze_a_holder,
	 .is_stale = true},
	{"the default mode needs no clock", freeze_another_node, .rule = 0},
	{"locks use no lease", read_for_a_lock, .rule = 0},
	{"a dead holder delays writes once", crash_a_holder, .rule = 0},
	{"a holder that receives nothing delays writes once", deafen_a_holder,
	 .rule = 0},
	{"a holder whose log hangs delays writes once", hang_a_holders_log,
	 .rule = 0},
	{"a node that returns with a hung log delays writes once",
	 return_with_a_hung_log, .rule = 0},
	{"a holder that stops delays nothing", stop_a_holder, .rule = 0},
	{"a holder's writes keep its reads local", write_at_holders, .rule = 0},
	{"an idle node holds no lease", stay_idle, .rule = 0},
	{"without leases no leader waits", transfer_without_leases, .rule = 0},
};

static const struct lease_scenario *current;

static void script(void)
{
	run_for(SECOND_US);
	expect(machine_leads(leader), "the first machine leads");
	current->run();
}

static bool ends_as_expected(uint64_t seed, unsigned rule_off, bool is_stale)
{
	const struct simulation_config config = {
		.seed = seed,
		.voters = current->one_voter ? 1 : 3,
		.spares = current->one_voter,
		.script = script,
		.lease_hosts = 1U << 0 | 1U << 1, /* All but `other`. */
		.lease_rule_off = rule_off,
		.breaks_rules = is_stale,
	};
	struct run run;

	runner_run(&config, &run);
	if (is_stale ? strstr(run.last_line, "stale read") != NULL
		     : run.status == 0) {
		return true;
	}
	printf("# seed %llu, rule off: %u: %s\n", (unsigned long long)seed,
	       rule_off, run.status == 0 ? "no violation" : run.last_line);
	return false;
}

int main(int, char **argv)
{
	bool all_passed = true;

	runner_init(argv);
	printf("1..%zu\n", ARRAY_SIZE(scenarios));
	for (size_t i = 0; i < ARRAY_SIZE(scenarios); i++) {
		bool passed = true;

		current = &scenarios[i];
		for (uint64_t seed = 1; passed && seed <= SEEDS; seed++) {
			passed = ends_as_expected(seed, 0, current->is_stale) &&
				 (current->rule == 0 ||
				  ends_as_expected(seed, current->rule, true));
		}
		printf("%s %zu - %s", passed ? "ok" : "not ok", i + 1,
		       current->name);
		if (current->rule != 0) {
			printf(" needs rule %u", current->rule);
		}
		printf("\n");
		all_passed = all_passed && passed;
	}
	runner_fini();
	return all_passed ? 0 : 1;
}
