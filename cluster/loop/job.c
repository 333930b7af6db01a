/* Jobs in libuv's thread pool; see job.h. */
#include "cluster/loop/job.h"

#include "store/base/check.h"

static void run(uv_work_t *work)
{
	struct job *job = CONTAINER_OF(work, struct job, work);

	job->rv = job->work_cb(job);
}

static void finish(uv_work_t *work, int status)
{
	struct job *job = CONTAINER_OF(work, struct job, work);

	assert_on_loop();
	job->running = false;
	job->done_cb(job, status != 0 ? status : job->rv);
}

void job_start(struct job *job, struct loop *loop, job_work_cb work_cb,
	       job_done_cb done_cb)
{
	CHECK(!job->running);
	job->running = true;
	job->work_cb = work_cb;
	job->done_cb = done_cb;
	thread_prepare_start(); /* The first job starts the pool. */
	CHECK(uv_queue_work(&loop->uv, &job->work, run, finish) == 0);
}
