/*
 * Files of tests/lib/fakes/db_map.c: written whole, with a checksum. Errors,
 * with `err` filled: as of store/db/db.h; a file that is missing is damage.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/db/db.h"

enum { DB_FILE_PATH_SIZE = DB_DIR_MAX + 264 };

/* Durable but for its name, see db_file_sync_dir(). */
int db_file_write(const char *dir, const char *name, const void *bytes,
		  size_t len, struct err *err);
/* What was written. Owns: the caller frees *out. */
int db_file_read(const char *dir, const char *name, uint8_t **out, size_t *len,
		 struct err *err);
int db_file_sync_dir(const char *dir, struct err *err);

/* Fills `err`, and returns what an errno is in store/db/db.h. */
int db_file_failed(const char *dir, const char *name, int error,
		   struct err *err);
