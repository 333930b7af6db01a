/*
 * Tests snapshot installation: the received database replaces the local one, or
 * nothing changes. Both databases, the data directory, the loop and its pool
 * are real; the log and the consensus core are fakes.
 */
#include "cluster/snapshot/install.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/log_fixture.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { TERM = 1, NOT_REPORTED = 1 };

struct fixture {
	struct loop loop;
	struct datadir datadir;
	struct logger logger;
	struct replica replica;
	struct compaction compaction;
	struct snapshot_receiver receiver;
	struct install install;
	char dir[TEMPDIR_MAX];
	char next_db[DATADIR_PATH_MAX];
	char old_db[DATADIR_PATH_MAX];
	struct store_fixture *old; /* The local database. */
	uint64_t index;            /* Of the received snapshot. */

	/* Results of the fakes. */
	uint64_t vote_term;
	uint64_t log_term; /* At that index; 0: the log has no entry. */
	size_t queued;     /* Bytes that the log has not written yet. */
	unsigned left;     /* Entries that the applier has to apply yet. */
	int switch_rv;
	int sync_rv; /* Of the sync after a successful switch. */
	int replace_rv;
	int applier_rv;
	int load_rv;
	int core_rv;

	/* Calls of the fakes. */
	unsigned freed;
	unsigned skipped;
	unsigned leader_cleared;
	unsigned reads_paused;
	unsigned appliers_closed;
	unsigned appliers_opened;
	uint64_t compacted;
	uint64_t reset;
	uint64_t installed_index;
	unsigned cores;
	unsigned released;
	int fault;
	int reported; /* The argument of snapshot_receiver_installed(). */
};

static struct fixture *current;

/* A non-NULL pointer that is never dereferenced. */
static void *dummy_pointer(void)
{
	return current;
}

/* ---- Fakes; those that run in the pool use CHECK() ----------------------- */

/* Linked in place of the real functions with --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_applier_close(struct applier *applier);
void __wrap_compaction_installed(struct compaction *compaction, uint64_t index);
void __wrap_consensus_free(struct consensus *c);
void __wrap_replica_fail_database(struct replica *r, int rv);
int __real_datadir_switch(struct datadir *datadir, uint64_t index,
			  uint64_t term, struct err *err);
int __wrap_datadir_switch(struct datadir *datadir, uint64_t index,
			  uint64_t term, struct err *err);
int __wrap_log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
			  enum entry_type *type);
void __wrap_log_compact(struct log *log, uint64_t index);
size_t __wrap_log_queued_bytes(const struct log *log);
void __wrap_log_reset(struct log *log, uint64_t index);
int __wrap_replica_open_applier(struct replica *r);
void __wrap_propose_set_target(struct propose *propose,
			       enum propose_target target, uint64_t term,
			       uint64_t leader, uint64_t epoch);
void __wrap_propose_entries_skipped(struct propose *propose);
void __wrap_read_index_set_leader(struct read_index *read_index,
				  const struct read_index_leader *leader,
				  const uint64_t *voters, unsigned n_voters);
int __wrap_stored_state_load(struct consensus_start *out,
			     const struct vote *vote, struct log *log,
			     struct store *store);
int __wrap_replica_start(struct replica *r,
			 const struct consensus_start *stored);
void __wrap_stored_state_free(struct consensus_start *stored);
int __real_store_replace(struct store *store, const char *dir, struct err *err);
int __wrap_store_replace(struct store *store, const char *dir, struct err *err);
void __wrap_snapshot_receiver_installed(struct snapshot_receiver *receiver,
					int rv);
uint64_t __wrap_vote_term(const struct vote *vote);

void __wrap_applier_close(struct applier *applier)
{
	CHECK(applier != NULL);
	current->appliers_closed++;
	for (; current->left > 0; current->left--) {
		(void)fixture_mkdir(current->old, STORE_ROOT_INO,
				    current->left % 2 == 0 ? "even" : "odd");
	}
}

void __wrap_compaction_installed(struct compaction *compaction, uint64_t index)
{
	assert_ptr_equal(compaction, &current->compaction);
	current->installed_index = index;
}

void __wrap_consensus_free(struct consensus *c)
{
	assert_non_null(c);
	current->freed++;
}

void __wrap_replica_fail_database(struct replica *r, int rv)
{
	current->fault = rv;
	atomic_store(&r->faulted, true);
}

int __wrap_datadir_switch(struct datadir *datadir, uint64_t index,
			  uint64_t term, struct err *err)
{
	/* The applier and the core must be stopped. */
	CHECK(current->replica.applier == NULL);
	CHECK(current->replica.consensus == NULL);
	if (current->switch_rv != 0) {
		return current->switch_rv;
	}
	assert_int_equal(__real_datadir_switch(datadir, index, term, err), 0);
	return current->sync_rv;
}

