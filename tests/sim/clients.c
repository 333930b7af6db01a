/*
 * One operation of a client:
 *
 *   think -> begin() -> node_propose() or node_read_barrier() -> changed(),
 * gated()
 *
 * Every change has a number, and writes it: so what is read tells whose it is.
 *
 * Thread: the simulator's.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "tests/sim/check.h"
#include "tests/sim/clients.h"
#include "tests/sim/clients_i.h"
#include "tests/sim/history.h"
#include "tests/sim/machine.h"

static struct clients_config config;
static struct clients_count count;
static struct client clients[CLIENTS_MAX];
static uint64_t changes_size;
/* Position of the latest change that anybody knows of. */
static uint64_t frontier;
static bool stopped;

static void think(struct client *client);

const struct clients_count *clients_count(void)
{
	count.held = holds_read();
	return &count;
}

/* ---- Outcomes ----------------------------------------------------------- */

/* The host went down with it: nobody knows what it said. */
static bool is_lost(const struct client *client)
{
	return client->machine->host->dying;
}

static void note_done(struct client *client,
		      const struct command_result *result)
{
	struct change *change = &looks_changes[client->number];
	uint64_t position = result->duplicate ? 0 : result->inode.change;

	change->outcome = DONE;
	count.done++;
	/* To cut a file where it ends changes nothing, so that is as of then.
	 */
	if (position != 0 && position <= client->frontier &&
	    client->kind != CUT) {
		check_violated("a change at %llu began when %llu was known",
			       (unsigned long long)position,
			       (unsigned long long)client->frontier);
	}
	if (position > frontier) {
		frontier = position;
	}
	if (client->kind == APPEND || client->kind == MAKE_LIST) {
		looks_note_in_list(&looks_lists[client->at], client->number);
	} else if (client->kind == MAKE) {
		change->ino = result->inode.ino;
	}
	looks_note_effects(client, position, result);
}

static void note_refused(struct client *client)
{
	struct change *change = &looks_changes[client->number];

	change->outcome = REFUSED;
	if (change->in_list != 0) {
		check_violated("%s: %llu was refused, and is there",
			       looks_list_names[client->at],
			       (unsigned long long)client->number);
	}
	count.refused++;
}

static void changed(struct proposal *p, int status,
		    const struct command_result *result)
{
	struct client *client = CONTAINER_OF(p, struct client, proposal);

	/* After the session's end, what a retry finds is not known. */
	if (is_lost(client) || status == -ETIMEDOUT ||
	    (status == 0 &&
	     (result->code == -ESTALE || result->code == -EALREADY))) {
		looks_changes[client->number].outcome = UNKNOWN;
		count.unknown++;
		looks_note_effects(client, 0, NULL);
	} else if (status == 0 && result->code == 0) {
		note_done(client, result);
	} else {
		note_refused(client);
	}
	think(client);
}

/* A program opens what it has just seen. */
static void hold(struct client *client)
{
	struct node *node = client->machine->node;
	struct inode inode;
	uint64_t dir;

	if (looks_find_slot(node, NULL, client->at, &dir, &inode)) {
		holds_begin(client->machine, inode.ino,
			    looks_token(node, NULL, inode.ino),
			    sim_below(2 * config.think_max_us));
	}
}

