/* Snapshot installation and log alignment; install.h lists the steps. */
#include "cluster/snapshot/install.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/replica/stored_state.h"
#include "store/base/file.h"

static int inspect_work(struct job *job);
static void inspect_done(struct job *job, int rv);
static int swap_work(struct job *job);
static void swap_done(struct job *job, int rv);
static int load_work(struct job *job);
static void load_done(struct job *job, int rv);

void install_init(struct install *install, struct replica *replica,
		  struct compaction *compaction,
		  struct snapshot_receiver *receiver)
{
	install->replica = replica;
	install->compaction = compaction;
	install->receiver = receiver;
	mutex_init(&install->lock);
	cond_init(&install->idle);
}

void install_fini(struct install *install)
{
	cond_fini(&install->idle);
	mutex_fini(&install->lock);
}

static void set_active(struct install *install, bool active)
{
	mutex_lock(&install->lock);
	install->active = active;
	cond_broadcast(&install->idle);
	mutex_unlock(&install->lock);
}

bool install_is_active(struct install *install)
{
	bool active;

	mutex_lock(&install->lock);
	active = install->active;
	mutex_unlock(&install->lock);
	return active;
}

void install_wait(struct install *install)
{
	mutex_lock(&install->lock);
	while (install->active) {
		cond_wait(&install->idle, &install->lock);
	}
	mutex_unlock(&install->lock);
}

void install_database_path(struct install *install, char path[DATADIR_PATH_MAX])
{
	mutex_lock(&install->lock);
	memcpy(path, install->replica->datadir->db, DATADIR_PATH_MAX);
	mutex_unlock(&install->lock);
}

static bool is_ending(const struct replica *r)
{
	return r->phase == REPLICA_CLOSING || atomic_load(&r->faulted);
}

uint64_t install_repair_index(const struct replica *replica)
{
	uint64_t compacted = log_first(replica->log) - 1;

	return MAX(compacted, replica->datadir->base_index);
}

bool install_wants(const struct install *install, uint64_t index)
{
	const struct replica *r = install->replica;

	if (replica_is_halted(r)) {
		return false;
	}
	if (r->phase == REPLICA_REPAIRING) {
		return index >= install_repair_index(r);
	}
	return r->phase == REPLICA_RUNNING &&
	       index > store_applied_index(r->store);
}

/* ---- Aligning the log with the snapshot -------------------------------- */

static bool log_has_last_entry(const struct replica *r)
{
	enum entry_type type;
	uint64_t term;

	return log_entry_info(r->log, r->datadir->base_index, &term, &type) ==
		       0 &&
	       term == r->datadir->base_term;
}

/* The log writes in order: the alignment is durable once the next append is. */
static ON_LOOP void await_next_append(struct install *install)
{
	install->aligned_at = install->replica->log_job + 1;
}

static ON_LOOP void align_log(struct install *install)
{
	struct replica *r = install->replica;
	const uint64_t base = r->datadir->base_index;

	await_next_append(install);
	if (install->attempt.is_repair && log_first(r->log) > base) {
		return; /* The log begins right after the snapshot. */
	}
	if (log_has_last_entry(r)) {
		log_compact(r->log, base);
	} else {
		log_reset(r->log, base);
	}
}

static void reset_log(void *arg)
{
	struct install *install = arg;
	struct replica *r = install->replica;

	assert_on_loop();
	log_reset(r->log, r->datadir->base_index);
	await_next_append(install);
}

void install_recover(struct install *install)
{
	struct replica *r = install->replica;
	struct err err;

	if (r->datadir->base_index == 0 || r->datadir->log_aligned) {
		return;
	}
	if (log_first(r->log) > r->datadir->base_index ||
	    log_has_last_entry(r)) {
		/* If this fails, the next start tries again. */
		(void)datadir_set_log_aligned(r->datadir, &err);
	} else {
		loop_call(r->loop, reset_log, install);
	}
}

