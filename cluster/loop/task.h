/*
 * What is posted to a node's loop (loop.h). A task is embedded in the request
 * it belongs to, so posting allocates nothing and cannot fail.
 */
#pragma once

#include <stdatomic.h>

struct loop_task;
typedef void (*loop_task_cb)(struct loop_task *task);

/* All zero before it is posted the first time. */
struct loop_task {
	struct loop_task *next;
	loop_task_cb cb;
	atomic_bool posted; /* And has not begun to run. */
};
