/*
 * The log of a node whose database came as a checkpoint: made to go on where
 * the database ends.
 *
 * A crash may come before the log has heard of it. So `current` says whether it
 * has: a log that fitted once, and does not now, is damaged, and what was
 * acknowledged is not to be replaced by an empty one.
 *
 *   loop   fit_installed()  the log forgets what the database has
 *   loop   fit_durable()    an entry behind that is on disk: so is that
 *   pool   save_work()      `current` says that it fits
 *
 * Thread: loop, but for fit_at_start() and save_work().
 */
#include <stdlib.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"

/* The next entry that is durable says that the log has got so far. */
static void await_entry(struct node *node) ON_LOOP;

static void await_entry(struct node *node)
{
	node->fit_job = node->log_job + 1;
}

/* Whether the log has the entry where the database ends. */
static bool agrees(const struct node *node)
{
	enum entry_type type;
	uint64_t term;

	return log_entry_info(node->log, node->datadir.base_index, &term,
			      &type) == 0 &&
	       term == node->datadir.base_term;
}

/* ---- At a start ------------------------------------------------------- */

static void reset_log(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	log_reset(node->log, node->datadir.base_index);
	await_entry(node);
}

void fit_at_start(struct node *node)
{
	struct err err = {.text = ""};
	uint64_t base = node->datadir.base_index;

	if (base == 0 || node->datadir.log_aligned) {
		return;
	}
	if (log_first(node->log) > base || agrees(node)) {
		(void)datadir_set_log_aligned(&node->datadir,
					      &err); /* Or later. */
	} else {
		loop_call(&node->loop, reset_log, node);
	}
}

/* ---- Of a running node ------------------------------------------------ */

void fit_installed(struct node *node, bool repaired)
{
	uint64_t base = node->datadir.base_index;

	await_entry(node);
	if (repaired && log_first(node->log) > base) {
		return; /* It goes on right behind it. */
	}
	if (agrees(node)) {
		log_compact(node->log, base);
	} else {
		log_reset(node->log, base);
	}
}

struct saving {
	uv_work_t work;
	struct node *node;
	struct datadir datadir; /* A copy: others read the node's. */
};

static void save_work(uv_work_t *work)
{
	struct saving *saving = CONTAINER_OF(work, struct saving, work);
	struct err err;

	/* If not, after the next entry. */
	(void)datadir_set_log_aligned(&saving->datadir, &err);
}

static void save_done_cb(uv_work_t *work, int status)
{
	struct saving *saving = CONTAINER_OF(work, struct saving, work);
	struct node *node = saving->node;

	assert_on_loop();
	(void)status;
	node->fit_saving = false;
	if (saving->datadir.log_aligned) {
		node->fit_job = 0;
		mutex_lock(&node->lock);
		node->datadir.log_aligned = true;
		mutex_unlock(&node->lock);
	}
	free(saving);
}

void fit_durable(struct node *node, uint64_t job)
{
	struct saving *saving;

	/* Without a core, another checkpoint is being installed. */
	if (node->fit_job == 0 || job < node->fit_job || node->fit_saving ||
	    node->consensus == NULL) {
		return;
	}
	node->fit_saving = true;
	saving = check_calloc(1, sizeof(*saving));
	saving->node = node;
	saving->datadir = node->datadir;
	CHECK(uv_queue_work(&node->loop.uv, &saving->work, save_work,
			    save_done_cb) == 0);
}
