/*
 * Builds a database from the records of a backup, in constant memory.
 *
 * Errors, with `err` filled: those of db.h.
 * Thread: any but the loop, one at a time per loader.
 */
#pragma once

#include "store/backup/format.h"

struct backup_loader;

/* Creates the database. Owns: the caller, until backup_loader_close(). */
int backup_loader_open(struct backup_loader **out, const char *dir,
		       struct err *err) OFF_LOOP;

/* A backup_record_cb, whose context is the loader. */
int backup_loader_put(void *ctx, const struct backup_record *record,
		      struct err *err) OFF_LOOP;

/* Completes the database, so that store_open() accepts it, and flushes it. */
int backup_loader_finish(struct backup_loader *loader,
			 const struct backup_header *header,
			 struct err *err) OFF_LOOP;

void backup_loader_close(struct backup_loader *loader) OFF_LOOP;
