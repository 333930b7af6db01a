/*
 * The format in which a daemon leaves its state to the next one, which may be a
 * later release. fs/mount/resume.h says what is saved, and huffleraft-format(5)
 * describes the bytes.
 *
 * A record has a kind, the numbers of that kind's struct, and a string of
 * bytes. So the structs below are the format: never renumber a kind or move a
 * field. A release may add kinds and append fields. A reader skips those that
 * it does not know, and takes missing fields for 0. Only a change that makes
 * this unsafe needs a new SAVED_VERSION.
 *
 * Times in ms are those of clock_ms(), which all processes share.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define SAVED_MAGIC UINT64_C(0x4556415346465548) /* "HUFFSAVE" */

enum {
	SAVED_VERSION = 1,
	SAVED_ALIGNMENT = 32, /* The size of a record is a multiple of this. */
	SAVED_NUMBERS_MAX = 30,
	SAVED_REQUEST_MAX = 128,
};

enum saved_kind {
	SAVED_FREE = 0, /* Unused space. */
	SAVED_HEADER = 1,
	/* These record what the kernel was given, and also survive a crash. */
	SAVED_REF = 2,
	SAVED_PAGES = 3,
	SAVED_CACHED = 4,
	SAVED_GENERATION = 5,
	SAVED_POLL = 6,
	SAVED_INOTIFY = 7,
	/* These are written for a reload. */
	SAVED_NODE = 8,
	SAVED_EXPIRED = 9,
	SAVED_PROVISIONAL = 10,
	SAVED_ALIAS = 11,
	SAVED_HANDLE = 12,
	SAVED_OWNER = 13,
	SAVED_CLEANUP = 14,
	SAVED_LISTING = 15,
	SAVED_COOKIE = 16,
	SAVED_CONTROL = 17,
	SAVED_REQUEST = 18,
	SAVED_PAST = 19, /* It also survives a crash. */
	SAVED_WALK = 20, /* It also survives a crash. */
	SAVED_RANGE = 21,
	SAVED_CLAIM = 22,
	SAVED_SCOPE = 23,
	SAVED_KINDS,
};

struct saved_header {
	uint64_t magic, version;
};

/*
 * A struct inode_ref of fs/file/refs.h. The fields from `type` on are those of
 * its struct known_inode.
 */
struct saved_ref {
	uint64_t ino, lookups, keeps_file, keeps_open, is_wal_index, type, last;
	uint64_t is_watched, listings;
};

struct saved_inotify {
	uint64_t replayed, tracks_watches, has_fanotify;
};

/* An open file, whose pages may be cached. `written` is their version, or 0. */
struct saved_pages {
	uint64_t ino, handles, writers, written;
};

/* A cached name in directory `ino`. Without bytes: the attributes of `ino`. */
struct saved_cached {
	uint64_t ino, target, is_ambiguous, until_ms;
};

struct saved_generation {
	uint64_t ino, generation;
};

/* A slot of fs/file/past.h. */
struct saved_past {
	uint64_t number, revision, name;
};

/* A note of fs/syscall/failed_walks.h. `error` is a positive errno. */
struct saved_walk {
	uint64_t tid, ino, error;
};

/*
 * What the node needs to continue (struct node_memory), and whether a proposal
 * has had an unknown outcome.
 */
struct saved_node {
	uint64_t session, next_seq, inos_next, inos_end, spare_next, spare_end;
	uint64_t quorum_lost_ms, had_unknown_outcome;
};

/* A file whose create is deferred. The bytes are its name. */
struct saved_provisional {
	uint64_t ino, parent, mode, uid, gid, creator_gid, time_ns, created_ms;
	uint64_t in_sticky_dir;
};

struct saved_alias {
	uint64_t ino, real;
};

