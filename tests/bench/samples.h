/*
 * Collects operation latencies and computes their percentiles.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Initialise with zeros, and release with samples_fini(). */
struct samples {
	uint32_t *ns; /* Clamped to UINT32_MAX, about four seconds. */
	size_t n;
	size_t size;
};

void samples_add(struct samples *samples, uint64_t ns);

/* Appends the samples of `from` to `to`, and empties `from`. */
void samples_move(struct samples *to, struct samples *from);

/* Sorts the samples and returns the percentile. Exits if there are none. */
double samples_percentile_ms(struct samples *samples, unsigned percent);

void samples_fini(struct samples *samples);
