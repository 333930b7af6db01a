/*
 * The loop's side of a node, which drives the consensus core: carries entries
 * and news between it, the log writer, the apply thread and whoever waits.
 *
 *   any thread     node_propose()
 *   in the loop    propose_flush() -> driver_submit() -> consensus
 *                  io_append() -> log
 *   log writer     driver_log_durable(), driver_log_told()
 *   in the loop    durable_task() -> consensus_persisted()
 *                  io_commit() -> applier
 *   applying       driver_applied() -> propose_applied() -> proposal_cb
 *
 * The thread that proposes is in the loop itself, if no other is (node_help()),
 * and so is the log writer with its news. In a cluster of one it also applies
 * what they have committed, so that a write wakes one thread on its way.
 *
 * A fault (a disk that fails, damage) is told once; what waits is answered, and
 * from then on nothing is proposed and no read is fresh, until the process
 * ends.
 *
 * Thread: each section says it.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "store/base/random.h"

static void tell_grants(struct node *node) ON_APPLY;
static void await_applied(struct node *node) ON_LOOP;

/* ---- Faults --------------------------------------------------------- */

/* Nothing will be committed any more: nobody has to wait for it. */
static void answer_all(struct loop_task *task)
{
	struct node *node = CONTAINER_OF(task, struct node, fault_task);

	assert_on_loop();
	propose_close(&node->propose);
	read_index_set_linearizable(&node->readindex, false);
	read_index_refuse(&node->readindex, -ETIMEDOUT);
	node->role_changed = true; /* See driver_publish(). */
}

void driver_fault(struct node *node, const struct err *err, bool of_database)
{
	if (atomic_exchange(&node->faulted, true)) {
		return;
	}
	logger_event(&node->logger, LOGGER_ERROR, "node-failed",
		     "reason=\"%s\"", err->text);
	mutex_lock(&node->lock);
	node->status.state = NODE_FAILED;
	node->status.damaged = err->exit_status == ERR_EXIT_CORRUPT;
	(void)snprintf(node->status.reason, sizeof(node->status.reason), "%.*s",
		       (int)sizeof(node->status.reason) - 1, err->text);
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
	loop_post(&node->loop, &node->fault_task, answer_all);
	if (of_database) {
		repair_mark(node, err); /* Soon there is no process. */
	}
	if (node->config.fault_cb != NULL) {
		node->config.fault_cb(node->config.ctx, err);
	}
}

void driver_log_fault(void *ctx, const struct err *err)
{
	driver_fault(ctx, err, false);
}

void driver_database_fault(struct node *node, int rv)
{
	struct err err = {.exit_status = ERR_EXIT_FAILURE};
	bool is_named;

	store_fault(node->store, &err);
	is_named = err.text[0] != '\0';
	if (!is_named) {
		err_set(&err,
			rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
			"%s: the database failed: %s", node->datadir.path,
			strerror(-rv));
	}
	driver_fault(node, &err,
		     is_named && err.exit_status == ERR_EXIT_CORRUPT);
}

void node_damaged(struct node *node)
{
	driver_database_fault(node, -EBADMSG);
}

void driver_flush_fault(void *ctx, int rv)
{
	driver_database_fault(ctx, rv);
}

static void post_wake(struct node *node)
{
	loop_post(&node->loop, &node->applied_task, driver_wake);
}

void driver_apply_fault(void *ctx, const struct entry *entry, int rv)
{
	struct node *node = ctx;

	if (rv == -ECANCELED) {
		/* The disk is full, and the node is being closed. */
		loop_post(&node->loop, &node->fault_task, answer_all);
		return;
	}
	if (rv == -EOPNOTSUPP) {
		/* A newer member leads: stop, but let others read why. */
		atomic_store(&node->upgrade_required, true);
		logger_event(&node->logger, LOGGER_ERROR, "upgrade-required",
			     "index=%llu", (unsigned long long)entry->index);
		post_wake(node);
		return;
	}
	driver_database_fault(node, rv);
}

/* ---- What the consensus core asks for (loop) ------------------------ */

struct vote_job {
	struct node *node;
	uint64_t term;
	uint64_t voted_for;
	int rv;
};

static void save_vote_work(void *arg)
{
	struct vote_job *job = arg;

	thread_become_loop(); /* The waiting loop does not touch the vote. */
	job->rv = vote_save(job->node->vote, job->term, job->voted_for);
}

/*
 * The consensus core must not go on before the vote is durable, and the disk
 * may hang. Requests still have to time out and be cancelled in the meantime.
 * Nothing here changes the core or sends a message.
 */