int __wrap_log_entry_info(const struct log *, uint64_t index, uint64_t *term,
			  enum entry_type *type)
{
	assert_int_equal(index, current->index);
	if (current->log_term == 0) {
		return -ENOENT;
	}
	*term = current->log_term;
	*type = ENTRY_COMMAND;
	return 0;
}

void __wrap_log_compact(struct log *, uint64_t index)
{
	current->compacted = index;
}

size_t __wrap_log_queued_bytes(const struct log *)
{
	return current->queued;
}

void __wrap_log_reset(struct log *, uint64_t index)
{
	current->reset = index;
}

int __wrap_replica_open_applier(struct replica *r)
{
	CHECK(r->applier == NULL);
	if (current->applier_rv == 0) {
		current->appliers_opened++;
		r->applier = dummy_pointer();
	}
	return current->applier_rv;
}

void __wrap_propose_set_target(struct propose *, enum propose_target target,
			       uint64_t, uint64_t, uint64_t)
{
	assert_int_equal(target, PROPOSE_NO_LEADER);
	current->leader_cleared++;
}

void __wrap_propose_entries_skipped(struct propose *)
{
	/* Otherwise the proposals would be sent again. */
	assert_int_equal(current->leader_cleared, 1);
	current->skipped++;
}

void __wrap_read_index_set_leader(struct read_index *,
				  const struct read_index_leader *leader,
				  const uint64_t *, unsigned)
{
	assert_int_equal(leader->role, READ_INDEX_NO_LEADER);
	current->reads_paused++;
}

int __wrap_stored_state_load(struct consensus_start *, const struct vote *,
			     struct log *, struct store *)
{
	const struct replica *r = &current->replica;

	CHECK(current->left == 0); /* The applier must have drained. */
	/* The log must be durable, unless no core will start. */
	CHECK(current->queued == 0 || r->phase == REPLICA_CLOSING ||
	      atomic_load(&r->faulted));
	return current->load_rv;
}

int __wrap_replica_start(struct replica *r, const struct consensus_start *)
{
	assert_null(r->consensus);
	current->cores++;
	if (current->core_rv == 0) {
		r->consensus = dummy_pointer();
		r->phase = REPLICA_RUNNING;
	}
	return current->core_rv;
}

void __wrap_stored_state_free(struct consensus_start *)
{
	current->released++;
}

int __wrap_store_replace(struct store *store, const char *dir, struct err *err)
{
	return current->replace_rv != 0 ? current->replace_rv
					: __real_store_replace(store, dir, err);
}

void __wrap_snapshot_receiver_installed(struct snapshot_receiver *receiver,
					int rv)
{
	assert_ptr_equal(receiver, &current->receiver);
	assert_int_equal(current->reported, NOT_REPORTED); /* Once. */
	current->reported = rv;
}

