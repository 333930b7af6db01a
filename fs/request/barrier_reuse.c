/*
 * Remembers each thread's last read barrier in a table of fixed size. A thread
 * whose slot is taken by another, or that is not visible in /proc, only loses
 * the optimisation: its next request passes a barrier of its own.
 */
#include "fs/request/barrier_reuse.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"

/* A thread's last request, if it was covered by a read barrier. */
struct last_barrier {
	pid_t tid;
	uint64_t found;
	struct caller_syscall call; /* Valid if `found` is not 0. */
};

void barrier_reuse_init(struct barrier_reuse *reuse)
{
	mutex_init(&reuse->lock);
	reuse->table = check_calloc(BARRIER_REUSE_THREADS_MAX,
				    sizeof(reuse->table[0]));
}

void barrier_reuse_fini(struct barrier_reuse *reuse)
{
	free(reuse->table);
	mutex_fini(&reuse->lock);
}

static struct last_barrier *slot_of(struct barrier_reuse *reuse, pid_t tid)
	REQUIRES(reuse->lock)
{
	return &reuse->table[(unsigned)tid % BARRIER_REUSE_THREADS_MAX];
}

/*
 * Returns true if the system call sends a GETATTR for the file at the end of
 * its path. Such a call can fail before that GETATTR only if every identical
 * call would fail too.
 */
static bool always_sends_getattr(const struct caller_syscall *call)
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

bool barrier_reuse_take(struct barrier_reuse *reuse, pid_t tid, uint64_t ino)
{
	struct caller_syscall call;
	struct last_barrier last;

	mutex_lock(&reuse->lock);
	last = *slot_of(reuse, tid);
	if (last.tid == tid) {
		slot_of(reuse, tid)->tid = 0;
	}
	mutex_unlock(&reuse->lock);
	if (last.tid != tid || tid <= 0) {
		return false;
	}
	return ino == 0 ||
	       (ino == last.found && caller_get_syscall(tid, &call) &&
		memcmp(&call, &last.call, sizeof(call)) == 0);
}

void barrier_reuse_record(struct barrier_reuse *reuse, pid_t tid,
			  uint64_t found)
{
	struct last_barrier entry = {.tid = tid, .found = found};

	if (found != 0 && !(caller_get_syscall(tid, &entry.call) &&
			    always_sends_getattr(&entry.call))) {
		entry.found = 0;
	}
	mutex_lock(&reuse->lock);
	*slot_of(reuse, tid) = entry;
	mutex_unlock(&reuse->lock);
}
