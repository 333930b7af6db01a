/*
 * The replicated log on disk: append, truncate, forget; and what it remembers
 * of an earlier life.
 *
 *   in the loop     log_append()     queue entries; the first index says what
 *                                    they replace
 *   writer thread   (private)        everything queued = one write + one sync
 *   writer thread   durable_cb       entries up to here are on disk
 *
 * A record that was reported durable is never lost silently: a torn tail
 * after a crash is cut off when it cannot have been reported, anything else
 * that does not check is damage and log_open() refuses, naming file and
 * offset. Sync and write errors other than a full disk end the log for good
 * (fault_cb): fsync is never tried again after it failed. So does a record that
 * cannot be read any more. The file of synced.h distinguishes a log that lost
 * its end from a torn tail.
 *
 * The bytes are in huffleraft-log(5).
 *
 * Source of the marker and of known-synced ends: a torn write and rot look the
 * same, so what was synced has to be known from what follows it; see Alagappan
 * et al., "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018).
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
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
	/* A missing log is corruption. Otherwise log_open() creates one. */
	bool must_exist;
	/* Path of the file of synced.h, outside `dir`. NULL: there is none. */
	const char *synced;
	const struct logger *logger;
	size_t segment_bytes; /* 0 means LOG_SEGMENT_BYTES; tests use less. */
	const struct log_io *io; /* NULL: the real calls; see segment.h. */
	void *ctx;
	/*
	 * All entries up to `index` of the appends up to number `job` are
	 * durable (later appends may have replaced some meanwhile: the job
	 * tells). One call a group commit, on the writer thread.
	 */
	void (*durable_cb)(void *ctx, uint64_t job, uint64_t index);
	/*
	 * Comes after durable_cb, on the same thread, with nothing of the log's
	 * locked: here is the time to act on the news. NULL: nobody needs it.
	 */
	void (*told_cb)(void *ctx);
	/*
	 * The disk is full (or no longer): while it is, queued entries wait.
	 * At least one segment is always allocated ahead, so this comes while
	 * there still is room for small entries. On a thread of the log's.
	 */
	void (*full_cb)(void *ctx, bool full);
	/*
	 * The log is dead, nothing is reported durable any more; err names the
	 * file. Once, on a thread of the log's or within log_read().
	 */
	void (*fault_cb)(void *ctx, const struct err *err);
};

/*
 * Opens and recovers. Reads every record once, checks it, and cuts a torn
 * tail off.
 *
 * Errors, with `err` filled: -EBADMSG damaged (ERR_EXIT_CORRUPT, file and
 * offset in the text), -EOPNOTSUPP a newer format (ERR_EXIT_MISMATCH), -EIO,
 * -ENOSPC... Owns: log_close() it. Thread: any but the loop.
 */
int log_open(struct log **out, const struct log_config *config,
	     struct err *err) OFF_LOOP;

/* The entries that a log holds. */
struct log_range {
	uint64_t first;     /* As log_first(). */
	uint64_t last;      /* As log_last(). */
	uint64_t last_term; /* 0: the log is empty. */
};

/*
 * Checks a log that is not open as log_open() does, and changes nothing: a torn
 * tail stays. Uses `dir`, `synced` and `segment_bytes` of the configuration.
 * Errors: those of log_open() with `must_exist`.
 */
int log_verify(const struct log_config *config, struct log_range *out,
	       struct err *err) OFF_LOOP;

/* Writes what is queued, syncs, ends the writer. NULL is accepted. */
void log_close(struct log *log) OFF_LOOP;

/*
 * Indexes of the first and last entry; last == first - 1 when empty. In memory,
 * including what is queued but not durable. An empty new log starts at 1.
 */
uint64_t log_first(const struct log *log) ANY_THREAD;
uint64_t log_last(const struct log *log) ANY_THREAD;

/*
 * Appends n > 0 entries with consecutive indexes; takes a reference to each.
 * If the first index is <= log_last(), everything from there on is dropped
 * first (on disk too, in order). It must be >= log_first() and <= log_last()
 * + 1 (CHECK), except that an empty log accepts any first index >= 1.
 * Returns the job of this append; jobs count up by one.
 * Never blocks; whoever appends watches log_queued_bytes(). Thread: loop.
 */
uint64_t log_append(struct log *log, struct entry *const *entries,
		    size_t n) ON_LOOP;

/* Bytes appended and not yet durable. Thread: any. */
size_t log_queued_bytes(const struct log *log) ANY_THREAD;

/*
 * Entries up to `index` are not needed any more: whole segments that hold
 * nothing newer are recycled or removed, by the writer thread, in order with
 * the appends, or before one that waits for room. One may stay until it is
 * written again. index may be beyond the last entry (after installing a
 * checkpoint): then the log is empty and continues at index + 1.
 */
void log_forget(struct log *log, uint64_t index) ON_LOOP;

/*
 * Drops all entries; the log continues at index + 1 (after installing a
 * checkpoint that the log does not agree with). In order with the appends.
 * index + 1 must not be below log_first() (CHECK).
 */
void log_reset(struct log *log, uint64_t index) ON_LOOP;

/*
 * Reads entries from disk, first <= index < first + n, as far as max_bytes
 * reach, at least one; fills out[] and *n_out. Owns: the caller unrefs them.
 * Errors: -ENOENT not in the log (any more); -EBADMSG damaged, -EIO: the log
 * is dead, and fault_cb was told why.
 * Blocks on the disk. Thread: any but the loop.
 */
int log_read(struct log *log, uint64_t first, size_t n, size_t max_bytes,
	     struct entry **out, size_t *n_out) OFF_LOOP;

/* Term and type of an entry, from memory. Errors: -ENOENT. Thread: any. */
int log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
		   enum entry_type *type) ANY_THREAD;

/* Bytes of all segments on disk. Thread: any. */
uint64_t log_disk_bytes(const struct log *log) ANY_THREAD;
