/*
 * Keeps the notes about LOOKUPs whose error was delayed; see failed_walks.h.
 *
 * All threads outside the daemon's PID namespace have the ID 0. One of them
 * must not use up another's note, so their notes end only by expiring, after
 * the shorter SHARED_NOTE_MS.
 */
#include "fs/syscall/failed_walks.h"

#include <errno.h>
#include <signal.h>

#include <linux/fuse.h>

#include "fs/proc/caller.h"

enum { NOTE_MS = 60 * 1000, SHARED_NOTE_MS = 2000 };

void failed_walks_init(struct failed_walks *walks)
{
	mutex_init(&walks->lock);
}

void failed_walks_fini(struct failed_walks *walks)
{
	mutex_fini(&walks->lock);
}

static void drop(struct failed_walks *walks, struct failed_walk *note)
	REQUIRES(walks->lock)
{
	ledger_drop(walks->ledger, &note->slot);
	*note = walks->notes[--walks->n];
}

/*
 * Finds the thread's note for `ino`. With `ino` 0, finds any of its notes whose
 * error is EROFS, which marks the lookup before a change. Also drops the
 * expired notes that it comes across.
 */
static struct failed_walk *find(struct failed_walks *walks, uint64_t tid,
				uint64_t ino) REQUIRES(walks->lock)
{
	const uint64_t now_ms = clock_ms();

	for (unsigned i = walks->n; i > 0; i--) {
		struct failed_walk *note = &walks->notes[i - 1];

		if (now_ms >= note->expires_ms) {
			drop(walks, note);
		} else if (note->saved.tid == tid &&
			   (ino == 0 ? note->saved.error == EROFS
				     : note->saved.ino == ino)) {
			return note;
		}
	}
	return NULL;
}

static void drop_exited(struct failed_walks *walks) REQUIRES(walks->lock)
{
	for (unsigned i = walks->n; i > 0; i--) {
		if (kill((pid_t)walks->notes[i - 1].saved.tid, 0) != 0 &&
		    errno == ESRCH) {
			drop(walks, &walks->notes[i - 1]);
		}
	}
}

static int add(struct failed_walks *walks, const struct saved *record,
	       uint64_t call)
{
	const uint64_t tid = record->walk.tid;
	struct failed_walk *note;

	mutex_lock(&walks->lock);
	if (walks->n == FAILED_WALKS_MAX) {
		drop_exited(walks);
	}
	note = find(walks, tid, record->walk.ino);
	if (note == NULL && walks->n < FAILED_WALKS_MAX) {
		note = &walks->notes[walks->n++];
		note->slot = record->slot;
	}
	if (note != NULL) {
		walks->has_recovered = false;
		note->saved = record->walk;
		note->call = call;
		note->expires_ms =
			clock_ms() + (tid == 0 ? SHARED_NOTE_MS : NOTE_MS);
		ledger_put(walks->ledger, &note->slot, record);
	}
	mutex_unlock(&walks->lock);
	return note == NULL ? -ENOMEM : 0;
}

int failed_walks_add(struct failed_walks *walks, pid_t tid, uint64_t ino,
		     int status)
{
	const struct saved record = {
		.kind = SAVED_WALK,
		.walk = {(uint64_t)tid, ino, (uint64_t)-status},
	};

	return add(walks, &record, caller_call_hash(tid));
}

void failed_walks_restore(struct failed_walks *walks,
			  const struct saved *record)
{
	/*
	 * This cannot fail: all notes fitted into the previous daemon's table.
	 */
	(void)add(walks, record, 0);
}

void failed_walks_confirm(struct failed_walks *walks, pid_t tid, uint64_t ino)
{
	struct failed_walk *note;

	if (walks->n == 0) {
		return;
	}
	mutex_lock(&walks->lock);
	walks->has_recovered = true;
	note = find(walks, (uint64_t)tid, ino);
	if (note != NULL && tid != 0) {
		drop(walks, note);
	}
	mutex_unlock(&walks->lock);
}

/* Returns the note of the walk that this request may continue, or NULL. */
static struct failed_walk *note_of(struct failed_walks *walks,
				   const struct fuse_in_header *in)
	REQUIRES(walks->lock)
{
	const struct fuse_link_in *link = (const void *)(in + 1);

	switch (in->opcode) {
	case FUSE_GETATTR:
	case FUSE_SETATTR:
	case FUSE_READLINK:
	case FUSE_STATFS:
	case FUSE_GETXATTR:
	case FUSE_LISTXATTR:
	case FUSE_SETXATTR:
	case FUSE_REMOVEXATTR:
		return find(walks, in->pid, in->nodeid);
	case FUSE_LINK:
		return find(walks, in->pid, link->oldnodeid);
	/*
	 * These requests name no inode, so they match any of the thread's notes
	 * of a failed change. Fail them at once, rather than wait for the
	 * quorum a second time.
	 */
	case FUSE_UNLINK:
	case FUSE_RMDIR:
	case FUSE_RENAME:
	case FUSE_RENAME2:
		return walks->has_recovered ? NULL : find(walks, in->pid, 0);
	default:
		return NULL;
	}
}

static bool has_note(struct failed_walks *walks,
		     const struct fuse_in_header *in)
{
	bool found;

	mutex_lock(&walks->lock);
	found = note_of(walks, in) != NULL;
	mutex_unlock(&walks->lock);
	return found;
}

int failed_walks_take(struct failed_walks *walks, const void *message)
{
	const struct fuse_in_header *in = message;
	struct failed_walk *note;
	uint64_t call;
	int rv = 0;

	if (walks->n == 0 || !has_note(walks, in)) {
		return 0;
	}
	call = caller_call_hash((pid_t)in->pid);
	mutex_lock(&walks->lock);
	/* Loop, because a rename can have a note for each of its two paths. */
	while ((note = note_of(walks, in)) != NULL) {
		if (call == 0 || note->call == 0 || call == note->call) {
			rv = -(int)note->saved.error;
		}
		if (note->saved.tid == 0) {
			break;
		}
		drop(walks, note);
	}
	mutex_unlock(&walks->lock);
	return rv;
}
