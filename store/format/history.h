/*
 * Encodes and decodes the records of the history; huffleraft-format(5)
 * specifies them. store/history/history.h describes how they are used.
 *
 * Only the named points are replicated. Each node derives the records of
 * FAMILY_HISTORY from the log, and prunes them on its own.
 *
 * Decoders return -EBADMSG for malformed input. Thread: any.
 */
#pragma once

#include "store/base/bytes.h"
#include "store/format/record.h"

enum {
	/*
	 * A file of up to this size is always saved. For a larger one, an undo
	 * record for the block number HISTORY_BLOCKS marks that it was not.
	 */
	HISTORY_FILE_BYTES_MAX = 16 * 1024 * 1024,
	HISTORY_BLOCKS = HISTORY_FILE_BYTES_MAX / BLOCK_SIZE,
	/*
	 * From CLUSTER_VERSION_REMOVED_FILES on, a larger file is saved too,
	 * unless one command truncates or replaces more than this much of it.
	 * On a full disk, HISTORY_FILE_BYTES_MAX takes its place.
	 */
	HISTORY_COPY_BYTES_MAX = 128 * 1024 * 1024,
	/* About what a change costs, besides its path and contents. */
	HISTORY_CHANGE_BYTES = 512,
	HISTORY_POINTS_MAX = 256,
	HISTORY_HOLDS_MAX = 16,
	HISTORY_NAME_MAX = 64,
	HISTORY_RECORDING_LEN = 24,
	HISTORY_EVENT_MAX = 80 + EVENT_PATH_MAX + EVENT_CLAIM_MAX,
	HISTORY_PAIR_LEN = 16,
	HISTORY_CONTENTS_MAX = 24,
};

/*
 * The first byte of a key in FAMILY_HISTORY, and what follows it. For an undo
 * record it is the family of the changed record instead.
 */
enum history_kind {
	HISTORY_EVENT = 'e', /* Revision. */
	HISTORY_HOLDS = 'h', /* Older releases skip keys of one byte. */
	HISTORY_KEPT = 'k',
	HISTORY_RECORDING = 'r',

	/* From CLUSTER_VERSION_REMOVED_FILES on. */
	HISTORY_AGES = 'a',
	/*
	 * Tag, inode, block: a saved block. In this order new ones are
	 * adjacent, so that compaction seldom rewrites them.
	 */
	HISTORY_BLOCK = 'c',
	/*
	 * Inode, revision: before that revision, only the named points have the
	 * file's contents.
	 */
	HISTORY_DROPPED = 'd',
	/* Inode: a removed file whose blocks are still in FAMILY_DATA. */
	HISTORY_REMOVED = 'o',
	/*
	 * The number 0. The value is the revision before which this node lacks
	 * the trees of the named points.
	 */
	HISTORY_POINTS_FROM = 'p',
	/* Revision: the times of the events may go backwards there. */
	HISTORY_STEP = 's',
	HISTORY_UNSCANNED = 'u', /* Asks for a scan. */
	/* Revision, inode: that event has replaced or removed contents. */
	HISTORY_VERSION = 'v',

	/* From CLUSTER_VERSION_HISTORY_GAPS on; see store/state/gap.h. */
	HISTORY_GAP = 'g', /* The complement of the gap's first revision. */
};

/* These build a key, or a prefix, with none, one or two numbers. */
void key_history(struct key *key, enum history_kind kind);
void key_history_of(struct key *key, enum history_kind kind, uint64_t number);
void key_history_pair(struct key *key, enum history_kind kind, uint64_t first,
		      uint64_t second);

static inline uint64_t key_history_number(const struct key *key, size_t nth)
{
	return bytes_get_be64(key->bytes + 1 + 8 * nth);
}

/*
 * An undo record holds the value that a record had before the change whose
 * first revision is `tag`. It is empty if there was none, and otherwise begins
 * with one of these.
 */
enum undo_form {
	UNDO_VALUE = 1, /* The value follows. */
	UNDO_BLOCK = 2, /* Its length follows; it is in a HISTORY_BLOCK. */
	/* A small file's size follows, and its inode as if it were empty. */
	UNDO_EMPTIED = 3,
};

enum { UNDO_HEADER_LEN = 3 }; /* Of the last two forms. */

void undo_header_encode(uint8_t out[UNDO_HEADER_LEN], enum undo_form form,
			size_t len);
/* Returns the length in a header of that form, or -EBADMSG. */
int undo_header_decode(enum undo_form form, const uint8_t *buf, size_t len);

void key_undo(struct key *key, enum family family, const struct key *of,
	      uint64_t tag);
int key_undo_decode(const struct key *key, enum family *family, struct key *of,
		    uint64_t *tag);

/*
 * Builds `of` for a block. Block HISTORY_BLOCKS gets another number, because
 * the size mark (store/state/undo.h) uses its own.
 */
void key_undo_block(struct key *of, uint64_t ino, uint32_t block);
/* Reverses key_undo_block(). The size mark also gives HISTORY_BLOCKS. */
uint32_t key_undo_block_number(const struct key *of);
/* Builds the key that an undo record of the form UNDO_BLOCK refers to. */
void key_saved_block(struct key *key, const struct key *of, uint64_t tag);

/* The value of a HISTORY_VERSION or a HISTORY_REMOVED. */
struct history_contents {
	union {
		uint64_t path; /* Of a version: the hash of its event's path. */
		uint64_t tag;  /* Of a removed file: its last revision. */
	};
	uint64_t bytes;
	/* The holes of a removed file. 0 below CLUSTER_VERSION_HISTORY_GAPS. */
	uint64_t holes;
};

