/*
 * The replicated state: a tree of files in a database.
 *
 * The database changes only through store_apply(), which turns one committed
 * entry of the log into one write batch that holds the entry's index as well:
 * whatever moment a crash picks, the database is the state after some entry,
 * and the entries after it are applied again from the log. Reads run on any
 * thread beside it.
 *
 * After a crash the database is as of its last store_flush(), or a later flush
 * of its own; entries up to store_applied_index() as seen after opening need
 * not be in the log.
 *
 * Equal entries make equal databases, byte for byte: store_dump() shows it.
 *
 * Files without a name. An unlinked file stays readable and writable through
 * open descriptors on every node. Since each node has all data, each looks
 * after its own descriptors: the last unlink moves the inode to a list that is
 * no part of the replicated state, and store_sweep() deletes what nobody has
 * open here. Commands for such an inode are applied by the nodes that have it
 * still; nothing replicated depends on whether they do, nor does store_dump()
 * show it.
 *
 * It knows neither raft nor FUSE nor the network.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "store/base/err.h"
#include "store/base/logger.h"
#include "store/base/thread.h"
#include "store/format/command.h"
#include "store/format/entry.h"

enum {
	STORE_ROOT_INO = 1,
	STORE_FORMAT_VERSION = 1,
	STORE_SESSIONS_MAX = 1024,
	STORE_LINKS_MAX = 65000, /* Names of one file: as ext4. */
	/* Bytes of the names of an inode's attributes, each ended by NUL. */
	STORE_XATTR_LIST_MAX = 64 * 1024,
	/* Locks held, and three for each that is waited for, in all. */
	STORE_LOCKS_MAX = 65536,
	/* Who has just looked a file up can still open it when it is gone. */
	STORE_NAMELESS_MS = 1000,
};

struct store;

/* Attributes of an inode, the same on all nodes. */
struct inode {
	uint64_t ino;
	uint64_t parent; /* Of a directory; 0 for all else. */
	uint32_t mode;   /* Type and permissions, as st_mode. */
	uint32_t uid;
	uint32_t gid;
	uint32_t nlink;
	uint64_t size;    /* Bytes. */
	uint64_t change;  /* Index of the entry that changed it last. */
	uint64_t written; /* The same of its bytes: of a file. */
	/* The same of bytes that it had before: not by adding to its end. */
	uint64_t rewritten;
	int64_t atime_ns; /* Since the epoch, as the leader's clock said. */
	int64_t mtime_ns;
	int64_t ctime_ns;
};

/* As in each digit of a mode. */
enum { INODE_READ = 4, INODE_WRITE = 2 };

/*
 * Whether the file's mode allows this user all of `want`. Of the user's groups
 * one is known: if that is not the file's another one may be, so only what both
 * the group and all others may do is allowed.
 */
static inline bool inode_allows(const struct inode *inode, uint32_t uid,
				uint32_t gid, uint32_t want)
{
	uint32_t group = inode->mode >> 3;
	uint32_t bits = gid == inode->gid ? group : group & inode->mode;

	if (uid == inode->uid) {
		bits = inode->mode >> 6;
	}
	return uid == 0 || (bits & want) == want;
}

/* As Linux: set-group-id without group execution is something else. */
static inline void inode_kill_suid(struct inode *inode)
{
	inode->mode &= ~(uint32_t)S_ISUID;
	if ((inode->mode & S_IXGRP) != 0) {
		inode->mode &= ~(uint32_t)S_ISGID;
	}
}

/* What an entry has changed, for whoever keeps copies of it. */
struct store_change {
	uint64_t ino;     /* The inode; with a name, its directory. */
	const char *name; /* Not NUL-terminated; NULL: the inode itself. */
	size_t name_len;
};

