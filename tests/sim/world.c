/*
 * One life:
 *
 *   found the cluster -> faults and changes, or a story, while clients work
 *     -> heal -> everybody has the same, and all that was acknowledged
 *
 * Thread: the simulator's.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/sim/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/fault.h"
#include "tests/sim/machine.h"
#include "tests/sim/members.h"
#include "tests/sim/story.h"
#include "tests/sim/world.h"

enum {
	SECOND_US = 1000 * 1000,
	FOUND_LIMIT_US = 60 * SECOND_US,
	HEAL_LIMIT_US = 120 * SECOND_US,
	LOOK_US = SECOND_US / 10,
	REPEAT_MAX_US = 4 * SECOND_US,
	REPEAT_BUSY_US = 1000,
	DIE_AT_START = 100, /* Of 1,000. */
};

static const struct world_config *config;
static uint64_t fingerprint;
static struct sim_event repeat_event;
static struct logger logger;

/* ---- Looking on --------------------------------------------------------- */

static void stepped(struct sim_host *host)
{
	const struct machine *m = &machines[host->number];
	uint64_t now[] = {sim.now_us, host->number, fingerprint};

	fingerprint = XXH3_64bits(now, sizeof(now));
	if (machine_is_up(m) && m->node->quarantine.active && !m->restored) {
		check_violated("host %u is intact, but quarantined (cause %d)",
			       host->number, (int)m->node->quarantine.cause);
	}
	if (machine_is_up(m)) {
		check_leader(host, m->node->replica.consensus);
	} else if (m->ending != NULL && !host->dying) {
		/* It may lead, and remove somebody, as long as it is there. */
		check_leader(host, m->ending->replica.consensus);
	}
}

/* The state was copied, made durable, or replaced by another one. */
static void worked(struct sim_host *host)
{
	const struct machine *m = &machines[host->number];

	if (machine_is_up(m) &&
	    (m->node->install.active || m->node->compaction.flush.running ||
	     m->node->sender.phase == SENDER_CHECKPOINTING)) {
		check_state(host, m->node->replica.store);
	}
}

/* What was said on connections that are no more is heard again. */
static void repeat(struct sim_event *event)
{
	struct machine *m = machine_pick();

	if (sim.nested > 0) {
		sim_plan(event, REPEAT_BUSY_US, repeat, NULL);
		return;
	}
	sim_plan(event, 1 + sim_below(REPEAT_MAX_US), repeat, NULL);
	if (m != NULL && !m->host->paused) {
		(void)machine_call(m, core_repeat, NULL);
	}
}

/* ---- Waiting ------------------------------------------------------------ */

bool world_wait(bool (*is_so)(void), uint64_t limit_us)
{
	uint64_t end_us = sim.now_us + limit_us;

	while (is_so == NULL || !is_so()) {
		if (!sim_step(end_us)) {
			return is_so != NULL && is_so();
		}
	}
	return true;
}

/* As world_wait(), for what it takes time to look at. */
static bool run_until(bool (*is_so)(void), uint64_t limit_us)
{
	uint64_t end_us = sim.now_us + limit_us;

	while (sim.now_us < end_us) {
		(void)world_wait(NULL, LOOK_US);
		if (is_so()) {
			return true;
		}
	}
	return false;
}

/* ---- A life ------------------------------------------------------------- */

static bool has_leader(void)
{
	return machine_leader() != NULL;
}

/*
 * Asks the leader to add it; true: it is a member. `again`: an earlier call may
 * have added it, without an answer. Either of them may die meanwhile.
 */
static bool try_to_add(struct machine *m, bool again)
{
	uint64_t crashes = machines_crashes();
	struct machine *leader;
	int status;

	if (!world_wait(has_leader, FOUND_LIMIT_US)) {
		check_violated("there is no leader to begin with");
	}
	while (!machine_is_up(m) && sim_step(FOUND_LIMIT_US)) {
	}
	leader = machine_leader();
	if (leader == NULL) {
		return false;
	}
	members_ask(leader, NODE_ADD, m);
	if (!world_wait(members_idle, FOUND_LIMIT_US)) {
		check_violated("host %u does not join", m->host->number);
	}
	status = members_status();
	if (status == 0 || (again && status == -EEXIST)) {
		return true;
	}
	if (status != -EAGAIN && status != -EROFS &&
	    machines_crashes() == crashes) {
		check_violated("host %u does not join: %s", m->host->number,
			       strerror(-status));
	}
	return false;
}

