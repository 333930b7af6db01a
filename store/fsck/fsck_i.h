/* What the sources of the check tell each other. Private to store/. */
#pragma once

#include <stdarg.h>

#include "store/base/check.h"
#include "store/format/record.h"
#include "store/fsck/fsck.h"
#include "store/state/store_i.h"

/* What is known of an inode: what its record says, and what was seen. */
struct check_inode {
	uint64_t ino;
	uint64_t parent; /* Of a directory. */
	uint64_t size;
	uint64_t names; /* Of a directory, as its record has them. */
	uint64_t seen_names;
	uint32_t mode; /* 0: its record is damaged. */
	uint32_t nlink;
	uint32_t seen_dirs;  /* Of its names, those of directories. */
	uint32_t seen_links; /* Names that lead to it. */
	enum { WAY_UNKNOWN, WAY_GOING, WAY_KNOWN } way; /* To the root. */
};

struct check_range {
	uint64_t session;
	uint64_t first;
	uint64_t count;
};

/* The inode whose extended attributes are at hand; 0: none was. */
struct check_xattrs {
	uint64_t ino;
	bool has_totals;
	bool is_damaged;             /* They are, that is. */
	struct record_xattrs totals; /* As their record has them. */
	struct record_xattrs seen;
};

/* A session has or awaits locks on a file. */
struct check_locked {
	uint64_t session; /* 0: the record of the file's locks is damaged. */
	uint64_t ino;
	bool is_seen; /* There is a key that says so. */
};

struct check {
	struct store *store;
	struct store_view *view;
	check_found_cb found_cb;
	void *ctx;
	struct check_counts counts;
	bool is_empty;  /* There is no record at all. */
	bool has_state; /* `state` is what its record says. */
	struct record_state state;
	struct check_inode *inodes; /* Ascending. */
	size_t inodes_n;
	size_t inodes_size;
	uint64_t *sessions; /* Ascending. */
	size_t sessions_n;
	size_t sessions_size;
	struct check_range *ranges; /* By their first numbers. */
	size_t ranges_n;
	size_t ranges_size;
	struct check_xattrs xattrs;
	struct nameless_list nameless;
	bool has_lock_weight;        /* The next two can be compared. */
	uint64_t lock_total;         /* As its record says. */
	uint64_t lock_weight;        /* As the locks are. */
	struct check_locked *locked; /* By file and session. */
	size_t locked_n;
	size_t locked_size;
};

/* A record, its key cut to KEY_MAX bytes if it is longer. */
struct check_record {
	enum family family;
	struct key key;
	size_t key_len; /* As it is. */
	const uint8_t *value;
	size_t len;
};

typedef void (*check_record_fn)(struct check *c,
				const struct check_record *record);

/*
 * Calls fn for all records of a family, in order, or for those whose keys begin
 * with `prefix` if that is not NULL; but not for what belongs to an inode
 * without a name. Errors: -EBADMSG, -EIO.
 */
int check_walk(struct check *c, enum family family, const struct key *prefix,
	       check_record_fn fn);

/* Tells what is wrong with a record. */
void check_found(struct check *c, enum family family, const struct key *key,
		 const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Room for one more in an array. */
void check_grow(void **array, size_t n, size_t *size, size_t item_size);

/* check_tree.c. The steps in their order. */
int check_inodes(struct check *c);
int check_nameless(struct check *c);
int check_names(struct check *c);
int check_blocks(struct check *c);
int check_tree_end(struct check *c);
/* NULL: there is no such inode. */
struct check_inode *check_find_inode(struct check *c, uint64_t ino);

/* check_xattr.c. After check_inodes(). */
int check_xattrs(struct check *c);
/* check_lock.c, after inodes and before what belongs to sessions; the end. */
int check_locks(struct check *c);
int check_locks_end(struct check *c);
/* A key of 17 bytes, by which a session finds a lock of its own. */
void check_locked(struct check *c, const struct check_record *r);

/* check_session.c. All sessions first, for check_has_session(). */
int check_sessions(struct check *c);
int check_session_records(struct check *c);
bool check_has_session(const struct check *c, uint64_t id);
/* The range of reserved numbers that holds it, or NULL. */
const struct check_range *check_find_range(const struct check *c, uint64_t ino);
