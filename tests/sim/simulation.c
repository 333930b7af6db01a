/*
 * Runs one simulated cluster from start to end. A run has five phases:
 *
 *   1. Bootstrap the cluster and add its voters.
 *   2. Run the clients under random faults and changes, or under a scenario.
 *   3. After random faults, heal only a quorum, which must serve (quorum.h).
 *      In a swarm run, it only has to elect a leader.
 *   4. Heal all faults and wait until the cluster converges and elections stop.
 *   5. Check that all members have the same members and the same state, with
 *      every acknowledged write.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <xxhash.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/sim/absences.h"
#include "tests/sim/claims.h"
#include "tests/sim/clients.h"
#include "tests/sim/cuts.h"
#include "tests/sim/faults.h"
#include "tests/sim/invariants.h"
#include "tests/sim/lease_reads.h"
#include "tests/sim/lease_rules.h"
#include "tests/sim/locks.h"
#include "tests/sim/machine.h"
#include "tests/sim/members.h"
#include "tests/sim/quorum.h"
#include "tests/sim/raft_checks.h"
#include "tests/sim/read_checks.h"
#include "tests/sim/scenario.h"
#include "tests/sim/simulation.h"
#include "tests/sim/swarm.h"
#include "tests/sim/transactions.h"

enum {
	SECOND_US = 1000 * 1000,
	FORM_LIMIT_US = 60 * SECOND_US,
	HEAL_LIMIT_US = 120 * SECOND_US,
	STABLE_US = 3 * SECOND_US,
	LATE_ELECTIONS_MAX = 3,
	JOIN_LIMIT_US = 300 * SECOND_US, /* The longest backoff of a join. */
	POLL_US = SECOND_US / 10,
	REPLAY_MAX_US = 4 * SECOND_US,
	REPLAY_BUSY_US = 1000,
	CRASH_AT_START = 100, /* Per 1,000 starts. */
};

static const struct simulation_config *config;
static uint64_t fingerprint;
static struct sim_event replay_event;
static struct logger logger;

typeof(write) __real_write, __wrap_write;

/* Begins each line of a node's log with the simulated time and the host. */
ssize_t __wrap_write(int fd, const void *buf, size_t len)
{
	if (sim.host != NULL && fd == logger.fd) {
		(void)dprintf(fd, "%.6f host %u: ",
			      (double)sim.now_us / (double)SECOND_US,
			      sim.host->number);
	}
	return __real_write(fd, buf, len);
}

/* ---- Checks after each event -------------------------------------------- */

static void stepped(struct sim_host *host)
{
	const struct machine *m = &machines[host->number];
	uint64_t now[] = {sim.now_us, host->number, fingerprint};

	fingerprint = XXH3_64bits(now, sizeof(now));
	if (!config->breaks_rules && machine_replica(m) != NULL) {
		raft_checks_step(m);
		read_checks_step(m);
	}
	if (config->lease_hosts != 0) {
		lease_reads_check();
	}
	if (machine_is_up(m) && m->node->quarantine.active && !m->restored) {
		invariant_violated(
			"host %u is intact, but quarantined (cause %d)",
			host->number, (int)m->node->quarantine.cause);
	}
	if (machine_is_up(m) && m->node->comparison.differing[0] != 0) {
		invariant_violated("host %u reports a member that differs",
				   host->number);
	}
	if (machine_is_up(m)) {
		invariants_check_leader(host, m->node->replica.consensus);
	} else if (m->closing != NULL && !host->powered_off) {
		/* A closing node may still lead and remove a member. */
		invariants_check_leader(host, m->closing->replica.consensus);
	}
}

static void sent(uint64_t id, const struct wire_message *message,
		 struct entry *const *entries)
{
	struct machine *from = &machines[sim.host->number];

	if (config->breaks_rules || machine_replica(from) == NULL) {
		return;
	}
	for (struct machine *to = machines; to < machines + SIM_HOSTS_MAX;
	     to++) {
		if (to->id == id) {
			raft_checks_message(from, to, message);
			read_checks_message(from, to, message);
			swarm_note_message(from, to, message, entries);
		}
	}
}

/* Compares the state after a job of a snapshot, flush or install. */
static void worked(struct sim_host *host)
{
	assume_unshared();
	const struct machine *m = &machines[host->number];

	if (machine_is_up(m) &&
	    (m->node->install.active || m->node->compaction.flush.running ||
	     m->node->sender.phase == SENDER_CHECKPOINTING)) {
		invariants_check_state(host, m->node->replica.store);
	}
}

