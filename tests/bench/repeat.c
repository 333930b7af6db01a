/*
 * The timed loop of bench_mount and bench_library.
 *
 * Thread: main, which starts the workers.
 */
#include "tests/bench/repeat.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum { DURATION_MS_MAX = 3600000 };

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

void repeat(operation_fn perform, const char *milliseconds, char **paths,
	    size_t threads)
{
	static struct worker workers[REPEAT_THREADS_MAX];
	const uint64_t duration_ns =
		tool_number(milliseconds, 1, DURATION_MS_MAX) * 1000000;
	const uint64_t begin_ns = tool_now_ns();
	struct samples all = {0};
	double per_second;
	int rv;

	if (threads > REPEAT_THREADS_MAX) {
		tool_die(0, "more than %d paths", REPEAT_THREADS_MAX);
	}
	for (size_t i = 0; i < threads; i++) {
		struct worker *w = &workers[i];

		w->perform = perform;
		w->operand = (struct operand){.path = paths[i], .fd = -1};
		w->end_ns = begin_ns + duration_ns;
		rv = pthread_create(&w->thread, NULL, worker_run, w);
		if (rv != 0) {
			tool_die(rv, "pthread_create");
		}
	}
	for (size_t i = 0; i < threads; i++) {
		(void)pthread_join(workers[i].thread, NULL);
		samples_move(&all, &workers[i].samples);
	}
	per_second = (double)all.n * 1e9 / (double)(tool_now_ns() - begin_ns);
	printf("%zu %.3f %.4f %.4f %.4f\n", all.n, per_second,
	       samples_percentile_ms(&all, 50), samples_percentile_ms(&all, 99),
	       samples_percentile_ms(&all, 100));
	samples_fini(&all);
}
