/*
 * Replaces store/fsm/applier.h without a thread. Each committed entry is
 * applied in an event of its own, after a random delay.
 */
#include <stdlib.h>

#include "store/base/check.h"
#include "store/fsm/applier.h"
#include "store/state/store_i.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_apply.h"

struct queued {
	struct entry *entry;
	struct queued *next;
};

struct applier {
	struct applier_config config;
	struct sim_host *host;
	struct sim_event event;
	struct sim_event sweep;
	struct queued *first;
	struct queued **end;
	size_t bytes;
	struct command_result *results;
	bool faulted;
};

void (*sim_apply_committed_cb)(struct sim_host *host,
			       const struct entry *entry);
void (*sim_apply_applied_cb)(struct sim_host *host, struct store *store,
			     const struct entry *entry,
			     const struct command_result *results, uint32_t n);

static void schedule_sweep(struct applier *applier, uint64_t delay_us);

int applier_open(struct applier **out, const struct applier_config *config)
{
	struct applier *applier = check_calloc(1, sizeof(*applier));

	applier->config = *config;
	applier->host = sim.host;
	applier->end = &applier->first;
	applier->results =
		check_calloc(COMMAND_BATCH_MAX, sizeof(applier->results[0]));
	schedule_sweep(applier, 1);
	*out = applier;
	return 0;
}

static void sweep(struct applier *applier)
{
	const struct applier_config *config = &applier->config;
	uint64_t next_ms;
	int rv;

	if (applier->faulted) {
		return;
	}
	thread_become_apply();
	rv = store_sweep(config->store, sim_host_ms(applier->host), &next_ms);
	if (rv != 0) {
		applier->faulted = true;
		config->fault_cb(config->ctx, NULL, rv);
	} else if (next_ms != 0) {
		schedule_sweep(applier,
			       sim_until_host_ms(applier->host, next_ms));
	}
}

static void sweep_due(struct sim_event *event)
{
	struct applier *applier = CONTAINER_OF(event, struct applier, sweep);
	const struct thread_role *before = thread_role();

	/* Time stands still in a crash, so the sweep would repeat forever. */
	if (applier->host->powered_off) {
		return;
	}
	sweep(applier);
	thread_set_role(before);
}

static void schedule_sweep(struct applier *applier, uint64_t delay_us)
{
	sim_schedule_off_loop(&applier->sweep, delay_us, sweep_due,
			      applier->host);
}

static void apply(struct applier *applier, struct entry *entry)
{
	const struct applier_config *config = &applier->config;
	uint32_t n = 0;
	int rv;

	thread_become_apply();
	if (applier->faulted) {
		return;
	}
	rv = store_apply(config->store, entry, applier->results, &n);
	if (rv != 0) {
		applier->faulted = true;
		config->fault_cb(config->ctx, entry, rv);
		return;
	}
	if (sim_apply_applied_cb != NULL && !applier->host->powered_off) {
		sim_apply_applied_cb(applier->host, config->store, entry,
				     applier->results, n);
	}
	config->applied_cb(config->ctx, entry, applier->results, n);
	sweep(applier);
}

static void apply_first(struct applier *applier, bool lose)
{
	struct queued *queued = applier->first;
	const struct thread_role *before = thread_role();

	applier->first = queued->next;
	if (applier->first == NULL) {
		applier->end = &applier->first;
	}
	if (!lose) {
		apply(applier, queued->entry);
		thread_set_role(before);
	}
	applier->bytes -= queued->entry->len;
	entry_unref(queued->entry);
	free(queued);
}

static void apply_due(struct sim_event *event);

static void schedule(struct applier *applier)
{
	sim_schedule_off_loop(&applier->event,
			      1 + sim_random_below(applier->host->apply_max_us),
			      apply_due, applier->host);
}

static void apply_due(struct sim_event *event)
{
	struct applier *applier = CONTAINER_OF(event, struct applier, event);

	if (applier->host->database_hangs && !applier->host->powered_off) {
		sim_schedule_off_loop(event, SIM_HUNG_RETRY_US, apply_due,
				      applier->host);
		return;
	}
	apply_first(applier, false);
	if (applier->first != NULL) {
		schedule(applier);
	}
}

/* The simulated log writer never applies entries itself. */
bool applier_borrow(struct applier *)
{
	return false;
}

void applier_run_borrowed(struct applier *)
{
}

void applier_push(struct applier *applier, struct entry *entry)
{
	struct queued *queued = check_calloc(1, sizeof(*queued));

	if (sim_apply_committed_cb != NULL && !applier->host->powered_off) {
		sim_apply_committed_cb(applier->host, entry);
	}
	queued->entry = entry_ref(entry);
	*applier->end = queued;
	applier->end = &queued->next;
	applier->bytes += entry->len;
	if (applier->event.heap_index == 0) {
		schedule(applier);
	}
}

size_t applier_queued_bytes(const struct applier *applier)
{
	return applier->bytes;
}

void applier_close(struct applier *applier)
{
	if (applier == NULL) {
		return;
	}
	sim_cancel(&applier->event);
	while (applier->first != NULL) {
		apply_first(applier, applier->host->powered_off);
	}
	sim_cancel(&applier->sweep); /* Applying may have scheduled it. */
	free(applier->results);
	free(applier);
}

void sim_apply_feign_version(struct store *store, unsigned version)
{
	atomic_store(&store->cluster_version, version);
}
