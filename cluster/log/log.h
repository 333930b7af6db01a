/*
 * The Raft log on disk: a sequence of checksummed segment files, appended to
 * with group commit.
 *
 *    loop     log_append()   queues entries and returns at once
 *    writer   group commit   writes everything queued and syncs once
 *    writer   durable_cb     reports the entries as durable
 *
 * The writer is the log's own thread, or a thread that called log_borrow().
 *
 * An entry that was reported durable is never lost silently. After a crash,
 * log_open() discards a torn tail only if it cannot have been reported. Any
 * other invalid record is corruption, and log_open() fails, naming the file and
 * offset. The synced file (synced.h) distinguishes a log that lost its end from
 * a torn tail.
 *
 * A failed sync, a write error other than a full disk, or an unreadable record
 * fails the log permanently (fault_cb). A failed sync is never retried.
 *
 * huffleraft-log(5) describes the format.
 *
 * Source: a torn write looks like corruption, so later records must show what
 * had been synced; see Alagappan et al., "Protocol-Aware Recovery for
 * Consensus-Based Storage" (FAST 2018).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/base/histogram.h"
#include "store/base/logger.h"
#include "store/base/thread.h"
#include "store/format/entry.h"

enum {
	LOG_SEGMENT_BYTES = 32 * 1024 * 1024,
	LOG_SEGMENT_BYTES_MIN = 64 * 1024,
	LOG_QUEUE_BYTES_MAX = 64 * 1024 * 1024,
};

struct log;

struct log_config {
	const char *dir; /* Holds segments only. */
	/* If set, a missing log is corruption; otherwise one is created. */
	bool must_exist;
	/* Path of the synced file, outside `dir`, or NULL to go without. */
	const char *synced;
	const struct logger *logger;
	size_t segment_bytes; /* 0 means LOG_SEGMENT_BYTES; tests use less. */
	const struct log_io *io; /* NULL means log_io_real. */
	void *ctx;
	/*
	 * Reports that all appends up to number `job` are durable, and that the
	 * last of those appends ended at `index`. A later append may already
	 * have replaced some of these entries; the caller can detect that from
	 * `job`. Called once per group commit, by the writer.
	 */
	void (*durable_cb)(void *ctx, uint64_t job, uint64_t index);
	/*
	 * Optional. Called after each group commit and its durable_cb, on the
	 * same thread but with no lock held, so it may call into the log.
	 * log_run_borrowed() does no I/O after this callback, so any work that
	 * the callback leaves to the calling thread does not wait for the disk.
	 */
	void (*after_durable_cb)(void *ctx);
	/*
	 * Reports that the disk has become full, or has space again. Queued
	 * entries wait while they cannot be written. The log allocates a
	 * segment ahead of need, so a full disk is normally reported while
	 * small entries still fit. Called by the writer or the preparer.
	 */
	void (*full_cb)(void *ctx, bool full);
	/*
	 * Reports that the log has failed and will report nothing as durable
	 * again. `err` names the file. Called at most once, by the writer, the
	 * preparer or log_read().
	 */
	void (*fault_cb)(void *ctx, const struct err *err);
};

/*
 * Opens the log and recovers it: reads and checks every record, and discards a
 * torn tail.
 *
 * Errors, with `err` filled: -EBADMSG corrupt (ERR_EXIT_CORRUPT; the text names
 * the file and offset), -EOPNOTSUPP a newer format (ERR_EXIT_MISMATCH), -EIO,
 * -ENOSPC...
 * Owns: the caller must call log_close().
 */
int log_open(struct log **out, const struct log_config *config,
	     struct err *err) OFF_LOOP;

/* Creates an empty log without opening it. Errors: those of log_open(). */
int log_create(const struct log_config *config, struct err *err) OFF_LOOP;

/*
 * Checks a closed log as log_open() does, and opens it for log_read(). Modifies
 * nothing, not even a torn tail. Uses only `dir`, `synced` and `segment_bytes`
 * of the configuration. Sets *out even after an error: to a log of the entries
 * before the corruption, or to NULL.
 * Errors: those of log_open() with `must_exist`.
 * Owns: the caller must call log_close().
 */
int log_open_read_only(struct log **out, const struct log_config *config,
		       struct err *err) OFF_LOOP;

/* Writes and syncs the queued entries, then frees the log. Accepts NULL. */
void log_close(struct log *log) OFF_LOOP;

/*
 * These return the index of the first and the last entry, durable or not. In an
 * empty log, last == first - 1. A new log starts at 1.
 */
uint64_t log_first(const struct log *log) ANY_THREAD;
uint64_t log_last(const struct log *log) ANY_THREAD;

/*
 * Queues n > 0 entries with consecutive indexes and takes a reference to each.
 * Returns the job number of this append; job numbers increase by one.
 *
 * The first index must be between log_first() and log_last() + 1, or any index
 * >= 1 if the log is empty. Existing entries from that index on are replaced,
 * on disk too.
 *
 * Never blocks. The caller limits the queue by checking log_queued_bytes().
 */
uint64_t log_append(struct log *log, struct entry *const *entries,
		    size_t n) ON_LOOP;

/*
 * Borrows the role of the writer for the calling thread, which saves waking
 * the writer thread. Returns false if the writer thread has work, or another
 * thread has the role. After true, the caller must call log_run_borrowed() soon
 * and unconditionally, because log_close() waits for it. log_run_borrowed()
 * performs one group commit, with its callbacks, and may block for any time.
 */
bool log_borrow(struct log *log) ANY_THREAD;
void log_run_borrowed(struct log *log) OFF_LOOP;

/* Returns the number of bytes that are appended but not yet durable. */
size_t log_queued_bytes(const struct log *log) ANY_THREAD;

/*
 * Discards the entries up to `index`. If `index` is at or beyond the last
 * entry, as after installing a snapshot, the log becomes empty and continues at
 * index + 1.
 *
 * The writer later recycles or removes the segments that hold no newer entry.
 * It does so in order with the appends, or ahead of an append that waits for
 * space. One such segment may remain on disk until it is reused.
 */
void log_compact(struct log *log, uint64_t index) ON_LOOP;

/*
 * Discards all entries, after installing a snapshot that conflicts with the
 * log. The log continues at index + 1, which must not be below log_first().
 * Takes effect on disk in order with the appends.
 */
void log_reset(struct log *log, uint64_t index) ON_LOOP;

/*
 * Reads up to n entries from index `first` on into out[], and stores their
 * number in *n_out. Stops before exceeding max_bytes, but reads at least one
 * entry. Blocks on the disk.
 *
 * Errors: -ENOENT the log does not hold `first`; -EBADMSG corrupt, or -EIO,
 * after which the log has failed and fault_cb has been called.
 * Owns: the caller must unref the entries.
 */
int log_read(struct log *log, uint64_t first, size_t n, size_t max_bytes,
	     struct entry **out, size_t *n_out) OFF_LOOP;

/* Gets the term and type of an entry from memory. Errors: -ENOENT. */
int log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
		   enum entry_type *type) ANY_THREAD;

/* Returns the size of all segment files, including the spare. */
uint64_t log_disk_bytes(const struct log *log) ANY_THREAD;

/* Returns true if `dir` has no segment. An open log always keeps one there. */
bool log_is_deleted(const char *dir) ANY_THREAD;

/* Returns the durations of the syncs that made appended records durable. */
const struct histogram *log_sync_durations(const struct log *log) ANY_THREAD;

/* Returns the median of the last few durations, or 0 before the first. */
uint64_t log_typical_sync_us(const struct log *log) ANY_THREAD;
