/* Watches for signs of nested mounts; see nesting.h. */
#include "fs/syscall/nesting.h"

#include "fs/proc/caller.h"

void nesting_watch(struct nesting *nesting, struct submounts *submounts,
		   _Atomic uint64_t *published)
{
	nesting->submounts = submounts;
	nesting->published = published;
	nesting->is_excluded = true;
}

static _Atomic uint64_t *slot_of(struct nesting *nesting, pid_t tid)
{
	return &nesting->last_found[(unsigned)tid % NESTING_THREADS_MAX];
}

static uint64_t key_of(pid_t tid, uint64_t ino)
{
	return (uint64_t)tid << 40 ^ ino;
}

void nesting_note_walk(struct nesting *nesting, pid_t tid, uint64_t ino)
{
	if (!nesting->is_excluded ||
	    atomic_exchange(slot_of(nesting, tid), 0) == key_of(tid, ino)) {
		return;
	}
	if (nesting_is_possible(nesting) || !caller_shares_mounts(tid)) {
		if (nesting->published != NULL) {
			*nesting->published = 0;
		}
		nesting->is_excluded = false;
	}
}

void nesting_note_found(struct nesting *nesting, pid_t tid, uint64_t ino)
{
	*slot_of(nesting, tid) = key_of(tid, ino);
}

bool nesting_is_possible(struct nesting *nesting)
{
	return !nesting->is_excluded ||
	       !submounts_is_only_mount(nesting->submounts);
}
