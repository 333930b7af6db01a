/*
 * Checks the size of contents before an import copies them into its spool.
 *
 * The sizes are refused only if no plan could accept them. A limit may have
 * been lowered, so a size passes if the mount has that many bytes already.
 * order.c applies the exact limits later.
 *
 * On the node's file system, the spool leaves the free space below which the
 * node refuses writes or drops history. Wherever the spool is, the new contents
 * must fit above the disk reserve. The history does not count as room, because
 * its space returns too slowly. A small import is exempt, because it may be
 * what frees a full disk.
 *
 * The functions fill source->err when they fail.
 */
#pragma once

#include "fs/huffctl/client/report.h"
#include "fs/huffctl/plan/source.h"

/* Returns the value for source.free_bytes_min. */
uint64_t admit_free_bytes_min(const struct report *report, int spool);

/* Counts a regular file, and checks it against the cluster's limits. */
int admit_file(struct source *source, const char *path, uint64_t size);

/* Refuses a file as too large. */
int admit_refuse_file(struct source *source, const char *path);

/* Checks that `len` more bytes may be written to the spool. */
int admit_write(struct source *source, uint64_t len);

/* Checks that the node has room to store `bytes`. The spool is complete. */
int admit_new_contents(struct source *source, const struct report *report,
		       uint64_t bytes);
