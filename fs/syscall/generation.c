/*
 * Holds the two tables behind generation.h: each thread's last LOOKUP, and the
 * directories that were given a new inode generation. The first has a fixed
 * size, so threads that collide overwrite each other's entry.
 */
#include "fs/syscall/generation.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/check.h"
#include "store/base/hash_table.h"
#include "store/format/command.h"

/* A thread's last LOOKUP. `ino` is 0 unless it found a directory. */
struct last_lookup {
	pid_t tid;
	uint64_t parent;
	uint64_t ino;
	char name[COMMAND_NAME_MAX + 1];
};

struct bumped_inode {
	UT_hash_handle hh;
	uint64_t ino;
	uint64_t generation;
	size_t slot; /* In the ledger. */
};

void generation_init(struct generations *generations)
{
	assume_unshared();
	mutex_init(&generations->lock);
	generations->lookups = check_calloc(GENERATION_THREADS_MAX,
					    sizeof(generations->lookups[0]));
	generations->generation = GENERATION_FIRST;
}

/* The analyser misreads uthash's links. NOLINTBEGIN(*-analyzer-*) */
static void remove_bumped(struct generations *generations,
			  struct bumped_inode *bumped)
	REQUIRES(generations->lock)
{
	HASH_DEL(generations->bumped, bumped);
	ledger_drop(generations->ledger, &bumped->slot);
	free(bumped);
	atomic_fetch_sub(&generations->bumped_n, 1);
}
/* NOLINTEND(*-analyzer-*) */

void generation_fini(struct generations *generations)
{
	mutex_lock(&generations->lock);
	while (generations->bumped != NULL) {
		remove_bumped(generations, generations->bumped);
	}
	free(generations->lookups);
	mutex_unlock(&generations->lock);
	mutex_fini(&generations->lock);
}

static struct last_lookup *slot_of(struct generations *generations, pid_t tid)
	REQUIRES(generations->lock)
{
	return &generations->lookups[(unsigned)tid % GENERATION_THREADS_MAX];
}

void generation_lookup_begin(struct generations *generations, pid_t tid)
{
	struct last_lookup *lookup;

	mutex_lock(&generations->lock);
	lookup = slot_of(generations, tid);
	lookup->tid = tid;
	lookup->ino = 0;
	mutex_unlock(&generations->lock);
}

void generation_lookup_end(struct generations *generations, pid_t tid,
			   uint64_t parent, const char *name, uint64_t ino)
{
	size_t len = strlen(name);
	struct last_lookup *lookup;

	CHECK(len <= COMMAND_NAME_MAX);
	mutex_lock(&generations->lock);
	lookup = slot_of(generations, tid);
	lookup->tid = tid;
	lookup->parent = parent;
	lookup->ino = ino;
	memcpy(lookup->name, name, len + 1);
	mutex_unlock(&generations->lock);
}

uint64_t generation_last_lookup(struct generations *generations, pid_t tid,
				uint64_t parent, const char *name)
{
	const struct last_lookup *lookup;
	uint64_t ino = 0;

	mutex_lock(&generations->lock);
	lookup = slot_of(generations, tid);
	if (lookup->tid == tid && lookup->parent == parent &&
	    strcmp(lookup->name, name) == 0) {
		ino = lookup->ino;
	}
	mutex_unlock(&generations->lock);
	return ino;
}

void generation_bump(struct generations *generations, uint64_t ino)
{
	struct bumped_inode *bumped = check_calloc(1, sizeof(*bumped));
	struct bumped_inode *old;

	mutex_lock(&generations->lock);
	HASH_FIND(hh, generations->bumped, &ino, sizeof(ino), old);
	if (old == NULL &&
	    atomic_load(&generations->bumped_n) == GENERATION_BUMPED_MAX) {
		old = generations->bumped;
	}
	if (old != NULL) {
		remove_bumped(generations, old);
	}
	bumped->ino = ino;
	bumped->generation = ++generations->generation;
	ledger_put(generations->ledger, &bumped->slot,
		   &(struct saved){.kind = SAVED_GENERATION,
				   .generation = {ino, bumped->generation}});
	HASH_ADD(hh, generations->bumped, ino, sizeof(ino), bumped);
	atomic_fetch_add(&generations->bumped_n, 1);
	mutex_unlock(&generations->lock);
}

void generation_restore(struct generations *generations,
			const struct saved *record)
{
	struct bumped_inode *bumped = check_calloc(1, sizeof(*bumped));

	bumped->ino = record->generation.ino;
	bumped->generation = record->generation.generation;
	bumped->slot = record->slot;
	mutex_lock(&generations->lock);
	generations->generation =
		MAX(generations->generation, bumped->generation);
	HASH_ADD(hh, generations->bumped, ino, sizeof(bumped->ino), bumped);
	atomic_fetch_add(&generations->bumped_n, 1);
	mutex_unlock(&generations->lock);
}

void generation_forget(struct generations *generations, uint64_t ino)
{
	struct bumped_inode *bumped;

	if (atomic_load(&generations->bumped_n) == 0) {
		return;
	}
	mutex_lock(&generations->lock);
	HASH_FIND(hh, generations->bumped, &ino, sizeof(ino), bumped);
	if (bumped != NULL) {
		remove_bumped(generations, bumped);
	}
	mutex_unlock(&generations->lock);
}

uint64_t generation_of(struct generations *generations, uint64_t ino)
{
	uint64_t generation = GENERATION_FIRST;
	struct bumped_inode *bumped;

	if (atomic_load(&generations->bumped_n) == 0) {
		return generation; /* The common case needs no lock. */
	}
	mutex_lock(&generations->lock);
	HASH_FIND(hh, generations->bumped, &ino, sizeof(ino), bumped);
	if (bumped != NULL) {
		generation = bumped->generation;
	}
	mutex_unlock(&generations->lock);
	return generation;
}