struct store_config {
	const char *dir;           /* Of the database; made if it is missing. */
	size_t cache_bytes;        /* Block cache; 0 means 32 MiB. */
	size_t write_buffer_bytes; /* All memtables; 0 means 32 MiB. */
	/*
	 * Only to look at: it must exist, and nothing in `dir` is changed. For
	 * store_dump(), views and check_run(); nothing may be applied. What
	 * apply keeps in memory is not read, so that much may be damaged.
	 */
	bool read_only;
	bool rewrite_tables;         /* See db.h; not for store_replace(). */
	const struct logger *logger; /* NULL: nothing is logged. */

	/*
	 * An inode, or what a name stands for, was changed, and reads see it.
	 * NULL: another database has come, so anything may be changed. Runs on
	 * the thread of store_apply() or store_replace(), before these return;
	 * must not block. NULL: nobody asks.
	 */
	void (*changed_cb)(void *ctx, const struct store_change *change);
	/*
	 * Whether a program of this node has the file open, which has no name
	 * any more; if not, it is gone before this is asked again. Runs on the
	 * thread of store_sweep(); must not block. NULL: nobody has any.
	 */
	bool (*is_open_cb)(void *ctx, uint64_t ino);
	void *ctx;
};

/*
 * Opens the database, making an empty one (a root directory, mode 0755, owned
 * by root, times 0) where there is none.
 *
 * Errors, with `err` filled:
 *   -EBADMSG     damaged; err->exit_status is ERR_EXIT_CORRUPT and the text
 *                names the file.
 *   -EOPNOTSUPP  a newer format; ERR_EXIT_MISMATCH.
 *   -EIO, -ENOSPC, -ENOMEM...
 * Owns: store_close() it. Thread: any, not the loop.
 */
int store_open(struct store **out, const struct store_config *config,
	       struct err *err) OFF_LOOP;

/*
 * Flushes what can be flushed and closes. NULL is accepted. That all views and
 * directories are closed is the caller's business (CHECK).
 */
void store_close(struct store *store) OFF_LOOP;

/*
 * Why a call failed with -EBADMSG, -EIO or -ENOSPC last: the text names the
 * file that is damaged, or the record. An empty text: none did. Thread: any.
 */
void store_fault(struct store *store, struct err *out) ANY_THREAD;

/* What became of one command of an entry. */
struct command_result {
	uint64_t session; /* Of the command, */
	uint64_t seq;     /* and its number in it. */
	uint64_t ended;   /* A session that it ended, or its own, if that */
			  /* had ended before; else 0. */
	int verdict;      /* 0, or a negative errno: refused, no change. */
	bool duplicate;   /* Applied earlier; this is the stored answer. */
	/*
	 * It was for an inode that has no name, or is none: verdict, value and
	 * inode are this node's own. The stored answer is that it was done.
	 */
	bool nameless;
	uint64_t value; /* As the command's type says. */
	/*
	 * The inode made, changed or removed, afterwards. Of a CREATE that is
	 * refused because of what has the name: that.
	 */
	struct inode inode;
};

/* What became of a LOCK: command_result.value. */
enum lock_result {
	LOCK_GRANTED = 0, /* Or unlocked. */
	LOCK_QUEUED = 1,  /* It waits; see store_grants(). */
	/* Somebody else has it. A flock that was to be converted is lost. */
	LOCK_BUSY = 2,
};

/*
 * Applies the next entry.
 *
 * @results  room for COMMAND_BATCH_MAX; results[i] is of the i-th command.
 * @n        how many there were; 0 for BARRIER and CHANGE entries.
 *
 * Besides the rules' own, a verdict is -ESTALE: the session does not exist, or
 * ended; -EALREADY: below the session's floor, so applied and answered before.
 *
 * An entry at or below store_applied_index() changes nothing and has n = 0.
 * A gap is a mistake of the caller's (CHECK).
 *
 * Errors, after each of which nothing was changed:
 *   -EBADMSG     the entry or a record it needs is damaged.
 *   -EOPNOTSUPP  a command that is newer than this program: stop applying,
 *                state `upgrade-required`.
 *   -EIO         RocksDB failed.
 *   -ECANCELED   it has no room, and nobody waits: store_stop_waiting().
 * After a fault of the database (all but a bad or newer entry) the store
 * applies nothing more: store_close() it and open it again to go on.
 */
