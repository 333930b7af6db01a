/* The readers and the check of lease_reads.h. */
#include "tests/sim/lease_reads.h"

#include <inttypes.h>
#include <string.h>

#include "tests/sim/invariants.h"
#include "tests/sim/read_checks.h"

enum {
	THINK_MAX_US = 100 * 1000,
	IDLE_MAX_US = 2 * 1000 * 1000,
	IDLE_IN_1000 = 50, /* A burst ends, and the lease may expire. */
	SPARSE_IDLE_IN_1000 = 500,
};

struct reader {
	struct sim_event event;
	struct read_barrier barrier;
	bool is_waiting;
	uint64_t due; /* The index that the waiting read must see. */
};

static struct reader readers[SIM_HOSTS_MAX];
static struct sim_event follow_event;
static unsigned idle_in_1000;
static uint64_t count;

static void complete(const struct machine *m, uint64_t due, const char *how)
{
	const uint64_t index = store_applied_index(node_store(m->node));

	if (index < due) {
		invariant_violated("stale read %s: host %u saw index %" PRIu64
				   " after %" PRIu64 " was applied",
				   how, m->host->number, index, due);
	}
}

static void barrier_cb(struct read_barrier *barrier, int status)
{
	struct reader *reader = CONTAINER_OF(barrier, struct reader, barrier);
	const struct machine *m = &machines[reader - readers];

	reader->is_waiting = false;
	if (status == 0 && machine_is_up(m)) {
		read_checks_barrier(m, barrier);
		complete(m, reader->due, "after ReadIndex");
	}
}

bool lease_reads_begin(struct machine *m, bool needs_quorum)
{
	struct reader *reader = &readers[m->host->number];
	struct sim_host *before;
	bool is_local;

	if (reader->is_waiting || !machine_is_up(m)) {
		return false;
	}
	reader->barrier = (struct read_barrier){.cb = barrier_cb,
						.needs_quorum = needs_quorum};
	reader->due = invariants_applied_index();
	before = sim_enter(m->host);
	is_local = node_read_barrier(m->node, &reader->barrier);
	if (is_local) {
		count += lease_is_held(&m->node->replica);
		complete(m, reader->due, "without ReadIndex");
	}
	(void)sim_enter(before);
	reader->is_waiting = !is_local;
	return is_local;
}

bool lease_reads_is_waiting(const struct machine *m)
{
	return readers[m->host->number].is_waiting;
}

static void read_at_some(struct sim_event *)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (sim_chance(300)) {
			(void)lease_reads_begin(&machines[i], false);
		}
	}
}

void lease_reads_follow_write(void)
{
	sim_schedule(&follow_event, 0, read_at_some, NULL);
}

void lease_reads_check(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		const struct machine *m = &machines[i];

		if (machine_is_up(m) && !m->host->paused &&
		    lease_holder_covers(
			    &m->node->replica.lease.holder,
			    store_applied_index(node_store(m->node)),
			    sim_host_ms(m->host))) {
			complete(m, invariants_applied_index(),
				 "without ReadIndex");
		}
	}
}

static void read_randomly(struct sim_event *event)
{
	struct reader *reader = CONTAINER_OF(event, struct reader, event);
	const uint64_t max_us =
		sim_chance(idle_in_1000) ? IDLE_MAX_US : THINK_MAX_US;

	(void)lease_reads_begin(&machines[reader - readers], false);
	sim_schedule(event, 1 + sim_random_below(max_us), read_randomly, NULL);
}

void lease_reads_init(void)
{
	memset(readers, 0, sizeof(readers));
	memset(&follow_event, 0, sizeof(follow_event));
	count = 0;
}

void lease_reads_start_random(bool sparse)
{
	idle_in_1000 = sparse ? SPARSE_IDLE_IN_1000 : IDLE_IN_1000;
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		sim_schedule(&readers[i].event, 1, read_randomly, NULL);
	}
}

void lease_reads_stop(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		sim_cancel(&readers[i].event);
	}
}

uint64_t lease_reads_count(void)
{
	return count;
}
