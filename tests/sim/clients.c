/*
 * The simulated clients and the checks of their results (clients.h). Each
 * client repeats this cycle:
 *
 *   think() -> begin() -> node_propose()      -> proposed_cb() -> think()
 *                      -> node_read_barrier() -> barrier_cb()  -> think()
 *
 * Every write has a unique number and stores it as its data, so a read shows
 * which write it observed.
 */
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/node/node.h"
#include "store/base/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/history.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"
#include "tests/sim/open_files.h"
#include "tests/sim/sim.h"

enum {
	CLIENTS_MAX = 8,
	LISTS = 2,
	LIST_MAX = 1 << 16,
	/* The variables of history.h. */
	REGISTERS = 2,
	CELLS = 4,
	DIRS = 2,
	SLOTS = 4,
	FIRST_CELL = REGISTERS,
	FIRST_DIR = FIRST_CELL + CELLS,
	FIRST_SLOT = FIRST_DIR + DIRS,
};

enum operation_kind {
	APPEND,      /* at: a list. */
	CREATE_LIST, /* Creates the list with its first number. */
	SET,         /* at: a register. */
	WRITE_CELL,  /* at: a cell. */
	TRUNCATE,    /* at: the number of cells to keep. */
	CREATE_CELLS,
	MAKE_DIR, /* at: a directory. */
	REMOVE_DIR,
	CREATE, /* at: a slot. */
	REMOVE, /* at: a slot. */
	RENAME, /* at: a slot; to: another one. */
	READ_LIST,
	READ_REGISTER,
	READ_CELLS,
	READ_SLOTS,
};

enum outcome { IN_FLIGHT, DONE, REFUSED, UNKNOWN };

/* One write, indexed by its number. */
struct change {
	enum operation_kind kind;
	unsigned at;
	enum outcome outcome;
	uint64_t in_list; /* Its position in the list, from 1; 0: not seen. */
	/* Of the file that it created in a slot; 0: unknown. */
	uint64_t ino;
};

struct list {
	/* The longest sequence that a read has returned. */
	uint64_t *seen;
	uint64_t n;
	uint64_t *done; /* The numbers of the acknowledged appends. */
	uint64_t done_n;
	uint64_t done_size;
};

struct client {
	struct sim_event event;
	bool busy;
	struct machine *machine;
	struct proposal proposal;
	struct read_barrier barrier;
	enum operation_kind kind;
	unsigned at;
	unsigned to;
	uint64_t number;
	uint8_t data[8];
	/* The state when the operation began. */
	uint64_t moment;
	uint64_t acknowledged_index;
	uint64_t list_n;
	uint64_t done_n;
};

/* A slot's directory (DIRS: the root) and its name in that directory. */
struct slot {
	unsigned dir;
	const char *name;
};

static const char *const list_names[LISTS] = {"list0", "list1"};
static const char *const register_names[REGISTERS] = {"reg0", "reg1"};
static const char *const dir_names[DIRS] = {"dir0", "dir1"};
static const struct slot slots[SLOTS] = {
	{DIRS, "name0"},
	{DIRS, "name1"},
	{0, "in"},
	{1, "in"},
};
static const char cells_name[] = "cells";
static const char *const variable_names[] = {
	"reg0", "reg1", "cell 0", "cell 1", "cell 2",  "cell 3",
	"dir0", "dir1", "name0",  "name1",  "dir0/in", "dir1/in",
};

static struct list lists[LISTS];
static struct change *changes; /* [0] is unused. */
static uint64_t changes_n;
static struct clients_config config;
static struct clients_count count;
static struct client clients[CLIENTS_MAX];
static uint64_t changes_size;
/* The log index of the latest acknowledged write. */
static uint64_t acknowledged_index;
static bool stopped;

/* ---- Reading from a node ------------------------------------------------ */

/* Returns false if the name does not exist. */
static bool lookup(struct node *node, const struct store_view *view,
		   uint64_t parent, const char *name, struct inode *out)
{
	int rv = store_lookup(node_store(node), view, parent, name,
			      strlen(name), out);

	if (rv != 0 && rv != -ENOENT && rv != -ENOTDIR) {
		invariant_violated("%s: lookup failed: %s", name,
				   strerror(-rv));
	}
	return rv == 0;
}

