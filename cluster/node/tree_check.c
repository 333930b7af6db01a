/* Runs the jobs that hash the tree, and reports them; see tree_check.h. */
#include "cluster/node/tree_check.h"

#include "store/base/check.h"
#include "store/format/version.h"

/* One job hashes this much. A stop has to wait for the running job. */
enum { STEP_BYTES = 4 * 1024 * 1024 };

static void continue_check(struct tree_check *check) ON_LOOP;

void tree_check_send(const struct tree_check *check, const struct peer *peer)
{
	const struct wire_message m = {.type = WIRE_CHECK,
				       .check = check->state};

	if (m.check.index != 0 && peer->connection != NULL) {
		connection_send(peer->connection, &m, NULL);
	}
}

static int step_work(struct job *job)
{
	struct tree_check *check = CONTAINER_OF(job, struct tree_check, job);
	struct tree_hash *next = atomic_exchange(&check->next, NULL);
	int rv;

	if (next != NULL) {
		tree_hash_close(check->current);
		check->current = next;
	}
	rv = tree_hash_step(check->current, STEP_BYTES, &check->result);
	if (rv <= 0) {
		tree_hash_close(check->current);
		check->current = NULL;
	}
	return rv;
}

static void step_done(struct job *job, int rv)
{
	struct tree_check *check = CONTAINER_OF(job, struct tree_check, job);
	struct replica *r = check->replica;
	struct err err;

	assert_on_loop();
	if (r->phase == REPLICA_CLOSING) {
		return;
	}
	check->state = (struct wire_check){
		.index = check->result.index,
		.revision = check->result.revision,
		.bytes = check->result.bytes,
		.hash = check->result.hash,
		.has_ended = rv <= 0,
		.has_failed = rv < 0,
	};
	/* Raise no fault, or one check could stop a majority of the nodes. */
	if (rv < 0) {
		store_fault(r->store, &err);
		logger_event(r->logger, LOGGER_ERROR, "check-failed",
			     "reason=\"%s\"", err.text);
	}
	for (size_t i = 0; i < PEERS_MAX; i++) {
		tree_check_send(check, &r->peers->slots[i]);
	}
	replica_mark_changed(r);
	continue_check(check);
}

static void continue_check(struct tree_check *check)
{
	if (!check->job.running && check->replica->phase != REPLICA_CLOSING &&
	    (check->current != NULL || atomic_load(&check->next) != NULL)) {
		job_start(&check->job, check->replica->loop, step_work,
			  step_done);
	}
}

static void begin_task(struct loop_task *task)
{
	struct tree_check *check = CONTAINER_OF(task, struct tree_check, task);

	assert_on_loop();
	replica_mark_changed(check->replica);
	continue_check(check);
}

void tree_check_applied(struct tree_check *check,
			const struct command_result *results, uint32_t n)
{
	struct store *store = check->replica->store;

	for (uint32_t i = 0; i < n; i++) {
		if (results[i].begins_check) {
			atomic_store(&check->index, store_applied_index(store));
			tree_hash_close(atomic_exchange(&check->next,
							tree_hash_open(store)));
			loop_post(check->replica->loop, &check->task,
				  begin_task);
			return;
		}
	}
}

void tree_check_fini(struct tree_check *check)
{
	tree_hash_close(check->current);
	tree_hash_close(atomic_load(&check->next));
}
