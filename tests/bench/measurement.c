/*
 * Runs one benchmark measurement: one operation, repeated by a number of
 * threads for a fixed time. Also measures the disk's fdatasync() rate.
 *
 * Thread: main. measurement_run() starts the workers.
 */
#include "tests/bench/measurement.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum { SYNC_BLOCK = 4096, SYNC_BLOCKS = 8192 };

struct worker {
	struct thread_dir *td;
	enum operation operation;
	uint64_t end_ns;

	struct samples samples;
	uint64_t elapsed_ns;
	pthread_t thread;
};

void bench_dir_open(struct bench_dir *bench_dir, const char *dir,
		    unsigned threads)
{
	(void)snprintf(bench_dir->dir, sizeof(bench_dir->dir), "%s/bench-%ld",
		       dir, (long)getpid());
	if (mkdir(bench_dir->dir, 0755) != 0) {
		tool_die(errno, "%s", bench_dir->dir);
	}
	bench_dir->threads = threads;
	for (unsigned i = 0; i < threads; i++) {
		thread_dir_open(&bench_dir->thread_dirs[i], bench_dir->dir, i);
	}
	thread_dir_create_list(&bench_dir->thread_dirs[0]);
}

void bench_dir_close(struct bench_dir *bench_dir)
{
	thread_dir_remove_list(&bench_dir->thread_dirs[0]);
	for (unsigned i = 0; i < bench_dir->threads; i++) {
		thread_dir_close(&bench_dir->thread_dirs[i]);
	}
	if (rmdir(bench_dir->dir) != 0) {
		tool_die(errno, "%s", bench_dir->dir);
	}
}

static void *worker_run(void *arg)
{
	struct worker *w = arg;
	uint64_t begin_ns = tool_now_ns();
	uint64_t before_ns = begin_ns;
	uint64_t now_ns = begin_ns;

	while (now_ns < w->end_ns && operation_perform(w->operation, w->td)) {
		now_ns = tool_now_ns();
		samples_add(&w->samples, now_ns - before_ns);
		before_ns = now_ns;
	}
	w->elapsed_ns = now_ns - begin_ns;
	return NULL;
}

/* Combines the workers' samples into the result, and frees them. */
static void summarise(struct measurement *m, struct worker *workers)
{
	struct samples all = {0};

	m->per_second = 0;
	for (unsigned i = 0; i < m->threads; i++) {
		struct worker *w = &workers[i];

		if (w->elapsed_ns > 0) {
			m->per_second += (double)w->samples.n * 1e9 /
					 (double)w->elapsed_ns;
		}
		samples_move(&all, &w->samples);
	}
	if (all.n == 0) {
		tool_die(0, "%s: no operation was run",
			 operation_name(m->operation));
	}
	m->operations = all.n;
	m->p50_ms = samples_percentile_ms(&all, 50);
	m->p99_ms = samples_percentile_ms(&all, 99);
	m->max_ms = samples_percentile_ms(&all, 100);
	samples_fini(&all);
}

void measurement_run(struct measurement *m, struct bench_dir *bench_dir,
		     uint64_t duration_ns)
{
	static struct worker workers[MEASUREMENT_THREADS_MAX];
	int rv;

	memset(workers, 0, sizeof(workers));
	for (unsigned i = 0; i < m->threads; i++) {
		struct worker *w = &workers[i];

		w->td = &bench_dir->thread_dirs[i];
		w->operation = m->operation;
		w->end_ns = tool_now_ns() + duration_ns;
		rv = pthread_create(&w->thread, NULL, worker_run, w);
		if (rv != 0) {
			tool_die(rv, "pthread_create");
		}
	}
	for (unsigned i = 0; i < m->threads; i++) {
		(void)pthread_join(workers[i].thread, NULL);
	}
	summarise(m, workers);
}

void measurement_run_sync(struct measurement *m, const char *dir,
			  uint64_t duration_ns)
{
	static char block[SYNC_BLOCK];
	struct worker w = {.end_ns = tool_now_ns() + duration_ns};
	char path[PATH_MAX];
	uint64_t begin_ns;
	uint64_t now_ns;
	int fd;

	(void)snprintf(path, sizeof(path), "%s/sync-XXXXXX", dir);
	fd = mkostemp(path, O_CLOEXEC);
	if (fd < 0 || unlink(path) != 0) {
		tool_die(errno, "%s", path);
	}
	for (unsigned i = 0; i < SYNC_BLOCKS; i++) {
		if (write(fd, block, sizeof(block)) != SYNC_BLOCK) {
			tool_die(errno, "%s", path);
		}
	}
	if (fsync(fd) != 0) {
		tool_die(errno, "%s", path);
	}
	memset(block, 'f', sizeof(block));
	begin_ns = tool_now_ns();
	w.end_ns = begin_ns + duration_ns;
	for (now_ns = begin_ns; now_ns < w.end_ns;) {
		off_t offset = (off_t)(w.samples.n % SYNC_BLOCKS) * SYNC_BLOCK;
		uint64_t before_ns = now_ns;

		if (pwrite(fd, block, sizeof(block), offset) != SYNC_BLOCK ||
		    fdatasync(fd) != 0) {
			tool_die(errno, "%s", path);
		}
		now_ns = tool_now_ns();
		samples_add(&w.samples, now_ns - before_ns);
	}
	w.elapsed_ns = now_ns - begin_ns;
	(void)close(fd); /* Already synced and unlinked. */
	m->threads = 1;
	summarise(m, &w);
}