static void save_vote_waiting(void *arg)
{
	struct node *node = ((struct vote_job *)arg)->node;

	assert_on_loop();
	driver_publish_delays(node);
	node_run_requests(node);
	propose_expire(&node->propose, uv_now(&node->loop.uv));
	read_index_expire(&node->readindex, uv_now(&node->loop.uv));
}

int driver_save_vote(void *ctx, uint64_t term, uint64_t voted_for)
{
	struct node *node = ctx;
	struct vote_job job = {node, term, voted_for, 0};
	struct err err;
	int rv;

	assert_on_loop();
	node->saving_vote = true;
	loop_offload(&node->loop, save_vote_work, save_vote_waiting, &job);
	node->saving_vote = false;
	rv = job.rv;
	if (rv != 0) {
		err_set(&err, ERR_EXIT_FAILURE, "%s: cannot be written: %s",
			node->datadir.vote, strerror(-rv));
		driver_fault(node, &err, false);
	}
	return rv;
}

uint64_t driver_streamed(void *ctx)
{
	struct node *node = ctx;

	assert_on_loop();
	return snapshot_sender_progress(&node->sender);
}

static uint64_t io_append(void *ctx, struct entry *const *entries, size_t n)
{
	struct node *node = ctx;

	assert_on_loop();
	node->log_job = log_append(node->log, entries, n);
	if (atomic_load(&node->log_waits_ms) == 0) {
		atomic_store(&node->log_waits_ms, uv_now(&node->loop.uv));
	}
	return node->log_job;
}

static void io_checkpoint(void *ctx, uint64_t peer)
{
	struct node *node = ctx;

	assert_on_loop();
	snapshot_sender_start(&node->sender, peer);
}

/*
 * The database may have to wait for room or for its own threads. Then the log
 * writer is not to wait with it: others may need this node's log to commit.
 */
static bool writer_may_apply(const struct node *node) ON_LOOP;

static bool writer_may_apply(const struct node *node)
{
	bool is_alone = node->fresh_at != 0;

	return node->loop.owner_role == &thread_role_log_writer && is_alone &&
	       !node->propose.disk_full && !node->claimed;
}

static void io_commit(void *ctx, struct entry *entry)
{
	struct node *node = ctx;

	assert_on_loop();
	atomic_store(&node->commit, entry->index);
	propose_committed(&node->propose, entry->index);
	if (writer_may_apply(node) && applier_claim(node->applier)) {
		node->claimed = true;
	}
	applier_push(node->applier, entry);
	compaction_committed(&node->compaction, sizeof(*entry) + entry->len);
	space_add_written(&node->space, entry->len);
}

static void raft_timer_cb(uv_timer_t *timer)
{
	struct node *node = timer->data;

	assert_on_loop();
	driver_handle(node, consensus_timeout(node->consensus,
					      uv_now(&node->loop.uv)));
}

static void io_arm(void *ctx, uint64_t at_ms)
{
	struct node *node = ctx;
	uint64_t now_ms = uv_now(&node->loop.uv);

	assert_on_loop();
	if (!node->closing) {
		CHECK(uv_timer_start(&node->raft_timer, raft_timer_cb,
				     at_ms > now_ms ? at_ms - now_ms : 0,
				     0) == 0);
	}
}

static void io_changed(void *ctx)
{
	struct node *node = ctx;

	assert_on_loop();
	node->role_changed = true;
}

const struct consensus_io driver_io_template = {
	.save_vote = driver_save_vote,
	.append = io_append,
	.send = traffic_send,
	.fetch = traffic_fetch,
	.commit = io_commit,
	.snapshot_needed = io_checkpoint,
	.arm = io_arm,
	.changed = io_changed,
};

static void keep_pace(struct node *node) ON_LOOP;

static void keep_pace(struct node *node)
{
	struct pace_facts facts = {
		.log_first = log_first(node->log),
		.store_throttle_rate = store_throttle_rate(node->store),
		.waiting = propose_queued_bytes(&node->propose),
		.timeout_ms = node->config.request_timeout_ms,
	};

	consensus_view(node->consensus, &facts.view);
	pace_pay(&node->pace, &facts);
}

int driver_submit(void *ctx, struct entry *entry)
{
	struct node *node = ctx;
	int rv;

	assert_on_loop();
	rv = consensus_submit(node->consensus, &entry, 1,
			      uv_now(&node->loop.uv));
	if (rv == 0 &&
	    pace_offered(&node->pace, entry, uv_now(&node->loop.uv))) {
		keep_pace(node);
	}
	return rv;
}

/* ---- News from the log writer and the apply thread ------------------ */