/* Replays a message of an old connection; see core_hooks.h. */
static void replay(struct sim_event *event)
{
	struct machine *m = machine_pick();

	if (sim.nested > 0) {
		sim_schedule(event, REPLAY_BUSY_US, replay, NULL);
		return;
	}
	sim_schedule(event, 1 + sim_random_below(REPLAY_MAX_US), replay, NULL);
	if (m != NULL && !m->host->paused) {
		(void)machine_call(m, core_replay, NULL);
	}
}

/* ---- Waiting ------------------------------------------------------------ */

bool simulation_wait(bool (*condition)(void), uint64_t limit_us)
{
	uint64_t end_us = sim.now_us + limit_us;

	while (condition == NULL || !condition()) {
		if (!sim_step(end_us)) {
			return condition != NULL && condition();
		}
	}
	return true;
}

/* Like simulation_wait(), but polls a condition that is expensive to test. */
static bool poll_until(bool (*condition)(void), uint64_t limit_us)
{
	uint64_t end_us = sim.now_us + limit_us;

	while (sim.now_us < end_us) {
		(void)simulation_wait(NULL, POLL_US);
		if (condition()) {
			return true;
		}
	}
	return false;
}

/* ---- The phases of a run ------------------------------------------------ */

static bool has_leader(void)
{
	return machine_leader() != NULL;
}

/*
 * Asks the leader to add the machine, and returns true once it is a member.
 * With `again`, an earlier call may have added it without a reply. Either node
 * may crash meanwhile.
 */
static bool try_to_add(struct machine *m, bool again)
{
	uint64_t crashes = machines_count()->crashes;
	struct machine *leader;
	int status;

	if (!simulation_wait(has_leader, FORM_LIMIT_US)) {
		invariant_violated("no initial leader was elected");
	}
	while (!machine_is_up(m) && sim_step(FORM_LIMIT_US)) {
	}
	leader = machine_leader();
	if (leader == NULL) {
		return false;
	}
	members_request(leader, NODE_ADD, m);
	if (!simulation_wait(members_idle, FORM_LIMIT_US)) {
		invariant_violated("host %u does not join", m->host->number);
	}
	status = members_status();
	if (status == 0 || (again && status == -EEXIST)) {
		return true;
	}
	if (status != -EAGAIN && status != -EROFS &&
	    machines_count()->crashes == crashes) {
		invariant_violated("host %u does not join: %s", m->host->number,
				   strerror(-status));
	}
	return false;
}

static void form_cluster(void)
{
	unsigned n = config->membership || config->spares ? SIM_HOSTS_MAX
							  : config->voters;
	unsigned i;

	machines[0].bootstrap = true;
	for (i = 0; i < n; i++) {
		machine_schedule_start(&machines[i], i * UINT64_C(1000));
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

static bool is_joining(const struct machine *m)
{
	struct consensus_view view;

	return m->joins && !m->wipe &&
	       !(machine_view(m, &view) && view.admitted && view.leader != 0);
}

static bool have_joins_ended(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (is_joining(&machines[i])) {
			return false;
		}
	}
	return true;
}

/*
 * Only the leader reports a removal, and only to a node that dials it. In a
 * swarm run, the leader may have joined after all that the node has received.
 */
static bool awaits_removal_notice(const struct machine *m,
				  const struct consensus_view *view)
{
	bool dials_leader = !config->swarm || m->joins;
	struct consensus_view own;

	if (!machine_missed_removal(m, view) || !machine_view(m, &own)) {
		return false;
	}
	for (unsigned i = 0; i < own.n_members; i++) {
		dials_leader |= own.members[i].id == view->leader;
	}
	return dials_leader;
}

/*
 * Whether all members run as voters or learners, follow the leader, have
 * applied its whole log and have no orphan inodes, all removed nodes know of
 * their removal, and each node with --join has joined.
 */
static bool is_converged(void)
{
	struct machine *leader = machine_leader();
	struct consensus_view view;
	struct consensus_view other;
	unsigned i;

	if (leader == NULL || !clients_idle() || !transactions_idle() ||
	    !cuts_idle() || !claims_idle() || !locks_idle(leader) ||
	    !members_idle()) {
		return false;
	}
	(void)machine_view(leader, &view);
	for (i = 0; i < view.n_members; i++) {
		const struct machine *m = find_member(view.members[i].id);

		if (m == NULL || m->host->paused ||
		    !(view.members[i].voter || view.members[i].learner) ||
		    !machine_view(m, &other) || other.changing ||
		    other.leader != view.leader || other.term != view.term ||
		    other.commit != view.last || other.last != view.last ||
		    store_applied_index(m->node->replica.store) != view.last ||
		    !clients_no_orphans(m->node)) {
			return false;
		}
	}
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		if (awaits_removal_notice(&machines[i], &view)) {
			return false;
		}
	}
	return have_joins_ended();
}

