/* Carries out the actions of actions.h. */
#include "tests/sim/actions.h"

#include <stdlib.h>

#include "store/base/check.h"
#include "tests/sim/lease_reads.h"
#include "tests/sim/members.h"

enum { ALL_HOSTS = (1U << SIM_HOSTS_MAX) - 1, MS_US = 1000 };

/* One direction of a link. */
static struct link {
	struct sim_event heal_event;
	bool *is_cut;
} links[SIM_HOSTS_MAX][SIM_HOSTS_MAX];

static unsigned usual_members;

/* ---- Requests ----------------------------------------------------------- */

static void written_cb(struct proposal *p, int, const struct command_result *)
{
	free(p);
}

static void propose(struct machine *m)
{
	struct proposal *p = check_calloc(1, sizeof(*p));
	struct sim_host *before = sim_enter(m->host);

	p->command = (struct command){.type = COMMAND_CREATE,
				      .parent = STORE_ROOT_INO,
				      .name = "key",
				      .name_len = 3,
				      .mode = 0644};
	p->cb = written_cb;
	node_propose(m->node, p);
	(void)sim_enter(before);
}

static void change_members(struct machine *m, struct machine *other)
{
	struct machine *any = &machines[sim_random_below(SIM_HOSTS_MAX)];
	struct consensus_view view;

	if (machine_view(m, &view) && view.n_members > 1 &&
	    view.n_members >= usual_members + sim_chance(300)) {
		members_overlap(m, NODE_REMOVE, sim_chance(100) ? m : other);
	} else if (machine_lists_member(m, any)) {
		members_overlap(m, NODE_PROMOTE, any);
	} else {
		members_overlap(
			m, sim_chance(400) ? NODE_ADD_LEARNER : NODE_ADD, any);
	}
}

static void restart(struct machine *m)
{
	machine_crash(m);
	machine_schedule_start(m, sim_random_scale(MS_US, 256 * MS_US));
}

static void join(void)
{
	struct machine *m = machine_pick();

	if (!m->joins && !machine_is_member(m)) {
		m->joins = true;
		m->is_learner = sim_chance(300);
		restart(m);
	}
}

/* ---- Faults ------------------------------------------------------------- */

static void heal_link(struct sim_event *event)
{
	*CONTAINER_OF(event, struct link, heal_event)->is_cut = false;
	sim_net_healed();
}

/* `senders` and `receivers` have a bit for each host. */
static void hold(unsigned senders, unsigned receivers, uint64_t us)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		for (unsigned k = 0; k < SIM_HOSTS_MAX; k++) {
			struct link *link = &links[i][k];

			if (i != k &&
			    (senders >> i & receivers >> k & 1) != 0) {
				link->is_cut = &sim_net.cut[i][k];
				*link->is_cut = true;
				sim_schedule(&link->heal_event,
					     us / 2 + sim_random_below(us),
					     heal_link, NULL);
			}
		}
	}
}

static void split(unsigned side, uint64_t us)
{
	hold(side, ~side, us);
	hold(~side, side, us);
}

static void drop(const struct machine *m, const struct machine *spared,
		 uint64_t us)
{
	hold(machine_bit(m), ~machine_bit(spared), us);
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (i != spared->host->number) {
			sim_net_break_link(m->host, &sim.hosts[i]);
		}
	}
}

static void draw_speeds(struct sim_host *host, const struct sim_host *other)
{
	host->disk_max_us = sim_random_scale(256, 128 * MS_US);
	host->apply_max_us = sim_random_scale(64, 64 * MS_US);
	sim_net.delay_max_us[host->number][other->number] =
		sim_random_scale(256, 128 * MS_US);
}

static void die(struct machine *m)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (machines[i].off) {
			return;
		}
	}
	m->off = true;
	machine_crash(m);
}

void action_run(enum action action, struct machine *m, struct machine *other,
		uint64_t duration_us)
{
	if (sim.nested > 0 || !machine_is_up(m)) {
		return;
	}
	switch (action) {
	case ACTION_WRITE:
		propose(m);
		break;
	case ACTION_READ:
		(void)lease_reads_begin(m, false);
		break;
	case ACTION_CHANGE:
		change_members(m, other);
		break;
	case ACTION_TRANSFER:
		members_overlap(m, NODE_TRANSFER, other);
		break;
	case ACTION_JOIN:
		join();
		break;
	case ACTION_GUARDED:
		members_try_guarded_change(m, other);
		break;
	case ACTION_HOLD:
		hold(machine_bit(m), machine_bit(other), duration_us);
		break;
	case ACTION_HOLD_OUT:
		hold(machine_bit(m), ALL_HOSTS, duration_us);
		break;
	case ACTION_HOLD_IN:
		hold(ALL_HOSTS, machine_bit(m), duration_us);
		break;
	case ACTION_ISOLATE:
		split(machine_bit(m), duration_us);
		break;
	case ACTION_SPLIT:
		split(machine_bit(m) | machine_bit(other), duration_us);
		break;
	case ACTION_DELIVER: /* A new hold replaces the old one. */
		hold(ALL_HOSTS, machine_bit(m), 1);
		break;
	case ACTION_RESET:
		sim_net_break_link(m->host, other->host);
		break;
	case ACTION_DROP:
		drop(m, other, duration_us);
		break;
	case ACTION_HANG_LOG:
		m->host->hung_until_us = sim.now_us + duration_us;
		break;
	case ACTION_SLOW:
		draw_speeds(m->host, other->host);
		break;
	case ACTION_PAUSE:
		sim_pause(m->host, sim.now_us + duration_us);
		break;
	case ACTION_DIE:
		die(m);
		break;
	case ACTION_CORRUPT:
		machine_corrupt(m);
		break;
	case ACTION_CRASH:
		restart(m);
		break;
	}
}

void actions_begin(unsigned members)
{
	usual_members = members;
}

void actions_end(void)
{
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		for (unsigned k = 0; k < SIM_HOSTS_MAX; k++) {
			sim_cancel(&links[i][k].heal_event);
		}
	}
}
