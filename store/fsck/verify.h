/*
 * Verifies all checksums of a database that is not open for writing. RocksDB
 * checks a block only when it reads it, so corruption in rarely read data could
 * otherwise go unnoticed for years. Memory use does not grow with the database.
 *
 * Thread: any but the loop, one at a time per verifier.
 */
#pragma once

#include "store/store.h"

struct store_verify;

/*
 * Opens the database in `dir` read-only. RocksDB may leave an info log there.
 * Errors, with `err` filled: as store_open().
 * Owns: the caller, until store_verify_close().
 */
int store_verify_open(struct store_verify **out, const char *dir,
		      struct err *err) OFF_LOOP;

/*
 * Reads about `bytes` more. Returns 1 if data remains, or 0 if all is intact.
 * Errors, with `err` filled: -EBADMSG (the text names the file), -EIO.
 */
int store_verify_step(struct store_verify *verify, size_t bytes,
		      struct err *err) OFF_LOOP;

/* Accepts NULL. */
void store_verify_close(struct store_verify *verify) OFF_LOOP;

/*
 * Verifies the whole current checkpoint of store_checkpoint(), and with it the
 * database, whose files it shares. Blocks until it is done.
 * Errors: -EBADMSG (see store_fault()), -EIO, or -ESTALE if the checkpoint is
 * corrupt but store_replace() has since replaced its database.
 */
int store_verify_checkpoint(struct store *store) OFF_LOOP;