void driver_handle(struct node *node, int rv)
{
	/* save_vote failed, and driver_save_vote() has said so. */
	CHECK(rv == 0 || atomic_load(&node->faulted));
}

/* The log has got on; it has more to do, or not. */
static void note_durable(struct node *node, uint64_t job) ON_LOOP;

static void note_durable(struct node *node, uint64_t job)
{
	atomic_store(&node->log_waits_ms,
		     job >= node->log_job ? 0 : uv_now(&node->loop.uv));
}

static void durable_task(struct loop_task *task)
{
	struct node *node = CONTAINER_OF(task, struct node, durable_task);
	struct durable_news news;

	assert_on_loop();
	mutex_lock(&node->lock);
	news = node->news;
	node->news.any = false;
	mutex_unlock(&node->lock);
	if (node->closing) {
		return;
	}
	if (news.any) {
		note_durable(node, news.job);
		fit_durable(node, news.job);
	}
	if (news.any && node->consensus != NULL) {
		driver_handle(node,
			      consensus_persisted(node->consensus, news.job,
						  news.index,
						  uv_now(&node->loop.uv)));
	}
	if (node->log_full != news.full) {
		node->log_full = news.full;
		space_set_log_full(&node->space, news.full);
		node->role_changed = true;
	}
}

void driver_log_durable(void *ctx, uint64_t job, uint64_t index)
{
	struct node *node = ctx;

	mutex_lock(&node->lock);
	node->news.any = true;
	node->news.job = job;
	node->news.index = index;
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
}

/* The log writer handles its own news, and applies what they have committed. */
void driver_log_told(void *ctx)
{
	struct node *node = ctx;

	loop_defer_wakeup(&node->loop);
	loop_post(&node->loop, &node->durable_task, durable_task);
	loop_run_inline(&node->loop);
	if (node->claimed) {
		node->claimed = false;
		applier_run_claimed(node->applier);
	}
}

void driver_log_full(void *ctx, bool full)
{
	struct node *node = ctx;

	mutex_lock(&node->lock);
	node->news.full = full;
	mutex_unlock(&node->lock);
	loop_post(&node->loop, &node->durable_task, durable_task);
}

/* driver_idle() does what there is to do. */
void driver_wake(struct loop_task *task)
{
	struct node *node = CONTAINER_OF(task, struct node, applied_task);

	assert_on_loop();
	if (atomic_load(&node->upgrade_required) ||
	    (node->fresh_at != 0 &&
	     !read_index_is_linearizable(&node->readindex))) {
		node->role_changed = true;
	}
}

/* After the answers: of one that was queued in this same entry, too. */
static void tell_grants(struct node *node)
{
	const uint64_t session = atomic_load(&node->propose.session);
	const struct store_grant *grants;
	size_t n;
	size_t i;

	grants = store_grants(node->store, &n);
	for (i = 0; i < n && node->config.grant_cb != NULL; i++) {
		if (grants[i].session == session) {
			node->config.grant_cb(node->config.ctx, session,
					      grants[i].seq);
		}
	}
}

void driver_applied(void *ctx, const struct entry *entry,
		    const struct command_result *results, uint32_t n)
{
	struct node *node = ctx;
	struct store_usage usage;
	uint64_t awaited;

	assert_on_apply();
	store_usage(node->store, &usage);
	quota_applied(&node->quota, entry, results, n, &usage);
	propose_applied(&node->propose, results, n);
	tell_grants(node);
	awaited = atomic_load(&node->awaited);
	if (awaited != 0 && entry->index >= awaited &&
	    atomic_compare_exchange_strong(&node->awaited, &awaited, 0)) {
		post_wake(node);
	}
}

static void new_session(struct loop_task *task)
{
	struct node *node = CONTAINER_OF(task, struct node, session_task);

	assert_on_loop();
	atomic_store(&node->session_lost, false);
	if (node->closing || atomic_load(&node->lost_session) !=
				     atomic_load(&node->propose.session)) {
		return; /* That was replaced already. */
	}
	logger_event(&node->logger, LOGGER_WARNING, "session-lost", "%s",
		     "it had expired; another one is opened");
	propose_new_session(&node->propose, random_id());
	session_restart(&node->session);
}

/* On the apply thread: it was ended, or a command came back with it. */
void driver_session_lost(void *ctx, uint64_t session)
{
	struct node *node = ctx;

	atomic_store(&node->lost_session, session);
	if (!atomic_exchange(&node->session_lost, true)) {
		loop_post(&node->loop, &node->session_task, new_session);
	}
}

