/* The steps of scripted scenarios; see steps.h. */
#include "tests/sim/steps.h"

#include "tests/sim/faults.h"
#include "tests/sim/invariants.h"
#include "tests/sim/lease_reads.h"
#include "tests/sim/simulation.h"

void expect(bool holds, const char *what)
{
	if (!holds) {
		invariant_violated("expected that %s", what);
	}
}

void run_for(uint64_t us)
{
	(void)simulation_wait(NULL, us);
}

static struct machine *reading;

static bool read_is_done(void)
{
	return !lease_reads_is_waiting(reading);
}

bool read_at(struct machine *m)
{
	const bool is_local = lease_reads_begin(m, false);

	reading = m;
	expect(simulation_wait(read_is_done, LIMIT_US), "a read ends");
	return is_local;
}

void obtain_lease(struct machine *m)
{
	for (unsigned i = 0; !read_at(m); i++) {
		expect(i < 100, "a lease is granted");
		run_for(PROMPT_US / 2);
	}
}

static struct proposal proposal;
static bool is_written;

static void written_cb(struct proposal *, int status,
		       const struct command_result *result)
{
	expect(status == 0 && result->code == 0, "a write succeeds");
	is_written = true;
}

bool write_is_done(void)
{
	return is_written;
}

void begin_write(struct machine *m)
{
	struct sim_host *before = sim_enter(m->host);

	proposal = (struct proposal){
		.command = {.type = COMMAND_CREATE,
			    .parent = STORE_ROOT_INO,
			    .name = "key",
			    .name_len = 3,
			    .mode = 0644,
			    .data = (const uint8_t *)"value",
			    .data_len = 5},
		.cb = written_cb,
	};
	is_written = false;
	node_propose(m->node, &proposal);
	(void)sim_enter(before);
}

uint64_t write_at(struct machine *m)
{
	const uint64_t began_us = sim.now_us;

	begin_write(m);
	expect(simulation_wait(write_is_done, LIMIT_US), "a write ends");
	lease_reads_check();
	return sim.now_us - began_us;
}

void isolate(const struct machine *m)
{
	unsigned side_of[SIM_HOSTS_MAX] = {0};

	side_of[m->host->number] = 1;
	faults_partition(side_of);
}
