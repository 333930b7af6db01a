/*
 * The log's in-memory state: an index that locates each entry, and the list of
 * open segment files.
 *
 * An index slot points to the entry itself while the entry waits in the
 * writer's queue, and to its record in a segment once it is durable.
 *
 * Thread: any. Neither structure has a lock of its own; see struct log.
 */
#pragma once

#include <stdatomic.h>

#include "cluster/log/segment.h"
#include "store/format/entry.h"

/*
 * An open segment file. The list, each slot and each reader hold a reference,
 * so a read can finish after compaction has removed the file.
 */
struct segment {
	atomic_uint refs;
	int fd;
	uint64_t number;
	uint64_t epoch;
	uint32_t size;
	uint64_t last_index;  /* Its last live entry. Owned by the writer. */
	struct segment *next; /* The next newer segment. */
	char path[SEGMENT_PATH_MAX];
};

struct segment_list {
	struct segment *oldest;
	struct segment *current; /* The newest segment, which is written to. */
	uint64_t last_written;   /* Index of the entry written last. */
};

/* The metadata and location of one entry. */
struct slot {
	uint64_t term;
	union {
		struct entry *entry;     /* Borrowed from the writer's queue. */
		struct segment *segment; /* Holds a reference. */
	} at;
	uint32_t offset; /* In at.segment, or 0 while at.entry is valid. */
	uint32_t len;
	enum entry_type type;
};

/* A ring buffer with the slots of entries first .. first + n - 1. */
struct log_index {
	struct slot *ring;
	size_t ring_size; /* A power of two. */
	uint64_t first;
	uint64_t n;
};

/* Initialises an empty index that starts at entry 1. */
void log_index_init(struct log_index *map);
void log_index_fini(struct log_index *map);

/* Returns the index that follows the last entry. */
uint64_t log_index_end(const struct log_index *map);

/* Returns the slot of an entry, or NULL if the log does not hold it. */
struct slot *log_index_find(const struct log_index *map, uint64_t index);

/* Appends a slot and takes over its segment reference, if it has one. */
void log_index_push(struct log_index *map, const struct slot *slot);

/* Removes the entries from `index` on. */
void log_index_truncate(struct log_index *map, uint64_t index);

/* Removes the entries up to `index`, which may lie beyond the last entry. */
void log_index_compact(struct log_index *map, uint64_t index);

struct segment *segment_ref(struct segment *segment);
void segment_unref(struct segment *segment);

/* Appends a segment of `dir`, which becomes current. Takes over `fd`. */
void segment_list_add(struct segment_list *list, const char *dir,
		      const struct segment_header *header, int fd,
		      uint32_t size);

/* Records that the entry at `index` was written to the current segment. */
void segment_list_add_entry(struct segment_list *list, uint64_t index);
