/*
 * Collects operation latencies and computes their percentiles.
 *
 * Thread: any, one at a time.
 */
#include "tests/bench/samples.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/tool.h"

static void reserve(struct samples *samples, size_t more)
{
	if (samples->size - samples->n >= more) {
		return;
	}
	samples->size = samples->size * 2 + more + 1024;
	samples->ns = reallocarray(samples->ns, samples->size,
				   sizeof(samples->ns[0]));
	if (samples->ns == NULL) {
		tool_die(ENOMEM, "samples");
	}
}

void samples_add(struct samples *samples, uint64_t ns)
{
	reserve(samples, 1);
	samples->ns[samples->n++] = ns > UINT32_MAX ? UINT32_MAX : (uint32_t)ns;
}

void samples_move(struct samples *to, struct samples *from)
{
	if (from->n > 0) {
		reserve(to, from->n);
		memcpy(to->ns + to->n, from->ns, from->n * sizeof(to->ns[0]));
		to->n += from->n;
	}
	samples_fini(from);
}

static int compare(const void *a, const void *b)
{
	uint32_t left = *(const uint32_t *)a;
	uint32_t right = *(const uint32_t *)b;

	return (left > right) - (left < right);
}

double samples_percentile_ms(struct samples *samples, unsigned percent)
{
	size_t n = samples->n;

	if (n == 0) {
		tool_die(0, "no samples");
	}
	qsort(samples->ns, n, sizeof(samples->ns[0]), compare);
	n = (n - 1) - (n - 1) * (100 - percent) / 100;
	return samples->ns[n] / 1e6;
}

void samples_fini(struct samples *samples)
{
	free(samples->ns);
	*samples = (struct samples){0};
}
