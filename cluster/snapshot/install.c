/*
 * Installing a checkpoint: the database is replaced, and with it the log and
 * the core.
 *
 *   loop   install_arrived()  the files are here, durable: the core is freed,
 *                             so nothing is appended, applied or sent
 *   pool   look_work()        what has come can be opened, and goes this far
 *   loop   looked_cb()        the vote is of its term at least
 *   pool   swap_work()        the last entries are applied; `current` names the
 *                             new database from now on; it is opened
 *   loop   swap_done_cb()     the log forgets what the database has
 *   loop   install_collect()  once all that is left of the log is on disk,
 *   pool   collect_work()     it is read: the new core takes it for durable
 *   loop   collected()        a new core, as after a start
 *
 * A crash at any moment leaves the old database or the new one; the log may be
 * behind the new one then, which the next start knows from `current`. Reads go
 * on all the time, of the old database until it is replaced.
 *
 * A node whose database is damaged has no core before, and an empty database
 * in the place of the old one (repair.c); if installing fails it stays so.
 *
 * An entry of the old log that was acknowledged is in the new database, or
 * stays in the log: it is kept if it agrees with the database about the entry
 * where that ends. If it does not, what follows there was never committed.
 *
 * Thread: loop, but for the functions *_work().
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"

struct install {
	uv_work_t work;
	struct node *node;
	struct datadir datadir; /* A copy: others read the node's. */
	char dir[DATADIR_PATH_MAX];
	uint64_t index;
	uint64_t term;
	bool repairs;  /* There was no core, and no database; see repair.c. */
	bool switched; /* `current` names the new one; see datadir_switch(). */
	bool stuck;    /* There is no applier: the node cannot go on. */
	struct err err;
	struct starting starting;
	int rv;
};

static void looked_cb(uv_work_t *work, int status);
static void swap_done_cb(uv_work_t *work, int status);
static void collect_done_cb(uv_work_t *work, int status);

bool install_wanted(void *ctx, uint64_t index)
{
	struct node *node = ctx;

	if (node->closing || atomic_load(&node->faulted) ||
	    atomic_load(&node->upgrade_required)) {
		return false;
	}
	if (node->repair.active) {
		return index >= repair_least(node);
	}
	return node->consensus != NULL &&
	       index > store_applied_index(node->store);
}

static void set_installing(struct node *node, bool installing)
{
	mutex_lock(&node->lock);
	node->installing = installing;
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
}

void install_wait(struct node *node)
{
	mutex_lock(&node->lock);
	while (node->installing) {
		cond_wait(&node->serving_cond, &node->lock);
	}
	mutex_unlock(&node->lock);
}

/* ---- The database ----------------------------------------------------- */

/* Opens it once, to see that it can be, and what it is. */
static int look_at(struct install *install)
{
	const struct store_config config = {
		.dir = install->dir,
		.logger = &install->node->logger,
	};
	struct store *store;
	int rv = store_open(&store, &config, &install->err);

	if (rv != 0) {
		return rv;
	}
	install->index = store_applied_index(store);
	install->term = store_applied_term(store);
	store_close(store);
	return 0;
}

static void look_work(uv_work_t *work)
{
	struct install *install = CONTAINER_OF(work, struct install, work);

	install->rv = look_at(install);
}

static int swap(struct install *install)
{
	struct node *node = install->node;
	int rv = install->rv;

	/*
	 * Applies what was committed before; nothing comes any more. In any
	 * case: the next core is told what of the log was applied.
	 */
	applier_close(node->applier);
	node->applier = NULL;
	if (rv != 0) {
		return rv;
	}
	if (install->index <= store_applied_index(node->store)) {
		rv = -EALREADY;
	}
	if (rv == 0) {
		rv = datadir_switch(&install->datadir, install->index,
				    install->term, &install->err);
		install->switched =
			strcmp(install->datadir.db, install->dir) == 0;
	}
	if (rv == 0) {
		rv = store_replace(node->store, install->dir, &install->err);
	}
	if (rv == 0 && install->repairs) {
		/* What is left is removed at the next start. */
		(void)datadir_remove_db(node->repair.damaged_db);
	}
	return rv;
}

static void swap_work(uv_work_t *work)
{
	struct install *install = CONTAINER_OF(work, struct install, work);
	struct node *node = install->node;

	install->rv = swap(install);
	if (node->applier == NULL && open_applier(node) != 0) {
		install->rv = -EAGAIN;
		install->stuck = true;
	}
}

static void finish(struct install *install) ON_LOOP;

