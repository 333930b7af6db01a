/*
 * The clients of locks.h. Each has at most one proposal in flight, and waits as
 * fs/lock/waiter.h does.
 */
#include "tests/sim/locks.h"

#include <errno.h>
#include <inttypes.h>

#include "store/base/check.h"
#include "store/format/lockset.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"

enum {
	LOCKERS = 3,
	RELEASE_IN_1000 = 400, /* After each successful write. */
	GIVE_UP_IN_1000 = 50,  /* At each step of a wait. */
	PAUSE_IN_1000 = 300,
	PAUSE_US = 2 * MACHINE_SESSION_TIMEOUT_MS * 1000,
};

enum state { IDLE, REQUESTING, WAITING, HOLDING, RELEASING };

/* What a holder appends. */
struct mark {
	uint64_t fence;
	uint64_t owner;
};

struct locker {
	struct sim_event event;
	struct proposal proposal;
	struct machine *machine;
	enum state state;
	uint64_t session; /* Those of its LOCK. */
	uint64_t seq;
	uint64_t installs; /* store_install_count(), when it began to wait. */
	struct mark mark;
};

static const char name[] = "locked";
static struct locker lockers[LOCKERS];
static uint64_t think_max_us;
static uint64_t ino; /* 0 until the file exists. */
static uint64_t owners;
static uint64_t handovers;
static bool is_running;

static void step(struct sim_event *event);

static void think(struct locker *l)
{
	sim_schedule(&l->event, 1 + sim_random_below(think_max_us), step, NULL);
}

static struct store *store_of(const struct locker *l)
{
	return node_store(l->machine->node);
}

static struct store_lock lock_of(const struct locker *l, uint8_t type)
{
	return (struct store_lock){.session = l->session,
				   .owner = l->mark.owner,
				   .end = LOCK_END_MAX,
				   .kind = LOCK_KIND_FLOCK,
				   .type = type};
}

/* ---- Results ------------------------------------------------------------ */

/* Check 2. The entry that grants a lock can also end its session. */
static void begin_holding(struct locker *l)
{
	const struct store_lock lock = lock_of(l, LOCK_TYPE_EXCLUSIVE);
	struct lockset set;
	uint64_t seq;

	CHECK(store_lock_read(store_of(l), ino, &set) == 0);
	machine_require(l->machine,
			lockset_find_owner(&set, &lock) != NULL ||
				store_session(store_of(l), l->session, &seq) ==
					-ENOENT,
			"grants a lock that its client does not hold");
	lockset_fini(&set);
	CHECK(store_lock_fence(store_of(l), ino, &l->mark.fence) == 0);
	handovers += l->state == WAITING;
	l->state = HOLDING;
}

void locks_granted(void *ctx, uint64_t session, uint64_t seq)
{
	for (struct locker *l = lockers; l < lockers + LOCKERS; l++) {
		if (l->state == WAITING && l->session == session &&
		    l->seq == seq && machine_is_up(ctx)) {
			begin_holding(l);
		}
	}
}

static void requested(struct locker *l, int code,
		      const struct command_result *result)
{
	l->session = l->proposal.command.session;
	l->seq = l->proposal.command.seq;
	if (code != 0) { /* A submitted request may still be granted. */
		l->state = l->proposal.submitted ? RELEASING : IDLE;
	} else if (result->value == LOCK_GRANTED) {
		begin_holding(l);
	} else {
		l->installs = store_install_count(store_of(l));
		l->state = WAITING;
	}
}

/* Check 3. A holder that is cut off keeps writing until it learns its fate. */
static void written(struct locker *l, int code)
{
	machine_require(l->machine,
			code != 0 || l->proposal.command.session == l->session,
			"applies a write whose lock was lost");
	if (code == -ESTALE) {
		l->state = IDLE;
	} else if (!is_running || (code == 0 && sim_chance(RELEASE_IN_1000))) {
		l->state = RELEASING;
	}
}

static void proposed_cb(struct proposal *p, int status,
			const struct command_result *result)
{
	struct locker *l = CONTAINER_OF(p, struct locker, proposal);
	const int code = status != 0 ? status : result->code;

	if (!machine_is_up(l->machine)) {
		l->state = IDLE;
	}
	if (l->state == REQUESTING) {
		requested(l, code, result);
	} else if (l->state == HOLDING) {
		written(l, code);
	} else if (l->state == RELEASING && (code == 0 || code == -ESTALE)) {
		l->state = IDLE;
	}
	think(l);
}

/* ---- Requests ----------------------------------------------------------- */

static void propose(struct locker *l, uint64_t fence, struct command command)
{
	l->proposal = (struct proposal){
		.command = command, .cb = proposed_cb, .fence = fence};
	node_propose(l->machine->node, &l->proposal);
}

