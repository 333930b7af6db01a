/* The clients of cuts.h. Each has one operation in progress at a time. */
#include "tests/sim/cuts.h"

#include <inttypes.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"
#include "tests/sim/sim.h"

enum { WRITERS = 3, NUMBERS_MAX = 1 << 14, SEEN_MAX = 256 };

struct writer {
	struct sim_event event;
	struct proposal proposal;
	struct machine *machine;
	bool is_open;    /* `proposal` is a CUT that waits for its turn. */
	bool is_busy;    /* Its event or its proposal is pending. */
	uint64_t number; /* The data. */
	uint64_t seen[SEEN_MAX];
	size_t seen_n;
};

static const char name[] = "log";

static struct {
	struct writer writers[WRITERS];
	struct {
		uint64_t appended_at; /* A log index, once acknowledged. */
		bool may_go;          /* An open has seen it. */
		uint64_t gone_at;     /* A log index at which its CUT was
					 acknowledged. */
	} numbers[NUMBERS_MAX];
	uint64_t numbers_n;
	uint64_t think_max_us;
	uint64_t kept;
	bool is_old;     /* No node has the newest version yet. */
	bool is_raising; /* Nodes may now save that version. */
	bool is_running;
} s;

int __real_datadir_set_cluster_version(struct datadir *datadir,
				       unsigned version, struct err *err);
int __wrap_datadir_set_cluster_version(struct datadir *datadir,
				       unsigned version, struct err *err);

/* Makes a new cluster begin as that of the previous release. */
int __wrap_datadir_set_cluster_version(struct datadir *datadir,
				       unsigned version, struct err *err)
{
	if (s.is_old && !s.is_raising) {
		version = CLUSTER_VERSION_OLDEST;
	}
	return __real_datadir_set_cluster_version(datadir, version, err);
}

static void step(struct sim_event *event);

static void think(struct writer *w)
{
	w->is_busy = true;
	sim_schedule(&w->event, 1 + sim_random_below(s.think_max_us), step,
		     NULL);
}

/* Returns how many numbers the file has, or 0 if it does not exist. */
static size_t read_file(struct store *store, struct inode *inode, uint64_t *out,
			size_t max)
{
	*inode = (struct inode){0};
	if (store_lookup(store, NULL, STORE_ROOT_INO, name, strlen(name),
			 inode) != 0) {
		return 0;
	}
	return (size_t)store_read(store, NULL, inode->ino, 0, out, max * 8,
				  NULL) /
	       8;
}

static void check_file(struct store *store)
{
	static uint64_t found[NUMBERS_MAX];
	static bool is_there[NUMBERS_MAX];
	const uint64_t applied = store_applied_index(store);
	struct inode inode;
	const size_t n = read_file(store, &inode, found, NUMBERS_MAX);

	memset(is_there, 0, s.numbers_n);
	for (size_t i = 0; i < n; i++) {
		CHECK(found[i] < s.numbers_n && !is_there[found[i]]);
		is_there[found[i]] = true;
	}
	for (uint64_t i = 0; i < s.numbers_n; i++) {
		const uint64_t appended_at = s.numbers[i].appended_at;
		const uint64_t gone_at = s.numbers[i].gone_at;

		if (is_there[i] && gone_at != 0 && gone_at <= applied) {
			invariant_violated("a cut has left %" PRIu64, i);
		}
		if (!is_there[i] && !s.numbers[i].may_go && appended_at != 0 &&
		    appended_at <= applied) {
			invariant_violated("a cut has erased %" PRIu64, i);
		}
	}
}

static void note_done(struct writer *w, const struct command_result *result)
{
	struct store *store = node_store(w->machine->node);
	const uint64_t applied = store_applied_index(store);

	if (w->proposal.command.type == COMMAND_WRITE) {
		s.numbers[w->number].appended_at = applied;
	} else if (w->proposal.command.type == COMMAND_CUT) {
		for (size_t i = 0; i < w->seen_n; i++) {
			s.numbers[w->seen[i]].gone_at = applied;
		}
		s.kept += result->inode.appended > 0;
	}
	check_file(store);
}