static void stop_activity(void)
{
	swarm_end();
	faults_end();
	members_end();
	sim_cancel(&replay_event);
	clients_stop();
	transactions_stop();
	cuts_stop();
	claims_stop();
	locks_stop();
	lease_reads_stop();
}

static const char *find_obstacle(void)
{
	const struct machine *leader = machine_leader();

	if (!clients_idle() || !transactions_idle()) {
		return ": a client is waiting";
	}
	if (!members_idle()) {
		return ": a membership change is pending";
	}
	if (leader != NULL && !locks_idle(leader)) {
		return ": a client still holds or waits for the lock";
	}
	if (leader != NULL && !clients_no_orphans(leader->node)) {
		return ": an orphan inode remains";
	}
	return "";
}

static void heal(void)
{
	stop_activity();
	if (!have_joins_ended()) {
		(void)poll_until(have_joins_ended, JOIN_LIMIT_US);
	}
	if (!poll_until(is_converged, HEAL_LIMIT_US)) {
		machines_describe();
		invariant_violated("the cluster does not converge%s",
				   find_obstacle());
	}
}

/* Returns a bit for the host of each voter. The cluster must have converged. */
static unsigned find_voters(void)
{
	struct consensus_view view;
	unsigned hosts = 0;

	(void)machine_view(machine_leader(), &view);
	for (unsigned i = 0; i < view.n_members; i++) {
		if (view.members[i].voter) {
			hosts |= 1U << find_member(view.members[i].id)
					       ->host->number;
		}
	}
	return hosts;
}

static bool have_pauses_ended(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (sim.hosts[i].paused) {
			return false;
		}
	}
	return true;
}

/* Whether the running nodes are a majority of all configurations in use. */
static bool is_quorum_running(void)
{
	unsigned running = 0;

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_is_member(&machines[i]) && !machines[i].wipe) {
			running |= 1U << i;
		}
	}
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if ((running >> i & 1) != 0 &&
		    !machines_are_majority(running,
					   &machines[i]
						    .node->replica.consensus
						    ->raft.configuration)) {
			return false;
		}
	}
	return running != 0;
}

static bool has_leader_if_possible(void)
{
	return has_leader() || !is_quorum_running();
}

static void heal_all_but_the_dead(void)
{
	stop_activity();
	machines_replace_broken_disks();
	for (struct machine *m = machines; m < machines + SIM_HOSTS_MAX; m++) {
		if (m->off) {
			(void)simulation_wait(NULL, STABLE_US);
			machine_require(
				m,
				poll_until(has_leader_if_possible,
					   HEAL_LIMIT_US),
				"is off, and the others elect no leader");
			machine_power_on(m);
		}
	}
}

static void heal_a_quorum(void)
{
	if (config->membership) {
		/* Until then, the nodes may disagree about the voters. */
		heal();
		faults_heal_syncs();
		quorum_check_random(find_voters());
	} else {
		stop_activity();
		faults_heal_syncs();
		CHECK(have_pauses_ended() ||
		      poll_until(have_pauses_ended, HEAL_LIMIT_US));
		quorum_check_random((1U << config->voters) - 1);
	}
}

/* A late message or timer may cause one more election. */
static void await_stable_leader(void)
{
	for (unsigned i = 0; i < LATE_ELECTIONS_MAX; i++) {
		const struct machine *leader = machine_leader();
		const uint64_t term = leader->host->vote_term;

		(void)simulation_wait(NULL, STABLE_US);
		heal();
		if (machine_leads(leader) && leader->host->vote_term == term) {
			return;
		}
	}
	machines_describe();
	invariant_violated("elections do not stop");
}

static bool has_members(const struct machine *m,
			const struct consensus_view *view)
{
	struct consensus_view own;
	bool is_equal =
		machine_view(m, &own) && own.n_members == view->n_members;

	for (unsigned i = 0; is_equal && i < own.n_members; i++) {
		is_equal = own.members[i].id == view->members[i].id &&
			   own.members[i].voter == view->members[i].voter &&
			   own.members[i].learner == view->members[i].learner;
	}
	return is_equal;
}

