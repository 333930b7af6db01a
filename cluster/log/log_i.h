/*
 * struct log; private to log.c (calls and index), recover.c (opening) and
 * writer.c (the writer thread and the one that prepares segments).
 */
#pragma once

#include <stdatomic.h>

#include "cluster/log/log.h"
#include "cluster/log/segment.h"
#include "cluster/log/synced.h"

enum {
	LOG_PATH_MAX = SEGMENT_PATH_MAX,
	LOG_RETRY_MS = 500,
	/* Room that is always left: for a marker and for the CLOSE. */
	LOG_RESERVED = 2 * SEGMENT_RECORD_HEADER,
	/* After this time without work a marker says what is synced. */
	LOG_IDLE_MS = 50,
	/* Staging buffer: what one pwrite(2) carries at most. */
	LOG_STAGING_BYTES = 4 * 1024 * 1024,
	/* The first segment of a new log is made while somebody waits. */
	LOG_FIRST_SEGMENT_BYTES = 4 * 1024 * 1024,
	/* What the spare segment must leave free for the database. */
	LOG_LEFT_FREE_BYTES = 4 * 1024 * 1024,
};

/* A segment in use. Counted: a reader may hold one that the log has left. */
struct segment {
	atomic_uint refs;
	int fd;
	uint64_t number;
	uint64_t epoch;
	uint32_t size;
	uint64_t last_index;  /* Of the live entries in it; writer's. */
	struct segment *next; /* The younger one. */
	char path[LOG_PATH_MAX];
};

/* What is known of an entry. */
struct slot {
	uint64_t term;
	union {
		struct entry *entry; /* Borrowed from the queue. */
		struct segment *segment;
	} at;
	uint32_t offset; /* 0: not written yet, see at.entry. */
	uint32_t len;
	enum entry_type type;
};

/* Work for the writer, in order. */
struct work {
	struct work *next;
	size_t bytes;
	uint64_t job;   /* Of an append; 0: forget. */
	uint64_t index; /* Forget: up to here. */
	bool base;      /* Forget: nothing is left. */
	size_t n;
	struct entry *entries[];
};

struct log {
	/* Constant. */
	struct log_config config;
	const struct log_io *io;
	bool reads_only; /* It is looked at; `io` changes nothing. */
	size_t segment_bytes;
	char dir[LOG_PATH_MAX];
	char spare_path[LOG_PATH_MAX];
	char spare_tmp_path[LOG_PATH_MAX];
	char synced_path[LOG_PATH_MAX];
	pthread_t writer;
	pthread_t preparer;
	bool writer_runs;
	bool preparer_runs;

	/* Owned by the loop. */
	uint64_t next_job;

	/* Shared. */
	struct mutex lock;
	struct cond work_cond;  /* For the writer. */
	struct cond spare_cond; /* For the preparer, and back. */
	struct work *queue;     /* Oldest first. */
	struct work **queue_end;
	_Atomic size_t queued_bytes;
	_Atomic uint64_t disk_bytes;
	atomic_bool stopping;
	int spare_fd; /* -1: none. */
	uint32_t spare_size;
	bool preparing; /* The preparer makes one. */
	bool renaming;  /* The writer gives the name away, or takes it. */
	bool keeping;   /* The oldest segment, to be the next spare. */
	/* The index: entries first .. first + n - 1. */
	struct slot *ring;
	size_t ring_size; /* A power of two. */
	uint64_t first;
	uint64_t n;

	/* Shared by those that find the disk full, or not. */
	struct mutex full_lock;
	bool full;   /* As full_cb was told last. */
	bool failed; /* fault_cb was called. */

	/* Owned by the writer (and by log_open() and log_close()). */
	struct work *taken; /* From the queue, and not done with. */
	struct segment *oldest;
	struct segment *current;
	uint64_t forgotten;    /* Up to here, as it was told last. */
	uint64_t written_last; /* Index of the last entry written. */
	uint32_t position;     /* In current: where the next record goes. */
	uint32_t group;        /* Where the group under way began. */
	uint32_t staged_at;    /* Where the staged bytes go. */
	uint32_t staged;
	uint8_t *staging;
	bool marked; /* Nothing was written since the last marker. */
	struct synced synced;
	int synced_fd; /* -1: the file is not maintained. */
};

/* log.c: the index. The lock is held. */
struct slot *log_slot(const struct log *log, uint64_t index);
uint64_t log_end(const struct log *log); /* Index behind the last. */
void log_index_truncate(struct log *log, uint64_t index);
/* The new last entry. */
void log_index_push(struct log *log, const struct slot *slot);

struct segment *segment_ref(struct segment *segment);
void segment_unref(struct segment *segment);

/* A segment with one reference, behind the current one. Takes fd. */
struct segment *log_add_segment(struct log *log, uint64_t number,
				uint64_t epoch, int fd, uint32_t size);
/* An entry with this index is in the current segment, and the last one. */
void log_note_written(struct log *log, uint64_t index);
uint64_t log_random_epoch(void);

/* recover.c: fills index and segments from what is on disk. */
int log_recover(struct log *log, struct err *err);

/* writer.c */
int log_start_threads(struct log *log);
void log_stop_threads(struct log *log);
/* Nothing is reported durable any more; fault_cb is told, once. */
void log_die(struct log *log, const struct err *err);
