/*
 * Checks in simulated time when the leader starts a check of the members; see
 * cluster/node/check_schedule.h.
 */
#include <stdio.h>

#include "store/base/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/simulation.h"
#include "tests/sim/steps.h"

enum { VOTERS = 3 };

static uint64_t known_index; /* Of the last check that was expected. */

static void run_seconds(uint64_t n)
{
	run_for(n * SECOND_US);
}

static struct machine *follower(void)
{
	return &machines[(machine_leader()->host->number + 1) % VOTERS];
}

static bool has_new_check(void)
{
	for (unsigned i = 0; i < VOTERS; i++) {
		if (machine_is_up(&machines[i]) &&
		    node_check_index(machines[i].node) > known_index) {
			return true;
		}
	}
	return false;
}

static void expect_check(void)
{
	expect(simulation_wait(has_new_check, UINT64_C(120) * SECOND_US),
	       "a check starts within two minutes");
	run_seconds(5);
	known_index = node_check_index(machine_leader()->node);
}

static void expect_no_check(uint64_t seconds)
{
	run_seconds(seconds);
	expect(!has_new_check(), "no check starts");
}

static void expect_all_equal(void)
{
	expect_check();
	expect(machine_leader()->node->comparison.equal_index == known_index,
	       "all members are equal");
}

static void transfer(void)
{
	members_request(machine_leader(), NODE_TRANSFER, follower());
	run_seconds(5);
	expect(members_idle() && members_status() == 0, "the leader changes");
}

/* Gives the others the report of a machine whose tree takes long to hash. */
static void report_hashing(const struct machine *m, bool has_ended)
{
	for (unsigned i = 0; i < VOTERS; i++) {
		for (unsigned j = 0; j < PEERS_MAX; j++) {
			struct peer *peer = &machines[i].node->peers.slots[j];

			if (peer->id == m->node->identity.node_id) {
				peer->check.has_ended = has_ended;
				peer->check.bytes++;
			}
		}
	}
}

static void idle(void)
{
	const struct store *store = node_store(machines[0].node);
	const uint64_t revision = store_revision(store);

	expect_all_equal();
	expect_no_check(300);
	expect(store_applied_index(store) == known_index, "no entry follows");
	expect(store_revision(store) == revision, "the revision stays");
	expect(machines[0].node->comparison.next_save_ms == 0,
	       "no file is written");
}

static void alone(void)
{
	expect_no_check(130);
}

static void election(void)
{
	expect_check();
	transfer();
	expect_all_equal();
}

static void returned_member(void)
{
	expect_check();
	sim_net_break_all_of(follower()->host);
	expect_all_equal();
}

static void absent_member(void)
{
	struct machine *m = follower();

	m->off = true;
	machine_crash(m);
	expect_check();
	expect_no_check(130);
	machine_power_on(m);
	run_seconds(10);
	expect_all_equal();
}

static void unchecked_member(void)
{
	struct sim_host *host = follower()->host;

	host->database_hangs = true;
	expect_check();
	expect_check();
	host->database_hangs = false;
	expect_no_check(130);
}

static void hashing_member(void)
{
	struct machine *m = follower();

	expect_check();
	report_hashing(m, false);
	sim_net_break_link(machine_leader()->host,
			   machines[(m->host->number + 1) % VOTERS].host);
	expect_no_check(130);
	machine_stop(m);
	run_seconds(CHECK_STEP_MAX_MS * CHECK_REST_FACTOR / 1000);
	expect_all_equal();
}

static void long_rest(void)
{
	expect_check();
	for (unsigned second = 0; second <= 4; second++) {
		report_hashing(&machines[0], second == 4);
		report_hashing(&machines[1], second == 4);
		run_seconds(1);
	}
	transfer();
	expect_no_check(100);
	for (unsigned i = 0; i < VOTERS; i++) {
		machine_crash(&machines[i]);
	}
	expect_no_check(230);
	expect_all_equal();
}

static void set_disks_full(bool is_full)
{
	for (unsigned i = 0; i < VOTERS; i++) {
		sim.hosts[i].disk_full = is_full;
	}
}

static void full_disks(void)
{
	const struct log *log = machine_leader()->node->replica.log;
	uint64_t last;

	set_disks_full(true);
	run_seconds(20); /* The first to notice may hand over. */
	last = log_last(log);
	expect_no_check(130);
	expect(log_last(log) == last, "the Raft log does not grow");
	set_disks_full(false);
	expect_all_equal();
}

static const struct test {
	const char *name;
	unsigned voters;
	void (*run)(void);
} tests[] = {
	{"an idle cluster writes one entry for one check", VOTERS, idle},
	{"a single node starts no check", 1, alone},
	{"a check follows an election", VOTERS, election},
	{"a check follows a member's return", VOTERS, returned_member},
	{"an absent member causes no further check", VOTERS, absent_member},
	{"checks repeat while a member is unchecked", VOTERS, unchecked_member},
	{"no check starts while a member is hashing", VOTERS, hashing_member},
	{"a rest outlasts an election and a power cut", VOTERS, long_rest},
	{"no check starts while the disks are full", VOTERS, full_disks},
};

static const struct test *current;

static void script(void)
{
	clients_stop();
	run_seconds(5);
	current->run();
}

int main(int, char **argv)
{
	unsigned failed = 0;

	runner_init(argv);
	for (size_t i = 0; i < ARRAY_SIZE(tests); i++) {
		const struct simulation_config config = {
			.seed = 1,
			.voters = tests[i].voters,
			.clients = 1,
			.think_max_us = SECOND_US,
			.script = script,
		};
		struct run run;

		current = &tests[i];
		runner_run(&config, &run);
		if (run.status != 0) {
			printf("# %s\n", run.last_line);
			failed++;
		}
		printf("%s %zu - %s\n", run.status == 0 ? "ok" : "not ok",
		       i + 1, tests[i].name);
	}
	runner_fini();
	printf("1..%zu\n", ARRAY_SIZE(tests));
	return failed == 0 ? 0 : 1;
}