uint64_t __wrap_vote_term(const struct vote *)
{
	return current->vote_term;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- The databases ------------------------------------------------------- */

static void open_old(struct fixture *f)
{
	struct err err = {.text = ""};

	if (datadir_open(&f->datadir, f->dir, &err) != 0) {
		fail_msg("%s", err.text);
	}
	datadir_next_db(&f->datadir, f->next_db);
	memcpy(f->old_db, f->datadir.db, sizeof(f->old_db));
	f->old = fixture_new_closed();
	f->old->config.dir = f->old_db;
	fixture_open(f->old);
	assert_int_equal(
		fixture_run(f->old,
			    (struct command){.type = COMMAND_SESSION_OPEN,
					     .node_id = FIXTURE_NODE}),
		0);
	(void)fixture_mkdir(f->old, STORE_ROOT_INO, "of-the-old");
	f->replica.store = f->old->store;
}

/* Provides a received snapshot with this many entries. */
static void receive_snapshot(struct fixture *f, unsigned entries)
{
	struct store_fixture *sender = fixture_new();
	char name[16];
	char copy[TEMPDIR_MAX + 16];
	uint64_t index;
	int dir_fd;

	while (sender->index < entries) {
		(void)snprintf(name, sizeof(name), "new-%u",
			       (unsigned)sender->index);
		(void)fixture_mkdir(sender, STORE_ROOT_INO, name);
	}
	assert_int_equal(store_checkpoint(sender->store, &dir_fd, &index), 0);
	(void)close(dir_fd);
	(void)snprintf(copy, sizeof(copy), "%s/copy", sender->db);
	tempdir_copy(copy, f->next_db);
	store_checkpoint_end(sender->store);
	f->index = index;
	fixture_free(sender);
	thread_become_loop();
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct replica *r;

	assert_non_null(f);
	current = f;
	r = &f->replica;
	tempdir_create(f->dir);
	open_old(f);
	f->vote_term = TERM;
	f->reported = NOT_REPORTED;
	f->logger.fd = -1;
	r->logger = &f->logger;
	r->loop = &f->loop;
	r->datadir = &f->datadir;
	r->phase = REPLICA_RUNNING;
	r->consensus = dummy_pointer();
	r->applier = dummy_pointer();
	install_init(&f->install, r, &f->compaction, &f->receiver);
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	assert_int_equal(uv_timer_init(&f->loop.uv, &r->raft_timer), 0);
	*state = f;
	return 0;
}

static void run_loop(struct fixture *f)
{
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	uv_close((uv_handle_t *)&f->replica.raft_timer, NULL);
	run_loop(f);
	assert_int_equal(uv_loop_close(&f->loop.uv), 0);
	install_fini(&f->install);
	fixture_free(f->old);
	datadir_close(&f->datadir);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* Runs an installation as far as it gets. */
static ON_LOOP void install(struct fixture *f)
{
	install_received(&f->install);
	run_loop(f);
	assert_false(install_is_active(&f->install));
}

static bool has(struct fixture *f, const char *name)
{
	return fixture_lookup(f->old, STORE_ROOT_INO, name) != 0;
}

/* Checks which database the next start would open. */
static void assert_current(struct fixture *f, const char *db, uint64_t index)
{
	struct datadir again;
	struct err err = {.text = ""};

	datadir_close(&f->datadir);
	if (datadir_open(&again, f->dir, &err) != 0) {
		fail_msg("%s", err.text);
	}
	assert_string_equal(basename(again.db), basename(db));
	assert_int_equal(again.base_index, index);
	assert_int_equal(again.base_term, index == 0 ? 0 : TERM);
	f->datadir.lock_fd = again.lock_fd;
	f->datadir.pin = again.pin;
}

/* Checks that nothing has changed and that the node runs. */
static void assert_as_before(struct fixture *f, int reported)
{
	assert_int_equal(f->reported, reported);
	assert_true(has(f, "of-the-old"));
	assert_int_equal(f->fault, 0);
	assert_int_equal(f->compacted + f->reset + f->installed_index, 0);
	assert_int_equal(f->datadir.base_index, 0);
	assert_string_equal(f->datadir.db, f->old_db);
	assert_non_null(f->replica.applier);
	assert_non_null(f->replica.consensus);
	assert_int_equal(f->cores, 1);
	assert_int_equal(f->released, 1);
	assert_current(f, f->old_db, 0);
}

/* ---- Successful installation --------------------------------------------- */

TEST(the_new_database_is_in_use, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	install_received(&f->install);
	/* The replica is suspended at once. */
	assert_int_equal(f->freed, 1);
	assert_null(f->replica.consensus);
	assert_int_equal(f->skipped, 1);
	assert_int_equal(f->reads_paused, 1);
	assert_true(has(f, "of-the-old"));
	run_loop(f);
	assert_int_equal(f->reported, 0);
	assert_int_equal(f->fault, 0);
	assert_false(has(f, "of-the-old"));
	assert_true(has(f, "new-9"));
	assert_int_equal(f->index, 10);
	assert_int_equal(f->installed_index, 10);
	assert_string_equal(f->datadir.db, f->next_db);
	assert_int_equal(f->datadir.base_index, 10);
	assert_int_equal(f->datadir.base_term, TERM);
	assert_int_equal(f->install.aligned_at, 1); /* Of the next append. */
	assert_int_equal(f->appliers_closed, 1);
	assert_int_equal(f->appliers_opened, 1);
	assert_non_null(f->replica.consensus);
	assert_false(install_is_active(&f->install));
	assert_current(f, f->next_db, 10);
}

/* Later entries may have been acknowledged. */
TEST(a_matching_log_keeps_later_entries, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->log_term = TERM;
	install(f);
	assert_int_equal(f->compacted, 10);
	assert_int_equal(f->reset, 0);
}

/* Later entries were never committed. */
TEST(a_conflicting_log_is_reset, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->log_term = TERM + 1;
	install(f);
	assert_int_equal(f->compacted, 0);
	assert_int_equal(f->reset, 10);
}

TEST(a_log_that_ends_before_the_snapshot_is_reset, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	install(f);
	assert_int_equal(f->compacted, 0);
	assert_int_equal(f->reset, 10);
}

/* Neither a flush nor another installation may be in progress. */
TEST(it_waits_for_a_flush_and_for_another_install, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->compaction.flush.running = true;
	install(f);
	assert_int_equal(f->freed, 0);
	f->compaction.flush.running = false;
	f->replica.phase = REPLICA_INSTALLING;
	install_poll(&f->install);
	run_loop(f);
	assert_int_equal(f->reported, NOT_REPORTED);
	f->replica.phase = REPLICA_RUNNING;
	install_poll(&f->install);
	install_poll(&f->install);
	run_loop(f);
	assert_int_equal(f->reported, 0);
	assert_int_equal(f->freed, 1);
	install_poll(&f->install); /* Nothing waits any more. */
	run_loop(f);
	assert_int_equal(f->freed, 1);
}

/* ---- Rejected snapshots -------------------------------------------------- */

TEST(an_old_snapshot_is_rejected, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, (unsigned)f->old->index);
	install(f);
	assert_as_before(f, -EALREADY);
}

/* Queued entries are applied first, and may reach the snapshot's index. */
TEST(a_snapshot_that_the_applier_overtakes_is_rejected, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, (unsigned)f->old->index + 2);
	f->left = 2;
	install(f);
	assert_true(has(f, "odd"));
	assert_as_before(f, -EALREADY);
}

