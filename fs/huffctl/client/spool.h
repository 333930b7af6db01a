/*
 * A spool is an unnamed file, in memory or on disk, that carries data of any
 * size from the child process of deadline_run() to huffctl. It keeps the holes
 * of sparse files.
 *
 * The functions return 0 or a negative errno, and -ENODATA if a file ends
 * early.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "store/base/err.h"

struct spool {
	int fd;
	uint64_t len;
	char *data; /* After spool_map(); read-only. */
};

/* A range of a file. */
struct spool_range {
	uint64_t offset;
	uint64_t len;
};

/* Creates a spool in memory. Owns: on success, spool_close(). */
int spool_open(struct spool *spool);
void spool_close(struct spool *spool);

/* Replaces the contents with all that `fd` returns. */
int spool_fill(const struct spool *spool, int fd);

/* Maps the spool, including what a child has written, into `data` and `len`. */
int spool_map(struct spool *spool);

/* Creates a spool's file on disk. Returns its descriptor or an error. */
int spool_create_file(void);

/* Rewinds a stream on a file of spool_create_file(). Fills `err` on failure. */
int spool_rewind(FILE *stream, struct err *err);

/* Fills `err` for the error `rv` of a spool on disk, and returns `rv`. */
int spool_explain(int rv, struct err *err);

/* Appends `len` zeros. */
int spool_reserve(struct spool *spool, uint64_t len, struct spool_range *out);
int spool_append(struct spool *spool, const void *data, size_t len,
		 struct spool_range *out);

int spool_read(int fd, void *buf, struct spool_range range);
int spool_write(int fd, const void *buf, struct spool_range range);

/* Returns how many of the first `len` bytes of a file are not in holes. */
uint64_t spool_data_bytes(int fd, uint64_t len);

/*
 * Copies a range of `from` to `offset` in `to`, and skips its holes. Sets
 * *failed to the descriptor that had the error.
 */
int spool_copy(int from, struct spool_range range, int to, uint64_t offset,
	       int *failed);
