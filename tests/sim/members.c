/*
 * Requests membership changes and leadership transfers in a simulation. A
 * running member whose removal is confirmed is wiped before it restarts, as the
 * manual requires. A member that was down at the time restarts with its data,
 * and is wiped once it learns of the removal.
 */
#include <string.h>

#include "store/base/check.h"
#include "tests/sim/invariants.h"
#include "tests/sim/members.h"

enum { CHANGE_MAX_US = 20 * 1000 * 1000, BUSY_RETRY_US = 1000 };

/* The current or last membership request. */
struct member_request {
	struct sim_event event;
	bool busy;
	enum node_change_op op;
	unsigned target;
	int status;
	uint64_t done; /* The number of successful requests. */
};

static struct member_request request;
static unsigned overlapping; /* Requests of members_overlap() in flight. */

static void change_done(void *, int status)
{
	request.busy = false;
	request.status = status;
	if (status == 0) {
		request.done++;
		machines[request.target].wipe |=
			request.op == NODE_REMOVE &&
			machine_is_up(&machines[request.target]);
	}
}

void members_request(struct machine *m, enum node_change_op op,
		     const struct machine *target)
{
	request.busy = true;
	request.op = op;
	request.target = target->host->number;
	machine_change(m, op, target, change_done, NULL);
}

static void overlap_done(void *, int status)
{
	overlapping--;
	request.done += status == 0;
}

void members_overlap(struct machine *m, enum node_change_op op,
		     const struct machine *target)
{
	overlapping++;
	machine_change(m, op, target, overlap_done, NULL);
}

bool members_idle(void)
{
	return !request.busy && overlapping == 0;
}

int members_status(void)
{
	return request.status;
}

uint64_t members_changes(void)
{
	return request.done;
}

void members_try_guarded_change(struct machine *m, const struct machine *other)
{
	static const core_fn calls[] = {
		core_swap_first,
		core_submit_mixed_batch,
		core_make_spare,
		core_remove,
	};
	const core_fn call = calls[sim_random_below(ARRAY_SIZE(calls))];

	if (!machine_is_member(m) || m->host->paused) {
		return;
	}
	if (call == core_remove && machine_leads(m)) {
		other = m; /* It may remove others once it has committed. */
	}
	if (machine_call(m, call, other) == 0 &&
	    m->node->config.guards_off == 0) {
		invariant_violated(
			"host %u accepted a change that its guards must reject",
			m->host->number);
	}
}

/* ---- Random changes ----------------------------------------------------- */

/* A member that is down can still be removed. */
static void maybe_remove_stopped(struct machine *m,
				 const struct machine *target)
{
	if (!request.busy && machine_lists_member(m, target) &&
	    sim_chance(500)) {
		members_request(m, NODE_REMOVE, target);
	}
}

static enum node_change_op random_op(const struct machine *m,
				     const struct machine *target)
{
	if (!machine_lists_member(m, target)) {
		return sim_chance(250) ? NODE_ADD_LEARNER : NODE_ADD;
	}
	if (sim_chance(200)) {
		return NODE_PROMOTE;
	}
	return sim_chance(500) ? NODE_REMOVE : NODE_TRANSFER;
}

static void random_change(struct sim_event *event)
{
	struct machine *target = &machines[sim_random_below(SIM_HOSTS_MAX)];
	struct machine *m = machine_pick();

	if (sim.nested > 0) {
		sim_schedule(event, BUSY_RETRY_US, random_change, NULL);
		return;
	}
	sim_schedule(event, 1 + sim_random_below(CHANGE_MAX_US), random_change,
		     NULL);
	if (m == NULL) {
		return;
	}
	if (!machine_is_up(target)) {
		maybe_remove_stopped(m, target);
	} else if (machine_leads(target) && sim_chance(300)) {
		members_try_guarded_change(target, target);
	} else if (target->wipe) {
		machine_stop(target);
	} else if (!request.busy) {
		members_request(m, random_op(m, target), target);
	}
}

void members_begin(void)
{
	memset(&request, 0, sizeof(request));
}

void members_start_random(void)
{
	sim_schedule(&request.event, 1, random_change, NULL);
}

void members_end(void)
{
	sim_cancel(&request.event);
}
