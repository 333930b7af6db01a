/* Puts a time limit on calls into a mount, whose daemon may be stopped. */
#pragma once

#include <stddef.h>

/*
 * Calls run(data) in a child process, and copies the `size` bytes of `data`
 * back. The function cannot print, and its other changes to memory are lost.
 * Each time `timeout_ms` passes, the wait continues only if extend(data)
 * returns true. `extend` may be NULL, and may itself call deadline_run().
 * Errors: -ETIMEDOUT, -ECHILD if the child was killed, and those of fork().
 */
int deadline_run(void (*run)(void *data), bool (*extend)(const void *data),
		 void *data, size_t size, int timeout_ms);

/*
 * Moves `fd` above 2, because the child closes 0 to 2. Closes `fd`, and returns
 * the new descriptor or a negative errno.
 */
int deadline_keep_fd(int fd);
