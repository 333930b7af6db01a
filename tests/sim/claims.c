/* The clients of claims.h. Each has at most one proposal in flight. */
#include "tests/sim/claims.h"

#include <errno.h>
#include <inttypes.h>

#include "store/base/check.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"

enum {
	MAPPERS = 3,
	CLAIM_IN_1000 = 500,
	RELEASE_IN_1000 = 300, /* After each write under a claim. */
	OWNERS_MAX = 1 << 16,
};

struct mark {
	uint64_t host;
	uint64_t owner; /* 0 without a claim. */
};

struct mapper {
	struct sim_event event;
	struct proposal proposal;
	struct machine *machine;
	uint64_t session; /* That of its claim, or 0 if it has none. */
	bool releases;
	bool is_busy; /* Its event or its proposal is pending. */
	struct mark mark;
};

static const char name[] = "mapped";
static struct mapper mappers[MAPPERS];
static uint64_t think_max_us;
static uint64_t ino; /* 0 until the file exists. */
static uint64_t owners;
static uint64_t refusals;
static bool is_running;

static void step(struct sim_event *event);

static void think(struct mapper *m)
{
	m->is_busy = true;
	sim_schedule(&m->event, 1 + sim_random_below(think_max_us), step, NULL);
}

static void proposed_cb(struct proposal *p, int status,
			const struct command_result *result)
{
	struct mapper *m = CONTAINER_OF(p, struct mapper, proposal);
	const struct command *c = &p->command;
	const int code = status != 0 ? status : result->code;

	if (c->lock.type == LOCK_TYPE_EXCLUSIVE) {
		/* A submitted request may still be granted. */
		m->session = p->submitted && code != -ETXTBSY ? c->session : 0;
		m->releases = code != 0;
	} else if (code == -ESTALE ||
		   (code == 0 && c->lock.type == LOCK_TYPE_UNLOCK)) {
		m->session = 0;
	} else if (c->type == COMMAND_WRITE) {
		machine_require(m->machine, code != -ETXTBSY || m->session == 0,
				"refuses a write of the claim's holder");
		refusals += code == -ETXTBSY;
		m->releases = sim_chance(RELEASE_IN_1000);
	}
	think(m);
}

static struct command lock(const struct mapper *m, uint8_t type)
{
	return (struct command){.type = COMMAND_LOCK,
				.ino = ino,
				.lock = {.owner = m->mark.owner,
					 .end = LOCK_END_MAX,
					 .kind = LOCK_KIND_CLAIM,
					 .type = type}};
}

static struct command choose(struct mapper *m)
{
	struct store *store = node_store(m->machine->node);
	struct inode inode;

	if (m->session != 0 && m->releases) {
		return lock(m, LOCK_TYPE_UNLOCK);
	}
	if (m->session == 0) {
		if (store_lookup(store, NULL, STORE_ROOT_INO, name,
				 sizeof(name) - 1, &inode) != 0) {
			return (struct command){.type = COMMAND_CREATE,
						.flags = COMMAND_EXCLUSIVE,
						.parent = STORE_ROOT_INO,
						.name = name,
						.name_len = sizeof(name) - 1};
		}
		ino = inode.ino;
		m->mark = (struct mark){.host = m->machine->host->number};
		if (owners + 1 < OWNERS_MAX && sim_chance(CLAIM_IN_1000)) {
			m->mark.owner = ++owners;
			return lock(m, LOCK_TYPE_EXCLUSIVE);
		}
	}
	return (struct command){.type = COMMAND_WRITE,
				.flags = COMMAND_APPEND,
				.ino = ino,
				.data = (const uint8_t *)&m->mark,
				.data_len = sizeof(m->mark)};
}

static void step(struct sim_event *event)
{
	struct mapper *m = CONTAINER_OF(event, struct mapper, event);
	struct sim_host *before;

	m->is_busy = is_running;
	if (!is_running) {
		return;
	}
	if (m->session == 0 || !machine_is_up(m->machine)) {
		m->session = 0;
		m->machine = machine_pick();
	}
	if (m->machine == NULL) {
		think(m);
		return;
	}
	before = sim_enter(m->machine->host);
	m->proposal = (struct proposal){
		.command = choose(m), .cb = proposed_cb, .fence = m->session};
	node_propose(m->machine->node, &m->proposal);
	(void)sim_enter(before);
}

void claims_start(uint64_t think_us)
{
	think_max_us = think_us;
	is_running = true;
	for (struct mapper *m = mappers; m < mappers + MAPPERS; m++) {
		think(m);
	}
}

void claims_stop(void)
{
	is_running = false;
}

bool claims_idle(void)
{
	for (const struct mapper *m = mappers; m < mappers + MAPPERS; m++) {
		if (m->is_busy) {
			return false;
		}
	}
	return true;
}

void claims_check_end(struct store *store)
{
	static uint64_t turn_of[OWNERS_MAX];
	uint64_t host = UINT64_MAX;
	uint64_t turn = 0; /* Counts the changes of `host`. */
	struct mark mark;

	for (uint64_t at = 0;
	     ino != 0 && store_read(store, NULL, ino, at, &mark, sizeof(mark),
				    NULL) == sizeof(mark);
	     at += sizeof(mark)) {
		CHECK(mark.owner <= owners);
		turn += mark.host != host;
		host = mark.host;
		if (mark.owner != 0 && turn_of[mark.owner] != 0 &&
		    turn_of[mark.owner] != turn) {
			invariant_violated(
				"another node has written under claim %" PRIu64,
				mark.owner);
		}
		turn_of[mark.owner] = turn;
	}
}

uint64_t claims_refusals(void)
{
	return refusals;
}