static int record_work(struct job *job)
{
	struct install *install = CONTAINER_OF(job, struct install, record_job);
	struct err err;

	return datadir_set_log_aligned(&install->record, &err);
}

/* If `current` could not be updated, the next durable append tries again. */
static void record_done(struct job *job, int)
{
	struct install *install = CONTAINER_OF(job, struct install, record_job);

	if (install->record.log_aligned) {
		install->aligned_at = 0;
		install->replica->datadir->log_aligned = true;
	}
}

void install_persisted(struct install *install, uint64_t job)
{
	struct replica *r = install->replica;

	/* Outside RUNNING, another install may be writing `current`. */
	if (install->aligned_at != 0 && job >= install->aligned_at &&
	    !install->record_job.running && r->phase == REPLICA_RUNNING) {
		install->record = *r->datadir;
		job_start(&install->record_job, r->loop, record_work,
			  record_done);
	}
}

/* ---- The steps of an installation -------------------------------------- */

static ON_LOOP void try_begin(struct install *install)
{
	struct install_attempt *a = &install->attempt;
	struct replica *r = install->replica;

	/* Only one job at a time may flush the database or write `current`. */
	if (!install->pending || install->compaction->flush.running ||
	    install->record_job.running || r->phase == REPLICA_INSTALLING) {
		return;
	}
	install->pending = false;
	if (is_ending(r)) {
		snapshot_receiver_installed(install->receiver, -ECANCELED);
		return;
	}
	memset(a, 0, sizeof(*a));
	a->began_us = histogram_clock_us();
	a->is_repair = r->phase == REPLICA_REPAIRING;
	a->datadir = *r->datadir;
	datadir_next_db(r->datadir, a->dir);
	set_active(install, true);
	replica_suspend(r);
	job_start(&install->job, r->loop, inspect_work, inspect_done);
}

void install_received(struct install *install)
{
	install->pending = true;
	try_begin(install);
}

static ON_LOOP void finish(struct install *install)
{
	const struct install_attempt *a = &install->attempt;
	struct replica *r = install->replica;

	logger_event(r->logger, a->rv == 0 ? LOGGER_INFO : LOGGER_WARNING,
		     "checkpoint-installed", "index=%llu result=\"%s\"",
		     (unsigned long long)a->index,
		     a->rv == 0 ? "done" : strerror(-a->rv));
	if (a->rv == 0) {
		histogram_record(&install->durations,
				 histogram_clock_us() - a->began_us);
	}
	if (r->phase != REPLICA_CLOSING) {
		/*
		 * Once `current` names the new files, report success: after an
		 * error, the receiver would delete them.
		 */
		snapshot_receiver_installed(install->receiver,
					    a->switched ? 0 : a->rv);
	}
	set_active(install, false);
}

static int inspect_work(struct job *job)
{
	struct install *install = CONTAINER_OF(job, struct install, job);
	struct install_attempt *a = &install->attempt;
	const struct store_config config = {
		.dir = a->dir,
		.logger = install->replica->logger,
		/* Opening deletes orphans, which the history must record. */
		.history = install->replica->config.store.history,
	};
	struct store *store;
	struct err err;
	int rv = store_open(&store, &config, &err);

	if (rv == 0) {
		a->index = store_applied_index(store);
		a->term = store_applied_term(store);
		store_close(store);
	}
	return rv;
}

/* The term of the vote must never be older than that of the database. */
static ON_LOOP int check_snapshot(struct install *install)
{
	const struct install_attempt *a = &install->attempt;
	struct replica *r = install->replica;

	if (a->is_repair && a->index < install_repair_index(r)) {
		return -EAGAIN;
	}
	if (a->term <= vote_term(r->vote)) {
		return 0;
	}
	/* A node under repair has no core that could learn the term. */
	return a->is_repair ? replica_save_vote(r, a->term, 0) : -EAGAIN;
}

