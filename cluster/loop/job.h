/*
 * Runs a blocking function in libuv's thread pool and hands its result back to
 * the loop. A job is embedded in the module or request that it works for.
 */
#pragma once

#include "cluster/loop/loop.h"

struct job;

/* Runs in the pool. Its result is usually 0 or a negative errno. */
typedef int (*job_work_cb)(struct job *job);
/* Runs on the loop with that result. It may restart or free the job. */
typedef void (*job_done_cb)(struct job *job, int rv);

struct job {
	bool running; /* From job_start() until just before done_cb. */

	/* Private. */
	uv_work_t work;
	job_work_cb work_cb;
	job_done_cb done_cb;
	int rv;
};

/* The job must not be running. loop_close() waits for running jobs. */
void job_start(struct job *job, struct loop *loop, job_work_cb work_cb,
	       job_done_cb done_cb) ON_LOOP;
