/* Histograms of durations; see histogram.h. */
#include "store/base/histogram.h"

#include <time.h>

#include "store/base/check.h"

/* From a read of cached data to the transfer of a large snapshot. */
const uint64_t histogram_bounds_us[HISTOGRAM_BOUNDS] = {
	50,      100,     250,      500,      1000,     2500,      5000,
	10000,   25000,   50000,    100000,   250000,   500000,    1000000,
	2500000, 5000000, 10000000, 30000000, 60000000, 300000000,
};

uint64_t histogram_clock_us(void)
{
	struct timespec now;

	CHECK(clock_gettime(CLOCK_MONOTONIC, &now) == 0);
	return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

void histogram_record(struct histogram *histogram, uint64_t duration_us)
{
	unsigned i = 0;

	while (i < HISTOGRAM_BOUNDS && duration_us > histogram_bounds_us[i]) {
		i++;
	}
	counter_increment(&histogram->buckets[i]);
	(void)atomic_fetch_add_explicit(&histogram->sum_us, duration_us,
					memory_order_relaxed);
}

struct histogram_totals histogram_read(const struct histogram *histogram)
{
	struct histogram_totals totals = {
		.sum_us = atomic_load(&histogram->sum_us),
	};

	for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
		totals.count += atomic_load(&histogram->buckets[i]);
		totals.up_to[i] = totals.count;
	}
	totals.count += atomic_load(&histogram->buckets[HISTOGRAM_BOUNDS]);
	return totals;
}
