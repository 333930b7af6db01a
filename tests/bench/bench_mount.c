/*
 * Repeats one file operation for a fixed time, and at least once.
 *
 *    bench_mount OPERATION MILLISECONDS PATH...
 *
 * One thread works on each PATH, an existing file of 100 bytes on any file
 * system. operations.c lists the operations. The output is one line: the number
 * of operations, their number per second, and the median, 99th percentile and
 * maximum of their durations in milliseconds.
 *
 * Thread: main, which starts the workers.
 */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/bench/operations.h"
#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum { THREADS_MAX = 256, DURATION_MS_MAX = 3600000 };

struct worker {
	operation_fn perform;
	struct operand operand;
	uint64_t end_ns;

	struct samples samples;
	pthread_t thread;
};

static void *worker_run(void *arg)
{
	struct worker *w = arg;
	uint64_t now_ns = tool_now_ns();

	do {
		uint64_t before_ns = now_ns;

		w->perform(&w->operand);
		w->operand.count++;
		now_ns = tool_now_ns();
		samples_add(&w->samples, now_ns - before_ns);
	} while (now_ns < w->end_ns);
	if (w->operand.fd >= 0 && close(w->operand.fd) != 0) {
		tool_die(errno, "%s", w->operand.path);
	}
	return NULL;
}

int main(int argc, char **argv)
{
	static struct worker workers[THREADS_MAX];
	struct samples all = {0};
	int threads = argc - 3;
	uint64_t duration_ns;
	uint64_t begin_ns;
	double per_second;
	int rv;

	if (threads < 1 || threads > THREADS_MAX) {
		tool_die(0,
			 "usage: bench_mount OPERATION MILLISECONDS PATH... "
			 "(at most %d paths)",
			 THREADS_MAX);
	}
	duration_ns = tool_number(argv[2], 1, DURATION_MS_MAX) * 1000000;
	begin_ns = tool_now_ns();
	for (int i = 0; i < threads; i++) {
		struct worker *w = &workers[i];

		w->perform = operation_find(argv[1]);
		w->operand = (struct operand){.path = argv[3 + i], .fd = -1};
		w->end_ns = begin_ns + duration_ns;
		rv = pthread_create(&w->thread, NULL, worker_run, w);
		if (rv != 0) {
			tool_die(rv, "pthread_create");
		}
	}
	for (int i = 0; i < threads; i++) {
		(void)pthread_join(workers[i].thread, NULL);
		samples_move(&all, &workers[i].samples);
	}
	per_second = (double)all.n * 1e9 / (double)(tool_now_ns() - begin_ns);
	printf("%zu %.3f %.4f %.4f %.4f\n", all.n, per_second,
	       samples_percentile_ms(&all, 50), samples_percentile_ms(&all, 99),
	       samples_percentile_ms(&all, 100));
	samples_fini(&all);
	return 0;
}
