/*
 * Carries a file of any size from the child process of deadline_run() to
 * huffctl, in memory. Each function returns 0 or a negative errno.
 */
#pragma once

#include <stddef.h>

struct spool {
	int fd;
	char *data; /* After spool_map(); read-only. */
	size_t len;
};

/* Before deadline_run(). Owns: on success, spool_close(). */
int spool_open(struct spool *spool);

/* In the child: replaces the contents with all that `fd` returns. */
int spool_fill(const struct spool *spool, int fd);

/* After deadline_run(): sets `data` and `len`. */
int spool_map(struct spool *spool);

void spool_close(struct spool *spool);