static void found_cluster(void)
{
	unsigned n = config->membership || config->spares ? SIM_HOSTS_MAX
							  : config->voters;
	unsigned i;

	machines[0].founder = true;
	for (i = 0; i < n; i++) {
		machine_plan_start(&machines[i], i * UINT64_C(1000));
	}
	for (i = 1; i < config->voters; i++) {
		bool again = false;

		while (!try_to_add(&machines[i], again)) {
			again = true;
		}
	}
}

static const struct machine *find_member(uint64_t id)
{
	unsigned i;

	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_is_up(&machines[i]) &&
		    machines[i].node->datadir.node_id == id) {
			return &machines[i];
		}
	}
	return NULL;
}

/*
 * The leader's members are all up, follow it, have applied what it has
 * committed, and know that it is; what nobody holds open any more is gone.
 */
static bool is_converged(void)
{
	struct machine *leader = machine_leader();
	struct consensus_view view;
	struct consensus_view other;
	unsigned i;

	if (leader == NULL || !clients_idle() || !members_idle()) {
		return false;
	}
	(void)machine_view(leader, &view);
	for (i = 0; i < view.n_members; i++) {
		const struct machine *m = find_member(view.members[i].id);

		if (m == NULL || !machine_view(m, &other) || other.changing ||
		    other.leader != view.leader || other.term != view.term ||
		    other.commit != view.last || other.last != view.last ||
		    store_applied_index(m->node->replica.store) != view.last ||
		    !clients_none_is_nameless(m->node)) {
			return false;
		}
	}
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_is_ignorant(&machines[i], &view)) {
			return false;
		}
	}
	return true;
}

static void heal(void)
{
	faults_end();
	members_end();
	sim_cancel(&repeat_event);
	clients_stop();
	if (!run_until(is_converged, HEAL_LIMIT_US)) {
		machines_describe();
		check_violated("it does not become whole again%s%s",
			       !clients_idle()   ? ": a client waits"
			       : !members_idle() ? ": a change of members waits"
						 : "",
			       machine_leader() != NULL &&
					       !clients_none_is_nameless(
						       machine_leader()->node)
				       ? ": a file without a name stays"
				       : "");
	}
}

static void compare_members(void)
{
	struct machine *leader = machine_leader();
	struct consensus_view view;
	unsigned i;

	(void)machine_view(leader, &view);
	for (i = 0; i < view.n_members; i++) {
		const struct machine *m = find_member(view.members[i].id);

		check_state(m->host, m->node->replica.store);
	}
	store_check(leader->node->replica.store);
	clients_check_end(leader->node);
}

static void set_up(const struct world_config *c, const char *dir)
{
	const struct machines_config machines_config = {
		.logger = &logger,
		.flush_interval_bytes = c->flush_interval_bytes,
		.founder_keeps_log = c->story != NULL,
		.guards_off = c->guards_off,
		.die_at_start = c->fault_max_us > 0 ? DIE_AT_START : 0,
	};

	config = c;
	fingerprint = 0;
	logger.fd = c->verbose ? STDERR_FILENO : -1;
	logger.level = LOGGER_DEBUG;
	sim_init(c->seed, dir);
	sim.stepped_cb = stepped;
	sim.worked_cb = worked;
	check_init(c->seed);
	core_forget();
	machines_init(&machines_config);
	members_begin();
}

static void live(void)
{
	const struct clients_config clients = {
		.n = config->clients,
		.think_max_us = config->think_max_us,
	};

	found_cluster();
	clients_init(&clients);
	memset(&repeat_event, 0, sizeof(repeat_event));
	sim_plan(&repeat_event, REPEAT_MAX_US, repeat, NULL);
	faults_begin(config->fault_max_us);
	if (config->membership) {
		members_upset();
	}
	if (config->story != NULL) {
		story_run(config->story);
	} else {
		(void)world_wait(NULL, config->duration_us);
	}
	heal();
	compare_members();
}

static void take_down(void)
{
	machines_fini();
	clients_fini();
	check_fini();
	sim_fini();
}

void world_live(const struct world_config *c, struct world_result *out)
{
	char dir[TEMPDIR_MAX];

	tempdir_create(dir);
	set_up(c, dir);
	live();
	*out = (struct world_result){
		.simulated_us = sim.now_us,
		.events = sim.events,
		.fingerprint = fingerprint,
		.faults = faults_count(),
		.crashes = machines_crashes(),
		.changes = members_changes(),
		.operations = clients_count()->done,
		.reads = clients_count()->reads,
		.unknown = clients_count()->unknown,
		.states = check_states(),
		.held = clients_count()->held,
	};
	take_down();
	tempdir_remove(dir);
}
