/* Schedules the pruning of the history; see pruning.h. */
#include "cluster/node/pruning.h"

#include <errno.h>

enum { PAUSE_MS = 500, RECLAIM_PAUSE_MS = 5000, QUIET_MS = 10 * 60 * 1000 };

static int prune_work(struct job *job)
{
	struct pruning *p = CONTAINER_OF(job, struct pruning, job);

	return history_prune(p->replica->store, &p->now, &p->result);
}

static ON_LOOP void log_loss(struct pruning *p)
{
	const struct history_status *s = &p->result;
	const struct problem_loss *loss = &problem_losses[s->loss];
	const uint64_t now_ms = uv_now(&p->replica->loop->uv);

	if (s->loss == HISTORY_LOSS_NONE || s->loss_ns == p->logged_loss_ns ||
	    now_ms < p->quiet_until_ms[s->loss]) {
		return;
	}
	p->logged_loss_ns = s->loss_ns;
	p->quiet_until_ms[s->loss] = now_ms + QUIET_MS;
	logger_event(p->replica->logger,
		     s->loss == HISTORY_LOSS_BUSY ? LOGGER_INFO
						  : LOGGER_WARNING,
		     "history-dropped", "kind=%s reason=\"%s\" remedy=\"%s\"",
		     loss->keyword, loss->reason, loss->remedy);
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
	if (p->result.violation != NULL && p->status.violation == NULL) {
		logger_event(r->logger, LOGGER_ERROR, "history-inconsistent",
			     "reason=\"%s\" remedy=\"see huffctl doctor\"",
			     p->result.violation);
	}
	if (store_setting(r->store, SETTING_HISTORY_RETENTION,
			  r->config.store.history.retention_ms) != 0) {
		log_loss(p);
	}
	if (p->result.awaits_reclaim &&
	    (rv > 0 || uv_now(&r->loop->uv) >= p->reclaim_ms)) {
		p->reclaim_ms = uv_now(&r->loop->uv) + RECLAIM_PAUSE_MS;
		compaction_reclaim_soon(p->compaction);
	}
	p->status = p->result;
	/* Run again at once if history_prune() has more to do. */
	p->due_ms = rv > 0 ? 0 : uv_now(&r->loop->uv) + PAUSE_MS;
	replica_mark_changed(r);
}

void pruning_update(struct pruning *pruning, bool is_current)
{
	struct replica *r = pruning->replica;

	if (is_current && r->propose.session_open) {
		/*
		 * After a reload, session_opened() in wiring.c has not made
		 * this call, because the session was inherited.
		 */
		store_trust_settings(r->store);
	}
	if (!pruning->job.running && !atomic_load(&r->faulted) &&
	    uv_now(&r->loop->uv) >= pruning->due_ms) {
		pruning->now = (struct history_now){
			clock_realtime_ns(), uv_now(&r->loop->uv), is_current};
		job_start(&pruning->job, r->loop, prune_work, prune_done_cb);
	}
}
