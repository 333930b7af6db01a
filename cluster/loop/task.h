/*
 * A task that can be posted to a node's event loop (loop.h). It is embedded in
 * the request it belongs to, so posting allocates nothing and cannot fail.
 */
#pragma once

#include <stdatomic.h>

struct loop_task;
typedef void (*loop_task_cb)(struct loop_task *task);

/* Must be zeroed before it is first posted. */
struct loop_task {
	struct loop_task *next;
	loop_task_cb cb;
	atomic_bool posted; /* Queued, and not yet started. */
};
