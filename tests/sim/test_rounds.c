/*
 * Runs scripted scenarios of overlapping read rounds on simulated clusters; see
 * cluster/client/read_index.h. Each holds back the questions that one node
 * sends to the other voters, or their replies.
 */
#include <stdio.h>

#include "tests/sim/faults.h"
#include "tests/sim/invariants.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/steps.h"

enum { LEADER = 0, FOLLOWER = 1, LEARNER = 3 };

static const struct layout {
	const char *name;
	unsigned voters;
	unsigned reader;
	unsigned asker; /* The machine whose rounds are held back. */
} layouts[] = {
	{"at the leader", 3, LEADER, LEADER},
	{"at a follower", 3, FOLLOWER, FOLLOWER},
	{"at a learner", 3, LEARNER, LEARNER},
	{"at the leader, for a learner", 3, LEARNER, LEADER},
	{"at the leader, for one of five voters", 5, FOLLOWER, LEADER},
};

static const struct layout *layout;

static struct reading {
	struct read_barrier barrier;
	uint64_t due; /* The index that it must see. */
	bool is_done;
} reads[2 * READ_INDEX_ROUNDS_MAX];

/* ---- Steps -------------------------------------------------------------- */

static void read_cb(struct read_barrier *barrier, int status)
{
	struct reading *r = CONTAINER_OF(barrier, struct reading, barrier);
	struct store *store = node_store(machines[layout->reader].node);

	expect(status == 0, "a read succeeds");
	expect(store_applied_index(store) >= r->due, "no read is stale");
	r->is_done = true;
}

static void begin_read(struct reading *r)
{
	struct machine *m = &machines[layout->reader];
	struct sim_host *before = sim_enter(m->host);

	r->barrier.cb = read_cb;
	r->due = invariants_applied_index();
	expect(!node_read_barrier(m->node, &r->barrier), "a read waits");
	(void)sim_enter(before);
	run_for(PROMPT_US);
}

enum held { NOTHING = 0, QUESTIONS = 1 << 0, REPLIES = 1 << 1 };

/* Holds back these messages, and delivers all others. */
static void hold(unsigned held)
{
	for (unsigned i = 0; i < layout->voters; i++) {
		if (i != layout->reader) {
			sim_net.cut[layout->asker][i] = (held & QUESTIONS) != 0;
			sim_net.cut[i][layout->asker] = (held & REPLIES) != 0;
		}
	}
	sim_net_healed();
	run_for(PROMPT_US);
}

/* ---- Scenarios ---------------------------------------------------------- */

static void read_after_the_replies_were_sent(void)
{
	hold(REPLIES);
	begin_read(&reads[0]);
	hold(QUESTIONS | REPLIES);
	if (layout->asker != LEADER) {
		(void)write_at(&machines[LEADER]);
	}
	begin_read(&reads[1]);
	hold(QUESTIONS);
	expect(!reads[1].is_done, "the later read waits for its own round");
	expect(reads[0].is_done, "the earlier read ends");
	hold(NOTHING);
	expect(reads[1].is_done, "the later read ends");
}

static void read_during_a_round(void)
{
	hold(REPLIES);
	begin_read(&reads[0]);
	begin_read(&reads[1]);
	hold(QUESTIONS);
	expect(reads[0].is_done && reads[1].is_done,
	       "both reads take one round trip");
}

static void lose_all_rounds(void)
{
	hold(QUESTIONS);
	for (size_t i = 0; i < ARRAY_SIZE(reads); i++) {
		begin_read(&reads[i]);
	}
	sim_net_break_all_of(machines[layout->asker].host);
	hold(NOTHING);
	run_for(3ULL * SECOND_US);
	for (size_t i = 0; i < ARRAY_SIZE(reads); i++) {
		expect(reads[i].is_done, "every read ends");
	}
}

static const struct rounds_scenario {
	const char *name;
	void (*run)(void);
} scenarios[] = {
	{"a round confirms no later read", read_after_the_replies_were_sent},
	{"rounds overlap", read_during_a_round},
	{"lost rounds are repeated", lose_all_rounds},
};

static const struct rounds_scenario *scenario;

static void script(void)
{
	run_for(SECOND_US);
	expect(machine_leads(&machines[LEADER]), "the first machine leads");
	if (layout->reader == LEARNER) {
		members_request(&machines[LEADER], NODE_ADD_LEARNER,
				&machines[LEARNER]);
		expect(simulation_wait(members_idle, LIMIT_US) &&
			       members_status() == 0,
		       "a learner is added");
		run_for(SECOND_US);
	}
	scenario->run();
	faults_heal();
}

static bool passes(bool with_leases)
{
	const struct simulation_config config = {
		.seed = 1,
		.voters = layout->voters,
		.spares = true,
		.script = script,
		.lease_hosts = with_leases ? 1u << layout->reader : 0,
	};
	struct run run;

	runner_run(&config, &run);
	if (run.status != 0) {
		printf("# %s leases: %s\n", with_leases ? "with" : "without",
		       run.last_line);
	}
	return run.status == 0;
}

int main(int, char **argv)
{
	const size_t n = ARRAY_SIZE(scenarios) * ARRAY_SIZE(layouts);
	bool all_passed = true;

	runner_init(argv);
	printf("1..%zu\n", n);
	for (size_t i = 0; i < n; i++) {
		bool passed;

		scenario = &scenarios[i / ARRAY_SIZE(layouts)];
		layout = &layouts[i % ARRAY_SIZE(layouts)];
		passed = passes(false) && passes(true);
		printf("%s %zu - %s %s\n", passed ? "ok" : "not ok", i + 1,
		       scenario->name, layout->name);
		all_passed = all_passed && passed;
	}
	runner_fini();
	return all_passed ? 0 : 1;
}