struct saved_handle {
	uint64_t id, ino, uid, tid, process, keeps_view, unreadable, for_exec;
	uint64_t pending, truncate, truncated_ns, seen_written, truncated_by;
	uint64_t unreported_errno, reported_size, seeked_end, due_ms;
	uint64_t view_read_start, view_ended, view_released, view_end;
	uint64_t view_rewritten, last_from, last_to;
	uint64_t seen_size, old_value_gone, skipped;
	uint64_t seen_appended, unused, overtaken;
};

/* A lock owner that has used the handle. It follows the handle's record. */
struct saved_owner {
	uint64_t handle, kernel_id, kind, id, session, granted;
	uint64_t lists_ranges, is_doubted, pid, is_supervised;
};

/* A lock that a program was told it holds. It follows its owner's record. */
struct saved_range {
	uint64_t ino, owner, start, end, type;
};

/* A struct claim of fs/lock/claim.c. It follows the file's handles. */
struct saved_claim {
	uint64_t ino, type, owner, asked_in, held_in, since, uid, pid;
	uint64_t is_used, is_lost;
};

/* The cancellation of the LOCK command `seq`, or an unlock if `seq` is 0. */
struct saved_cleanup {
	uint64_t ino, session, seq, owner, kind, is_gone;
};

/* An open directory. The bytes are the last name returned. */
struct saved_listing {
	uint64_t id, ino, opener, highest, last_number;
	uint64_t mode, uid, gid, atime_ns, mtime_ns;
};

/* A readdir cookie, after its listing's record. The bytes are the name. */
struct saved_cookie {
	uint64_t listing, number, restarts;
};

/* An open control file. The bytes are its text, line or document. */
struct saved_control {
	uint64_t id, ino, uid;
	uint64_t revision, was_read, is_offline; /* Of .watch and .ctl/log. */
	uint64_t has_ended, result_errno;        /* Of .txn. */
	uint64_t offset;                         /* Of .ctl/log. */
};

/*
 * The bytes are the paths to which .ctl/watch was narrowed, each with its null
 * byte. It follows the control file's record.
 */
struct saved_scope {
	uint64_t handle;
};

/*
 * A request that waits. The bytes are the kernel's message, and the numbers
 * identify its queued LOCK command, if it has one.
 */
struct saved_request {
	uint64_t session, seq;
};

struct saved {
	uint32_t kind;
	union {
		uint64_t numbers[SAVED_NUMBERS_MAX];
		struct saved_header header;
		struct saved_ref ref;
		struct saved_pages pages;
		struct saved_cached cached;
		struct saved_generation generation;
		uint64_t poll_handle; /* The kernel's, for .watch. */
		struct saved_inotify inotify;
		struct saved_node node;
		uint64_t expired_ino;
		struct saved_provisional provisional;
		struct saved_alias alias;
		struct saved_handle handle;
		struct saved_owner owner;
		struct saved_range range;
		struct saved_claim claim;
		struct saved_cleanup cleanup;
		struct saved_listing listing;
		struct saved_cookie cookie;
		struct saved_control control;
		struct saved_scope scope;
		struct saved_request request;
		struct saved_past past;
		struct saved_walk walk;
	};
	const uint8_t *bytes;
	size_t len;

	size_t slot; /* Its offset, if it was read from a ledger. */
	size_t size; /* Set by saved_decode(). */
};

/* Returns the size of the encoded record. */
size_t saved_size(const struct saved *record);

/*
 * Writes saved_size() bytes to `out`, which is aligned. The size and the kind
 * are stored last and at once, so a killed process leaves no partial record.
 */
void saved_encode(const struct saved *record, uint8_t *out);

/* Turns an encoded record into one of the kind SAVED_FREE, of the same size. */
void saved_erase(uint8_t *encoded);

/*
 * Decodes the record at the start of `buf`; out->bytes points into it. Returns
 * 1, or 0 if no record follows. Errors: -EBADMSG.
 */
int saved_decode(struct saved *out, const uint8_t *buf, size_t len);
