/* The checks of quorum.h. One request is in flight at a time. */
#include "tests/sim/quorum.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/format/transaction.h"
#include "tests/sim/invariants.h"
#include "tests/sim/simulation.h"
#include "tests/sim/steps.h"

enum {
	/* A full leader repeats a failed transfer after 30 s. */
	SERVE_LIMIT_US = 60 * SECOND_US,
	RETRY_US = 100 * MS_US,
	SETTLE_US = 2 * SECOND_US,
	TTL_MS = 1000,
	/* In bytes per second. A large write outlasts an election timeout. */
	QUORUM_RATE = 100 * 1000,
	LARGE_BYTES = 120 * 1000,
	SLOW_RATE = 50 * 1000,
	SLOW_DISK_US = 100 * MS_US,
};

const char *const fate_names[FATES] = {
	"healthy",  "dead",          "cut off", "full",
	"hung log", "hung database", "slow",
};
static const char ttl_name[] = "short-lived";

static enum fate fates[SIM_HOSTS_MAX];
static struct machine *quorum[SIM_HOSTS_MAX];
static unsigned quorum_n;
static uint8_t *encoded; /* The data of the write in flight. */
static bool is_answered;
static bool has_succeeded;

static void require(bool holds, const char *what)
{
	if (holds) {
		return;
	}
	machines_describe();
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (fates[i] != HEALTHY) {
			(void)fprintf(stderr, "host %u: %s; ", i,
				      fate_names[fates[i]]);
		}
	}
	invariant_violated("expected of a quorum that %s", what);
}

/* ---- Requests ----------------------------------------------------------- */

static void written_cb(struct proposal *, int status,
		       const struct command_result *result)
{
	free(encoded);
	has_succeeded = status == 0 && result->code == 0;
	is_answered = true;
}

static void read_cb(struct read_barrier *, int status)
{
	has_succeeded = status == 0;
	is_answered = true;
}

static bool has_answer(void)
{
	return is_answered;
}

static bool succeeds(void)
{
	require(simulation_wait(has_answer, SERVE_LIMIT_US), "a request ends");
	return has_succeeded;
}

static void begin_put(struct machine *m, const char *name, size_t bytes,
		      uint64_t ttl_ms)
{
	static const uint8_t value[LARGE_BYTES];
	static struct proposal proposal;
	const struct transaction_step step = {
		.op = TRANSACTION_PUT,
		.path = name,
		.path_len = strlen(name),
		.value = value,
		.value_len = bytes,
		.ttl_ms = ttl_ms,
	};
	struct sim_host *before = sim_enter(m->host);
	struct err err;
	size_t len;

	CHECK(transaction_encode(&step, 1, &encoded, &len, &err) == 0);
	proposal = (struct proposal){
		.command = {.type = COMMAND_TRANSACTION,
			    .data = encoded,
			    .data_len = (uint32_t)len},
		.cb = written_cb,
	};
	is_answered = false;
	node_propose(m->node, &proposal);
	(void)sim_enter(before);
}

static bool writes(struct machine *m)
{
	begin_put(m, ttl_name, 1, TTL_MS);
	return succeeds();
}

static bool reads(struct machine *m)
{
	static struct read_barrier barrier;
	struct sim_host *before = sim_enter(m->host);
	bool is_local;

	barrier = (struct read_barrier){.cb = read_cb};
	is_answered = false;
	is_local = node_read_barrier(m->node, &barrier);
	(void)sim_enter(before);
	return is_local || succeeds();
}

/* ---- Faults ------------------------------------------------------------- */

static void set_rate(unsigned a, unsigned b, uint64_t rate)
{
	sim_net.rate[a][b] = rate;
	sim_net.rate[b][a] = rate;
}

static void afflict(struct machine *m, enum fate fate)
{
	struct sim_host *host = m->host;

	fates[host->number] = fate;
	host->disk_full = fate == FULL;
	host->hung_until_us = fate == HUNG_LOG ? UINT64_MAX : 0;
	host->database_hangs = fate == HUNG_DATABASE;
	m->off = fate == DEAD;
	if (fate == DEAD && machine_is_up(m)) {
		machine_crash(m);
	}
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (fate == CUT_OFF) {
			sim_net.cut[host->number][i] = true;
			sim_net.cut[i][host->number] = true;
		} else if (fate == SLOW) {
			host->disk_max_us = SLOW_DISK_US;
			set_rate(host->number, i, SLOW_RATE);
		}
	}
}

static void afflict_all(const struct quorum_plan *plan)
{
	machines_replace_broken_disks();
	quorum_n = 0;
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		afflict(&machines[i], plan->fates[i]);
		if ((plan->voters >> i & 1) != 0 && fates[i] == HEALTHY) {
			quorum[quorum_n++] = &machines[i];
		}
	}
}

