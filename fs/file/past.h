/*
 * The revisions under .rev/ that the kernel knows.
 *
 * An inode number has no room for a revision, so it holds the number of a slot
 * (fs/control/stale.h). When all slots are taken, the least recently used one
 * goes to the next revision under a new number. Inodes with the old number then
 * get ESTALE.
 *
 * Ordinary users have slots apart, so they cannot evict the trees of root and
 * the daemon's user. The name in such a slot is the one user who may read it.
 *
 * Thread: any.
 */
#pragma once

#include <sys/types.h>

#include "fs/saved/ledger.h"
#include "store/base/thread.h"

enum {
	PAST_SLOTS = 1024,
	PAST_USER_SLOTS = 256, /* The last of those. */
	PAST_NOTES = 64,
	/* A past tree never changes. Once it is pruned, OPEN and READ fail. */
	PAST_CACHE_S = 10,
};

struct past_slot {
	uint64_t revision; /* 0: unused. */
	uint64_t name;     /* The kernel allows a directory only one name. */
	uint64_t used;     /* `uses` at its last use. */
	uint64_t number;   /* Its index, modulo PAST_SLOTS. */
	size_t in_ledger;
};

struct past_note {
	pid_t tid;
	uint64_t key; /* 0: unused. */
	int64_t value;
};

struct past_slots {
	struct ledger *ledger; /* Constant once mounted. May be NULL. */

	struct mutex lock;
	uint64_t uses GUARDED_BY(lock);
	struct past_slot at[PAST_SLOTS] GUARDED_BY(lock);
	struct past_note notes[PAST_NOTES] GUARDED_BY(lock);
};

void past_slots_init(struct past_slots *slots);
void past_slots_fini(struct past_slots *slots);

void past_restore(struct past_slots *slots, const struct saved *record);

/* Returns the inode number of a tree's root. `name` identifies its name. */
uint64_t past_root(struct past_slots *slots, uint64_t revision, uint64_t name);

/* Does the same for a tree that an ordinary user may read. */
uint64_t past_user_root(struct past_slots *slots, uint64_t revision, uid_t uid);

/* Returns whether the inode is of that user's tree, or of a reused slot. */
bool past_admits_user(struct past_slots *slots, uint64_t ino, uid_t uid);

/* Returns the revision of the kernel's inode, or 0 if its slot is reused. */
uint64_t past_revision(struct past_slots *slots, uint64_t ino);

/*
 * A request leaves a note for the same thread's next request about `key`, which
 * can take it once. A reload or another thread's note may discard it.
 */
void past_leave_note(struct past_slots *slots, pid_t tid, uint64_t key,
		     int64_t value);
bool past_take_note(struct past_slots *slots, pid_t tid, uint64_t key,
		    int64_t *value);
