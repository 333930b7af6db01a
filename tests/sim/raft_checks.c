/* The checks of raft_checks.h. They draw no random numbers. */
#include "tests/sim/raft_checks.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/raft/consensus_i.h"
#include "tests/sim/sim_disk.h"

static struct {
	uint64_t commit;                 /* The highest at any node. */
	uint64_t term;                   /* The highest at any node. */
	uint64_t pending[SIM_HOSTS_MAX]; /* The CHANGE at its last step. */
} seen;

static bool has_newer_log(const struct consensus_view *x,
			  const struct consensus_view *y)
{
	return x->last_term != y->last_term ? x->last_term > y->last_term
					    : x->last > y->last;
}

/* Whether the running voters would elect the machine in some later term. */
static bool is_electable(const struct machine *m)
{
	struct consensus_view own;
	struct consensus_view other;
	unsigned votes = 0;

	if (machine_replica(m) == NULL || !machine_view(m, &own)) {
		return false;
	}
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_view(&machines[i], &other) &&
		    !has_newer_log(&other, &own)) {
			votes |= 1U << i;
		}
	}
	return machines_are_majority(
		votes, &machine_replica(m)->consensus->raft.configuration);
}

/* Checks 1 and 2. libraft commits entry 1 without an election. */
static void check_commit(const struct machine *m, const struct raft *raft)
{
	const struct entry *entry = sim_disk_entry(m->host, raft->commit_index);
	unsigned disks = 0;

	if (entry == NULL || entry->index <= seen.commit) {
		return;
	}
	seen.commit = entry->index;
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		disks |= (unsigned)sim_disk_is_durable(&sim.hosts[i], entry)
			 << i;
	}
	machine_require(m, machine_has_quorum(m, disks),
			"commits without a quorum of disks");
	if (raft->state == RAFT_LEADER &&
	    raft->configuration_uncommitted_index ==
		    seen.pending[m->host->number]) {
		machine_require(
			m, machines_are_majority(disks, &raft->configuration),
			"commits with the quorum of its old members");
	}
	machine_require(m,
			entry->term == raft->current_term ||
				machine_has_quorum(m, machine_bit(m)),
			"is the first to commit an entry of an earlier term");
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		const struct entry *own =
			sim_disk_entry(&sim.hosts[i], entry->index);

		machine_require(&machines[i],
				(own != NULL && own->term == entry->term) ||
					!is_electable(&machines[i]),
				"could be elected without a committed entry");
	}
}

static bool encodes(const struct entry *entry,
		    const struct raft_configuration *members)
{
	struct entry *encoded = configuration_entry(members);
	const bool is_equal =
		encoded->len == entry->len &&
		memcmp(encoded->data, entry->data, entry->len) == 0;

	entry_unref(encoded);
	return is_equal;
}

/* Check 3. */
static void check_members(const struct machine *m, const struct raft *raft)
{
	const uint64_t committed = raft->configuration_committed_index;
	const uint64_t used =
		MAX(committed, raft->configuration_uncommitted_index);
	const struct entry *last = sim_disk_last_change(m->host, UINT64_MAX);
	const uint64_t first = log_first(machine_replica(m)->log);

	machine_require(m,
			last == NULL
				? used < first
				: last->index == used &&
					  encodes(last, &raft->configuration),
			"does not use the last CHANGE in its log");
	if (used != committed) {
		const struct entry *previous =
			sim_disk_last_change(m->host, used - 1);

		machine_require(
			m, previous == NULL || previous->index == committed,
			"would fall back to the wrong members");
	}
	machine_require(m, committed <= seen.commit,
			"takes a pending CHANGE for committed");
}

/* Check 5. A crash may have kept another machine's vote from being seen. */
static void check_term(const struct machine *m, const struct raft *raft)
{
	bool has_candidate = raft->current_term <= seen.term;

	for (unsigned i = 0; !has_candidate && i < SIM_HOSTS_MAX; i++) {
		has_candidate = sim.hosts[i].vote_term >= raft->current_term &&
				sim.hosts[i].voted_for != 0;
	}
	machine_require(m, has_candidate, "enters a term without a candidate");
	seen.term = MAX(seen.term, raft->current_term);
	machine_require(m,
			raft->state != RAFT_LEADER || raft->current_term == 1 ||
				(m->host->vote_term == raft->current_term &&
				 m->host->voted_for == raft->id),
			"leads a term in which it has not voted for itself");
}

/* Check 7. */
static void check_vote(const struct machine *m, const struct raft *raft)
{
	machine_require(m,
			machine_replica(m)->saving_vote ||
				(m->host->vote_term == raft->current_term &&
				 m->host->voted_for == raft->voted_for),
			"has a term or a vote that is not on its disk");
}

void raft_checks_step(const struct machine *m)
{
	const struct consensus *c = machine_replica(m)->consensus;

	check_commit(m, &c->raft);
	seen.pending[m->host->number] = c->raft.configuration_uncommitted_index;
	check_members(m, &c->raft);
	check_vote(m, &c->raft);
	/* Check 4: `configured` follows the commit index, but only upwards. */
	machine_require(m, c->raft.commit_index >= c->configured,
			"lowers its commit index");
	check_term(m, &c->raft);
}

/* Whether the disk of `m` has the entry that `leader` has at `index`. */
static bool has_stored(const struct machine *m, const struct machine *leader,
		       uint64_t index)
{
	const struct entry *entry = sim_disk_entry(leader->host, index);

	if (index <= machine_replica(m)->datadir->base_index) {
		return true; /* In a snapshot that it has installed. */
	}
	return entry == NULL ? index < log_first(machine_replica(leader)->log)
			     : sim_disk_is_durable(m->host, entry);
}

static bool leads_term(const struct machine *m, uint64_t term)
{
	const struct replica *r = machine_replica(m);

	return r != NULL && r->consensus->raft.state == RAFT_LEADER &&
	       consensus_term(r->consensus) == term;
}

/* Check 6. A queued reply of an earlier term may concern replaced entries. */
void raft_checks_message(const struct machine *from, const struct machine *to,
			 const struct wire_message *message)
{
	const struct raft *raft = &machine_replica(from)->consensus->raft;
	const struct wire_append_result *result = &message->append_result;
	const unsigned pair = machine_bit(from) | machine_bit(to);

	if (message->type == WIRE_PAIR_ANNOUNCE) {
		machine_require(from,
				has_stored(from, from, message->pair.index),
				"announces what is not on its disk");
		/* A pending CHANGE may be committed or lost. */
		machine_require(
			from,
			machines_are_majority(pair, &raft->configuration) &&
				machines_are_majority(
					pair, &raft->configuration_committed),
			"announces to a node that makes no quorum");
	} else if (message->type == WIRE_APPEND_RESULT &&
		   result->rejected == 0 &&
		   result->term == raft->current_term &&
		   leads_term(to, result->term)) {
		machine_require(from, has_stored(from, to, result->last_index),
				"acknowledges what is not on its disk");
	}
}

void raft_checks_init(void)
{
	memset(&seen, 0, sizeof(seen));
	seen.commit = 1;
	seen.term = 1;
}