static void compare_members(void)
{
	struct machine *leader = machine_leader();
	struct consensus_view view;
	unsigned i;

	(void)machine_view(leader, &view);
	for (i = 0; i < view.n_members; i++) {
		const struct machine *m = find_member(view.members[i].id);

		machine_require(m, has_members(m, &view),
				"disagrees with the leader about the members");
		invariants_check_state(m->host, m->node->replica.store);
		if (store_cluster_version(m->node->replica.store) !=
		    CLUSTER_VERSION_NEWEST) {
			invariant_violated("host %u has an old cluster version",
					   m->host->number);
		}
	}
	store_check(leader->node->replica.store);
	clients_check_end(leader->node);
	locks_check_end(leader->node->replica.store);
	claims_check_end(leader->node->replica.store);
}

static void set_up(const struct simulation_config *c, const char *dir)
{
	const struct machines_config machines_config = {
		.logger = &logger,
		.flush_interval_bytes = c->flush_interval_bytes,
		.first_keeps_log = c->scenario != NULL,
		.guards_off = c->guards_off,
		.lease_hosts = c->lease_hosts,
		.crash_at_start = c->fault_max_us > 0 ? CRASH_AT_START : 0,
	};

	config = c;
	fingerprint = 0;
	logger.fd = c->verbose ? STDERR_FILENO : -1;
	logger.level = LOGGER_DEBUG;
	sim_init(c->seed, dir);
	sim.stepped_cb = stepped;
	sim.worked_cb = worked;
	core_send_cb = sent;
	invariants_init(c->seed);
	raft_checks_init();
	read_checks_init();
	core_clear_recorded();
	machines_init(&machines_config);
	absences_start();
	members_begin();
	cuts_init(c->scenario == NULL && c->script == NULL && c->seed % 2 == 1);
	lease_reads_init();
	lease_rule_off = c->lease_rule_off;
}

static void run_phases(void)
{
	const struct clients_config clients = {
		.n = config->clients,
		.think_max_us = config->think_max_us,
		.written_cb = config->duration_us > 0 ? lease_reads_follow_write
						      : NULL,
	};

	form_cluster();
	clients_init(&clients);
	memset(&replay_event, 0, sizeof(replay_event));
	sim_schedule(&replay_event, REPLAY_MAX_US, replay, NULL);
	faults_begin(config->fault_max_us, config->lease_hosts != 0);
	if (config->uneven) {
		faults_make_uneven();
	}
	if (config->membership) {
		members_start_random();
	}
	if (config->scenario != NULL) {
		scenario_run(config->scenario);
	} else if (config->script != NULL) {
		config->script();
	} else if (config->swarm) {
		transactions_start(config->think_max_us);
		cuts_start(2 * config->think_max_us);
		locks_start(config->think_max_us / 2);
		if (sim_chance(500)) {
			faults_draw_syncs();
		}
		swarm_begin(config->voters, config->duration_us);
		(void)simulation_wait(NULL, config->duration_us);
		heal_all_but_the_dead();
	} else {
		if (config->lease_hosts != 0) {
			lease_reads_start_random(config->uneven);
		}
		transactions_start(config->think_max_us);
		cuts_start(2 * config->think_max_us);
		claims_start(2 * config->think_max_us);
		(void)simulation_wait(NULL, config->duration_us);
		heal_a_quorum();
	}
	heal();
	await_stable_leader();
	compare_members();
}

static void tear_down(void)
{
	machines_fini();
	absences_stop();
	clients_fini();
	locks_fini();
	invariants_fini();
	sim_fini();
}

void simulation_run(const struct simulation_config *c,
		    struct simulation_result *out)
{
	char dir[TEMPDIR_MAX];

	tempdir_create(dir);
	set_up(c, dir);
	run_phases();
	*out = (struct simulation_result){
		.simulated_us = sim.now_us,
		.events = sim.events,
		.fingerprint = fingerprint,
		.faults = faults_count(),
		.crashes = machines_count()->crashes,
		.changes = members_changes(),
		.repairs = machines_count()->repairs,
		.joins = machines_count()->joins,
		.operations = clients_count()->done,
		.reads = clients_count()->reads,
		.lease_reads = lease_reads_count(),
		.unknown = clients_count()->unknown,
		.states = invariants_states_compared(),
		.orphan_reads = clients_count()->orphan_reads,
		.transfers = transactions_count()->transfers,
		.expired = transactions_count()->expired,
		.cuts = cuts_kept(),
		.refusals = claims_refusals(),
		.handovers = locks_handovers(),
	};
	tear_down();
	tempdir_remove(dir);
}
