/*
 * See dead.h. The askers are a table of fixed size: a thread whose number falls
 * on the same place as another's takes it. The lock is held for a few
 * instructions.
 *
 * Failure modes: none.
 * Thread: the prototypes say it.
 */
#include "fs/cache/generation.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "store/base/check.h"
#include "store/format/command.h"

/* The last LOOKUP of a thread; ino 0: it was told of no directory. */
struct dead_asker {
	pid_t tid;
	uint64_t parent;
	uint64_t ino;
	char name[COMMAND_NAME_MAX + 1];
};

struct dead_renewed {
	UT_hash_handle hh;
	uint64_t ino;
	uint64_t generation;
};

void dead_init(struct dead *dead)
{
	mutex_init(&dead->lock);
	dead->askers = check_calloc(DEAD_ASKERS_MAX, sizeof(dead->askers[0]));
	dead->generation = DEAD_GENERATION;
}

/* The analyser takes uthash's links for dangling. NOLINTBEGIN(*-analyzer-*) */
static void drop(struct dead *dead, struct dead_renewed *renewed)
	REQUIRES(dead->lock)
{
	HASH_DEL(dead->renewed, renewed);
	free(renewed);
	atomic_fetch_sub(&dead->renewed_n, 1);
}
/* NOLINTEND(*-analyzer-*) */

void dead_fini(struct dead *dead)
{
	mutex_lock(&dead->lock);
	while (dead->renewed != NULL) {
		drop(dead, dead->renewed);
	}
	free(dead->askers);
	mutex_unlock(&dead->lock);
	mutex_fini(&dead->lock);
}

static struct dead_asker *place_of(struct dead *dead, pid_t tid)
	REQUIRES(dead->lock)
{
	return &dead->askers[(unsigned)tid % DEAD_ASKERS_MAX];
}

void dead_asked(struct dead *dead, pid_t tid)
{
	struct dead_asker *asker;

	mutex_lock(&dead->lock);
	asker = place_of(dead, tid);
	asker->tid = tid;
	asker->ino = 0;
	mutex_unlock(&dead->lock);
}

void dead_told(struct dead *dead, pid_t tid, uint64_t parent, const char *name,
	       uint64_t ino)
{
	size_t len = strlen(name);
	struct dead_asker *asker;

	CHECK(len <= COMMAND_NAME_MAX);
	mutex_lock(&dead->lock);
	asker = place_of(dead, tid);
	asker->tid = tid;
	asker->parent = parent;
	asker->ino = ino;
	memcpy(asker->name, name, len + 1);
	mutex_unlock(&dead->lock);
}

uint64_t dead_believed(struct dead *dead, pid_t tid, uint64_t parent,
		       const char *name)
{
	const struct dead_asker *asker;
	uint64_t ino = 0;

	mutex_lock(&dead->lock);
	asker = place_of(dead, tid);
	if (asker->tid == tid && asker->parent == parent &&
	    strcmp(asker->name, name) == 0) {
		ino = asker->ino;
	}
	mutex_unlock(&dead->lock);
	return ino;
}

void dead_renew(struct dead *dead, uint64_t ino)
{
	struct dead_renewed *renewed = check_calloc(1, sizeof(*renewed));
	struct dead_renewed *before;

	mutex_lock(&dead->lock);
	HASH_FIND(hh, dead->renewed, &ino, sizeof(ino), before);
	if (before == NULL &&
	    atomic_load(&dead->renewed_n) == DEAD_RENEWED_MAX) {
		before = dead->renewed;
	}
	if (before != NULL) {
		drop(dead, before);
	}
	renewed->ino = ino;
	renewed->generation = ++dead->generation;
	HASH_ADD(hh, dead->renewed, ino, sizeof(ino), renewed);
	atomic_fetch_add(&dead->renewed_n, 1);
	mutex_unlock(&dead->lock);
}

void dead_forget(struct dead *dead, uint64_t ino)
{
	struct dead_renewed *renewed;

	if (atomic_load(&dead->renewed_n) == 0) {
		return;
	}
	mutex_lock(&dead->lock);
	HASH_FIND(hh, dead->renewed, &ino, sizeof(ino), renewed);
	if (renewed != NULL) {
		drop(dead, renewed);
	}
	mutex_unlock(&dead->lock);
}

uint64_t dead_generation(struct dead *dead, uint64_t ino)
{
	uint64_t generation = DEAD_GENERATION;
	struct dead_renewed *renewed;

	if (atomic_load(&dead->renewed_n) == 0) {
		return generation; /* As ever, almost. */
	}
	mutex_lock(&dead->lock);
	HASH_FIND(hh, dead->renewed, &ino, sizeof(ino), renewed);
	if (renewed != NULL) {
		generation = renewed->generation;
	}
	mutex_unlock(&dead->lock);
	return generation;
}