static void gated(struct read_barrier *gate, int status)
{
	struct client *client = CONTAINER_OF(gate, struct client, gate);

	/* One that is stopping may answer still, but is not asked any more. */
	if (status == 0 && !is_lost(client) && client->machine->node != NULL) {
		looks_look(client->machine->node, client);
		count.reads++;
		if (client->kind == READ_SLOTS && !stopped) {
			hold(client);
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
	static const unsigned among[] = {
		[READ_LIST] = LISTS,
		[READ_REGISTER] = REGISTERS,
		[READ_CELLS] = 1,
		[READ_SLOTS] = SLOTS, /* One to be held open. */
	};

	client->kind = kinds[sim_below(ARRAY_SIZE(kinds))];
	client->at = (unsigned)sim_below(among[client->kind]);
}

static void choose_change(struct client *client)
{
	static const enum operation_kind kinds[] = {
		APPEND, APPEND,   SET,        WRITE_CELL, CUT,
		MAKE,   MAKE_DIR, REMOVE_DIR, REMOVE,     MOVE,
	};
	static const unsigned among[] = {
		[APPEND] = LISTS,    [SET] = REGISTERS, [WRITE_CELL] = CELLS,
		[CUT] = CELLS + 1,   [MAKE] = SLOTS,    [MAKE_DIR] = DIRS,
		[REMOVE_DIR] = DIRS, [REMOVE] = SLOTS,  [MOVE] = SLOTS,
	};

	client->kind = kinds[sim_below(ARRAY_SIZE(kinds))];
	client->at = (unsigned)sim_below(among[client->kind]);
	client->to = (client->at + 1 + (unsigned)sim_below(SLOTS - 1)) % SLOTS;
}

static void name_it(struct command *c, uint64_t parent, const char *name)
{
	c->parent = parent;
	c->name = name;
	c->name_len = (uint16_t)strlen(name);
}

/* The file, as this node has it; if it is not there, it is made instead. */
static uint64_t file_or_make(struct client *client, const char *name,
			     enum operation_kind make)
{
	struct inode inode = {0};

	if (!looks_find(client->machine->node, NULL, STORE_ROOT_INO, name,
			&inode)) {
		client->kind = make;
	}
	return inode.ino;
}

/* Fills in the parent; if it is not there, that is made instead. */
static uint64_t parent_or_make(struct client *client, unsigned slot)
{
	struct inode inode;
	uint64_t dir;

	(void)looks_find_slot(client->machine->node, NULL, slot, &dir, &inode);
	if (dir == 0) {
		client->kind = MAKE_DIR;
		client->at = looks_slots[slot].dir;
	}
	return dir;
}

/* What it takes to name the operation may change its kind: it comes first. */
static void find_files(struct client *client)
{
	struct command *c = &client->proposal.command;

	switch (client->kind) {
	case APPEND:
		c->ino = file_or_make(client, looks_list_names[client->at],
				      MAKE_LIST);
		break;
	case WRITE_CELL:
	case CUT:
		c->ino = file_or_make(client, looks_cells_name, MAKE_CELLS);
		break;
	case MOVE:
		c->new_parent = parent_or_make(client, client->to);
		c->new_name = looks_slots[client->to].name;
		c->new_name_len = (uint16_t)strlen(c->new_name);
		if (client->kind != MOVE) {
			break;
		}
		/* To where it comes from. */
		__attribute__((fallthrough));
	case MAKE:
	case REMOVE:
		name_it(c, 0, looks_slots[client->at].name);
		c->parent = parent_or_make(client, client->at);
		break;
	default:
		break;
	}
}

static void fill_making(struct client *client)
{
	struct command *c = &client->proposal.command;

	c->mode = 0644;
	c->type = COMMAND_CREATE;
	switch (client->kind) {
	case MAKE_LIST:
		/* Exclusively, or it would cut what others appended. */
		name_it(c, STORE_ROOT_INO, looks_list_names[client->at]);
		c->flags = COMMAND_EXCLUSIVE;
		break;
	case MAKE_CELLS:
		name_it(c, STORE_ROOT_INO, looks_cells_name);
		c->flags = COMMAND_EXCLUSIVE;
		c->data_len = 0;
		break;
	case SET:
		name_it(c, STORE_ROOT_INO, looks_register_names[client->at]);
		break;
	case MAKE:
		c->flags = COMMAND_EXCLUSIVE;
		break;
	default:
		c->type = client->kind == MAKE_DIR ? COMMAND_MKDIR
						   : COMMAND_RMDIR;
		name_it(c, STORE_ROOT_INO, looks_dir_names[client->at]);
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
	case CUT:
		c->type = COMMAND_SETATTR;
		c->set = COMMAND_SET_SIZE;
		c->size = client->at * sizeof(client->data);
		c->data_len = 0;
		break;
	case REMOVE:
		c->type = COMMAND_UNLINK;
		c->data_len = 0;
		break;
	case MOVE:
		c->type = COMMAND_RENAME;
		c->flags = sim_chance(500) ? COMMAND_NOREPLACE : 0;
		c->data_len = 0;
		break;
	default:
		fill_making(client);
		break;
	}
}

static void begin_change(struct client *client)
{
	memset(&client->proposal, 0, sizeof(client->proposal));
	choose_change(client);
	find_files(client);
	if (looks_changes_n == changes_size) {
		changes_size = 2 * changes_size + 1024;
		looks_changes = check_realloc(
			looks_changes, changes_size * sizeof(looks_changes[0]));
	}
	client->number = looks_changes_n++;
	looks_changes[client->number] = (struct change){
		.kind = client->kind,
		.at = client->at,
	};
	fill_command(client);
	count.begun++;
	client->proposal.cb = changed;
	node_propose(client->machine->node, &client->proposal);
}

static void begin_read(struct client *client)
{
	memset(&client->gate, 0, sizeof(client->gate));
	choose_read(client);
	if (client->kind == READ_LIST) {
		client->list_n = looks_lists[client->at].n;
		client->done_n = looks_lists[client->at].done_n;
	}
	client->gate.cb = gated;
	if (node_read_barrier(client->machine->node, &client->gate)) {
		gated(&client->gate, 0);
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
	client->frontier = frontier;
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
	sim_plan(&client->event, 1 + sim_below(config.think_max_us), begin,
		 NULL);
}

/* ---- Beginning and end -------------------------------------------------- */

void clients_init(const struct clients_config *c)
{
	unsigned i;

	config = *c;
	CHECK(config.n <= CLIENTS_MAX);
	memset(&count, 0, sizeof(count));
	stopped = false;
	frontier = 0;
	looks_changes_n = 1;
	changes_size = 1024;
	looks_changes = check_calloc(changes_size, sizeof(looks_changes[0]));
	for (i = 0; i < LISTS; i++) {
		looks_lists[i].seen = check_calloc(LIST_MAX, sizeof(uint64_t));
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
	return holds_none();
}

bool clients_none_is_nameless(struct node *node)
{
	struct store_usage usage;

	store_usage(node_store(node), &usage);
	return usage.orphan_inodes == 0;
}

void clients_check_end(struct node *node)
{
	struct client last = {.frontier = frontier};
	unsigned i;

	last.kind = READ_LIST;
	for (i = 0; i < LISTS; i++) {
		last.at = i;
		last.list_n = looks_lists[i].n;
		last.done_n = looks_lists[i].done_n;
		looks_look(node, &last);
	}
	last.kind = READ_REGISTER;
	for (i = 0; i < REGISTERS; i++) {
		last.at = i;
		looks_look(node, &last);
	}
	last.kind = READ_CELLS;
	looks_look(node, &last);
	last.kind = READ_SLOTS;
	looks_look(node, &last);
	looks_judge();
}

void clients_fini(void)
{
	unsigned i;

	for (i = 0; i < config.n; i++) {
		sim_cancel(&clients[i].event);
	}
	for (i = 0; i < LISTS; i++) {
		free(looks_lists[i].seen);
		free(looks_lists[i].done);
	}
	free(looks_changes);
	memset(looks_lists, 0, sizeof(looks_lists));
	memset(clients, 0, sizeof(clients));
	looks_changes = NULL;
	holds_fini();
	history_clear();
}