int store_apply(struct store *store, const struct entry *entry,
		struct command_result *results, uint32_t *n) ON_APPLY;

/*
 * On a full disk both store_apply() and store_sweep() wait until there is room,
 * however long that takes. From now on they do not: to be called before whoever
 * applies is to end.
 */
void store_stop_waiting(struct store *store) ANY_THREAD;

/*
 * Deletes files that have had no name for STORE_NAMELESS_MS and that nobody has
 * open here, a few at a time. To be called after each entry, and when it says.
 *
 * @now_ms   of any clock that does not go back.
 * @next_ms  when to call it again; 0: after the next entry.
 *
 * Errors: -EBADMSG, -EIO, -ECANCELED, as of store_apply().
 */
int store_sweep(struct store *store, uint64_t now_ms,
		uint64_t *next_ms) ON_APPLY;

/*
 * The LOCKs that had been queued and that the last entry applied has granted,
 * by session and seq, in that order. Valid until the next store_apply().
 *
 * Who missed an entry, because a checkpoint came in its place, asks
 * store_lock_waits().
 */
struct store_grant {
	uint64_t session;
	uint64_t seq;
};

const struct store_grant *store_grants(const struct store *store,
				       size_t *n) ON_APPLY;

/* Index and term of the last entry applied; 0 before the first. Thread: any. */
uint64_t store_applied_index(const struct store *store) ANY_THREAD;
uint64_t store_applied_term(const struct store *store) ANY_THREAD;

/*
 * The applied index of a store that was opened `read_only`, from its database.
 * Errors: -EBADMSG, -EIO; see store_fault().
 */
int store_read_applied_index(struct store *store, uint64_t *out);

/*
 * The members as of the last CHANGE entry applied.
 * Errors: -ENOENT none yet. Owns: the caller frees *buf. Thread: any.
 */
int store_membership(struct store *store, uint64_t *index, void **buf,
		     size_t *len) ANY_THREAD;

/*
 * Makes everything that was applied before the call durable; *index is an
 * applied index that the durable state has reached. Takes as long as the disk
 * does. Errors: -EIO, -ENOSPC. Thread: any but loop and apply (a pool thread),
 * one at a time.
 */
int store_flush(struct store *store, uint64_t *index) OFF_LOOP;

/*
 * Gives the disk the room back that removed content takes: it compacts the
 * content, which takes as long as there is content that was not compacted, and
 * for that long some room. False: some is left for another call, for want of
 * that room, now or in a recent call, or because a view is open that has the
 * content.
 * Thread: as store_flush(), but beside it.
 */
bool store_reclaim(struct store *store) OFF_LOOP;

/*
 * About how many bytes of files it would give back.
 * Thread: as store_reclaim(): RocksDB's lock is taken.
 */
uint64_t store_reclaimable(struct store *store) OFF_LOOP;

/* Ends it early, and those that come. Waits a moment. Thread: as above. */
void store_reclaim_stop(struct store *store) OFF_LOOP;

/*
 * Whether the database may compact by itself; it begins without, after an
 * installation, too. It does so while the disk has room for what that takes,
 * which store_flush() looks at. Thread: as store_reclaim().
 */
enum store_compacting {
	STORE_COMPACT_NOT,
	STORE_COMPACT_NOW,
	/*
	 * The disk is left to writers. It becomes STORE_COMPACT_NOW when a
	 * little more than 1 GiB waits, or the disk has not room in plenty.
	 */
	STORE_COMPACT_LATER,
};
void store_compact_itself(struct store *store,
			  enum store_compacting wanted) OFF_LOOP;

/*
 * Bytes a millisecond that writers should keep to, for compacting to catch up;
 * 0: any. As of the last store_flush() or store_compact_itself(). Thread: any.
 */
