/*
 * Database keys and records: bytes to structs and back. The bytes themselves
 * are described in huffleraft-format(5).
 *
 * Keys are big-endian, so that their order is the order of their numbers;
 * records are little-endian. Decoding trusts nothing: what is too short, too
 * long or out of range is -EBADMSG, and *out is then undefined.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/store.h"

/*
 * Kinds of records: the first byte of their keys in the database. The contents
 * of files come last: those of a new file are then behind all that there is,
 * and compactions write them again less often.
 */
enum family {
	FAMILY_META = 0,
	FAMILY_INODE = 1,
	FAMILY_DENTRY = 2,
	/* Inodes without a name, which are this node's own; see nameless.c. */
	FAMILY_NAMELESS = 3,
	FAMILY_SESSION = 4, /* Sessions and their results. */
	FAMILY_XATTR = 5,   /* Extended attributes. */
	FAMILY_LOCK = 6,    /* See lockset.h. */
	FAMILY_DATA = 7,
	FAMILY_COUNT,
};

extern const char *const family_names[FAMILY_COUNT];

enum {
	/* Contents up to this size lie in the inode record, others in blocks.
	 */
	INLINE_MAX = 2048,
	/* Bytes of a block of contents; the last one of a file is shorter. */
	BLOCK_SIZE = 16 * 1024,

	KEY_MAX = 8 + COMMAND_NAME_MAX,
	WHOLE_KEY_MAX = 1 + KEY_MAX, /* With its family. */
	/* Results of a session in one record: those of seq / 64. */
	RESULTS_PER_RECORD = 64,
	/* Marks of used inode numbers in one record. */
	NUMBERS_PER_RECORD = 1024,
	/* Ranges of reserved numbers that a session may use. */
	RANGE_COUNT = 2,

	RECORD_STATE_LEN = 40,
	RECORD_FORMAT_LEN = 4,
	RECORD_DENTRY_LEN = 9,
	RECORD_SESSION_LEN = 64,
	RECORD_RESULT_LEN = 21,
	RECORD_RESULTS_MAX = RESULTS_PER_RECORD * RECORD_RESULT_LEN,
	RECORD_XATTRS_LEN = 16,
	RECORD_NUMBERS_LEN = NUMBERS_PER_RECORD / 8,
	RECORD_LOCKS_LEN = 8,
	RECORD_INODE_MAX = 72 + COMMAND_TARGET_MAX,
};

/* ---- Keys ----------------------------------------------------------- */

struct key {
	size_t len;
	uint8_t bytes[KEY_MAX];
};

/* The key as the database has it; returns its length. */
size_t key_whole(uint8_t out[WHOLE_KEY_MAX], enum family family,
		 const struct key *key);

/* meta: the records of the same names, see huffleraft-format(5). */
void key_state(struct key *key);
void key_format(struct key *key);
void key_members(struct key *key);
void key_locks(struct key *key);

void key_inode(struct key *key, uint64_t ino);

/* With no name, the prefix of all names of a directory. */
void key_dentry(struct key *key, uint64_t parent, const char *name,
		size_t name_len);

void key_block(struct key *key, uint64_t ino, uint32_t block);

/* With no name, the record of the totals, which is also the prefix. */
void key_xattr(struct key *key, uint64_t ino, const char *name,
	       size_t name_len);

/* In the family `session`, by their first byte. */
enum key_kind {
	KEY_ENDED = 'e',
	KEY_LOCKED = 'l',
	KEY_NUMBERS = 'n',
	KEY_RESULTS = 'r',
	KEY_SESSION = 's',
};

/* All keys of a kind begin with this. */
void key_kind(struct key *key, enum key_kind kind);
/* ENDED and SESSION: a session; the others: a prefix. */
void key_of(struct key *key, enum key_kind kind, uint64_t id);
/* Of sessions or inodes, ascending: for qsort() and bsearch(). */
int compare_ids(const void *a, const void *b);
void key_results(struct key *key, uint64_t session, uint64_t seq);
/* `first` of a range of reserved numbers, and which number of it. */
void key_numbers(struct key *key, uint64_t first, uint64_t nth);
/* The session holds or awaits a lock on this inode. */
void key_locked(struct key *key, uint64_t session, uint64_t ino);

/* ---- Records -------------------------------------------------------- */

/* Types of inodes that there are: S_IFREG... */
bool record_type_is_known(uint32_t mode);

/* meta, "state": what each entry changes. */
struct record_state {
	uint64_t index; /* Of the last entry applied. */
	uint64_t term;
	uint64_t next_ino; /* The next number not given to anybody. */
	uint64_t bytes;    /* Sizes of files, and their extended attributes. */
	uint64_t inodes;
};

void record_state_encode(const struct record_state *state,
			 uint8_t out[RECORD_STATE_LEN]);
int record_state_decode(struct record_state *out, const void *buf, size_t len);

/* An inode with what only the database knows. */
struct record_inode {
	struct inode attr;
	uint64_t names; /* Of a directory: how many it has. */
	/* Of a file of at most INLINE_MAX bytes, or where a link leads. */
	const uint8_t *data;
};

size_t record_inode_encode(const struct record_inode *inode,
			   uint8_t out[RECORD_INODE_MAX]);
/* out->data points into buf. */
int record_inode_decode(struct record_inode *out, uint64_t ino, const void *buf,
			size_t len);

struct record_dentry {
	uint64_t ino;
	uint32_t type; /* S_IFREG, S_IFDIR, ... */
};

void record_dentry_encode(const struct record_dentry *dentry,
			  uint8_t out[RECORD_DENTRY_LEN]);
int record_dentry_decode(struct record_dentry *out, const void *buf,
			 size_t len);

/*
 * What all extended attributes of an inode come to; there is none for an inode
 * without any. An attribute's own record is its value.
 */
struct record_xattrs {
	uint32_t n;
	uint32_t list_len; /* Of the list of their names, each ended by NUL. */
	uint64_t bytes;    /* Of names and values. */
};

void record_xattrs_encode(const struct record_xattrs *xattrs,
			  uint8_t out[RECORD_XATTRS_LEN]);
int record_xattrs_decode(struct record_xattrs *out, const void *buf,
			 size_t len);

struct record_range {
	uint64_t first;
	uint64_t count; /* 0: there is none. */
};

struct record_session {
	uint64_t node_id;
	uint64_t last_seq; /* Highest seq applied. */
	uint64_t floor;    /* Results below it are forgotten. */
	uint64_t opened;   /* Index of the entry. */
	struct record_range ranges[RANGE_COUNT]; /* Older ones first. */
};

void record_session_encode(const struct record_session *session,
			   uint8_t out[RECORD_SESSION_LEN]);
int record_session_decode(struct record_session *out, const void *buf,
			  size_t len);

/* What a command of a session came to. */
struct record_result {
	uint64_t seq;
	int32_t verdict;
	uint64_t ino;
	uint64_t value;
};

/* Results of one record, ascending by seq; `seq` is any of the record's. */
struct record_results {
	uint32_t n;
	struct record_result results[RESULTS_PER_RECORD];
};

size_t record_results_encode(const struct record_results *results,
			     uint8_t out[RECORD_RESULTS_MAX]);
int record_results_decode(struct record_results *out, uint64_t seq,
			  const void *buf, size_t len);

void record_result_encode(const struct record_result *result,
			  uint8_t out[RECORD_RESULT_LEN]);
/* Whether a result may just be added behind, nothing being below the floor. */
bool record_results_appendable(const uint8_t *buf, size_t len, uint64_t floor,
			       uint64_t seq);
