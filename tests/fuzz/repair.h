/*
 * Checksums put right, so that what is behind them is reached: a mutation of
 * the bytes would else never come further. Formats: see cluster/net/wire.h and
 * cluster/log/segment.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The frame at the beginning of buf, if all of it is there. */
void repair_frame(uint8_t *buf, size_t len);

/* The eight bytes at `at` become the XXH3-64 of those before it. */
void repair_sum(uint8_t *buf, size_t at);
