/*
 * Counts the kernel's references to inodes, from the reply that names one to
 * its FORGET. Inode numbers are never reused, so most inodes need no record.
 * These have one:
 *
 *   - a provisional file or an alias (handle.h), which the record keeps alive;
 *   - a FIFO or socket. The kernel opens it without a request, so it counts as
 *     open for as long as the kernel knows it;
 *   - a file that was looked up as *-shm, because a lock request carries no
 *     name (see SQLite in fs/ops/lock.c);
 *   - with -o inotify, every inode (fs/inotify/known.h).
 *
 * With -o inotify, only the kernel's inode cache bounds the table: a record is
 * a fraction of the size of the kernel's inode, and lives no longer.
 * files->lock guards the table.
 *
 * With a keeper, the records are copied to the "ledger", shared memory that
 * outlives the daemon (fs/saved/ledger.h).
 *
 * Thread: any.
 */
#pragma once

#include "fs/file/handle.h"

/*
 * Limits the FIFOs and sockets that count as open, because --max-inodes does
 * not count open orphans. If a FIFO or socket beyond the limit is removed while
 * open, it keeps working but has no attributes.
 */
enum { REFS_KEPT_OPEN_MAX = 16384 };

/*
 * Limits the records of *-shm files, which may be SQLite's WAL indexes.
 * --max-inodes does not bound them, because the kernel also keeps inodes that
 * were removed without its knowledge. Beyond the limit, every file is treated
 * as a WAL index, which at worst refuses a lock.
 */
enum { REFS_WAL_INDEXES_MAX = 65536 };

/* How an inode was used, for fs/inotify/known.c. */
struct known_inode {
	uint64_t parent; /* A directory's parent in the last reply. */
	/*
	 * The inode's revision in three replies to the kernel: the first, the
	 * last, and the last that may have left its name in use.
	 */
	uint64_t first;
	uint64_t last;
	uint64_t held;
	uint64_t looked_up_ms; /* The time of a program's last LOOKUP. */
	uint64_t getattr_ms;   /* When an unanswered GETATTR arrived, or 0. */
	unsigned getattrs;     /* Counts the answered GETATTRs. */
	uint32_t nlink;        /* In the last entry that a program got. */
	uint32_t type;         /* 0 if this struct is unused. */
	int listings;          /* The number of open listings. */
	bool is_watched;       /* inotify_add_watch(2) has checked it. */
};

struct inode_ref {
	UT_hash_handle hh;
	uint64_t ino; /* As the kernel numbers it. */
	uint64_t lookups;
	bool keeps_file; /* Holds one of the `refs` of its struct file. */
	bool keeps_open;
	bool is_wal_index;
	struct known_inode known;
	size_t slot; /* In files->ledger. */
};

/*
 * Counts a reference, before the reply. `name` is that of a LOOKUP or CREATE,
 * and otherwise NULL.
 */
void refs_add(struct files *files, const struct inode *inode, const char *name);

/* Drops references, for a FORGET or a reply that has failed. */
void refs_forget(struct files *files, uint64_t ino, uint64_t lookups);

/* Drops all references after the unmount. */
void refs_forget_all(struct files *files);

/* Returns true if the kernel may know the inode by a name that ends in -shm. */
bool refs_is_wal_index(struct files *files, uint64_t ino);

/* Restores a record that the previous daemon left in the ledger. */
void refs_restore(struct files *files, const struct saved *record);

/* Updates the ledger after a change of the record. */
void refs_record(struct files *files, struct inode_ref *ref)
	REQUIRES(files->lock);

/* Returns the inode's record, or NULL. */
struct inode_ref *refs_find(struct files *files, uint64_t ino)
	REQUIRES(files->lock);

/*
 * Drops the record's reference to a file that is no longer provisional and has
 * not become an alias. The caller must have a reference of its own.
 */
void refs_release_file(struct files *files, struct file *file)
	REQUIRES(files->lock);
