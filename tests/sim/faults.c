/*
 * Injects random faults into a simulated cluster. Each fault hits a random
 * machine that is up, or the network.
 */
#include <string.h>

#include "tests/sim/faults.h"
#include "tests/sim/machine.h"
#include "tests/sim/sim_files.h"

enum {
	SECOND_US = 1000 * 1000,
	DURATION_MAX_US = 15 * SECOND_US,
	PAUSE_MAX_US = 30 * SECOND_US, /* Longer than the session timeout. */
	BUSY_RETRY_US = 1000,
	SLOW_DISK_US = SECOND_US / 2,
	SLOW_SYNC_US = SECOND_US,
	SLOW_APPLY_US = SECOND_US / 10,
	SLOW_NETWORK_US = 300 * 1000,
	SLOW_RATE = 2000,          /* Bytes per second, at least. */
	UNEVEN_MAX_US = 80 * 1000, /* Too short to cause an election. */
	CHANGES_MAX = 60,          /* File operations before a power cut. */
	/* Clock rates; see sim_host.clock_rate. */
	CLOCK_SLOW = 333,
	CLOCK_FAST = 3000,
	/* Their ratio is just below that of LEASE_WAIT_MS to LEASE_HOLD_MS. */
	CLOCK_LEASE_SLOW = 850,
	CLOCK_LEASE_FAST = 1175,
	CLOCK_USUAL = 900,
	CLOCK_USUAL_SPREAD = 201,
};

#define HOUR_NS INT64_C(3600000000000)

static uint64_t every_max_us;
static uint64_t slow_rate;
static uint64_t fast_rate;
static uint64_t count;
static bool is_uneven;
static struct sim_event fault_event;
static struct sim_event heal_event;

/* ---- Healing ------------------------------------------------------------ */

/* Slows down about half of the disks, and of the links in each direction. */
static void draw_speeds(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (sim_chance(500)) {
			sim.hosts[i].disk_max_us +=
				sim_random_below(UNEVEN_MAX_US);
		}
		for (unsigned j = 0; j < SIM_HOSTS_MAX; j++) {
			if (sim_chance(500)) {
				sim_net.delay_max_us[i][j] +=
					sim_random_below(UNEVEN_MAX_US);
			}
		}
	}
}

void faults_heal(void)
{
	unsigned i;
	unsigned j;

	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		struct sim_host *host = &sim.hosts[i];

		for (j = 0; j < SIM_HOSTS_MAX; j++) {
			sim_net.cut[i][j] = false;
			sim_net.rejects[i][j] = false;
			sim_net.delay_max_us[i][j] = 200;
			sim_net.rate[i][j] = 0;
		}
		host->disk_max_us = 400;
		host->apply_max_us = 100;
		host->hung_until_us = 0;
		host->database_hangs = false;
		host->disk_full = false;
		if (host->clock_rate < CLOCK_USUAL ||
		    host->clock_rate >= CLOCK_USUAL + CLOCK_USUAL_SPREAD) {
			sim_set_clock_rate(
				host,
				CLOCK_USUAL +
					sim_random_below(CLOCK_USUAL_SPREAD));
		}
	}
	if (is_uneven) {
		draw_speeds();
	}
	sim_net_healed();
}

void faults_make_uneven(void)
{
	is_uneven = true;
	draw_speeds();
}

static void healed(struct sim_event *)
{
	faults_heal();
}

static void heal_later(void)
{
	if (heal_event.heap_index == 0) {
		sim_schedule(&heal_event, sim_random_below(DURATION_MAX_US),
			     healed, NULL);
	}
}

/* ---- Network ------------------------------------------------------------ */

void faults_partition(const unsigned side_of[])
{
	unsigned i;
	unsigned j;

	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		for (j = 0; j < SIM_HOSTS_MAX; j++) {
			sim_net.cut[i][j] = side_of[i] != side_of[j];
		}
	}
	sim_net_healed();
}

/*
 * Partitions the hosts into two random sides, sometimes in one direction only.
 */
static void partition_randomly(void)
{
	bool one_way = sim_chance(300);
	unsigned side = (unsigned)sim_random_below(1U << SIM_HOSTS_MAX);
	unsigned i;
	unsigned j;

	if (sim_chance(500)) {
		side = 1U << sim_random_below(SIM_HOSTS_MAX);
	}
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		for (j = 0; j < SIM_HOSTS_MAX; j++) {
			bool from = (side >> i & 1) != 0;
			bool to = (side >> j & 1) != 0;

			sim_net.cut[i][j] = from != to && (!one_way || from);
		}
	}
	heal_later();
}

/* Resets a connection, or makes a running node look dead to some others. */
static void reset_randomly(const struct machine *m)
{
	if (sim_chance(500)) {
		sim_net_break_one();
		return;
	}
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (sim_chance(500)) {
			sim_net_reject(m->host, &sim.hosts[i]);
		}
	}
	heal_later();
}