/* Also sets *dir to the slot's directory, or to 0 if that does not exist. */
static bool lookup_slot(struct node *node, const struct store_view *view,
			unsigned number, uint64_t *dir, struct inode *out)
{
	const struct slot *slot = &slots[number];

	*dir = STORE_ROOT_INO;
	if (slot->dir < DIRS) {
		if (!lookup(node, view, STORE_ROOT_INO, dir_names[slot->dir],
			    out)) {
			*dir = 0;
			return false;
		}
		*dir = out->ino;
	}
	return lookup(node, view, *dir, slot->name, out);
}

/* Reads up to `max` 64-bit numbers from the file and returns their count. */
static uint64_t read_numbers(struct node *node, const struct store_view *view,
			     uint64_t ino, uint64_t *out, uint64_t max)
{
	ssize_t len =
		store_read(node_store(node), view, ino, 0, out, max * 8, NULL);

	if (len < 0 || len % 8 != 0) {
		invariant_violated("inode %llu: %zd bytes read",
				   (unsigned long long)ino, len);
	}
	return (uint64_t)len / 8;
}

/* ---- Lists -------------------------------------------------------------- */

static struct change *change_in_list(unsigned at, uint64_t number)
{
	struct change *change = number < changes_n ? &changes[number] : NULL;

	if (change == NULL || change->at != at ||
	    (change->kind != APPEND && change->kind != CREATE_LIST) ||
	    change->outcome == REFUSED) {
		invariant_violated("%s has %llu, which was not written there",
				   list_names[at], (unsigned long long)number);
	}
	return change;
}

static void extend_list(unsigned at, uint64_t number)
{
	struct change *change = change_in_list(at, number);
	struct list *list = &lists[at];

	if (change->in_list != 0) {
		invariant_violated("%s has %llu twice", list_names[at],
				   (unsigned long long)number);
	}
	CHECK(list->n < LIST_MAX);
	list->seen[list->n++] = number;
	change->in_list = list->n;
}

static void check_list(struct node *node, const struct store_view *view,
		       const struct client *client)
{
	static uint64_t seen[LIST_MAX];
	struct list *list = &lists[client->at];
	struct inode inode;
	uint64_t n = 0;
	uint64_t i;

	if (lookup(node, view, STORE_ROOT_INO, list_names[client->at],
		   &inode)) {
		n = read_numbers(node, view, inode.ino, seen, LIST_MAX);
	}
	if (n < client->list_n) {
		invariant_violated(
			"%s: a read saw %llu items, an earlier one %llu",
			list_names[client->at], (unsigned long long)n,
			(unsigned long long)client->list_n);
	}
	for (i = 0; i < n; i++) {
		if (i == list->n) {
			extend_list(client->at, seen[i]);
		} else if (list->seen[i] != seen[i]) {
			invariant_violated("%s: two reads differ at %llu",
					   list_names[client->at],
					   (unsigned long long)i);
		}
	}
	for (i = 0; i < client->done_n; i++) {
		uint64_t place = changes[list->done[i]].in_list;

		if (place == 0 || place > n) {
			invariant_violated(
				"%s: %llu was appended, but is missing",
				list_names[client->at],
				(unsigned long long)list->done[i]);
		}
	}
}

static void record_append(struct list *list, uint64_t number)
{
	if (list->done_n == list->done_size) {
		list->done_size = 2 * list->done_size + 64;
		list->done = check_realloc(list->done,
					   list->done_size * sizeof(uint64_t));
	}
	list->done[list->done_n++] = number;
}

/* ---- Variables ---------------------------------------------------------- */

static void record_register(struct node *node, const struct store_view *view,
			    unsigned at, uint64_t index)
{
	uint64_t number = HISTORY_NOTHING;
	struct inode inode;

	if (lookup(node, view, STORE_ROOT_INO, register_names[at], &inode)) {
		(void)read_numbers(node, view, inode.ino, &number, 1);
	}
	history_read(at, index, (int64_t)number);
}

static void record_cells(struct node *node, const struct store_view *view,
			 uint64_t index)
{
	uint64_t cells[CELLS] = {0};
	struct inode inode;
	unsigned i;

	if (lookup(node, view, STORE_ROOT_INO, cells_name, &inode)) {
		(void)read_numbers(node, view, inode.ino, cells, CELLS);
	}
	for (i = 0; i < CELLS; i++) {
		history_read(FIRST_CELL + i, index, (int64_t)cells[i]);
	}
}