static void proposed_cb(struct proposal *p, int status,
			const struct command_result *result)
{
	struct writer *w = CONTAINER_OF(p, struct writer, proposal);

	if (status == 0 && result->code == 0 && machine_is_up(w->machine)) {
		note_done(w, result);
	}
	think(w);
}

/* Chooses the writer's next command. */
static void prepare(struct writer *w, struct store *store)
{
	struct command *c = &w->proposal.command;
	struct inode inode;

	w->seen_n = read_file(store, &inode, w->seen, SEEN_MAX);
	w->number = s.numbers_n++;
	w->proposal = (struct proposal){.cb = proposed_cb};
	*c = (struct command){.type = COMMAND_WRITE,
			      .flags = COMMAND_APPEND,
			      .ino = inode.ino,
			      .data = (const uint8_t *)&w->number,
			      .data_len = sizeof(w->number)};
	if (inode.ino == 0) {
		*c = (struct command){.type = COMMAND_CREATE,
				      .flags = COMMAND_EXCLUSIVE,
				      .parent = STORE_ROOT_INO,
				      .name = name,
				      .name_len = sizeof(name) - 1};
	} else if (w->seen_n < SEEN_MAX && sim_chance(300)) {
		w->is_open = true;
		c->type = COMMAND_CUT;
		c->seen = (struct command_seen){inode.written, inode.size,
						inode.appended_total};
		c->flags = sim_chance(500) ? COMMAND_REPLACE : COMMAND_FORCE;
		c->data_len = c->flags == COMMAND_REPLACE ? c->data_len : 0;
		for (size_t i = 0; i < w->seen_n; i++) {
			s.numbers[w->seen[i]].may_go = true;
		}
	}
}

static int submit_raise(struct consensus *, uint64_t, uint64_t)
{
	assert_on_loop();
	return cluster_version_raise(&machine_leader()->node->cluster_version,
				     CLUSTER_VERSION_NEWEST);
}

static void raise_version(void)
{
	struct machine *leader = machine_leader();

	s.is_raising |= !s.is_running || sim_chance(30);
	if (!s.is_raising || leader == NULL || !machine_is_up(leader)) {
		return;
	}
	s.is_old = store_cluster_version(node_store(leader->node)) <
		   CLUSTER_VERSION_NEWEST;
	if (s.is_old) {
		(void)machine_call(leader, submit_raise, NULL);
	}
}

static void step(struct sim_event *event)
{
	struct writer *w = CONTAINER_OF(event, struct writer, event);
	const bool was_open = w->is_open;
	struct sim_host *before;

	w->is_busy = false;
	if (s.is_old) {
		raise_version();
	}
	w->machine = machine_pick();
	if (!s.is_running || w->machine == NULL || s.numbers_n == NUMBERS_MAX) {
		if (s.is_running || s.is_old) {
			think(w);
		}
		return;
	}
	before = sim_enter(w->machine->host);
	w->is_open = false;
	if (!was_open) {
		prepare(w, node_store(w->machine->node));
	}
	if (w->is_open) {
		think(w);
	} else {
		w->is_busy = true;
		node_propose(w->machine->node, &w->proposal);
	}
	(void)sim_enter(before);
}

void cuts_init(bool begins_old)
{
	memset(&s, 0, sizeof(s));
	s.is_old = begins_old;
}

void cuts_start(uint64_t think_max_us)
{
	s.think_max_us = think_max_us;
	s.is_running = true;
	for (size_t i = 0; i < WRITERS; i++) {
		think(&s.writers[i]);
	}
}

void cuts_stop(void)
{
	s.is_running = false;
}

bool cuts_idle(void)
{
	for (size_t i = 0; i < WRITERS; i++) {
		if (s.writers[i].is_busy) {
			return false;
		}
	}
	return !s.is_old;
}

uint64_t cuts_kept(void)
{
	return s.kept;
}