/* ---- Machines ----------------------------------------------------------- */

static void slow_down(struct machine *m)
{
	unsigned j;

	m->host->disk_max_us = 1 + sim_random_below(SLOW_DISK_US);
	m->host->apply_max_us = 1 + sim_random_below(SLOW_APPLY_US);
	for (j = 0; j < SIM_HOSTS_MAX; j++) {
		sim_net.delay_max_us[m->host->number][j] =
			1 + sim_random_below(SLOW_NETWORK_US);
		sim_net.rate[m->host->number][j] = (uint64_t)SLOW_RATE
						   << sim_random_below(8);
	}
	heal_later();
}

void faults_draw_syncs(void)
{
	const unsigned slow_in_1000 =
		sim_chance(600) ? 0 : 500U << sim_random_below(2);
	const uint64_t half_us = 1 + sim_random_below(SLOW_SYNC_US / 2);

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		sim.hosts[i].sync_us =
			sim_chance(slow_in_1000)
				? half_us + sim_random_below(half_us)
				: 0;
	}
}

void faults_heal_syncs(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		sim.hosts[i].sync_us = 0;
	}
}

static void crash_some(void)
{
	bool everyone = sim_chance(300);
	unsigned i;

	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_is_up(&machines[i]) &&
		    (everyone || sim_chance(500))) {
			machine_crash(&machines[i]);
		}
	}
}

/* Pauses one machine, or several together as when their VM host stalls. */
static void pause_some(const struct machine *m)
{
	const uint64_t resume_us =
		sim.now_us + 1 + sim_random_below(PAUSE_MAX_US);
	const unsigned others_in_1000 = 500 * (unsigned)sim_random_below(3);

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machine_is_up(&machines[i]) &&
		    (&machines[i] == m || sim_chance(others_in_1000))) {
			sim_pause(&sim.hosts[i],
				  resume_us + sim_random_below(SECOND_US));
		}
	}
}

/* Makes the wall clock jump, or changes the rate of all clocks of the host. */
static void disturb_clock(struct machine *m)
{
	if (sim_chance(500)) {
		m->host->realtime_offset_ns +=
			(int64_t)sim_random_below(2 * (uint64_t)HOUR_NS) -
			HOUR_NS;
	} else {
		sim_set_clock_rate(m->host,
				   sim_chance(500) ? slow_rate : fast_rate);
		heal_later();
	}
}

static void disturb_disk(struct machine *m)
{
	switch (sim_random_below(4)) {
	case 0:
		m->host->disk_full = true;
		break;
	case 1:
		m->host->disk_broken = true; /* Until the node restarts. */
		return;
	case 2:
		m->host->database_hangs = true;
		break;
	default:
		m->host->hung_until_us =
			sim.now_us + 1 + sim_random_below(DURATION_MAX_US);
		break;
	}
	heal_later();
}

/* ---- Random faults ------------------------------------------------------ */

static void inject(struct machine *m)
{
	switch (sim_random_below(14)) {
	case 0:
	case 1:
		machine_crash(m);
		break;
	case 2:
		sim_files_arm(m->host,
			      1 + (unsigned)sim_random_below(CHANGES_MAX));
		break;
	case 3:
		crash_some();
		break;
	case 4:
		pause_some(m);
		break;
	case 5:
		reset_randomly(m);
		break;
	case 6:
		slow_down(m);
		break;
	case 7:
		machine_stop(m);
		break;
	case 8:
		disturb_clock(m);
		break;
	case 9:
		disturb_disk(m);
		break;
	case 10:
		faults_draw_syncs();
		break;
	default:
		partition_randomly();
		break;
	}
}

static void fault(struct sim_event *event)
{
	struct machine *m = machine_pick();

	if (sim.nested > 0 || m == NULL) {
		sim_schedule(event, BUSY_RETRY_US, fault, NULL);
		return;
	}
	count++;
	/* Schedule the next fault first: stopping a node runs other events. */
	sim_schedule(event, 1 + sim_random_below(every_max_us), fault, NULL);
	inject(m);
}

void faults_begin(uint64_t max_us, bool limits_drift)
{
	slow_rate = limits_drift ? CLOCK_LEASE_SLOW : CLOCK_SLOW;
	fast_rate = limits_drift ? CLOCK_LEASE_FAST : CLOCK_FAST;
	every_max_us = max_us;
	count = 0;
	memset(&fault_event, 0, sizeof(fault_event));
	memset(&heal_event, 0, sizeof(heal_event));
	if (max_us > 0) {
		sim_schedule(&fault_event, 1 + sim_random_below(max_us), fault,
			     NULL);
	}
}

void faults_end(void)
{
	sim_cancel(&fault_event);
	sim_cancel(&heal_event);
	is_uneven = false;
	faults_heal();
	machines_end_power_cuts();
}

uint64_t faults_count(void)
{
	return count;
}