/* Returns the number of the write that created a slot's file. */
static uint64_t read_token(struct node *node, const struct store_view *view,
			   uint64_t ino)
{
	uint64_t token = 0;

	if (read_numbers(node, view, ino, &token, 1) != 1 || token == 0 ||
	    token >= changes_n || changes[token].kind != CREATE) {
		invariant_violated(
			"inode %llu: no write created it with content %llu",
			(unsigned long long)ino, (unsigned long long)token);
	}
	changes[token].ino = ino;
	return token;
}

static void record_slots(struct node *node, const struct store_view *view,
			 uint64_t index)
{
	uint64_t tokens[SLOTS] = {0};
	struct inode inode;
	uint64_t dir;
	unsigned i;
	unsigned j;

	for (i = 0; i < DIRS; i++) {
		history_read(
			FIRST_DIR + i, index,
			lookup(node, view, STORE_ROOT_INO, dir_names[i], &inode)
				? 1
				: HISTORY_NOTHING);
	}
	for (i = 0; i < SLOTS; i++) {
		if (lookup_slot(node, view, i, &dir, &inode)) {
			tokens[i] = read_token(node, view, inode.ino);
		}
		for (j = 0; j < i; j++) {
			if (tokens[i] != 0 && tokens[i] == tokens[j]) {
				invariant_violated(
					"%llu has two names",
					(unsigned long long)tokens[i]);
			}
		}
		history_read(FIRST_SLOT + i, index, (int64_t)tokens[i]);
	}
}

/*
 * Returns the number of the write that created the inode, or HISTORY_UNKNOWN.
 */
static int64_t token_of(uint64_t ino)
{
	uint64_t i;

	for (i = changes_n; i > 1; i--) {
		if (changes[i - 1].ino == ino) {
			return (int64_t)(i - 1);
		}
	}
	return HISTORY_UNKNOWN;
}

/* Records a write in the history. `result` is NULL if it is unknown. */
static void record_effects(const struct client *client, uint64_t position,
			   const struct command_result *result)
{
	int64_t number = (int64_t)client->number;
	uint64_t moment = client->moment;
	unsigned i;

	switch (client->kind) {
	case SET:
		history_write(client->at, moment, position, number);
		break;
	case WRITE_CELL:
		history_write(FIRST_CELL + client->at, moment, position,
			      number);
		break;
	case TRUNCATE:
		for (i = client->at; i < CELLS; i++) {
			history_write(FIRST_CELL + i, moment, position,
				      HISTORY_NOTHING);
		}
		break;
	case MAKE_DIR:
	case REMOVE_DIR:
		history_write(FIRST_DIR + client->at, moment, position,
			      client->kind == MAKE_DIR ? 1 : HISTORY_NOTHING);
		break;
	case CREATE:
		history_write(FIRST_SLOT + client->at, moment, position,
			      number);
		break;
	case RENAME:
		history_write(FIRST_SLOT + client->to, moment, position,
			      result == NULL ? HISTORY_UNKNOWN
					     : token_of(result->inode.ino));
		/* The source slot becomes empty. */
		[[fallthrough]];
	case REMOVE:
		history_write(FIRST_SLOT + client->at, moment, position,
			      HISTORY_NOTHING);
		break;
	default:
		break;
	}
}

/* ---- Checking a read ---------------------------------------------------- */

/* Performs the client's read on this node and checks the result. */
static void check_read(struct node *node, const struct client *client)
{
	struct store_view *view = store_view_open(node_store(node));
	uint64_t index = store_applied_index(node_store(node));

	if (index < client->acknowledged_index) {
		invariant_violated(
			"a read saw index %llu, but began after %llu completed",
			(unsigned long long)index,
			(unsigned long long)client->acknowledged_index);
	}
	switch (client->kind) {
	case READ_LIST:
		check_list(node, view, client);
		break;
	case READ_REGISTER:
		record_register(node, view, client->at, index);
		break;
	case READ_CELLS:
		record_cells(node, view, index);
		break;
	default:
		record_slots(node, view, index);
		break;
	}
	store_view_close(node_store(node), view);
}

static void think(struct client *client);

