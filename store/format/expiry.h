/*
 * The record of a file that expires, and the limits on such files.
 * huffleraft-format(5) specifies the encoding.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Ten years. */
#define EXPIRY_TTL_MAX_MS (UINT64_C(3650) * 24 * 60 * 60 * 1000)