unsigned store_pace(struct store *store);

/*
 * Makes a copy of the database in a directory of its own, whose files are links
 * to the same data, and opens that directory. It has applied *index or more.
 * There is one at a time. It stays until store_checkpoint_end(), also if
 * store_replace() comes meanwhile. Takes as long as a flush.
 * Errors: -EIO, -ENOSPC. Owns: the caller closes *dir_fd.
 * Thread: as store_flush().
 */
int store_checkpoint(struct store *store, int *dir_fd,
		     uint64_t *index) OFF_LOOP;
void store_checkpoint_end(struct store *store) OFF_LOOP;

/*
 * Opens the database in `dir`, all of which is durable, in the place of the
 * present one, whose files are removed when the last view of it is closed.
 * Nothing may be applied or flushed meanwhile; reads go on. Errors, after which
 * nothing has changed: those of store_open(). Thread: any but the loop.
 */
int store_replace(struct store *store, const char *dir,
		  struct err *err) OFF_LOOP;

/*
 * The highest sequence number of the session's that was applied.
 * Errors: -ENOENT no such session, or it ended. Thread: any.
 */
int store_session(struct store *store, uint64_t session,
		  uint64_t *last_seq) ANY_THREAD;

struct store_session_info {
	uint64_t session;
	uint64_t node_id; /* Of the node that opened it. */
};

/*
 * All sessions, STORE_SESSIONS_MAX at most, in the order of their numbers.
 * Errors: -EBADMSG, -EIO. Thread: any but the loop (it reads the database).
 */
int store_sessions(struct store *store, struct store_session_info *out,
		   size_t *n) OFF_LOOP;

/*
 * A view is the state at one moment, for reads that belong together. NULL in
 * its place is the newest state. It pins old versions in the database: hold it
 * for seconds, not for hours. Thread: any; a view may move between threads.
 */
struct store_view;

struct store_view *store_view_open(struct store *store) ANY_THREAD;
void store_view_close(struct store *store, struct store_view *view) ANY_THREAD;

/* Errors: -ENOENT, -EBADMSG (damaged record), -EIO. Thread: any. */
int store_getattr(struct store *store, const struct store_view *view,
		  uint64_t ino, struct inode *out) ANY_THREAD;

/*
 * The inode called `name` in directory `parent`.
 * Errors: -ENOENT, -ENOTDIR, -ENAMETOOLONG, -EBADMSG, -EIO. Thread: any.
 */
int store_lookup(struct store *store, const struct store_view *view,
		 uint64_t parent, const char *name, size_t name_len,
		 struct inode *out) ANY_THREAD;

/*
 * Reads up to `len` bytes at `offset` into buf; holes are zeros.
 * Returns the number of bytes, 0 at or after the end, or
 * -ENOENT, -EISDIR, -EBADMSG, -EIO. *size, if not NULL, is the file's size in
 * the same state. Thread: any.
 */
ssize_t store_read(struct store *store, const struct store_view *view,
		   uint64_t ino, uint64_t offset, void *buf, size_t len,
		   uint64_t *size) ANY_THREAD;

/*
 * Where a symbolic link leads, with a NUL behind it.
 * Errors: -ENOENT, -EINVAL it is none, -EBADMSG, -EIO. Thread: any.
 */
int store_readlink(struct store *store, const struct store_view *view,
		   uint64_t ino, char out[COMMAND_TARGET_MAX + 1]) ANY_THREAD;

/*
 * Extended attributes.
 *
 * store_xattr_check(): whether there may be attributes of this name.
 * Errors: -EOPNOTSUPP neither `user.` nor `trusted.`; -EINVAL nothing else;
 * -ERANGE more than COMMAND_NAME_MAX bytes. Thread: any.
 */
int store_xattr_check(const char *name, size_t len) ANY_THREAD;
/* May an inode of this mode have it? */
bool store_xattr_fits(uint32_t mode, const char *name, size_t len) ANY_THREAD;
/* Is it one that only administrators may know of? */
bool store_xattr_is_trusted(const char *name) ANY_THREAD;

