/*
 * A histogram of durations, for the metrics. Recording takes no lock. A zeroed
 * histogram is valid and empty.
 *
 * Thread: any.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

enum { HISTOGRAM_BOUNDS = 20 };

/* The inclusive upper bounds of the buckets, in ascending order. */
extern const uint64_t histogram_bounds_us[HISTOGRAM_BOUNDS];

struct histogram {
	/* The last bucket holds the durations above all bounds. */
	_Atomic uint64_t buckets[HISTOGRAM_BOUNDS + 1];
	_Atomic uint64_t sum_us;
};

/* The contents of a histogram at one time. */
struct histogram_totals {
	uint64_t up_to[HISTOGRAM_BOUNDS]; /* Durations <= each bound. */
	uint64_t count;
	uint64_t sum_us; /* May miss a duration that is being recorded. */
};

/* CLOCK_MONOTONIC in microseconds, for measuring a duration. */
uint64_t histogram_clock_us(void);

void histogram_record(struct histogram *histogram, uint64_t duration_us);

struct histogram_totals histogram_read(const struct histogram *histogram);

/* Counts an event for the metrics. It orders no other memory access. */
static inline void counter_increment(_Atomic uint64_t *counter)
{
	(void)atomic_fetch_add_explicit(counter, 1, memory_order_relaxed);
}
