/*
 * Recomputes the checksums of fuzz input. Otherwise almost every mutation would
 * stop at the checksum and never reach the decoder. The formats are in
 * cluster/net/wire.h and cluster/log/segment.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Fixes the checksum of the frame at the start of buf, if it is complete. */
void repair_frame(uint8_t *buf, size_t len);

/* Stores the XXH3-64 of the first `at` bytes at offset `at`. */
void repair_sum(uint8_t *buf, size_t at);