/*
 * Returns the length of the value, which is in buf if that has room for it.
 * Errors: those of store_xattr_check(); -ENODATA there is no such attribute;
 * -ENOENT, -EBADMSG, -EIO. Thread: any.
 */
ssize_t store_getxattr(struct store *store, const struct store_view *view,
		       uint64_t ino, const char *name, void *buf,
		       size_t size) ANY_THREAD;

/*
 * Puts the names of all attributes into buf, each ended by NUL, in the order of
 * their bytes; returns how many bytes these are.
 * Errors: -ENOENT, -EBADMSG, -EIO. Thread: any.
 */
ssize_t store_listxattr(struct store *store, const struct store_view *view,
			uint64_t ino,
			char buf[STORE_XATTR_LIST_MAX]) ANY_THREAD;

/*
 * Walks a directory in the order of the names' bytes ("." and ".." are not
 * among them).
 */
struct store_dir;

struct store_dirent {
	uint64_t ino;
	uint32_t type;    /* S_IFREG, S_IFDIR, ... */
	const char *name; /* NUL-terminated; valid until the next call. */
	uint16_t name_len;
};

/* The walk sees the state at the time of the call, pinned until closed. */
int store_dir_open(struct store *store, uint64_t ino,
		   struct store_dir **out) ANY_THREAD;
/* 1 and *out filled, 0 at the end, or -EBADMSG, -EIO. */
int store_dir_next(struct store_dir *dir, struct store_dirent *out) ANY_THREAD;
/* Back to the position after the first n names, in the same state. */
int store_dir_seek(struct store_dir *dir, uint64_t n) ANY_THREAD;
/* To the first name that comes after this one: the position after n names. */
int store_dir_seek_name(struct store_dir *dir, const char *name,
			size_t name_len, uint64_t n) ANY_THREAD;
void store_dir_close(struct store_dir *dir) ANY_THREAD;

/*
 * Whether somebody else's lock stands in the way of this one, and which.
 * Returns 1 and *out filled, or 0, or -EBADMSG, -EIO. Thread: any.
 */
int store_lock_test(struct store *store, uint64_t ino,
		    const struct store_lock *want,
		    struct store_lock *out) ANY_THREAD;

/*
 * Whether a session other than range->session holds a lock of that kind in the
 * range: 1, 0, -EBADMSG or -EIO. Thread: any.
 */
int store_lock_elsewhere(struct store *store, uint64_t ino,
			 const struct store_lock *range) ANY_THREAD;

/*
 * Whether a LOCK with the result LOCK_QUEUED waits still: 1, or 0 (it was
 * granted or cancelled, or its session has ended), or -EBADMSG, -EIO.
 * Thread: any.
 */
int store_lock_waits(struct store *store, uint64_t ino, uint64_t session,
		     uint64_t seq) ANY_THREAD;

/*
 * How often a checkpoint was put in the place of the state (store_replace()),
 * so that entries were not seen one by one. Thread: any.
 */
uint64_t store_installs(const struct store *store) ANY_THREAD;

/* Counters of the state, for statfs(2). Kept by apply; cheap to read. */
struct store_usage {
	/* Of the sizes of files and symbolic links, and of all attributes. */
	uint64_t bytes;
	uint64_t inodes; /* Of every type. */
	/* The same of what has no name and is here still: this node's own. */
	uint64_t nameless_bytes;
	uint64_t nameless_inodes;
};

void store_usage(struct store *store, struct store_usage *out) ANY_THREAD;

/* Bytes of the database's files on disk. Thread: any. */
uint64_t store_disk_bytes(struct store *store) ANY_THREAD;

/*
 * Writes every record of the replicated state as text, in order: equal states
 * give equal text.
 * Errors: -EIO. Thread: any.
 */
int store_dump(struct store *store, int fd) OFF_LOOP;
