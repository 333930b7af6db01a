/*
 * Who has locks through this node: by file, and by the handles they were asked
 * for through.
 *
 * The kernel names an owner by a number (of an open file for flock(2) and for
 * open file description locks, of a process for the others) that it gives to
 * somebody else as soon as the owner is no more; we may still be at giving its
 * locks back then. So a locker has a number of our own, which is never used
 * again, and that is what the cluster knows.
 *
 * A locker lives as long as one of the handles that it used: closing the last
 * one gives back whatever it may hold. The kernel does not say of a lock by
 * fcntl(2) which sort it is, and tells nobody when one of an open file
 * description is closed: therefore all go by their handles.
 *
 * The fence. A handle that has locks is bound to the session in which they were
 * granted: what is written through it goes out in that session, and what is
 * read through it counts only if that session is there afterwards. When the
 * session has ended the locks were lost, perhaps to somebody else, and both are
 * ESTALE; until the lock that was lost is given up, or the handle closed. A
 * process that has POSIX locks is bound so in all its handles on the file.
 *
 * The kernel writes a page of a mapping through any handle of the file, and
 * does not say who has changed it. So pages are bound to all locks that
 * programs of this node have on the file: one that was lost holds up those of
 * others, too.
 *
 * Thread: any.
 */
#pragma once

#include "fs/file/handle.h"

struct locker {
	struct locker *prev; /* On the same file. */
	struct locker *next;
	uint64_t owner;   /* The kernel's number for it, */
	uint64_t number;  /* and ours. */
	uint64_t ino;     /* Of the file, in the store. */
	uint64_t session; /* In which it may hold locks; 0: it holds none. */
	bool granted;     /* It knows of one. */
	uint8_t kind;
	unsigned handles;  /* That it used. */
	unsigned requests; /* Under way. */
};

/* In a handle's list of who used it. */
struct locker_use {
	struct locker_use *next;
	struct locker *locker;
};

/* What has to be unlocked for an owner that is no more. */
struct locker_rest {
	uint64_t ino;
	uint64_t number;
	uint64_t session;
	uint8_t kind;
};

/* A request of this owner begins; it ends with locker_end(). */
struct locker *locker_begin(struct fs *fs, struct handle *handle,
			    uint64_t owner, uint8_t kind);
/* The same if the owner may hold anything, or asks for it; else NULL. */
struct locker *locker_begin_unlock(struct fs *fs, const struct handle *handle,
				   uint64_t owner, uint8_t kind);

enum locker_news {
	LOCKER_SAME,
	LOCKER_HOLDS,    /* In this session. */
	LOCKER_MAY_HOLD, /* Nobody knows. */
	LOCKER_FREE,     /* Nothing any more, unless it asks for another. */
};

/*
 * The request has ended. True: nobody will unlock what it has now but the
 * caller; *rest is filled. Frees the locker if it is not used any more.
 */
bool locker_end(struct fs *fs, struct locker *locker, enum locker_news news,
		uint64_t session, struct locker_rest *rest);

/*
 * The locker could not be told to be unlocked: it begins anew with another
 * number, and the caller sees to the old one. False: it has requests under the
 * old one, so closing will do it.
 */
bool locker_renew(struct fs *fs, struct locker *locker,
		  struct locker_rest *rest);

/* How the cluster knows it; session 0: not at all. */
struct locker_rest locker_identity(struct fs *fs, const struct handle *handle,
				   uint64_t owner, uint8_t kind);

/*
 * The session that reads and writes of this handle by this process (as the
 * kernel names it; 0: whoever it is) are bound to; 0: none.
 */
uint64_t handle_fence(struct fs *fs, const struct handle *handle,
		      uint64_t owner);
uint64_t handle_fence_locked(const struct files *files,
			     const struct handle *handle, uint64_t owner)
	REQUIRES(files->lock);
/* That pages of mappings are bound to. */
uint64_t handle_page_fence(struct fs *fs, const struct handle *handle);
/*
 * The fence of COPY_FILE_RANGE, which names no lock owner: the handle's locks
 * and all POSIX locks of this node on the file.
 */
uint64_t handle_copy_fence(struct fs *fs, const struct handle *handle);
/* That requests of the locker through the handle are bound to. */
uint64_t locker_fence(struct fs *fs, const struct handle *handle,
		      const struct locker *locker);

/*
 * After a read whose handle had this fence: -ESTALE if the session has ended,
 * else the locks were held all the while. Errors: -EBADMSG, -EIO.
 */
int fence_check(struct fs *fs, uint64_t fence);

/* Whether programs of this node have locks on the file. */
bool handle_is_locked(struct fs *fs, const struct handle *handle);

/* The handle is closed: unlocks what nobody else can any more. */
void lockers_close(struct fs *fs, struct handle *handle);