/* Creates the file instead, if this node does not have it. */
static void request(struct locker *l)
{
	struct inode inode;

	if (store_lookup(store_of(l), NULL, STORE_ROOT_INO, name,
			 sizeof(name) - 1, &inode) != 0) {
		propose(l, 0,
			(struct command){.type = COMMAND_CREATE,
					 .flags = COMMAND_EXCLUSIVE,
					 .parent = STORE_ROOT_INO,
					 .name = name,
					 .name_len = sizeof(name) - 1,
					 .mode = 0644});
		return;
	}
	ino = inode.ino;
	l->session = 0;
	l->mark.owner = ++owners;
	l->state = REQUESTING;
	propose(l, 0,
		(struct command){.type = COMMAND_LOCK,
				 .flags = COMMAND_LOCK_WAIT,
				 .ino = ino,
				 .lock = lock_of(l, LOCK_TYPE_EXCLUSIVE)});
}

/* The node reports no grant that was inside a snapshot. */
static void probe(struct locker *l)
{
	struct store *store = store_of(l);

	if (!node_is_own_session(l->machine->node, l->session)) {
		l->state = IDLE;
	} else if (store_install_count(store) != l->installs &&
		   store_lock_is_waiting(store, ino, l->session, l->seq) == 0) {
		begin_holding(l);
	} else if (is_running && sim_chance(GIVE_UP_IN_1000)) {
		l->state = RELEASING;
	}
	think(l);
}

static void append_mark(struct locker *l)
{
	propose(l, l->session,
		(struct command){.type = COMMAND_WRITE,
				 .flags = COMMAND_APPEND,
				 .ino = ino,
				 .data = (const uint8_t *)&l->mark,
				 .data_len = sizeof(l->mark)});
}

/* Also takes a waiting request out of the queue. */
static void release(struct locker *l)
{
	propose(l, l->session,
		(struct command){.type = COMMAND_LOCK,
				 .flags = COMMAND_LOCK_OWNER_GONE,
				 .ino = ino,
				 .lock = lock_of(l, LOCK_TYPE_UNLOCK)});
}

static void step(struct sim_event *event)
{
	static void (*const actions[])(struct locker *) = {
		[IDLE] = request,
		[WAITING] = probe,
		[HOLDING] = append_mark,
		[RELEASING] = release,
	};
	struct locker *l = CONTAINER_OF(event, struct locker, event);
	struct sim_host *before;

	if (l->state == IDLE || !machine_is_up(l->machine)) {
		l->state = IDLE;
		if (!is_running) {
			return;
		}
		l->machine = machine_pick();
	}
	if (l->machine == NULL) {
		think(l);
		return;
	}
	before = sim_enter(l->machine->host);
	actions[l->state](l);
	(void)sim_enter(before);
}

void locks_start(uint64_t think_us)
{
	think_max_us = think_us;
	is_running = true;
	for (struct locker *l = lockers; l < lockers + LOCKERS; l++) {
		think(l);
	}
}

/* Few other faults outlast a session. At the end, this one hides none. */
static void pause_holder(void)
{
	for (const struct locker *l = lockers; l < lockers + LOCKERS; l++) {
		if (l->state == HOLDING && machine_is_up(l->machine)) {
			sim_pause(l->machine->host, sim.now_us + PAUSE_US);
		}
	}
}

void locks_stop(void)
{
	if (is_running && sim_chance(PAUSE_IN_1000)) {
		pause_holder();
	}
	is_running = false;
}

void locks_fini(void)
{
	for (struct locker *l = lockers; l < lockers + LOCKERS; l++) {
		sim_cancel(&l->event);
	}
}

/* ---- Checks ------------------------------------------------------------- */

/* Check 5. A removed node learns nothing more about its locks. */
bool locks_idle(const struct machine *leader)
{
	for (const struct locker *l = lockers; l < lockers + LOCKERS; l++) {
		if (l->state != IDLE &&
		    machine_lists_member(leader, l->machine)) {
			return false;
		}
	}
	return true;
}

/* Checks 1 and 2. The second also covers a result that no client awaits. */
void locks_check_entry(struct store *store,
		       const struct command_result *results, uint32_t n)
{
	struct lockset set;

	if (ino == 0) {
		return;
	}
	CHECK(store_lock_read(store, ino, &set) == 0);
	if (set.n_held > 1 || (set.n_held == 0 && set.n_waiting > 0)) {
		invariant_violated("the lock has %zu holders and %zu waiters",
				   set.n_held, set.n_waiting);
	}
	for (const struct command_result *r = results; r < results + n; r++) {
		if (r->code == 0 && r->value != LOCK_QUEUED &&
		    lockset_is_waiting(&set, r->session, r->seq)) {
			invariant_violated(
				"a request that waits is told that it holds the lock");
		}
	}
	lockset_fini(&set);
}

/* Check 4. */
void locks_check_end(struct store *store)
{
	struct mark last = {0};
	struct mark mark;

	for (uint64_t at = 0;
	     ino != 0 && store_read(store, NULL, ino, at, &mark, sizeof(mark),
				    NULL) == sizeof(mark);
	     at += sizeof(mark)) {
		if (mark.fence < last.fence ||
		    (mark.fence == last.fence && mark.owner != last.owner)) {
			invariant_violated(
				"owner %" PRIu64
				" writes the fencing number %" PRIu64
				" after owner %" PRIu64 " wrote %" PRIu64,
				mark.owner, mark.fence, last.owner, last.fence);
		}
		last = mark;
	}
}

uint64_t locks_handovers(void)
{
	return handovers;
}
