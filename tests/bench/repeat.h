/*
 * Repeats one operation in several threads for a fixed time, and at least once.
 */
#pragma once

#include <stddef.h>

#include "tests/bench/operations.h"

enum { REPEAT_THREADS_MAX = 256 };

/*
 * Runs one thread for each path, and prints one line: the number of operations,
 * their number per second, and the median, 99th percentile and maximum of their
 * durations in milliseconds.
 */
void repeat(operation_fn perform, const char *milliseconds, char **paths,
	    size_t threads);
