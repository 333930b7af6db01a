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

struct lock_owner {
	struct lock_owner *prev; /* On the same file. */
	struct lock_owner *next;
	uint64_t kernel_id; /* The kernel's number for it, */
	uint64_t id;        /* and ours. */
	uint64_t ino;       /* Of the file, in the store. */
	uint64_t session;   /* In which it may hold locks; 0: it holds none. */
	bool granted;       /* It knows of one. */
	uint8_t kind;
	unsigned handles;  /* That it used. */
	unsigned requests; /* Under way. */
};

/* In a handle's list of who used it. */
struct lock_owner_ref {
	struct lock_owner_ref *next;
	struct lock_owner *owner;
};

/* What has to be unlocked for an owner that is no more. */
struct lock_identity {
	uint64_t ino;
	uint64_t id;
	uint64_t session;
	uint8_t kind;
};

/* A request of this owner begins; it ends with lock_owner_end(). */
struct lock_owner *lock_owner_begin(struct files *files, struct handle *handle,
				    uint64_t kernel_id, uint8_t kind);
/* The same if the owner may hold anything, or asks for it; else NULL. */
struct lock_owner *lock_owner_begin_unlock(struct files *files,
					   const struct handle *handle,
					   uint64_t kernel_id, uint8_t kind);

enum lock_outcome {
	LOCK_OUTCOME_UNCHANGED,
	LOCK_OUTCOME_HELD,    /* In this session. */
	LOCK_OUTCOME_UNKNOWN, /* Nobody knows. */
	/* Nothing any more, unless it asks for another. */
	LOCK_OUTCOME_RELEASED,
};

/*
 * The request has ended. True: nobody will unlock what it has now but the
 * caller; *identity is filled. Frees the locker if it is not used any more.
 */
bool lock_owner_end(struct files *files, struct lock_owner *owner,
		    enum lock_outcome outcome, uint64_t session,
		    struct lock_identity *identity);

/*
 * The locker could not be told to be unlocked: it begins anew with another
 * number, and the caller sees to the old one. False: it has requests under the
 * old one, so closing will do it.
 */
bool lock_owner_renew(struct files *files, struct lock_owner *owner,
		      struct lock_identity *identity);

/* How the cluster knows it; session 0: not at all. */
struct lock_identity lock_owner_identity(struct files *files,
					 const struct handle *handle,
					 uint64_t kernel_id, uint8_t kind);

/*
 * The session that reads and writes of this handle by this process (as the
 * kernel names it; 0: whoever it is) are bound to; 0: none.
 */
uint64_t lock_owner_io_fence(struct files *files, const struct handle *handle,
			     uint64_t kernel_id);
uint64_t lock_owner_io_fence_locked(const struct files *files,
				    const struct handle *handle,
				    uint64_t kernel_id) REQUIRES(files->lock);
/* That pages of mappings are bound to. */
uint64_t lock_owner_page_fence(struct files *files,
			       const struct handle *handle);
/*
 * The fence of COPY_FILE_RANGE, which names no lock owner: the handle's locks
 * and all POSIX locks of this node on the file.
 */
uint64_t lock_owner_copy_fence(struct files *files,
			       const struct handle *handle);
/* That requests of the locker through the handle are bound to. */
uint64_t lock_owner_lock_fence(struct files *files, const struct handle *handle,
			       const struct lock_owner *owner);

/*
 * After a read whose handle had this fence: -ESTALE if the session has ended,
 * else the locks were held all the while. Errors: -EBADMSG, -EIO.
 */
int lock_owner_check_fence(struct files *files, uint64_t fence);

/* Whether programs of this node have locks on the file. */
bool lock_owner_any_on_file(struct files *files, const struct handle *handle);

/*
 * Removes one lock owner from a handle that is being closed. Returns false if
 * none is left. If identity->session is not 0, the caller must release the
 * locks of that owner, which has no other handle.
 */
bool lock_owner_detach(struct files *files, struct handle *handle,
		       struct lock_identity *identity);