const struct clients_count *clients_count(void)
{
	count.orphan_reads = open_files_orphan_reads();
	return &count;
}

/* ---- Outcomes ----------------------------------------------------------- */

/* Whether the client's host has crashed, so that the result never arrives. */
static bool is_lost(const struct client *client)
{
	return client->machine->host->powered_off;
}

static void note_done(struct client *client,
		      const struct command_result *result)
{
	struct change *change = &changes[client->number];
	uint64_t position = result->duplicate ? 0 : result->inode.change;

	change->outcome = DONE;
	count.done++;
	/*
	 * Truncating to the current size changes nothing and keeps the old
	 * position.
	 */
	if (position != 0 && position <= client->acknowledged_index &&
	    client->kind != TRUNCATE) {
		invariant_violated(
			"a write got index %llu, but began after %llu completed",
			(unsigned long long)position,
			(unsigned long long)client->acknowledged_index);
	}
	if (position > acknowledged_index) {
		acknowledged_index = position;
	}
	if (client->kind == APPEND || client->kind == CREATE_LIST) {
		record_append(&lists[client->at], client->number);
	} else if (client->kind == CREATE) {
		change->ino = result->inode.ino;
	}
	record_effects(client, position, result);
	if (config.written_cb != NULL) {
		config.written_cb();
	}
}

static void note_refused(struct client *client)
{
	struct change *change = &changes[client->number];

	change->outcome = REFUSED;
	if (change->in_list != 0) {
		invariant_violated("%s: %llu was rejected, but is in the list",
				   list_names[client->at],
				   (unsigned long long)client->number);
	}
	count.refused++;
}

static void proposed_cb(struct proposal *p, int status,
			const struct command_result *result)
{
	struct client *client = CONTAINER_OF(p, struct client, proposal);

	/* Once the session has expired, a retry cannot tell the outcome. */
	if (is_lost(client) || status == -ETIMEDOUT ||
	    (status == 0 &&
	     (result->code == -ESTALE || result->code == -EALREADY))) {
		changes[client->number].outcome = UNKNOWN;
		count.unknown++;
		record_effects(client, 0, NULL);
	} else if (status == 0 && result->code == 0) {
		note_done(client, result);
	} else {
		note_refused(client);
	}
	think(client);
}

/* Opens the file in the client's slot, if there is one, for a random time. */
static void open_slot(struct client *client)
{
	struct node *node = client->machine->node;
	struct inode inode;
	uint64_t dir;

	if (lookup_slot(node, NULL, client->at, &dir, &inode)) {
		open_files_add(client->machine, inode.ino,
			       read_token(node, NULL, inode.ino),
			       sim_random_below(2 * config.think_max_us));
	}
}

static void barrier_cb(struct read_barrier *barrier, int status)
{
	struct client *client = CONTAINER_OF(barrier, struct client, barrier);

	/* A node that is closing may still answer, but cannot be read. */
	if (status == 0 && !is_lost(client) && client->machine->node != NULL) {
		check_read(client->machine->node, client);
		count.reads++;
		if (client->kind == READ_SLOTS && !stopped) {
			open_slot(client);
		}
	} else {
		count.reads_failed++;
	}
	think(client);
}

/* ---- Operations --------------------------------------------------------- */

static void choose_read(struct client *client)
{
	static const enum operation_kind kinds[] = {
		READ_LIST, READ_REGISTER, READ_CELLS, READ_SLOTS, READ_SLOTS,
	};
	static const unsigned targets[] = {
		[READ_LIST] = LISTS,
		[READ_REGISTER] = REGISTERS,
		[READ_CELLS] = 1,
		[READ_SLOTS] = SLOTS, /* The slot to open afterwards. */
	};

	client->kind = kinds[sim_random_below(ARRAY_SIZE(kinds))];
	client->at = (unsigned)sim_random_below(targets[client->kind]);
}

