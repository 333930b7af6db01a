/*
 * The file operations that bench_mount measures. Each checks its results.
 */
#pragma once

#include <stdint.h>

enum {
	OPERATION_VALUE_LEN = 100,
	OPERATION_MIX_PERIOD = 10, /* A mix has one write in this many calls. */
};

/* The file that one thread works on. */
struct operand {
	const char *path; /* An existing file of 100 bytes. */
	int fd;           /* Initially -1. Opened by operations that need it. */
	uint64_t count;   /* The number of operations completed so far. */
};

/*
 * Runs an operation once, and exits if it fails. The value that it writes is
 * `count` as 100 decimal digits, so that the caller can check it afterwards.
 */
typedef void (*operation_fn)(struct operand *operand);

/* Formats that value. */
void operation_format_value(char value[OPERATION_VALUE_LEN + 1],
			    uint64_t count);

/* Exits if there is no operation of that name. operations.c lists them. */
operation_fn operation_find(const char *name);
