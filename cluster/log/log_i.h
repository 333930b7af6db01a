/*
 * The state of an open log, shared by log.c (the public functions), recover.c
 * (recovery at open) and writer.c (the writer and preparer threads). log.c
 * calls the other two, and all three use index.c.
 */
#pragma once

#include <stdatomic.h>

#include "cluster/log/index.h"
#include "cluster/log/log.h"
#include "cluster/log/synced.h"

enum {
	LOG_PATH_MAX = SEGMENT_PATH_MAX,
	/* Kept free at the end of a segment for a MARK and the CLOSE. */
	LOG_TRAILER_BYTES = 2 * SEGMENT_RECORD_HEADER,
	/* Size of the staging buffer, and so of the largest pwrite(2). */
	LOG_STAGING_BYTES = 4 * 1024 * 1024,
	/* The first segment is smaller, because start-up waits for it. */
	LOG_FIRST_SEGMENT_BYTES = 4 * 1024 * 1024,
	/* Creating a spare must leave this much free for the database. */
	LOG_DISK_HEADROOM_BYTES = 4 * 1024 * 1024,
	LOG_RECENT_SYNCS = 31, /* For log_typical_sync_us(). */
};

/* A request in the writer's queue: an append, or a compaction. */
struct work {
	struct work *next;
	size_t bytes;
	uint64_t job;   /* Job number of an append; 0 for a compaction. */
	uint64_t index; /* A compaction discards the entries up to here. */
	bool empties;   /* The compaction leaves the log empty. */
	size_t n;
	struct entry *entries[] __attribute__((counted_by(n)));
};

struct log {
	/* Constant. */
	struct log_config config;
	const struct log_io *io;
	bool read_only; /* `io` writes nothing. */
	size_t segment_bytes;
	char dir[LOG_PATH_MAX];
	char spare_path[LOG_PATH_MAX];
	char spare_tmp_path[LOG_PATH_MAX];
	char synced_path[LOG_PATH_MAX];
	pthread_t writer;
	pthread_t preparer;
	bool writer_started;
	bool preparer_started;

	/* Owned by the loop. */
	uint64_t next_job;

	/* Shared; guarded by `lock` unless atomic. */
	struct mutex lock;
	struct cond work_cond;  /* Wakes the writer. */
	struct cond spare_cond; /* Signals a change of the spare's state. */
	struct work *queue;     /* Oldest first. */
	struct work **queue_end;
	bool writing;     /* A thread has the role of the writer. */
	bool write_ended; /* After an error, no thread may take that role. */
	uint64_t mark_ms; /* When a MARK is due, or 0. */
	bool awaits_mark; /* The writer sleeps until a MARK is due. */
	_Atomic size_t queued_bytes;
	_Atomic uint64_t disk_bytes;
	struct histogram sync_durations;
	_Atomic uint64_t recent_syncs_us[LOG_RECENT_SYNCS]; /* 0: unused. */
	atomic_bool stopping;
	int spare_fd;   /* The file that becomes the next segment, or -1. */
	bool preparing; /* The preparer is creating a spare. */
	bool renaming;  /* The writer is renaming a file to or from "spare". */
	bool retaining; /* The oldest segment will be the next spare. */
	struct log_index index;

	/* Serialises durable_cb, full_cb and fault_cb, and guards the flags. */
	struct mutex callback_lock;
	bool full;   /* The value last passed to full_cb. */
	bool failed; /* fault_cb was called. */

	/* Owned by the writer, or by log_open() and log_close(). */
	struct work *batch; /* The requests of the current group commit. */
	struct segment_list segments;
	uint64_t compacted;   /* Entries up to here may be removed from disk. */
	uint32_t position;    /* Offset of the next record. */
	uint32_t group_start; /* Offset of the first unsynced record. */
	uint32_t staged_at;   /* Offset at which `staging` is written. */
	uint32_t staged;      /* Number of bytes in `staging`. */
	uint8_t *staging;
	bool marked;        /* The last record is a MARK. */
	unsigned next_sync; /* The oldest slot of recent_syncs_us. */
	struct synced synced;
	int synced_fd; /* -1 if the synced file is not maintained. */
};

/* Builds the index and the segment list from the files on disk. */
int log_recover(struct log *log, struct err *err);

/* Starts the writer and preparer threads. */
int log_writer_start(struct log *log);

/* Lets the writer finish its queue, then joins both threads. */
void log_writer_stop(struct log *log);

/* Fails the log permanently, and calls fault_cb the first time. Thread: any. */
void log_fail(struct log *log, const struct err *err);

/* Frees a list of requests and releases their entries. */
void log_free_work(struct work *list);
