/*
 * Checks in simulated time what counts against sessions and TTLs; see
 * cluster/replica/service_time.h.
 *
 * Usage: test_timeouts [SEEDS]
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/replica/service_time.h"
#include "store/base/check.h"
#include "store/format/transaction.h"
#include "tests/sim/faults.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/simulation.h"

#define MS UINT64_C(1000) /* In simulated microseconds. */

enum {
	TTL_MS = 8000,
	LONG_MS = 30000, /* Longer than every timeout. */
	/* The error of a measured time, in each direction. */
	SLACK_MS = 700,
};

static const char name[] = "ttl";
static unsigned voters;
static struct machine *leader; /* Set by begin(). */
static uint64_t began_us;
static bool is_created;

/* ---- Steps -------------------------------------------------------------- */

static void run_for(uint64_t ms)
{
	(void)simulation_wait(NULL, ms * MS);
}

static void require(bool (*condition)(void), const char *what)
{
	if (!simulation_wait(condition, 2 * MS * LONG_MS)) {
		machines_describe();
		invariant_violated("timed out waiting until %s", what);
	}
}

static void expect_ms(uint64_t min_ms, uint64_t max_ms)
{
	const uint64_t ms = (sim.now_us - began_us) / MS;

	if (ms < min_ms || ms > max_ms) {
		invariant_violated("it took %" PRIu64 " ms, and not %" PRIu64
				   " to %" PRIu64,
				   ms, min_ms, max_ms);
	}
}

/* Returns the voter that comes n places after the first leader. */
static struct machine *follower(unsigned n)
{
	return &machines[(leader->host->number + n) % voters];
}

static void pause_for(const struct machine *m, uint64_t ms)
{
	m->host->paused = true;
	m->host->resume_us = sim.now_us + ms * MS;
}

static void power_off(struct machine *m)
{
	m->off = true;
	machine_crash(m);
}

static void created_cb(struct proposal *, int status,
		       const struct command_result *result)
{
	CHECK(status == 0 && result->code == 0);
	is_created = true;
}

static bool file_is_created(void)
{
	return is_created;
}

static bool file_is_gone(void)
{
	const struct machine *m = machine_leader();
	struct inode inode;

	return m != NULL &&
	       store_lookup(node_store(m->node), NULL, STORE_ROOT_INO, name,
			    strlen(name), &inode) != 0;
}

static bool a_session_is_gone(void)
{
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	const struct machine *m = machine_leader();
	size_t n;

	return m != NULL &&
	       store_sessions(node_store(m->node), sessions, &n) == 0 &&
	       n < voters;
}

/* Lets the cluster settle with exact clocks, and creates a file with a TTL. */
static void begin(void)
{
	const struct transaction_step step = {.op = TRANSACTION_PUT,
					      .path = name,
					      .path_len = strlen(name),
					      .ttl_ms = TTL_MS};
	struct proposal p = {.command.type = COMMAND_TRANSACTION,
			     .cb = created_cb};
	struct sim_host *before;
	uint8_t *encoded;
	struct err err;
	size_t len;

	for (unsigned i = 0; i < voters; i++) {
		sim_set_clock_rate(&sim.hosts[i], 1000);
	}
	run_for(5000);
	leader = machine_leader();
	CHECK(transaction_encode(&step, 1, &encoded, &len, &err) == 0);
	p.command.data = encoded;
	p.command.data_len = (uint32_t)len;
	began_us = sim.now_us;
	before = sim_enter(leader->host);
	node_propose(leader->node, &p);
	(void)sim_enter(before);
	require(file_is_created, "the file is created");
	free(encoded);
	run_for(TTL_MS / 2);
}

/* ---- Outages ------------------------------------------------------------ */

/* An outage of LONG_MS that begins now must count against no timeout. */
static void expect_no_loss(void)
{
	run_for(LONG_MS);
	require(file_is_gone, "the file expires");
	expect_ms(TTL_MS + LONG_MS, TTL_MS + LONG_MS + SERVICE_GRACE_MS + 3000);
	run_for(LONG_MS);
	for (unsigned i = 0; i < voters; i++) {
		if (machine_is_up(&machines[i]) &&
		    machines[i].node->replica.sessions_lost != 0) {
			invariant_violated("host %u has lost its session", i);
		}
	}
}

static void paused_leader(void)
{
	begin();
	pause_for(leader, LONG_MS);
	expect_no_loss();
}

static void paused_follower(void)
{
	begin();
	pause_for(follower(1), LONG_MS);
	expect_no_loss();
}

/* The leader resumes first. */
static void paused_cluster(void)
{
	begin();
	for (unsigned i = 0; i < voters; i++) {
		pause_for(follower(i), LONG_MS + i * sim_random_below(200));
	}
	expect_no_loss();
}

static void paused_leader_and_dead_follower(void)
{
	begin();
	power_off(follower(1));
	pause_for(leader, LONG_MS);
	expect_no_loss();
	require(a_session_is_gone, "the dead node loses its session");
	machine_power_on(follower(1));
}

static void hung_disks(void)
{
	begin();
	for (unsigned i = 0; i < voters; i++) {
		sim.hosts[i].hung_until_us = sim.now_us + LONG_MS * MS;
	}
	expect_no_loss();
}

static void hung_disk_of_leader(void)
{
	begin();
	leader->host->hung_until_us = sim.now_us + LONG_MS * MS;
	expect_no_loss();
}