static void slow_down_quorum(void)
{
	for (unsigned i = 0; i < quorum_n; i++) {
		for (unsigned k = 0; k < i; k++) {
			set_rate(quorum[i]->host->number,
				 quorum[k]->host->number, QUORUM_RATE);
		}
	}
}

/* ---- Checks ------------------------------------------------------------- */

static void require_everywhere(bool (*holds)(struct machine *m),
			       const char *what)
{
	const uint64_t end_us = sim.now_us + SERVE_LIMIT_US;

	for (unsigned i = 0; i < quorum_n; i++) {
		while (!machine_is_up(quorum[i]) || !holds(quorum[i])) {
			require(sim.now_us < end_us, what);
			run_for(RETRY_US);
		}
	}
}

static bool has_expired_the_file(struct machine *m)
{
	struct inode inode;

	return store_lookup(node_store(m->node), NULL, STORE_ROOT_INO, ttl_name,
			    strlen(ttl_name), &inode) == -ENOENT;
}

static bool is_present(uint64_t id)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_is_up(&machines[i]) &&
		    machines[i].node->datadir.node_id == id) {
			return fates[i] != CUT_OFF;
		}
	}
	return false;
}

static bool has_expired_the_sessions(struct machine *m)
{
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	size_t n;

	CHECK(store_sessions(node_store(m->node), sessions, &n) == 0);
	while (n > 0 && is_present(sessions[n - 1].node_id)) {
		n--;
	}
	return n == 0;
}

/* Returns the leader if it belongs to the quorum, or else NULL. */
static struct machine *healthy_leader(void)
{
	for (unsigned i = 0; i < quorum_n; i++) {
		if (machine_leads(quorum[i])) {
			return quorum[i];
		}
	}
	return NULL;
}

static void check_large_write(struct machine *leader, struct machine *writer)
{
	const uint64_t term = consensus_term(leader->node->replica.consensus);
	const uint64_t *sent = sim_net.sent_bytes[leader->host->number];

	memset(sim_net.sent_bytes, 0, sizeof(sim_net.sent_bytes));
	begin_put(writer, "large", LARGE_BYTES, 0);
	require(succeeds(), "a large write succeeds");
	require_everywhere(reads, "a large write arrives");
	for (unsigned i = 0; i < quorum_n; i++) {
		require(sent[quorum[i]->host->number] < LARGE_BYTES * 12 / 10,
			"a large write is sent once");
	}
	require(machine_leads(leader) &&
			consensus_term(leader->node->replica.consensus) == term,
		"a large write causes no election");
}

static bool has_voter_that_only_answers(const struct machine *leader)
{
	struct consensus_view view;

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if ((fates[i] == FULL || fates[i] == HUNG_LOG) &&
		    machine_view(&machines[i], &view) &&
		    view.leader == leader->node->datadir.node_id) {
			return true;
		}
	}
	return false;
}

/* A node answers nothing until its disk has taken the snapshot. */
static bool has_voter_stuck_in_install(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (fates[i] != HEALTHY && machine_is_up(&machines[i]) &&
		    machines[i].node->replica.phase == REPLICA_INSTALLING) {
			return true;
		}
	}
	return false;
}

static void check_lost_writer(struct machine *leader, struct machine *writer)
{
	run_for(SETTLE_US);
	writer->host->hung_until_us = UINT64_MAX; /* It dies during its sync. */
	begin_put(writer, "last", 1, 0);
	run_for(PROMPT_US);
	afflict(writer, DEAD);
	require(reads(leader) || has_voter_stuck_in_install(),
		"reads outlast a writer");
}

void quorum_check(const struct quorum_plan *plan)
{
	struct machine *leader;

	afflict_all(plan);
	if (plan->has_slow_links) {
		slow_down_quorum();
	}
	require_everywhere(writes, "it writes");
	require_everywhere(reads, "it reads");
	require_everywhere(has_expired_the_file, "a file expires");
	require_everywhere(has_expired_the_sessions, "sessions expire");
	leader = healthy_leader();
	if (leader != NULL) {
		check_large_write(leader, quorum[sim_random_below(quorum_n)]);
	}
	if (leader != NULL && quorum_n == 2 &&
	    has_voter_that_only_answers(leader)) {
		check_lost_writer(leader, quorum[quorum[0] == leader]);
	}
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (fates[i] == DEAD) {
			machine_power_on(&machines[i]);
		}
	}
}

void quorum_check_random(unsigned voters)
{
	struct quorum_plan plan = {.voters = voters,
				   .has_slow_links = sim_chance(500)};
	int left = (__builtin_popcount(voters) - 1) / 2;

	while (left > 0) {
		const uint64_t i = sim_random_below(SIM_HOSTS_MAX);

		if ((voters >> i & 1) != 0 && plan.fates[i] == HEALTHY) {
			plan.fates[i] =
				(enum fate)(1 + sim_random_below(FATES - 1));
			left--;
		}
	}
	quorum_check(&plan);
}
