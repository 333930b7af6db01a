/* Puts a time limit on calls into a mount, whose daemon may be stopped. */
#pragma once

#include <stddef.h>

/*
 * Calls run(data) in a child process, and copies the `size` bytes of `data`
 * back. The function cannot print, and its other changes to memory are lost.
 * Errors: -ETIMEDOUT, -ECANCELED if the child was killed, and those of fork().
 */
int deadline_run(void (*run)(void *data), void *data, size_t size,
		 int timeout_ms);
