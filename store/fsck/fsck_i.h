/*
 * The state and the steps of the integrity check, private to store/fsck/.
 * Thread: any but the loop.
 */
#pragma once

#include "store/format/lockset.h"
#include "store/fsck/fsck.h"
#include "store/state/store_i.h"

/* An inode's recorded attributes, and the counts seen during the scan. */
struct fsck_inode {
	uint64_t ino;    /* First member, for compare_ids(). */
	uint64_t parent; /* Only for a directory. */
	uint64_t size;
	uint64_t names; /* Recorded number of directory entries. */
	uint64_t seen_names;
	uint32_t mode; /* 0 if the record is corrupt. */
	uint32_t nlink;
	uint32_t seen_dirs;    /* Subdirectories. */
	uint32_t seen_links;   /* Directory entries that point to it. */
	uint32_t seen_indexed; /* Its records in the name index. */
	bool has_primary;      /* One of them is its primary name. */
	/* State of the cycle search. */
	enum { VISIT_NONE, VISIT_ACTIVE, VISIT_DONE } visit;
};

/* A range of inode numbers that a session has reserved. */
struct fsck_range {
	uint64_t first; /* First member, for compare_ids(). */
	uint64_t session;
	uint64_t count;
};

/* The inode whose extended attributes are being counted; ino is 0 at first. */
struct fsck_xattrs {
	uint64_t ino;
	bool has_totals;
	bool is_corrupt;             /* The totals record is corrupt. */
	struct record_xattrs totals; /* As recorded. */
	struct record_xattrs seen;
};

/* A session that holds or awaits locks on a file. */
struct fsck_locked {
	uint64_t session; /* 0 if the file's lock record is corrupt. */
	uint64_t ino;
	bool is_seen; /* Its KEY_LOCKED record was found. */
};

struct fsck {
	struct store *store;
	struct store_view *view;
	fsck_found_cb found_cb;
	void *ctx;
	struct fsck_counts counts;
	bool is_empty;  /* No record has been seen. */
	bool has_state; /* `state` was decoded. */
	struct record_state state;
	struct fsck_inode *inodes; /* Sorted by inode number. */
	size_t inodes_n;
	size_t inodes_size;
	struct id_list sessions;   /* Sorted. */
	struct fsck_range *ranges; /* Sorted by `first`. */
	size_t ranges_n;
	size_t ranges_size;
	struct fsck_xattrs xattrs;
	struct id_list orphans;
	bool has_lock_weight; /* The next two fields are valid. */
	uint64_t lock_total;  /* As recorded in `meta`. */
	uint64_t lock_weight; /* Summed over all locksets. */
	/* The weights in the locksets, minus those in KEY_LOCK_USER records. */
	struct lock_tally lock_users;
	struct fsck_locked *locked; /* Sorted by inode, then session. */
	size_t locked_n;
	size_t locked_size;
};

typedef void (*fsck_record_fn)(struct fsck *f, const struct walk *record);

/*
 * Calls `fn` for each record of a family in key order, or only for those with
 * `prefix` if it is not NULL. Skips the blocks and attributes of orphan inodes.
 * Errors: -EBADMSG, -EIO.
 */
int fsck_scan(struct fsck *f, enum family family, const struct key *prefix,
	      fsck_record_fn fn);

/* Reports a finding about a record. */
void fsck_report(struct fsck *f, enum family family, const struct key *key,
		 const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Reports a finding about the current record of a scan. */
#define FSCK_REPORT(f, r, ...)                                                 \
	fsck_report(f, (r)->family, &(r)->key, __VA_ARGS__)

/* Returns the reserved range that contains `ino`, or NULL. */
const struct fsck_range *fsck_find_range(const struct fsck *f, uint64_t ino);

/* Returns the inode from the table that fsck_inodes() built, or NULL. */
struct fsck_inode *fsck_find_inode(struct fsck *f, uint64_t ino);

/* The steps, which fsck.c describes. */
int fsck_sessions(struct fsck *f);
int fsck_inodes(struct fsck *f);
int fsck_orphans(struct fsck *f);
int fsck_dentries(struct fsck *f);
int fsck_names(struct fsck *f);
int fsck_blocks(struct fsck *f);
int fsck_xattrs(struct fsck *f);
int fsck_expiry(struct fsck *f);
int fsck_locks(struct fsck *f);
int fsck_session_records(struct fsck *f);
int fsck_locks_end(struct fsck *f);
int fsck_tree_end(struct fsck *f);
