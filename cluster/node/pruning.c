/* Schedules the pruning of the history; see pruning.h. */
#include "cluster/node/pruning.h"

#include <errno.h>

enum { PAUSE_MS = 500, RECLAIM_PAUSE_MS = 5000 };

static int prune_work(struct job *job)
{
	struct pruning *p = CONTAINER_OF(job, struct pruning, job);

	return history_prune(p->replica->store, &p->now, &p->result);
}

static ON_LOOP void prune_done_cb(struct job *job, int rv)
{
	struct pruning *p = CONTAINER_OF(job, struct pruning, job);
	struct replica *r = p->replica;

	if (r->phase != REPLICA_RUNNING) {
		return;
	}
	if (rv == -EBADMSG || rv == -EIO) {
		replica_fail_database(r, rv);
	}
	if (p->result.lacks_space && !p->status.lacks_space &&
	    r->config.store.history.retention_ms != 0) {
		logger_event(r->logger, LOGGER_WARNING, "history-dropped",
			     "reason=\"the disk is nearly full\"");
	}
	if (p->result.awaits_reclaim &&
	    (rv > 0 || uv_now(&r->loop->uv) >= p->reclaim_ms)) {
		p->reclaim_ms = uv_now(&r->loop->uv) + RECLAIM_PAUSE_MS;
		compaction_reclaim_soon(p->compaction);
	}
	p->status = p->result;
	/* One scan may not have been enough. */
	p->due_ms = rv > 0 ? 0 : uv_now(&r->loop->uv) + PAUSE_MS;
	replica_mark_changed(r);
}

void pruning_update(struct pruning *pruning, bool is_current)
{
	struct replica *r = pruning->replica;

	if (!pruning->job.running && !atomic_load(&r->faulted) &&
	    uv_now(&r->loop->uv) >= pruning->due_ms) {
		pruning->now = (struct history_now){
			clock_realtime_ns(), uv_now(&r->loop->uv), is_current};
		job_start(&pruning->job, r->loop, prune_work, prune_done_cb);
	}
}
