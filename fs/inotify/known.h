/*
 * Tracks how the inodes that the kernel knows are used. Only those can have an
 * inotify watch. The records are those of fs/file/refs.h.
 *
 * The inotify helper (inotify.h) can raise IN_CREATE and IN_MOVED_TO only for a
 * name that the kernel takes to be absent. If a program has already looked the
 * new name up, the name must be "hidden": the helper's LOOKUP gets ENOENT, so
 * that the kernel drops the cached name. Dropping a name detaches the mounts at
 * or below it, and marks working directories and open files as deleted. So the
 * records also say how recent names were used, and known_hide() refuses to hide
 * a name that is in use.
 *
 * Thread: any.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/file/refs.h"

enum {
	/*
	 * A name is "quiet" this long after its last LOOKUP. By then, an
	 * open(2) that looked it up has sent its OPEN.
	 */
	KNOWN_QUIET_MS = 10,
	KNOWN_POLLED_MS = 40,  /* See known_hide(). */
	KNOWN_GETATTR_MS = 50, /* See known_await_getattr(). */
};

struct known {
	struct files *files; /* Constant. */
	/* Events up to this revision are replayed, and need no hiding. */
	_Atomic uint64_t replayed;
	atomic_bool tracks_watches; /* If not, all inodes count as watched. */

	struct cond getattr_ended;
	/* The last revision at which a LOOKUP moved a cached directory. */
	uint64_t moved GUARDED_BY(files->lock);
	/* The cached name that is being dropped; `ino` is 0 if none is. */
	struct {
		uint64_t parent;
		uint64_t ino;
		pid_t repeated_tid;
	} hidden GUARDED_BY(files->lock);
};

/* The use of a name in a reply. */
struct known_use {
	uint64_t parent; /* The directory of a program's LOOKUP, or else 0. */
	pid_t tid;
	bool held; /* The kernel may keep the name in use after the call. */
	bool by_helper; /* The helper of -o cache, which opens nothing. */
	bool by_number; /* The name is one in the scratch directory. */
};

/* Call it before the first reply that names an inode. */
void known_init(struct known *known, struct files *files);
void known_fini(struct known *known);

/* Returns true if an event of the inode may still have to be replayed. */
bool known_is_recent(const struct known *known, const struct inode *inode);

/*
 * Records a use of the name, between refs_add() and the reply. Returns false
 * instead if the reply would confirm the name that is being hidden. The LOOKUP
 * must then fail with ESTALE, and the kernel repeats it when the helper has
 * unlocked the directory.
 */
bool known_add(struct known *known, const struct inode *inode,
	       struct known_use use);

/* Keeps known_hide() from hiding any name that the inode has got so far. */
void known_hold(struct known *known, const struct inode *inode);

/* Records that a program's GETATTR has arrived, or has been answered. */
void known_note_getattr(struct known *known, uint64_t ino, bool is_answered);

/*
 * Waits until a program's GETATTR of a regular file is answered or is
 * KNOWN_GETATTR_MS old, so that the helper's reply does not overtake it. Of two
 * overlapping replies the kernel keeps the first. If that were the helper's,
 * the program could map more than the size that the kernel has.
 */
void known_await_getattr(struct known *known, uint64_t ino);

/* These record and test the signs of a watch that inotify.h lists. */
void known_note_watch(struct known *known, uint64_t ino);
void known_note_listing(struct known *known, uint64_t ino, bool is_open);
bool known_may_be_watched(struct known *known, uint64_t ino);

/* Returns the inode's type, or 0 if the kernel does not know it. */
uint32_t known_type(struct known *known, uint64_t ino);

/*
 * Returns the link count for a reply to the helper, which must not lower the
 * kernel's count. The kernel subtracts a program's unlink itself, perhaps after
 * this reply. If its count reached 0, it would refuse link(2) and raise
 * IN_DELETE_SELF for a file that exists.
 */
uint32_t known_nlink(struct known *known, const struct inode *inode);

/* Lists the known inodes, including the root. Owns: free(*out). */
size_t known_list(struct known *known, uint64_t **out);

/*
 * Begins to hide the name that `ino` got in `parent` at `revision`. The helper
 * must hold the directory's lock, so that no program can newly cache the name.
 *
 * A file that programs keep opening never becomes quiet. A caller that has
 * tried for KNOWN_POLLED_MS therefore sets `insists`, and the name is then
 * hidden anyway if it was looked up in that time. /proc shows the descriptors
 * that are open just then as deleted.
 *
 * Errors: -EEXIST if the name may be in use; -EBUSY if it is in use for now.
 */
int known_hide(struct known *known, uint64_t parent, uint64_t ino,
	       uint64_t revision, bool is_open, bool insists);
void known_unhide(struct known *known);
