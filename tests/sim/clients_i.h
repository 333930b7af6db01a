/*
 * What clients.c (operations), looks.c (what is read, and what it tells) and
 * holds.c (files without a name) know of each other.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "tests/sim/clients.h"
#include "tests/sim/sim.h"

struct machine;

enum {
	CLIENTS_MAX = 8,
	LISTS = 2,
	LIST_MAX = 1 << 16,
	/* Variables. */
	REGISTERS = 2,
	CELLS = 4,
	DIRS = 2,
	SLOTS = 4,
	FIRST_CELL = REGISTERS,
	FIRST_DIR = FIRST_CELL + CELLS,
	FIRST_SLOT = FIRST_DIR + DIRS,
};

enum operation_kind {
	APPEND,     /* at: a list. */
	MAKE_LIST,  /* It holds the number already. */
	SET,        /* at: a register. */
	WRITE_CELL, /* at: a cell. */
	CUT,        /* at: how many cells are left. */
	MAKE_CELLS,
	MAKE_DIR, /* at: a directory. */
	REMOVE_DIR,
	MAKE,   /* at: a slot. */
	REMOVE, /* at: a slot. */
	MOVE,   /* at: a slot; to: another one. */
	READ_LIST,
	READ_REGISTER,
	READ_CELLS,
	READ_SLOTS,
};

enum outcome { UNDER_WAY, DONE, REFUSED, UNKNOWN };

/* Every change ever begun, by its number. */
struct change {
	enum operation_kind kind;
	unsigned at;
	enum outcome outcome;
	uint64_t in_list; /* Place in the list, from 1; 0: not seen. */
	uint64_t ino;     /* Of the file made in a slot; 0: not known. */
};

struct list {
	/* What the longest read has shown. */
	uint64_t *seen;
	uint64_t n;
	uint64_t *done; /* Numbers of what was done, in order. */
	uint64_t done_n;
	uint64_t done_size;
};

struct client {
	struct sim_event event;
	bool busy;
	struct machine *machine;
	struct proposal proposal;
	struct read_barrier gate;
	enum operation_kind kind;
	unsigned at;
	unsigned to;
	uint64_t number;
	uint8_t data[8];
	/* When it began: */
	uint64_t moment;
	uint64_t frontier;
	uint64_t list_n;
	uint64_t done_n;
};

/* Where a slot is: its directory (DIRS: the root), and its name there. */
struct slot {
	unsigned dir;
	const char *name;
};

/* ---- looks.c ------------------------------------------------------------- */

extern const char *const looks_list_names[LISTS];
extern const char *const looks_register_names[REGISTERS];
extern const char *const looks_dir_names[DIRS];
extern const struct slot looks_slots[SLOTS];
extern const char looks_cells_name[];
extern struct list looks_lists[LISTS];
extern struct change *looks_changes; /* [0] is none. */
extern uint64_t looks_changes_n;

/* False: it is not there. */
bool looks_find(struct node *node, const struct store_view *view,
		uint64_t parent, const char *name, struct inode *out);
/* As that; *dir is the directory's number, 0: that is not there either. */
bool looks_find_slot(struct node *node, const struct store_view *view,
		     unsigned number, uint64_t *dir, struct inode *out);
/* What was put into a file of a slot when it was made. */
uint64_t looks_token(struct node *node, const struct store_view *view,
		     uint64_t ino);
/* Reads what the client wants to, as this node has it, and judges it. */
void looks_look(struct node *node, const struct client *client);
void looks_note_in_list(struct list *list, uint64_t number);
/* What it has done to variables, or may have; result may be NULL. */
void looks_note_effects(const struct client *client, uint64_t position,
			const struct command_result *result);
/* All that was seen of variables. */
void looks_judge(void);

/* ---- holds.c ------------------------------------------------------------- */

/* Holds open what it finds in one of the slots at this machine, for a while. */
void holds_begin(struct machine *m, uint64_t ino, uint64_t token,
		 uint64_t for_us);
bool holds_none(void);
/* How many were read when they had no name any more. */
uint64_t holds_read(void);
void holds_fini(void);
