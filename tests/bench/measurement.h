/*
 * One benchmark measurement: one operation, repeated by a number of threads for
 * a fixed time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tests/bench/operations.h"

enum { MEASUREMENT_THREADS_MAX = 256 };

/* A benchmark directory with one subdirectory per thread. */
struct bench_dir {
	char dir[1024];
	unsigned threads;
	struct thread_dir thread_dirs[MEASUREMENT_THREADS_MAX];
};

/*
 * Creates the directory in `dir`, with the files that the operations need.
 * Exits on failure.
 */
void bench_dir_open(struct bench_dir *bench_dir, const char *dir,
		    unsigned threads);

/* Removes the directory and its contents. */
void bench_dir_close(struct bench_dir *bench_dir);

struct measurement {
	enum operation operation;
	unsigned threads;
	uint64_t operations;
	double per_second;
	double p50_ms;
	double p99_ms;
	double max_ms;
};

/*
 * Runs m->operation on m->threads threads, at most as many as `bench_dir` was
 * opened for, and fills in the results. Exits if an operation fails.
 */
void measurement_run(struct measurement *m, struct bench_dir *bench_dir,
		     uint64_t duration_ns);

/*
 * Measures the disk itself: sequential 4 KiB overwrites of a preallocated file
 * in `dir`, each followed by fdatasync().
 */
void measurement_run_sync(struct measurement *m, const char *dir,
			  uint64_t duration_ns);