TEST(a_corrupt_snapshot_is_rejected, FIXTURE)
{
	char path[DATADIR_PATH_MAX + 16];

	assert_on_loop();
	receive_snapshot(f, 10);
	(void)snprintf(path, sizeof(path), "%s/CURRENT", f->next_db);
	assert_int_equal(truncate(path, 3), 0);
	f->left = 1;
	install(f);
	assert_as_before(f, -EBADMSG);
}

/* The core must not start with a term older than its database's. */
TEST(a_snapshot_of_a_later_term_is_rejected, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->vote_term = TERM - 1;
	install(f);
	assert_as_before(f, -EAGAIN);
}

TEST(a_full_disk_rejects_the_snapshot, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->switch_rv = -ENOSPC;
	install(f);
	assert_int_equal(f->appliers_opened, 1);
	assert_as_before(f, -ENOSPC);
}

/* Expects that no core starts on the placeholder of the corrupt database. */
static ON_LOOP void assert_repair_goes_on(struct fixture *f, int reported)
{
	void *logs;

	assert_int_equal(logs_set_up(&logs), 0);
	logs_open(logs);
	f->replica.log = ((struct log_fixture *)logs)->log;
	f->replica.phase = REPLICA_REPAIRING;
	install(f);
	assert_int_equal(logs_tear_down(&logs), 0);
	assert_int_equal(f->reported, reported);
	assert_int_equal(f->replica.phase, REPLICA_REPAIRING);
	assert_int_equal(f->fault, 0);
	assert_int_equal(f->cores + f->compacted + f->reset, 0);
	assert_current(f, f->old_db, 0);
}

TEST(a_repair_rejects_a_snapshot_older_than_the_last, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->datadir.base_index = 11;
	assert_repair_goes_on(f, -EAGAIN);
}

TEST(a_repair_outlasts_a_full_disk, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->switch_rv = -ENOSPC;
	assert_repair_goes_on(f, -ENOSPC);
}

/* ---- Faults -------------------------------------------------------------- */

static void assert_faulted(struct fixture *f, int fault)
{
	assert_int_equal(f->fault, fault);
	assert_null(f->replica.consensus);
	assert_int_equal(f->released, 1);
	install_wait(&f->install);
}

/*
 * `current` already names the new database, so the node cannot continue with
 * the old one. The receiver gets 0, because it deletes the files after an
 * error.
 */
TEST(a_failed_open_after_the_switch_is_a_fault, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->replace_rv = -EIO;
	install(f);
	assert_faulted(f, -EIO);
	assert_int_equal(f->reported, 0);
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->compacted + f->reset, 0);
	assert_current(f, f->next_db, 10);
}

/* A power cut could leave `current` at either database. */
TEST(a_failed_sync_of_the_switch_is_a_fault, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->sync_rv = -EIO;
	install(f);
	assert_faulted(f, -EIO);
	assert_int_equal(f->reported, 0);
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->compacted + f->reset, 0);
	assert_int_equal(access(f->old_db, F_OK), 0);
	assert_int_equal(access(f->next_db, F_OK), 0);
	assert_current(f, f->next_db, 10);
}