static void inspect_done(struct job *job, int rv)
{
	struct install *install = CONTAINER_OF(job, struct install, job);

	assert_on_loop();
	install->attempt.rv = rv == 0 ? check_snapshot(install) : rv;
	job_start(job, install->replica->loop, swap_work, swap_done);
}

static int swap(struct replica *r, struct install_attempt *a)
{
	struct err err;
	int rv;

	if (a->index <= store_applied_index(r->store)) {
		return -EALREADY;
	}
	rv = datadir_switch(&a->datadir, a->index, a->term, &err);
	a->switched = strcmp(a->datadir.db, a->dir) == 0;
	if (rv == 0) {
		rv = store_replace(r->store, a->dir, &err);
	}
	if (rv == 0 && a->is_repair) {
		/*
		 * datadir->db still names the corrupt database. If removing it
		 * fails, the next start does so.
		 */
		(void)file_remove_tree(r->datadir->db);
	}
	return rv;
}

static int swap_work(struct job *job)
{
	struct install *install = CONTAINER_OF(job, struct install, job);
	struct install_attempt *a = &install->attempt;
	struct replica *r = install->replica;
	int rv;

	/*
	 * Closing applies the queued entries. They must be applied even if the
	 * snapshot is rejected, because the next core starts from the applied
	 * index.
	 */
	replica_close_applier(r);
	rv = a->rv == 0 ? swap(r, a) : a->rv;
	a->no_applier = replica_open_applier(r) != 0;
	return a->no_applier ? -EAGAIN : rv;
}

static ON_LOOP void try_load(struct install *install)
{
	struct replica *r = install->replica;

	/* Do not wait if the node is stopping: its log may never drain. */
	if (install->attempt.awaits_log &&
	    (log_queued_bytes(r->log) == 0 || is_ending(r))) {
		install->attempt.awaits_log = false;
		job_start(&install->job, r->loop, load_work, load_done);
	}
}

static void swap_done(struct job *job, int rv)
{
	struct install *install = CONTAINER_OF(job, struct install, job);
	struct install_attempt *a = &install->attempt;
	struct replica *r = install->replica;

	assert_on_loop();
	a->rv = rv;
	if (a->is_repair && !a->switched && !a->no_applier) {
		finish(install); /* The repair requests another snapshot. */
		return;
	}
	if (a->switched) {
		mutex_lock(&install->lock);
		memcpy(r->datadir->db, a->datadir.db, sizeof(r->datadir->db));
		mutex_unlock(&install->lock);
		r->datadir->base_index = a->index;
		r->datadir->base_term = a->term;
		r->datadir->log_aligned = false;
	}
	if (rv == 0) {
		align_log(install);
		compaction_installed(install->compaction, a->index);
	} else if (a->switched || a->no_applier) {
		replica_fail_database(r, rv);
	}
	a->awaits_log = true;
	try_load(install);
}

void install_poll(struct install *install)
{
	try_load(install);
	if (install->replica->phase == REPLICA_RUNNING) {
		try_begin(install);
	}
}

static int load_work(struct job *job)
{
	struct install *install = CONTAINER_OF(job, struct install, job);
	struct replica *r = install->replica;

	return stored_state_load(&install->attempt.stored, r->vote, r->log,
				 r->store);
}

static void load_done(struct job *job, int rv)
{
	struct install *install = CONTAINER_OF(job, struct install, job);
	struct install_attempt *a = &install->attempt;
	struct replica *r = install->replica;

	assert_on_loop();
	if (!is_ending(r)) {
		if (rv == 0) {
			rv = replica_start(r, &a->stored);
		}
		if (rv != 0) {
			replica_fail_database(r, rv);
		} else if (a->is_repair) {
			logger_event(r->logger, LOGGER_INFO, "repaired",
				     "applied=%llu",
				     (unsigned long long)store_applied_index(
					     r->store));
		}
	}
	stored_state_free(&a->stored);
	finish(install);
}