void driver_session_opened(void *ctx)
{
	struct node *node = ctx;

	mutex_lock(&node->lock);
	node->session_open = true;
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
}

/* ---- When the loop was busy ------------------------------------------ */

void driver_space_looked(void *ctx)
{
	struct node *node = ctx;

	assert_on_loop();
	node->role_changed = true;
}

static void expire_cb(uv_timer_t *timer)
{
	struct node *node = timer->data;

	assert_on_loop();
	propose_expire(&node->propose, uv_now(&node->loop.uv));
	read_index_expire(&node->readindex, uv_now(&node->loop.uv));
}

static void arm_expiry(struct node *node) ON_LOOP;

static void arm_expiry(struct node *node)
{
	uint64_t a = propose_deadline_ms(&node->propose);
	uint64_t b = read_index_deadline_ms(&node->readindex);
	uint64_t at_ms = a == 0 || (b != 0 && b < a) ? b : a;
	uint64_t now_ms = uv_now(&node->loop.uv);

	if (at_ms == 0 || uv_is_active((uv_handle_t *)&node->expire_timer)) {
		return; /* An early call does no harm, and arms again. */
	}
	CHECK(uv_timer_start(&node->expire_timer, expire_cb,
			     at_ms > now_ms ? at_ms - now_ms : 0, 0) == 0);
}

/* Asks to be woken when as much is applied as somebody waits for. */
static void await_applied(struct node *node)
{
	uint64_t wanted = read_index_awaited(&node->readindex);
	uint64_t applied = store_applied_index(node->store);

	if (node->fresh_at != 0 &&
	    !read_index_is_linearizable(&node->readindex) &&
	    (wanted == 0 || node->fresh_at < wanted)) {
		wanted = node->fresh_at;
	}
	if (applier_queued_bytes(node->applier) >= APPLIER_QUEUE_BYTES_MAX &&
	    (wanted == 0 || applied + 1 < wanted)) {
		wanted = applied + 1;
	}
	atomic_store(&node->awaited, wanted);
	/* It may have been applied before that was said. */
	if (wanted != 0 && store_applied_index(node->store) >= wanted &&
	    atomic_exchange(&node->awaited, 0) != 0) {
		post_wake(node);
	}
}

void driver_catch_up(struct node *node)
{
	if (node->role_changed) {
		node->role_changed = false;
		driver_publish(node);
	}
}

/* driver_idle() does what there is to do. */
static void soon_cb(uv_timer_t *timer)
{
	(void)timer;
}

static void come_back_soon(struct node *node) ON_LOOP;

static void come_back_soon(struct node *node)
{
	if (!uv_is_active((uv_handle_t *)&node->soon_timer)) {
		CHECK(uv_timer_start(&node->soon_timer, soon_cb, 1, 0) == 0);
	}
}

static void end_round(struct node *node)
{
	uint64_t now_ms = uv_now(&node->loop.uv);

	if (now_ms / 1000 != atomic_load(&node->loop_ms) / 1000) {
		logger_flush(&node->logger, false);
	}
	atomic_store(&node->loop_ms, now_ms);
	if (node->peers.foreign_ms == now_ms) {
		node->role_changed = true; /* This node's tree may be false. */
	}
}

/* Everything that happened at once was handled. */
void driver_idle(void *ctx)
{
	struct node *node = ctx;

	assert_on_loop();
	install_collect(node);
	if (node->closing) {
		return;
	}
	end_round(node);
	if (node->consensus != NULL) {
		install_tick(node);
	}
	if (node->consensus == NULL) {
		if (node->status.has_quorum) {
			driver_publish_delays(node); /* It installs. */
		}
		/* However long a checkpoint takes, nobody waits for ever. */
		arm_expiry(node);
		return;
	}
	driver_catch_up(node);
	if (uv_now(&node->loop.uv) < node->pace.next_ms) {
		come_back_soon(node);
	} else if (applier_queued_bytes(node->applier) <
			   APPLIER_QUEUE_BYTES_MAX &&
		   !atomic_load(&node->faulted)) {
		propose_flush(&node->propose, clock_realtime_ns());
	}
	if (consensus_flush(node->consensus, uv_now(&node->loop.uv))) {
		come_back_soon(node);
	}
	read_index_flush(&node->readindex, consensus_commit(node->consensus),
			 store_applied_index(node->store));
	/* A leader comes by with every heartbeat. */
	read_index_resend_ping(&node->readindex, uv_now(&node->loop.uv),
			       node->config.election_timeout_ms);
	await_applied(node);
	arm_expiry(node);
	driver_publish_delays(node);
}
