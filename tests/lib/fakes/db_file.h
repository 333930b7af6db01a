/*
 * Whole-file reads and writes with a checksum, for db_map.c. Errors are those
 * of store/db/db.h, with `err` filled; a missing file counts as corruption.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/db/db.h"

enum { DB_FILE_PATH_SIZE = DB_DIR_MAX + 264 };

/* Writes and syncs a file. Its name is durable after db_file_sync_dir(). */
int db_file_write(const char *dir, const char *name, const void *bytes,
		  size_t len, struct err *err);
/* Reads and verifies a file. Owns: the caller frees *out. */
int db_file_read(const char *dir, const char *name, uint8_t **out, size_t *len,
		 struct err *err);
int db_file_sync_dir(const char *dir, struct err *err);

/* Fills `err` and converts an errno to an error of store/db/db.h. */
int db_file_failed(const char *dir, const char *name, int error,
		   struct err *err);
