/*
 * Internal interface of storm, a stress test that runs many processes on
 * several mounts of one directory.
 *
 *    storm.c        parses arguments and forks the processes
 *    storm_model.c  checks results against a model in shared memory
 *    storm_names.c  races random namespace operations
 *    storm_tree.c   prints the resulting tree and checks its consistency
 *
 * Thread: the main thread of each process.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum { PROCESSES_MAX = 64, MOUNTS_MAX = 8 };

/* State shared by all processes, mapped before they are forked. */
struct storm {
	unsigned processes;
	unsigned mounts_n;
	const char *mounts[MOUNTS_MAX];
	uint64_t seed;
	uint64_t end_ns;
	atomic_bool failed;
	atomic_ullong calls; /* Calls that succeeded. */
	atomic_ullong refused;
};

/* The private state of one process. */
struct runner {
	struct storm *storm;
	unsigned number;
	const char *dir; /* The directory on this process's mount. */
	uint64_t random;
};

/* Returns a random number less than `limit`. */
uint64_t runner_random(struct runner *r, uint64_t limit);
/* Returns false once the time is up or any process has failed. */
bool runner_should_continue(const struct runner *r);
/* Prints the message, signals the other processes to stop, and exits. */
[[noreturn]] void runner_fail(const struct runner *r, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Returns zeroed memory that is shared with child processes. */
void *storm_alloc_shared(size_t size);
/*
 * Calls `run` in each process and waits for all of them. Returns 0, or 1 if any
 * failed.
 */
int storm_run(struct storm *storm, void (*run)(struct runner *r));

/*
 * The subcommands, which return an exit status. The first two need an empty
 * directory.
 */
int storm_model(struct storm *storm);
int storm_names(struct storm *storm);
int storm_tree(const char *dir);
