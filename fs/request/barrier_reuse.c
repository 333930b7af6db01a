/*
 * See proof.h. The table has a fixed size: a thread whose number falls on the
 * same place as another's takes it, and that one's next request is proved anew.
 *
 * Failure modes: a thread that /proc does not show goes without.
 * Thread: any.
 */
#include "fs/request/barrier_reuse.h"

#include <fcntl.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"

/* The last request of a thread, if it was proved. */
struct proof {
	pid_t tid;
	uint64_t found;
	struct caller_syscall call; /* If something was found. */
};

void proofs_init(struct proofs *proofs)
{
	mutex_init(&proofs->lock);
	proofs->table = check_calloc(PROOFS_MAX, sizeof(proofs->table[0]));
}

void proofs_fini(struct proofs *proofs)
{
	free(proofs->table);
	mutex_fini(&proofs->lock);
}

static struct proof *place_of(struct proofs *proofs, pid_t tid)
	REQUIRES(proofs->lock)
{
	return &proofs->table[(unsigned)tid % PROOFS_MAX];
}

/*
 * True for a call that asks for the attributes of what its path leads to; it
 * fails before only if every call that looks the same would, for that file.
 */
static bool asks_for_attributes(const struct caller_syscall *call)
{
	switch (call->number) {
#ifdef SYS_open
	case SYS_open:
		return (call->args[1] & O_PATH) == 0;
	case SYS_stat:
	case SYS_lstat:
	case SYS_access:
#endif
	case SYS_newfstatat:
	case SYS_statx:
	case SYS_faccessat:
	case SYS_faccessat2:
		return true;
	case SYS_openat:
		return (call->args[2] & O_PATH) == 0;
	default:
		return false;
	}
}

bool proof_take(struct proofs *proofs, pid_t tid, uint64_t ino)
{
	struct caller_syscall call;
	struct proof last;

	mutex_lock(&proofs->lock);
	last = *place_of(proofs, tid);
	if (last.tid == tid) {
		place_of(proofs, tid)->tid = 0;
	}
	mutex_unlock(&proofs->lock);
	if (last.tid != tid || tid <= 0) {
		return false;
	}
	return ino == 0 ||
	       (ino == last.found && caller_get_syscall(tid, &call) &&
		memcmp(&call, &last.call, sizeof(call)) == 0);
}

void proof_keep(struct proofs *proofs, pid_t tid, uint64_t found)
{
	struct proof proof = {.tid = tid, .found = found};

	if (found != 0 && !(caller_get_syscall(tid, &proof.call) &&
			    asks_for_attributes(&proof.call))) {
		proof.found = 0;
	}
	mutex_lock(&proofs->lock);
	*place_of(proofs, tid) = proof;
	mutex_unlock(&proofs->lock);
}
