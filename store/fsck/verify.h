/*
 * Reading all of a database that is not in use, to know that it is what was
 * written: RocksDB has a checksum in each block, and looks at it when the block
 * is read. What nobody reads may be damaged for years.
 *
 * Memory does not grow with the database: nothing that is read is kept.
 *
 * Thread: any but the loop, one at a time for each.
 */
#pragma once

#include <stddef.h>

#include "store/store.h"

struct store_verify;

/*
 * Opens the database in `dir` for reading; nothing in it is changed, but that
 * RocksDB may leave a log of its own there. Errors, with `err` filled: those of
 * store_open(). Owns: store_verify_close() it.
 */
int store_verify_open(struct store_verify **out, const char *dir,
		      struct err *err) OFF_LOOP;

/*
 * Reads on, about `bytes` of it. Returns 1: there is more; 0: that was all, and
 * it is well; or, with `err` filled: -EBADMSG, the text names the file; -EIO.
 */
int store_verify_some(struct store_verify *verify, size_t bytes,
		      struct err *err) OFF_LOOP;

void store_verify_close(struct store_verify *verify) OFF_LOOP; /* NULL, too. */

/*
 * Reads all of the copy that store_checkpoint() has made, whose files are the
 * database's own. Errors: as above, -EBADMSG with a reason for store_fault();
 * -ESTALE it is damaged, but store_replace() has put another database in the
 * place of that one. As long as it takes to read it.
 */
int store_verify_checkpoint(struct store *store) OFF_LOOP;
