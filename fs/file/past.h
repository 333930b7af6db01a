/*
 * The inode numbers under .rev/, where each name is the tree at one revision.
 *
 * The kernel knows such a file by the store's inode number, STALE_INO_FLAG,
 * which makes it read-only, PAST_INO_FLAG, and the number of a slot that holds
 * the revision. A slot that was not used for long is given to another revision,
 * under a new number. Inodes with the old one then get ESTALE.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/thread.h"

enum {
	PAST_STORE_BITS = 40, /* For the store's inode number. */
	PAST_SLOT_BITS = 21,
	PAST_SLOTS = 1024,
};

#define PAST_INO_FLAG (1ULL << (PAST_STORE_BITS + PAST_SLOT_BITS))

struct past_slot {
	uint64_t revision; /* 0: unused. */
	uint64_t name;     /* The kernel allows a directory only one name. */
	uint64_t used;     /* `uses` at its last use. */
	uint64_t number;   /* Its index, modulo PAST_SLOTS. */
};

struct past_slots {
	struct mutex lock;
	uint64_t uses GUARDED_BY(lock);
	struct past_slot at[PAST_SLOTS] GUARDED_BY(lock);
};

/* Returns true if the kernel's inode lies under a name in .rev. */
static inline bool past_contains(uint64_t ino)
{
	return ino >> (PAST_STORE_BITS + PAST_SLOT_BITS) == 3;
}

void past_slots_init(struct past_slots *slots);
void past_slots_fini(struct past_slots *slots);

/* Returns the inode number of a tree's root. `name` identifies its name. */
uint64_t past_root(struct past_slots *slots, uint64_t revision, uint64_t name);

/* Returns the revision of the kernel's inode, or 0 if its slot is reused. */
uint64_t past_revision(struct past_slots *slots, uint64_t ino);
