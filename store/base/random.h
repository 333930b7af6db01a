/* Random values that must be unique: node IDs, nonces and session IDs. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Fills `out` with at most 256 bytes from the kernel. Thread: any. */
void random_bytes(void *out, size_t len);

/* Returns a random non-zero number. Thread: any. */
uint64_t random_id(void);
