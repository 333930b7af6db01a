/* Samples how long the node of each session is absent; see absences.h. */
#include "tests/sim/absences.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/check.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"

enum {
	SAMPLE_MS = 100,
	/* At most this much of a cut counts as service; see service_time.h. */
	COUNTED_CUT_MS = 500,
	/* The leader may miss a connection that is shorter than this. */
	RETURN_MS = 2 * SESSION_EXPIRY_TICK_MS,
	/* Sampling and short gaps in the service cause some error. */
	ABSENCE_MIN_MS = MACHINE_SESSION_TIMEOUT_MS * 2 / 3,
};

/* The times are on the leaders' clocks. */
struct absence {
	uint64_t session;
	uint64_t present_ms;
	uint64_t absent_ms;
	uint64_t longest_ms; /* An expiry may commit after the node's return. */
};

static struct absence *absences;
static size_t absences_n;
static size_t absences_size;
static struct sim_event sample_event;
static uint64_t cut_ms[SIM_HOSTS_MAX][SIM_HOSTS_MAX]; /* [from][to] */

static struct absence *absence_of(uint64_t session)
{
	for (size_t i = absences_n; i > 0; i--) {
		if (absences[i - 1].session == session) {
			return &absences[i - 1];
		}
	}
	check_grow((void **)&absences, absences_n, &absences_size,
		   sizeof(*absences));
	absences[absences_n] = (struct absence){.session = session};
	return &absences[absences_n++];
}

static bool is_running(const struct sim_host *host)
{
	return host->loop != NULL && !host->powered_off &&
	       (!host->paused || sim.now_us >= host->resume_us);
}

static bool serves(const struct machine *leader)
{
	struct consensus_view view;
	unsigned voters = 0;
	unsigned heard = 0;

	if (!machine_leads(leader) || !is_running(leader->host)) {
		return false;
	}
	(void)machine_view(leader, &view);
	for (unsigned i = 0; i < view.n_members; i++) {
		voters += view.members[i].voter;
		for (unsigned k = 0; k < SIM_HOSTS_MAX; k++) {
			heard += view.members[i].voter &&
				 strcmp(view.members[i].address,
					sim.hosts[k].address) == 0 &&
				 is_running(&sim.hosts[k]) &&
				 cut_ms[k][leader->host->number] <=
					 COUNTED_CUT_MS;
		}
	}
	return heard > voters / 2;
}

static bool is_connected(struct node *node, uint64_t id)
{
	for (unsigned i = 0; i < PEERS_MAX; i++) {
		if (node->peers.slots[i].id == id) {
			return node->peers.slots[i].is_member &&
			       node->peers.slots[i].connection != NULL;
		}
	}
	return id == node->datadir.node_id;
}

static void sample_at(const struct machine *leader)
{
	const uint64_t ms = SAMPLE_MS * leader->host->clock_rate / 1000;
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	struct node *node = leader->node;
	size_t n;

	CHECK(store_sessions(node->replica.store, sessions, &n) == 0);
	for (size_t i = 0; i < n; i++) {
		struct absence *a = absence_of(sessions[i].session);

		if (is_connected(node, sessions[i].node_id)) {
			a->present_ms += ms;
		} else {
			a->present_ms = 0;
			a->absent_ms += ms;
		}
		a->longest_ms = MAX(a->longest_ms, a->absent_ms);
		a->absent_ms = a->present_ms > RETURN_MS ? 0 : a->absent_ms;
	}
}

static void sample(struct sim_event *event)
{
	sim_schedule(event, SAMPLE_MS * UINT64_C(1000), sample, NULL);
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		for (unsigned k = 0; k < SIM_HOSTS_MAX; k++) {
			cut_ms[k][i] = sim_net.cut[k][i]
					       ? cut_ms[k][i] + SAMPLE_MS
					       : 0;
		}
		if (serves(&machines[i])) {
			sample_at(&machines[i]);
		}
	}
}

void absences_start(void)
{
	sim_schedule(&sample_event, 0, sample, NULL);
}

void absences_stop(void)
{
	sim_cancel(&sample_event);
	free(absences);
	absences = NULL;
	absences_n = 0;
	absences_size = 0;
}

void absences_check_expiry(uint64_t session)
{
	const uint64_t ms = absence_of(session)->longest_ms;

	if (ms < ABSENCE_MIN_MS) {
		invariant_violated("session %016" PRIx64 " expires after an "
				   "absence of %" PRIu64 " ms",
				   session, ms);
	}
}