size_t history_contents_encode(const struct history_contents *contents,
			       uint8_t out[HISTORY_CONTENTS_MAX]);
int history_contents_decode(struct history_contents *out, const void *buf,
			    size_t len);

/* An event, and the command that raised it. */
struct history_event {
	struct event event; /* After decoding, the path lacks its NUL. */
	uint64_t first;     /* The revisions of the command's events. */
	uint64_t last;
	int64_t time_ns;
	uint64_t node_id; /* May be 0. */
	uint32_t uid;     /* May be STORE_UID_UNKNOWN. */
	/*
	 * A little after this node's time, if that was well past time_ns.
	 * Otherwise 0.
	 */
	int64_t seen_ns;
	char claim[EVENT_CLAIM_MAX + 1]; /* Unverified; may be empty. */
};

/* Returns the latest time at which the event may have happened. */
static inline int64_t history_event_latest(const struct history_event *event)
{
	return event->seen_ns > event->time_ns ? event->seen_ns
					       : event->time_ns;
}

size_t history_event_encode(const struct history_event *event,
			    uint8_t out[HISTORY_EVENT_MAX]);
/* The path points into `buf`. */
int history_event_decode(struct history_event *out, uint64_t revision,
			 const void *buf, size_t len);

/* What the apply thread has saved. */
struct history_recording {
	/* Every change after this revision is saved; 0: not recording. */
	uint64_t since;
	int64_t since_ns;
	uint64_t saved_bytes; /* It only grows. */
};

void history_recording_encode(const struct history_recording *recording,
			      uint8_t out[HISTORY_RECORDING_LEN]);
int history_recording_decode(struct history_recording *out, const void *buf,
			     size_t len);

/*
 * The tree at a full hour. It was the current one in [from_ns, until_ns). Both
 * are 0 for a tree that is listed only because it was held.
 */
struct history_hour {
	uint64_t revision;
	int64_t from_ns;
	int64_t until_ns;
};

enum { SCAN_PENDING = 0 };

/* What pruning has kept. */
struct history_kept {
	uint64_t horizon; /* Earlier revisions remain only as points. */
	/* The result of scan_stamp() at the last scan, or SCAN_PENDING. */
	uint64_t scan_stamp;
	uint64_t pruned_bytes; /* The size is saved_bytes minus this. */
	uint64_t named_bytes;  /* What the named points need. */
	uint64_t hourly_bytes; /* What only the hourly points need. */
	uint32_t n_hours;
	struct history_hour *hours; /* Before the horizon, oldest first. */

	/* All 0, and not encoded, below CLUSTER_VERSION_REMOVED_FILES. */
	struct history_cuts {
		/* What cutting busy kinds cannot free; 0 after a scan. */
		uint64_t quiet_bytes;
		uint64_t removed_bytes; /* Removed files in hourly_bytes. */
		uint64_t complete_from; /* See history_status.whole. */
		uint64_t loss;          /* An enum history_loss. */
		int64_t loss_ns;
	} cuts;
};

/* The caller frees the result of encoding, and out->hours. */
uint8_t *history_kept_encode(const struct history_kept *kept, size_t *len);
int history_kept_decode(struct history_kept *out, const void *buf, size_t len);

/* The tree had reached `revision` when the node had run for `run_ms`. */
struct history_mark {
	uint64_t revision;
	int64_t run_ms;
};

/* See store/history/age.c. An offset is the time of day less run_ms. */
struct history_ages {
	int64_t run_ms;      /* The total over all starts. */
	int64_t hour_run_ms; /* When the current hour of observation began. */
	int64_t low_ms;      /* The least and the greatest offset in it. */
	int64_t high_ms;
	int64_t trusted_ms; /* Valid once hour_run_ms is not 0. */
	int64_t seen_ns;    /* No later entry was made before this time. */
	uint32_t n_marks;
	struct history_mark *marks; /* Oldest first. */
};

/* The caller frees the result of encoding, and out->marks. */
uint8_t *history_ages_encode(const struct history_ages *ages, size_t *len);
int history_ages_decode(struct history_ages *out, const void *buf, size_t len);

/* See store/state/hold.h. */
struct history_holds {
	uint32_t n;
	struct history_hold {
		uint64_t revision;
		uint64_t owner;
		int64_t time_ns; /* Of its last renewal. */
	} at[HISTORY_HOLDS_MAX];
};

size_t history_holds_encode(const struct history_holds *holds,
			    uint8_t out[sizeof(*holds)]);
int history_holds_decode(struct history_holds *out, const void *buf,
			 size_t len);

struct history_point {
	uint64_t revision;
	int64_t time_ns;
	char name[HISTORY_NAME_MAX + 1];
};

/* The `meta` record "points". */
struct history_points {
	uint64_t index;     /* Of the last entry that changed the record. */
	uint64_t forgotten; /* No node keeps an earlier revision. */
	uint32_t n;
	struct history_point at[HISTORY_POINTS_MAX]; /* Oldest first. */
};

/* Rejects a name that could be mistaken for a revision or a time. */
bool history_is_point_name(const char *name, size_t len);

/* Returns the point with that name, or NULL. */
const struct history_point *
history_points_find(const struct history_points *points, const char *name,
		    size_t len);

/* The caller frees the result. */
uint8_t *history_points_encode(const struct history_points *points,
			       size_t *len);
int history_points_decode(struct history_points *out, const void *buf,
			  size_t len);
