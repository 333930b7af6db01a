/*
 * Verifies and decodes a backup that arrives in pieces of any size, in about
 * 256 KiB of memory. It checks the checksums, the order of the records and each
 * record by itself. Whether the records form a tree is for fsck_run() to check.
 *
 * Thread: any, one at a time per reader.
 */
#pragma once

#include "store/backup/format.h"

struct backup_reader;

/* Receives a verified record. An error, with `err` filled, ends the reading. */
typedef int (*backup_record_cb)(void *ctx, const struct backup_record *record,
				struct err *err);

/*
 * `name` begins the error texts and must outlive the reader. `record_cb` may be
 * NULL. Owns: the caller, until backup_reader_free().
 */
struct backup_reader *backup_reader_new(const char *name,
					backup_record_cb record_cb, void *ctx);
void backup_reader_free(struct backup_reader *reader);

/*
 * Consumes the next bytes. After an error, the reader can only be freed.
 * Errors, with `err` filled: -EBADMSG (ERR_EXIT_CORRUPT), -EOPNOTSUPP a newer
 * version (ERR_EXIT_MISMATCH), those of record_cb.
 */
int backup_reader_feed(struct backup_reader *reader, const void *buf,
		       size_t len, struct err *err);

/*
 * Ends the input and returns the header. Only its success shows that the backup
 * is whole. Errors, with `err` filled: -EBADMSG (ERR_EXIT_CORRUPT).
 */
int backup_reader_finish(const struct backup_reader *reader,
			 struct backup_header *out, struct err *err);

/* Estimates the part of the backup that has been read, from 0 to 1. */
double backup_reader_progress(const struct backup_reader *reader);
