/*
 * Remembers each thread's last read barrier in a table of fixed size. A thread
 * whose slot is taken by another, or that is not visible in /proc, only loses
 * the optimisation: its next request passes a barrier of its own.
 */
#include "fs/syscall/barrier_reuse.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"

/* What is known of a thread's last LOOKUP, GETATTR or CREATE. */
struct last_barrier {
	pid_t tid;
	bool covered; /* By a read barrier. */
	bool created; /* `found` is the result of a CREATE. */
	bool is_dir;
	uint64_t found; /* The inode whose GETATTR must follow, or 0. */

	/* The next three fields stay valid throughout one path walk. */
	bool has_call;
	struct caller_syscall call;
	/* The result of submounts_absent() at the first directory, or 0. */
	uint64_t mounts;
};

void barrier_reuse_init(struct barrier_reuse *reuse)
{
	assume_unshared();
	submounts_init(&reuse->submounts);
	mutex_init(&reuse->lock);
	reuse->table = check_calloc(BARRIER_REUSE_THREADS_MAX,
				    sizeof(reuse->table[0]));
}

void barrier_reuse_fini(struct barrier_reuse *reuse)
{
	assume_unshared();
	free(reuse->table);
	mutex_fini(&reuse->lock);
	submounts_fini(&reuse->submounts);
}

static struct last_barrier *slot_of(struct barrier_reuse *reuse, pid_t tid)
	REQUIRES(reuse->lock)
{
	return &reuse->table[(unsigned)tid % BARRIER_REUSE_THREADS_MAX];
}

/* Removes the thread's record and returns it. It is blank if there is none. */
static struct last_barrier remove_record(struct barrier_reuse *reuse, pid_t tid)
{
	struct last_barrier last = {.tid = tid};

	mutex_lock(&reuse->lock);
	if (tid > 0 && slot_of(reuse, tid)->tid == tid) {
		last = *slot_of(reuse, tid);
		slot_of(reuse, tid)->tid = 0;
	}
	mutex_unlock(&reuse->lock);
	return last;
}

static void put_record(struct barrier_reuse *reuse,
		       const struct last_barrier *record)
{
	mutex_lock(&reuse->lock);
	*slot_of(reuse, record->tid) = *record;
	mutex_unlock(&reuse->lock);
}

/*
 * Returns true if this open(2) checks permissions, which sends a GETATTR. An
 * open for writing fails on a directory before that check.
 */
static bool open_checks(unsigned long flags, bool is_dir)
{
	const unsigned long writes = O_ACCMODE | O_CREAT | O_TRUNC;

	return (flags & O_PATH) == 0 && !(is_dir && (flags & writes) != 0);
}

/*
 * Returns true if this access(2) checks permissions. On a read-only file
 * system, W_OK fails before that check.
 */
static bool access_checks(unsigned long mode, bool is_dir)
{
	return !(is_dir && (mode & W_OK) != 0);
}

/*
 * Returns true if the system call sends a GETATTR for the inode that its LOOKUP
 * found, even at the end of its path. Otherwise the GETATTR might belong to a
 * later call that has another path in the same buffer.
 *
 * No call sends a GETATTR for a file in the middle of its path, or for a link
 * that it follows, so the result can be wrong for those. That matters only if a
 * later call begins at such an inode, through a descriptor or a bind mount;
 * docs/reference/kernel.md lists that exception.
 */
static bool getattr_follows(const struct caller_syscall *call, bool is_dir)
{
	switch (call->number) {
#ifdef SYS_open
	case SYS_open:
		return open_checks(call->args[1], is_dir);
	case SYS_stat:
	case SYS_lstat:
		return true;
	case SYS_access:
		return access_checks(call->args[1], is_dir);
#endif
	case SYS_faccessat:
	case SYS_faccessat2:
		return access_checks(call->args[2], is_dir);
	case SYS_newfstatat:
		return (call->args[3] & AT_STATX_DONT_SYNC) == 0;
	case SYS_statx:
		return (call->args[2] & AT_STATX_DONT_SYNC) == 0 &&
		       (call->args[3] & STATX_BASIC_STATS) != 0;
	case SYS_openat:
		return open_checks(call->args[2], is_dir);
	default:
		return false;
	}
}

/* Returns true if a GETATTR of last->found belongs to the recorded call. */
static bool is_same_call(struct barrier_reuse *reuse,
			 const struct last_barrier *last)
{
	struct caller_syscall call;

	if (last->created) {
		return caller_is_opening(last->tid);
	}
	return caller_get_syscall(last->tid, &call) &&
	       memcmp(&call, &last->call, sizeof(call)) == 0 &&
	       (!last->is_dir ||
		submounts_absent(&reuse->submounts) == last->mounts);
}

bool barrier_reuse_take(struct barrier_reuse *reuse, pid_t tid, uint64_t ino)
{
	struct last_barrier last = remove_record(reuse, tid);
	bool reused =
		last.covered &&
		(ino == 0 || (ino == last.found && is_same_call(reuse, &last)));

	if (reused && last.has_call) {
		/* barrier_reuse_record() sets this again before the reply. */
		last.covered = false;
		put_record(reuse, &last);
	}
	return reused;
}

/*
 * Returns true if the thread can reach no "submount", a file system that is
 * mounted inside this mount. A call whose path enters a submount at a directory
 * sends no GETATTR for that directory.
 */
static bool has_no_submounts(struct barrier_reuse *reuse,
			     struct last_barrier *record)
{
	if (record->mounts == 0 && caller_shares_mounts(record->tid)) {
		record->mounts = submounts_absent(&reuse->submounts);
	}
	return record->mounts != 0;
}

void barrier_reuse_record(struct barrier_reuse *reuse, pid_t tid,
			  uint64_t found, bool is_dir)
{
	struct last_barrier record = remove_record(reuse, tid);

	if (found != 0 && !record.has_call) {
		record.has_call = caller_get_syscall(tid, &record.call);
	}
	record.covered = true;
	record.created = false;
	record.is_dir = is_dir;
	record.found = 0;
	if (found != 0 && record.has_call &&
	    getattr_follows(&record.call, is_dir) &&
	    (!is_dir || has_no_submounts(reuse, &record))) {
		record.found = found;
	}
	put_record(reuse, &record);
}

void barrier_reuse_record_create(struct barrier_reuse *reuse, pid_t tid,
				 uint64_t ino)
{
	const struct last_barrier record = {
		.tid = tid, .covered = true, .created = true, .found = ino};

	put_record(reuse, &record);
}
