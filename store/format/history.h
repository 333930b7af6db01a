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

#include "store/format/record.h"

enum {
	/* Larger files have no earlier contents. */
	HISTORY_FILE_BYTES_MAX = 16 * 1024 * 1024,
	/*
	 * Only the blocks below this number are saved. An undo record for the
	 * number itself marks that a larger file was overwritten.
	 */
	HISTORY_BLOCKS = HISTORY_FILE_BYTES_MAX / BLOCK_SIZE,
	/*
	 * From CLUSTER_VERSION_REMOVED_FILES on, that limit applies only to a
	 * command that truncates or replaces more than this much of a file.
	 */
	HISTORY_COPY_BYTES_MAX = 128 * 1024 * 1024,
	/* About what a change of one name costs, besides its path and contents.
	 */
	HISTORY_CHANGE_BYTES = 512,
	HISTORY_POINTS_MAX = 256,
	HISTORY_NAME_MAX = 64,
	HISTORY_RECORDING_LEN = 24,
	HISTORY_EVENT_MAX = 80 + EVENT_PATH_MAX + EVENT_CLAIM_MAX,
};

/*
 * The first byte of a key in FAMILY_HISTORY. For an undo record it is the
 * family of the changed record instead.
 */
enum history_kind {
	HISTORY_EVENT = 'e',
	HISTORY_KEPT = 'k',
	HISTORY_RECORDING = 'r',
};

void key_history(struct key *key, enum history_kind kind);
void key_history_event(struct key *key, uint64_t revision);

/*
 * An undo record holds the value that a record had before the change whose
 * first revision is `tag`, after a byte of 1. It is empty if there was none.
 */
void key_undo(struct key *key, enum family family, const struct key *of,
	      uint64_t tag);
int key_undo_decode(const struct key *key, enum family *family, struct key *of,
		    uint64_t *tag);

/* An event, and the command that raised it. */
struct history_event {
	struct event event; /* After decoding, the path lacks its NUL. */
	uint64_t first;     /* The revisions of the command's events. */
	uint64_t last;
	int64_t time_ns;
	uint64_t node_id; /* May be 0. */
	uint32_t uid;     /* May be STORE_UID_UNKNOWN. */
	/* If this node's clock was well past time_ns: its time. Otherwise 0. */
	int64_t seen_ns;
	char claim[EVENT_CLAIM_MAX + 1]; /* Unverified; may be empty. */
};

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

/* The tree at a full hour. It was the current one in [from_ns, until_ns). */
struct history_hour {
	uint64_t revision;
	int64_t from_ns;
	int64_t until_ns;
};

/* What pruning has left. */
struct history_kept {
	uint64_t horizon; /* Earlier revisions remain only as points. */
	/* 1 + history_points.index at the last scan; 0 until that is done. */
	uint64_t scanned;
	uint64_t pruned_bytes; /* saved_bytes less this is the size. */
	uint64_t named_bytes;  /* What the named points need. */
	uint64_t hourly_bytes; /* What only the hourly points need. */
	uint32_t n_hours;
	struct history_hour *hours; /* Before the horizon, oldest first. */
};

/* The caller frees the result of encoding, and out->hours. */
uint8_t *history_kept_encode(const struct history_kept *kept, size_t *len);
int history_kept_decode(struct history_kept *out, const void *buf, size_t len);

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

/* A name must not be mistaken for a revision or a time. */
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