TEST(a_failed_applier_start_is_a_fault, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->applier_rv = -EAGAIN;
	install(f);
	assert_faulted(f, -EAGAIN);
	assert_int_equal(f->reported, 0);
	assert_int_equal(f->cores, 0);
	assert_current(f, f->next_db, 10);
}

/* `current` is unchanged, so the receiver may delete the snapshot. */
TEST(a_failed_applier_start_on_a_full_disk_is_a_fault, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->switch_rv = -ENOSPC;
	f->applier_rv = -EAGAIN;
	install(f);
	assert_faulted(f, -EAGAIN);
	assert_int_equal(f->reported, -EAGAIN);
	assert_string_equal(f->datadir.db, f->old_db);
	assert_int_equal(f->datadir.base_index, 0);
	assert_current(f, f->old_db, 0);
}

TEST(a_log_that_cannot_be_read_is_a_fault, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->load_rv = -EBADMSG;
	install(f);
	assert_faulted(f, -EBADMSG);
	assert_int_equal(f->cores, 0);
}

TEST(a_failed_replica_start_is_a_fault, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->core_rv = -EPROTO;
	install(f);
	assert_faulted(f, -EPROTO);
	assert_int_equal(f->cores, 1);
}

/* ---- Closing ------------------------------------------------------------- */

TEST(a_closing_node_installs_nothing, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->replica.phase = REPLICA_CLOSING;
	install(f);
	assert_int_equal(f->reported, -ECANCELED);
	assert_int_equal(f->freed, 0);
	assert_current(f, f->old_db, 0);
}

TEST(a_failed_node_installs_nothing, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	atomic_store(&f->replica.faulted, true);
	install(f);
	assert_int_equal(f->reported, -ECANCELED);
	assert_int_equal(f->freed, 0);
}

TEST(closing_during_an_install_starts_no_core, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	install_received(&f->install);
	f->replica.phase = REPLICA_CLOSING;
	run_loop(f);
	assert_false(install_is_active(&f->install));
	/* The receiver has stopped. */
	assert_int_equal(f->reported, NOT_REPORTED);
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->released, 1);
	assert_current(f, f->next_db, 10);
}

/* Otherwise a power cut could lose acknowledged entries. */
TEST(a_core_waits_until_the_log_is_on_disk, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->log_term = TERM;
	f->queued = 1;
	install_received(&f->install);
	run_loop(f);
	assert_int_equal(f->reported, NOT_REPORTED);
	assert_int_equal(f->cores, 0);
	install_poll(&f->install); /* The log is still not durable. */
	run_loop(f);
	assert_int_equal(f->cores, 0);
	f->queued = 0;
	install_poll(&f->install);
	run_loop(f);
	assert_false(install_is_active(&f->install));
	assert_int_equal(f->reported, 0);
	assert_int_equal(f->cores, 1);
	install_poll(&f->install); /* A further poll does nothing. */
	run_loop(f);
	assert_int_equal(f->cores, 1);
}

TEST(a_stuck_log_does_not_block_closing, FIXTURE)
{
	assert_on_loop();
	receive_snapshot(f, 10);
	f->queued = 1;
	install_received(&f->install);
	run_loop(f);
	f->replica.phase = REPLICA_CLOSING;
	install_poll(&f->install);
	run_loop(f);
	assert_false(install_is_active(&f->install));
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->released, 1);
}

TEST(only_a_usable_snapshot_is_wanted, FIXTURE)
{
	struct replica *r = &f->replica;

	assert_on_loop();
	assert_true(install_wants(&f->install, f->old->index + 1));
	assert_false(install_wants(&f->install, f->old->index));
	assert_false(install_wants(&f->install, 0));
	r->phase = REPLICA_INSTALLING;
	assert_false(install_wants(&f->install, UINT64_MAX));
	r->phase = REPLICA_CLOSING;
	assert_false(install_wants(&f->install, UINT64_MAX));
	r->phase = REPLICA_RUNNING;
	atomic_store(&r->faulted, true);
	assert_false(install_wants(&f->install, UINT64_MAX));
	atomic_store(&r->faulted, false);
	atomic_store(&r->upgrade_required, true);
	assert_false(install_wants(&f->install, UINT64_MAX));
	atomic_store(&r->upgrade_required, false);
	assert_true(install_wants(&f->install, UINT64_MAX));
}