static void choose_change(struct client *client)
{
	static const enum operation_kind kinds[] = {
		APPEND, APPEND,   SET,        WRITE_CELL, TRUNCATE,
		CREATE, MAKE_DIR, REMOVE_DIR, REMOVE,     RENAME,
	};
	static const unsigned targets[] = {
		[APPEND] = LISTS,       [SET] = REGISTERS, [WRITE_CELL] = CELLS,
		[TRUNCATE] = CELLS + 1, [CREATE] = SLOTS,  [MAKE_DIR] = DIRS,
		[REMOVE_DIR] = DIRS,    [REMOVE] = SLOTS,  [RENAME] = SLOTS,
	};

	client->kind = kinds[sim_random_below(ARRAY_SIZE(kinds))];
	client->at = (unsigned)sim_random_below(targets[client->kind]);
	client->to = (client->at + 1 + (unsigned)sim_random_below(SLOTS - 1)) %
		     SLOTS;
}

static void set_name(struct command *c, uint64_t parent, const char *name)
{
	c->parent = parent;
	c->name = name;
	c->name_len = (uint16_t)strlen(name);
}

/*
 * Returns the file's inode number. If this node does not have the file, the
 * operation becomes `create`.
 */
static uint64_t file_or_create(struct client *client, const char *name,
			       enum operation_kind create)
{
	struct inode inode = {0};

	if (!lookup(client->machine->node, NULL, STORE_ROOT_INO, name,
		    &inode)) {
		client->kind = create;
	}
	return inode.ino;
}

/*
 * Returns the inode number of the slot's directory. If this node does not have
 * it, the operation becomes MAKE_DIR.
 */
static uint64_t parent_or_create(struct client *client, unsigned slot)
{
	struct inode inode;
	uint64_t dir;

	(void)lookup_slot(client->machine->node, NULL, slot, &dir, &inode);
	if (dir == 0) {
		client->kind = MAKE_DIR;
		client->at = slots[slot].dir;
	}
	return dir;
}

/* Resolves the operation's inodes. This may change its kind. */
static void find_files(struct client *client)
{
	struct command *c = &client->proposal.command;

	switch (client->kind) {
	case APPEND:
		c->ino = file_or_create(client, list_names[client->at],
					CREATE_LIST);
		break;
	case WRITE_CELL:
	case TRUNCATE:
		c->ino = file_or_create(client, cells_name, CREATE_CELLS);
		break;
	case RENAME:
		c->new_parent = parent_or_create(client, client->to);
		c->new_name = slots[client->to].name;
		c->new_name_len = (uint16_t)strlen(c->new_name);
		if (client->kind != RENAME) {
			break;
		}
		/* Now resolve the source. */
		[[fallthrough]];
	case CREATE:
	case REMOVE:
		set_name(c, 0, slots[client->at].name);
		c->parent = parent_or_create(client, client->at);
		break;
	default:
		break;
	}
}

static void fill_create(struct client *client)
{
	struct command *c = &client->proposal.command;

	c->mode = 0644;
	c->type = COMMAND_CREATE;
	switch (client->kind) {
	case CREATE_LIST:
		/* Exclusive, or it would truncate other clients' appends. */
		set_name(c, STORE_ROOT_INO, list_names[client->at]);
		c->flags = COMMAND_EXCLUSIVE;
		break;
	case CREATE_CELLS:
		set_name(c, STORE_ROOT_INO, cells_name);
		c->flags = COMMAND_EXCLUSIVE;
		c->data_len = 0;
		break;
	case SET:
		set_name(c, STORE_ROOT_INO, register_names[client->at]);
		break;
	case CREATE:
		c->flags = COMMAND_EXCLUSIVE;
		break;
	default:
		c->type = client->kind == MAKE_DIR ? COMMAND_MKDIR
						   : COMMAND_RMDIR;
		set_name(c, STORE_ROOT_INO, dir_names[client->at]);
		c->mode = 0755;
		c->data_len = 0;
		break;
	}
}

static void fill_command(struct client *client)
{
	struct command *c = &client->proposal.command;

	memcpy(client->data, &client->number, sizeof(client->data));
	c->data = client->data;
	c->data_len = sizeof(client->data);
	switch (client->kind) {
	case APPEND:
		c->type = COMMAND_WRITE;
		c->flags = COMMAND_APPEND;
		break;
	case WRITE_CELL:
		c->type = COMMAND_WRITE;
		c->offset = client->at * sizeof(client->data);
		break;
	case TRUNCATE:
		c->type = COMMAND_SETATTR;
		c->set = COMMAND_SET_SIZE;
		c->size = client->at * sizeof(client->data);
		c->data_len = 0;
		break;
	case REMOVE:
		c->type = COMMAND_UNLINK;
		c->data_len = 0;
		break;
	case RENAME:
		c->type = COMMAND_RENAME;
		c->flags = sim_chance(500) ? COMMAND_NOREPLACE : 0;
		c->data_len = 0;
		break;
	default:
		fill_create(client);
		break;
	}
}