/* ---- Time that counts --------------------------------------------------- */

static void cut_off_follower(void)
{
	unsigned side_of[SIM_HOSTS_MAX] = {0};
	const uint64_t ms =
		TTL_MS / 2 + PEERS_SILENCE_MS + MACHINE_SESSION_TIMEOUT_MS;

	begin();
	side_of[follower(1)->host->number] = 1;
	faults_partition(side_of);
	require(file_is_gone, "the file expires");
	expect_ms(TTL_MS, TTL_MS + SLACK_MS);
	require(a_session_is_gone, "the node loses its session");
	expect_ms(ms - SLACK_MS, ms + SLACK_MS + SESSION_EXPIRY_TICK_MS);
}

static void repeated_pauses(void)
{
	begin();
	for (unsigned i = 0; !file_is_gone(); i++) {
		if (i > TTL_MS / SERVICE_TICK_MS) {
			invariant_violated("the file never expires");
		}
		pause_for(leader, 2 * (uint64_t)SERVICE_OUTAGE_MS);
		run_for(2 * SERVICE_OUTAGE_MS + 3 * SERVICE_TICK_MS);
	}
}

static void transfers(void)
{
	begin();
	for (unsigned i = 1; !file_is_gone(); i++) {
		expect_ms(0, TTL_MS + SLACK_MS);
		members_request(leader, NODE_TRANSFER, follower(i));
		require(members_idle, "the leader has changed");
		CHECK(members_status() == 0);
		(void)simulation_wait(file_is_gone, 500 * MS);
	}
	expect_ms(TTL_MS, TTL_MS + SLACK_MS);
}

static void dead_leader(void)
{
	begin();
	power_off(leader);
	require(file_is_gone, "the file expires");
	expect_ms(TTL_MS, TTL_MS + 3 * SLACK_MS);
	machine_power_on(leader);
}

static void replaced_leader(void)
{
	begin();
	leader->host->hung_until_us = sim.now_us + LONG_MS * MS;
	require(file_is_gone, "the file expires");
	expect_ms(TTL_MS, TTL_MS + LONG_MS / 3);
	while (sim.now_us < leader->host->hung_until_us) {
		CHECK(machine_leader() != leader);
		run_for(100);
	}
}

static bool has_leader(void)
{
	return machine_leader() != NULL;
}

static void restarted_cluster(void)
{
	begin();
	for (unsigned i = 0; i < voters; i++) {
		machine_stop(&machines[i]);
	}
	require(has_leader, "there is a leader");
	began_us = sim.now_us;
	require(file_is_gone, "the file expires");
	expect_ms(TTL_MS, TTL_MS + SERVICE_GRACE_MS + SLACK_MS);
}

static const struct test {
	const char *name;
	unsigned voters;
	void (*run)(void);
} tests[] = {
	{"a pause of the leader does not count", 1, paused_leader},
	{"a pause of the leader does not count", 2, paused_leader},
	{"a pause beside a dead follower does not count", 3,
	 paused_leader_and_dead_follower},
	{"a pause of all nodes does not count", 3, paused_cluster},
	{"a pause of all nodes does not count", 5, paused_cluster},
	{"time without a quorum does not count", 2, paused_follower},
	{"time without commits does not count", 3, hung_disks},
	{"a hang of the leader's disk does not count", 2, hung_disk_of_leader},
	{"a follower that is cut off delays nothing", 3, cut_off_follower},
	{"repeated pauses do not stop a TTL", 1, repeated_pauses},
	{"transfers add nothing to a TTL", 3, transfers},
	{"a failover adds little to a TTL", 3, dead_leader},
	{"a leader whose disk hangs is replaced", 3, replaced_leader},
	{"a leader whose disk hangs is replaced", 5, replaced_leader},
	{"a restart of all nodes starts a TTL again", 3, restarted_cluster},
};

/* Even seeds run in lease mode. */
static bool passes(const struct test *test, uint64_t seeds)
{
	struct simulation_config config = {
		.voters = test->voters,
		.clients = 2,
		.think_max_us = 500 * MS,
		.script = test->run,
	};
	bool passed = true;
	struct run run;

	voters = test->voters;
	for (config.seed = 1; config.seed <= seeds; config.seed++) {
		config.lease_hosts = config.seed % 2 == 0 ? ~0U : 0;
		runner_run(&config, &run);
		if (run.status != 0) {
			printf("# seed %" PRIu64 ": %s\n", config.seed,
			       run.last_line);
			passed = false;
		}
	}
	return passed;
}

int main(int argc, char **argv)
{
	uint64_t seeds = argc > 1 ? strtoull(argv[1], NULL, 10) : 2;
	unsigned failed = 0;

	if (seeds == 0) {
		(void)fprintf(stderr, "usage: test_timeouts [SEEDS]\n");
		return 2;
	}
	runner_init(argv);
	for (size_t i = 0; i < ARRAY_SIZE(tests); i++) {
		bool passed = passes(&tests[i], seeds);

		failed += passed ? 0 : 1;
		printf("%s %zu - %u voters: %s\n", passed ? "ok" : "not ok",
		       i + 1, tests[i].voters, tests[i].name);
	}
	runner_fini();
	printf("1..%zu\n", ARRAY_SIZE(tests));
	return failed == 0 ? 0 : 1;
}