static void finish(struct install *install)
{
	struct node *node = install->node;

	logger_event(&node->logger,
		     install->rv == 0 ? LOGGER_INFO : LOGGER_WARNING,
		     "checkpoint-installed", "index=%llu result=\"%s\"",
		     (unsigned long long)install->index,
		     install->rv == 0 ? "done" : strerror(-install->rv));
	if (!node->closing) {
		/* What was not installed is removed, but not what is named. */
		snapshot_receiver_installed(
			&node->receiver, install->switched ? 0 : install->rv);
	}
	set_installing(node, false);
	free(install);
}

/* ---- The log and the core --------------------------------------------- */

static void collect_work(uv_work_t *work)
{
	struct install *install = CONTAINER_OF(work, struct install, work);

	install->starting.rv = start_collect(install->node, &install->starting);
}

static void looked_cb(uv_work_t *work, int status)
{
	struct install *install = CONTAINER_OF(work, struct install, work);
	struct node *node = install->node;

	assert_on_loop();
	(void)status;
	if (install->rv == 0 && install->repairs) {
		install->rv = install->index < repair_least(node)
				      ? -EAGAIN
				      : repair_raise_vote(node, install->term);
	}
	/* A vote never is of an older term than what was voted for. */
	if (install->rv == 0 && install->term > vote_term(node->vote)) {
		install->rv = -EAGAIN;
	}
	CHECK(uv_queue_work(&node->loop.uv, &install->work, swap_work,
			    swap_done_cb) == 0);
}

static void swap_done_cb(uv_work_t *work, int status)
{
	struct install *install = CONTAINER_OF(work, struct install, work);
	struct node *node = install->node;

	assert_on_loop();
	(void)status;
	if (install->repairs && !install->switched && !install->stuck) {
		finish(install); /* It is asked for again. */
		return;
	}
	if (install->switched) {
		mutex_lock(&node->lock);
		memcpy(node->datadir.db, install->datadir.db,
		       sizeof(node->datadir.db));
		node->datadir.base_index = install->index;
		node->datadir.base_term = install->term;
		node->datadir.log_aligned = false;
		mutex_unlock(&node->lock);
	}
	if (install->rv == 0) {
		fit_installed(node, install->repairs);
		compaction_installed(&node->compaction, install->index);
	} else if (install->switched || install->stuck) {
		driver_database_fault(node, install->rv);
	}
	node->install = install;
	install_collect(node);
}

void install_collect(struct node *node)
{
	struct install *install = node->install;

	if (install == NULL) {
		return;
	}
	/* A node that ends makes no core, and its log may never get there. */
	if (log_queued_bytes(node->log) > 0 && !node->closing &&
	    !atomic_load(&node->faulted)) {
		return;
	}
	node->install = NULL;
	CHECK(uv_queue_work(&node->loop.uv, &install->work, collect_work,
			    collect_done_cb) == 0);
}

static void collect_done_cb(uv_work_t *work, int status)
{
	struct install *install = CONTAINER_OF(work, struct install, work);
	struct node *node = install->node;

	assert_on_loop();
	(void)status;
	if (!node->closing && !atomic_load(&node->faulted)) {
		if (install->starting.rv == 0) {
			start_consensus(node, &install->starting);
		}
		if (install->starting.rv == 0 && install->repairs) {
			repair_done(node);
		}
		if (install->starting.rv != 0) {
			driver_database_fault(node, install->starting.rv);
		}
	}
	start_release(&install->starting);
	finish(install);
}

/* ---- Beginning -------------------------------------------------------- */

static void begin(struct node *node) ON_LOOP;

static void begin(struct node *node)
{
	const struct read_index_leader nobody = {.role = READ_INDEX_NO_LEADER};
	struct install *install;

	if (node->closing || atomic_load(&node->faulted)) {
		snapshot_receiver_installed(&node->receiver, -ECANCELED);
		return;
	}
	install = check_calloc(1, sizeof(*install));
	install->node = node;
	install->repairs = node->repair.active;
	install->datadir = node->datadir;
	datadir_next_db(&node->datadir, install->dir);
	set_installing(node, true);
	consensus_free(node->consensus);
	node->consensus = NULL;
	(void)uv_timer_stop(&node->raft_timer);
	propose_set_target(&node->propose, PROPOSE_NO_LEADER, 0, 0, 0);
	propose_entries_skipped(&node->propose);
	read_index_set_leader(&node->readindex, &nobody, NULL, 0);
	CHECK(uv_queue_work(&node->loop.uv, &install->work, look_work,
			    looked_cb) == 0);
}

void install_arrived(void *ctx)
{
	struct node *node = ctx;

	assert_on_loop();
	node->install_waits = true;
	install_tick(node);
}

void install_tick(struct node *node)
{
	/* The database is flushed, and `current` written, by one at a time. */
	if (node->install_waits && !node->compaction.flushing &&
	    !node->fit_saving &&
	    (node->consensus != NULL || node->repair.active)) {
		node->install_waits = false;
		begin(node);
	}
}