static void begin_change(struct client *client)
{
	memset(&client->proposal, 0, sizeof(client->proposal));
	choose_change(client);
	find_files(client);
	if (changes_n == changes_size) {
		changes_size = 2 * changes_size + 1024;
		changes = check_realloc(changes,
					changes_size * sizeof(changes[0]));
	}
	client->number = changes_n++;
	changes[client->number] = (struct change){
		.kind = client->kind,
		.at = client->at,
	};
	fill_command(client);
	count.begun++;
	client->proposal.cb = proposed_cb;
	node_propose(client->machine->node, &client->proposal);
}

static void begin_read(struct client *client)
{
	memset(&client->barrier, 0, sizeof(client->barrier));
	choose_read(client);
	if (client->kind == READ_LIST) {
		client->list_n = lists[client->at].n;
		client->done_n = lists[client->at].done_n;
	}
	client->barrier.cb = barrier_cb;
	if (node_read_barrier(client->machine->node, &client->barrier)) {
		barrier_cb(&client->barrier, 0);
	}
}

static void begin(struct sim_event *event)
{
	struct client *client = CONTAINER_OF(event, struct client, event);
	struct sim_host *before;

	client->busy = false;
	if (stopped) {
		return;
	}
	client->machine = machine_pick();
	if (client->machine == NULL) {
		think(client);
		return;
	}
	client->busy = true;
	client->moment = history_begin();
	client->acknowledged_index = acknowledged_index;
	before = sim_enter(client->machine->host);
	if (sim_chance(500)) {
		begin_read(client);
	} else {
		begin_change(client);
	}
	(void)sim_enter(before);
}

static void think(struct client *client)
{
	client->busy = false;
	sim_schedule(&client->event, 1 + sim_random_below(config.think_max_us),
		     begin, NULL);
}

/* ---- Starting and stopping ---------------------------------------------- */

void clients_init(const struct clients_config *c)
{
	unsigned i;

	config = *c;
	CHECK(config.n <= CLIENTS_MAX);
	memset(&count, 0, sizeof(count));
	stopped = false;
	acknowledged_index = 0;
	changes_n = 1;
	changes_size = 1024;
	changes = check_calloc(changes_size, sizeof(changes[0]));
	for (i = 0; i < LISTS; i++) {
		lists[i].seen = check_calloc(LIST_MAX, sizeof(uint64_t));
	}
	for (i = 0; i < config.n; i++) {
		think(&clients[i]);
	}
}

void clients_stop(void)
{
	stopped = true;
}

bool clients_idle(void)
{
	unsigned i;

	for (i = 0; i < config.n; i++) {
		if (clients[i].busy) {
			return false;
		}
	}
	return open_files_is_empty();
}

bool clients_no_orphans(struct node *node)
{
	struct store_usage usage;

	store_usage(node_store(node), &usage);
	return usage.orphan_inodes == 0;
}

void clients_check_end(struct node *node)
{
	struct client last = {.acknowledged_index = acknowledged_index};
	unsigned i;

	last.kind = READ_LIST;
	for (i = 0; i < LISTS; i++) {
		last.at = i;
		last.list_n = lists[i].n;
		last.done_n = lists[i].done_n;
		check_read(node, &last);
	}
	last.kind = READ_REGISTER;
	for (i = 0; i < REGISTERS; i++) {
		last.at = i;
		check_read(node, &last);
	}
	last.kind = READ_CELLS;
	check_read(node, &last);
	last.kind = READ_SLOTS;
	check_read(node, &last);
	history_check(variable_names);
}

void clients_fini(void)
{
	unsigned i;

	for (i = 0; i < config.n; i++) {
		sim_cancel(&clients[i].event);
	}
	for (i = 0; i < LISTS; i++) {
		free(lists[i].seen);
		free(lists[i].done);
	}
	free(changes);
	memset(lists, 0, sizeof(lists));
	memset(clients, 0, sizeof(clients));
	changes = NULL;
	open_files_fini();
	history_clear();
}
