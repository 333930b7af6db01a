/*
 * Checks the size of contents before an import copies them into its spool, the
 * temporary file that holds the whole source (client/spool.h).
 *
 * The sizes are refused only if no plan could accept them. A limit may have
 * been lowered, so a size passes if the mount has that many bytes already.
 * order.c applies the exact limits later.
 *
 * If the spool is on the node's file system, it must leave so much space free
 * that the node neither refuses writes nor drops history. Wherever the spool
 * is, the new contents must fit above the node's disk reserve. The history does
 * not count as room, because its space returns too slowly. A small import is
 * exempt, because it may be what frees a full disk.
 *
 * The functions fill source->err when they fail.
 */
#pragma once

#include "fs/huffctl/client/report.h"
#include "fs/huffctl/plan/source.h"

/* Returns the space that the spool must leave free, or 0 on another disk. */
uint64_t admit_free_bytes_min(const struct report *report, int spool);

/* Counts a regular file, and checks it against the cluster's limits. */
int admit_file(struct source *source, const char *path, uint64_t size);

/* Refuses a file as too large. */
int admit_refuse_file(struct source *source, const char *path);

/* Checks that `len` more bytes may be written to the spool. */
int admit_write(struct source *source, uint64_t len);

/* Checks that the node has room for `bytes`, once the spool is complete. */
int admit_new_contents(struct source *source, const struct report *report,
		       uint64_t bytes);
