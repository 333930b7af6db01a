/*
 * cluster/install: the database of another node takes the place of this one's,
 * or all is as before. Both databases, the data directory, the loop and its
 * pool are real; log and core are the test's.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/store_fixture.h"

enum { TERM = 1, NOT_TOLD = 1 };

struct fixture {
	struct node node;
	char dir[TEMPDIR_MAX];
	char next_db[DATADIR_PATH_MAX];
	char old_db[DATADIR_PATH_MAX];
	struct store_fixture *old; /* This node's. */
	uint64_t index;            /* Of what has arrived. */

	/* What they answer. */
	uint64_t vote_term;
	uint64_t log_term; /* Of the entry there; 0: the log has none. */
	size_t queued;     /* What the log has not written yet. */
	unsigned left;     /* Entries that the applier has to apply yet. */
	int switch_rv;
	int sync_rv; /* Of the switch, when it was made. */
	int replace_rv;
	int applier_rv;
	int collect_rv;
	int core_rv;

	/* What they were asked. */
	unsigned freed;
	unsigned skipped;
	unsigned nowhere;
	unsigned unread;
	unsigned appliers_closed;
	unsigned appliers_opened;
	uint64_t forgotten;
	uint64_t reset;
	uint64_t counted;
	unsigned cores;
	unsigned released;
	int fault;
	int told; /* By snapshot_receiver_installed(). */
};

static struct fixture *now;

/* Something to point to, that is not followed. */
static void *something(void)
{
	return now;
}

/* ---- The rest of the node, in the pool with CHECK() ------------------- */

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_applier_close(struct applier *applier);
void __wrap_compaction_installed(struct compaction *checkpoint, uint64_t index);
void __wrap_consensus_free(struct consensus *c);
void __wrap_driver_database_fault(struct node *node, int rv);
int __real_datadir_switch(struct datadir *datadir, uint64_t index,
			  uint64_t term, struct err *err);
int __wrap_datadir_switch(struct datadir *datadir, uint64_t index,
			  uint64_t term, struct err *err);
int __wrap_log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
			  enum entry_type *type);
void __wrap_log_compact(struct log *log, uint64_t index);
size_t __wrap_log_queued_bytes(const struct log *log);
void __wrap_log_reset(struct log *log, uint64_t index);
int __wrap_open_applier(struct node *node);
void __wrap_propose_set_target(struct propose *propose,
			       enum propose_target target, uint64_t term,
			       uint64_t leader, uint64_t epoch);
void __wrap_propose_entries_skipped(struct propose *propose);
void __wrap_read_index_set_leader(struct read_index *readindex,
				  const struct read_index_leader *leader,
				  const uint64_t *voters, unsigned n_voters);
int __wrap_start_collect(struct node *node, struct starting *starting);
void __wrap_start_consensus(struct node *node, struct starting *starting);
void __wrap_start_release(struct starting *starting);
int __real_store_replace(struct store *store, const char *dir, struct err *err);
int __wrap_store_replace(struct store *store, const char *dir, struct err *err);
void __wrap_snapshot_receiver_installed(struct snapshot_receiver *receiver,
					int rv);
uint64_t __wrap_vote_term(const struct vote *vote);

void __wrap_applier_close(struct applier *applier)
{
	CHECK(applier != NULL);
	now->appliers_closed++;
	for (; now->left > 0; now->left--) {
		(void)fixture_mkdir(now->old, STORE_ROOT_INO,
				    now->left % 2 == 0 ? "even" : "odd");
	}
}

void __wrap_compaction_installed(struct compaction *checkpoint, uint64_t index)
{
	assert_ptr_equal(checkpoint, &now->node.compaction);
	now->counted = index;
}

void __wrap_consensus_free(struct consensus *c)
{
	assert_non_null(c);
	now->freed++;
}

void __wrap_driver_database_fault(struct node *node, int rv)
{
	now->fault = rv;
	atomic_store(&node->faulted, true);
}

int __wrap_datadir_switch(struct datadir *datadir, uint64_t index,
			  uint64_t term, struct err *err)
{
	/* What was committed is applied; nobody works on the database. */
	CHECK(now->node.applier == NULL);
	CHECK(now->node.consensus == NULL);
	if (now->switch_rv != 0) {
		return now->switch_rv;
	}
	assert_int_equal(__real_datadir_switch(datadir, index, term, err), 0);
	return now->sync_rv;
}

int __wrap_log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
			  enum entry_type *type)
{
	(void)log;
	assert_int_equal(index, now->index);
	if (now->log_term == 0) {
		return -ENOENT;
	}
	*term = now->log_term;
	*type = ENTRY_COMMAND;
	return 0;
}

void __wrap_log_compact(struct log *log, uint64_t index)
{
	(void)log;
	now->forgotten = index;
}

size_t __wrap_log_queued_bytes(const struct log *log)
{
	(void)log;
	return now->queued;
}

void __wrap_log_reset(struct log *log, uint64_t index)
{
	(void)log;
	now->reset = index;
}

int __wrap_open_applier(struct node *node)
{
	CHECK(node->applier == NULL);
	if (now->applier_rv == 0) {
		now->appliers_opened++;
		node->applier = something();
	}
	return now->applier_rv;
}

void __wrap_propose_set_target(struct propose *propose,
			       enum propose_target target, uint64_t term,
			       uint64_t leader, uint64_t epoch)
{
	(void)propose;
	(void)term;
	(void)leader;
	(void)epoch;
	assert_int_equal(target, PROPOSE_NO_LEADER);
	now->nowhere++;
}

void __wrap_propose_entries_skipped(struct propose *propose)
{
	(void)propose;
	assert_int_equal(now->nowhere, 1); /* Else it would be sent again. */
	now->skipped++;
}

void __wrap_read_index_set_leader(struct read_index *readindex,
				  const struct read_index_leader *leader,
				  const uint64_t *voters, unsigned n_voters)
{
	(void)readindex;
	(void)voters;
	(void)n_voters;
	assert_int_equal(leader->role, READ_INDEX_NO_LEADER);
	now->unread++;
}

int __wrap_start_collect(struct node *node, struct starting *starting)
{
	(void)starting;
	CHECK(now->left == 0); /* It reads what is not applied, and no more. */
	/* What it reads is taken for durable, unless there will be no core. */
	CHECK(now->queued == 0 || node->closing || atomic_load(&node->faulted));
	return now->collect_rv;
}

void __wrap_start_consensus(struct node *node, struct starting *starting)
{
	assert_null(node->consensus);
	now->cores++;
	starting->rv = now->core_rv;
	if (now->core_rv == 0) {
		node->consensus = something();
	}
}

void __wrap_start_release(struct starting *starting)
{
	(void)starting;
	now->released++;
}

int __wrap_store_replace(struct store *store, const char *dir, struct err *err)
{
	return now->replace_rv != 0 ? now->replace_rv
				    : __real_store_replace(store, dir, err);
}

void __wrap_snapshot_receiver_installed(struct snapshot_receiver *receiver,
					int rv)
{
	assert_ptr_equal(receiver, &now->node.receiver);
	assert_int_equal(now->told, NOT_TOLD); /* Once. */
	now->told = rv;
}

uint64_t __wrap_vote_term(const struct vote *vote)
{
	(void)vote;
	return now->vote_term;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- The databases ---------------------------------------------------- */

static void open_old(struct fixture *f)
{
	struct err err = {.text = ""};

	if (datadir_open(&f->node.datadir, f->dir, &err) != 0) {
		fail_msg("%s", err.text);
	}
	datadir_next_db(&f->node.datadir, f->next_db);
	memcpy(f->old_db, f->node.datadir.db, sizeof(f->old_db));
	f->old = fixture_new_closed();
	f->old->config.dir = f->old_db;
	fixture_open(f->old);
	assert_int_equal(
		fixture_run(f->old,
			    (struct command){.type = COMMAND_SESSION_OPEN,
					     .node_id = FIXTURE_NODE}),
		0);
	(void)fixture_mkdir(f->old, STORE_ROOT_INO, "of-the-old");
	f->node.store = f->old->store;
}

/* What has arrived: as of this many entries. */
static void arrive(struct fixture *f, unsigned entries)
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
	struct node *node;

	assert_non_null(f);
	now = f;
	node = &f->node;
	tempdir_create(f->dir);
	open_old(f);
	f->vote_term = TERM;
	f->told = NOT_TOLD;
	node->logger.fd = -1;
	node->consensus = something();
	node->applier = something();
	mutex_init(&node->lock);
	cond_init(&node->serving_cond);
	assert_int_equal(uv_loop_init(&node->loop.uv), 0);
	thread_become_loop();
	assert_int_equal(uv_timer_init(&node->loop.uv, &node->raft_timer), 0);
	*state = f;
	return 0;
}

static void settle(struct fixture *f)
{
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	uv_close((uv_handle_t *)&f->node.raft_timer, NULL);
	settle(f);
	assert_int_equal(uv_loop_close(&f->node.loop.uv), 0);
	cond_fini(&f->node.serving_cond);
	mutex_fini(&f->node.lock);
	fixture_free(f->old);
	datadir_close(&f->node.datadir);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* What has arrived is installed, as far as that goes. */
static void install(struct fixture *f)
{
	install_arrived(&f->node);
	settle(f);
	install_wait(&f->node);
}

static bool has(struct fixture *f, const char *name)
{
	return fixture_lookup(f->old, STORE_ROOT_INO, name) != 0;
}

/* What the next start would open. */
static void assert_current(struct fixture *f, const char *db, uint64_t index)
{
	struct datadir again;
	struct err err = {.text = ""};

	datadir_close(&f->node.datadir);
	if (datadir_open(&again, f->dir, &err) != 0) {
		fail_msg("%s", err.text);
	}
	assert_string_equal(again.db, db);
	assert_int_equal(again.base_index, index);
	assert_int_equal(again.base_term, index == 0 ? 0 : TERM);
	f->node.datadir.lock_fd = again.lock_fd;
}

/* Nothing was changed, and the node goes on. */
static void assert_as_before(struct fixture *f, int told)
{
	assert_int_equal(f->told, told);
	assert_true(has(f, "of-the-old"));
	assert_int_equal(f->fault, 0);
	assert_int_equal(f->forgotten + f->reset + f->counted, 0);
	assert_int_equal(f->node.datadir.base_index, 0);
	assert_string_equal(f->node.datadir.db, f->old_db);
	assert_non_null(f->node.applier);
	assert_non_null(f->node.consensus);
	assert_int_equal(f->cores, 1);
	assert_int_equal(f->released, 1);
	assert_current(f, f->old_db, 0);
}

/* ---- It is installed -------------------------------------------------- */

static void the_new_database_is_in_use(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	install_arrived(&f->node);
	/* At once: nothing is appended, applied, sent or promised now. */
	assert_int_equal(f->freed, 1);
	assert_null(f->node.consensus);
	assert_int_equal(f->skipped, 1);
	assert_int_equal(f->unread, 1);
	assert_true(has(f, "of-the-old"));
	settle(f);
	assert_int_equal(f->told, 0);
	assert_int_equal(f->fault, 0);
	assert_false(has(f, "of-the-old"));
	assert_true(has(f, "new-9"));
	assert_int_equal(f->index, 10);
	assert_int_equal(f->counted, 10);
	assert_string_equal(f->node.datadir.db, f->next_db);
	assert_int_equal(f->node.datadir.base_index, 10);
	assert_int_equal(f->node.datadir.base_term, TERM);
	assert_int_equal(f->node.fit_job, 1); /* Of the next append. */
	assert_int_equal(f->appliers_closed, 1);
	assert_int_equal(f->appliers_opened, 1);
	assert_non_null(f->node.consensus);
	assert_false(f->node.installing);
	assert_current(f, f->next_db, 10);
}

/* What follows may have been acknowledged. */
static void a_log_that_agrees_keeps_what_follows(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->log_term = TERM;
	install(f);
	assert_int_equal(f->forgotten, 10);
	assert_int_equal(f->reset, 0);
}

/* What follows was never committed. */
static void a_log_that_does_not_agree_begins_anew(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->log_term = TERM + 1;
	install(f);
	assert_int_equal(f->forgotten, 0);
	assert_int_equal(f->reset, 10);
}

static void a_log_that_ends_before_begins_anew(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	install(f);
	assert_int_equal(f->forgotten, 0);
	assert_int_equal(f->reset, 10);
}

/* The database is flushed by one at a time; a core has to be there. */
static void it_waits_for_a_flush_and_for_the_core(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->node.compaction.flushing = true;
	install(f);
	assert_int_equal(f->freed, 0);
	f->node.compaction.flushing = false;
	f->node.consensus = NULL;
	install_tick(&f->node);
	settle(f);
	assert_int_equal(f->told, NOT_TOLD);
	f->node.consensus = something();
	install_tick(&f->node);
	install_tick(&f->node);
	settle(f);
	assert_int_equal(f->told, 0);
	assert_int_equal(f->freed, 1);
	install_tick(&f->node); /* Nothing waits any more. */
	settle(f);
	assert_int_equal(f->freed, 1);
}

/* ---- It is not -------------------------------------------------------- */

static void one_that_is_not_newer_is_not_installed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, (unsigned)f->old->index);
	install(f);
	assert_as_before(f, -EALREADY);
}

/* What was committed before is applied first, and may be as much. */
static void one_that_is_not_newer_any_more_is_not_installed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, (unsigned)f->old->index + 2);
	f->left = 2;
	install(f);
	assert_true(has(f, "odd"));
	assert_as_before(f, -EALREADY);
}

static void one_that_cannot_be_opened_is_not_installed(void **state)
{
	struct fixture *f = *state;
	char path[DATADIR_PATH_MAX + 16];

	assert_on_loop();
	arrive(f, 10);
	(void)snprintf(path, sizeof(path), "%s/CURRENT", f->next_db);
	assert_int_equal(truncate(path, 3), 0);
	f->left = 1;
	install(f);
	assert_as_before(f, -EBADMSG);
}

/* Else the core would be given a term that is older than its database's. */
static void one_of_a_term_to_come_is_not_installed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->vote_term = TERM - 1;
	install(f);
	assert_as_before(f, -EAGAIN);
}

static void without_room_it_is_not_installed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->switch_rv = -ENOSPC;
	install(f);
	assert_int_equal(f->appliers_opened, 1);
	assert_as_before(f, -ENOSPC);
}

/* ---- Faults ----------------------------------------------------------- */

static void assert_faulted(struct fixture *f, int fault)
{
	assert_int_equal(f->fault, fault);
	assert_null(f->node.consensus);
	assert_int_equal(f->released, 1);
	install_wait(&f->node);
}

/*
 * `current` names it already: the node cannot go on with the old one, and what
 * it is told that was not installed, the transfer removes.
 */
static void named_but_not_opened_is_a_fault(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->replace_rv = -EIO;
	install(f);
	assert_faulted(f, -EIO);
	assert_int_equal(f->told, 0);
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->forgotten + f->reset, 0);
	assert_current(f, f->next_db, 10);
}

/* Which of the two a power cut would leave is not known. */
static void perhaps_named_is_a_fault(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->sync_rv = -EIO;
	install(f);
	assert_faulted(f, -EIO);
	assert_int_equal(f->told, 0);
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->forgotten + f->reset, 0);
	assert_int_equal(access(f->old_db, F_OK), 0);
	assert_int_equal(access(f->next_db, F_OK), 0);
	assert_current(f, f->next_db, 10);
}

static void without_an_applier_it_is_a_fault(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->applier_rv = -EAGAIN;
	install(f);
	assert_faulted(f, -EAGAIN);
	assert_int_equal(f->told, 0);
	assert_int_equal(f->cores, 0);
	assert_current(f, f->next_db, 10);
}

/* Then it is the new one that nobody needs. */
static void without_room_and_an_applier_it_is_a_fault(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->switch_rv = -ENOSPC;
	f->applier_rv = -EAGAIN;
	install(f);
	assert_faulted(f, -EAGAIN);
	assert_int_equal(f->told, -EAGAIN);
	assert_string_equal(f->node.datadir.db, f->old_db);
	assert_int_equal(f->node.datadir.base_index, 0);
	assert_current(f, f->old_db, 0);
}

static void a_log_that_cannot_be_read_is_a_fault(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->collect_rv = -EBADMSG;
	install(f);
	assert_faulted(f, -EBADMSG);
	assert_int_equal(f->cores, 0);
}

static void a_core_that_cannot_be_made_is_a_fault(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->core_rv = -EPROTO;
	install(f);
	assert_faulted(f, -EPROTO);
	assert_int_equal(f->cores, 1);
}

/* ---- The end ---------------------------------------------------------- */

static void a_node_that_closes_begins_none(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->node.closing = true;
	install(f);
	assert_int_equal(f->told, -ECANCELED);
	assert_int_equal(f->freed, 0);
	assert_current(f, f->old_db, 0);
}

static void a_node_with_a_fault_begins_none(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	atomic_store(&f->node.faulted, true);
	install(f);
	assert_int_equal(f->told, -ECANCELED);
	assert_int_equal(f->freed, 0);
}

static void a_node_that_closes_meanwhile_makes_no_core(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	install_arrived(&f->node);
	f->node.closing = true;
	settle(f);
	assert_false(f->node.installing);
	assert_int_equal(f->told, NOT_TOLD); /* That has stopped. */
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->released, 1);
	assert_current(f, f->next_db, 10);
}

/* What was acknowledged would be lost with the power. */
static void a_core_waits_until_the_log_is_on_disk(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->log_term = TERM;
	f->queued = 1;
	install_arrived(&f->node);
	settle(f);
	assert_int_equal(f->told, NOT_TOLD);
	assert_int_equal(f->cores, 0);
	install_collect(&f->node); /* The log has got on, but not there. */
	settle(f);
	assert_int_equal(f->cores, 0);
	f->queued = 0;
	install_collect(&f->node);
	settle(f);
	assert_false(f->node.installing);
	assert_int_equal(f->told, 0);
	assert_int_equal(f->cores, 1);
	install_collect(&f->node); /* Again, it does nothing. */
	settle(f);
	assert_int_equal(f->cores, 1);
}

static void a_log_that_never_gets_there_holds_up_no_end(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	arrive(f, 10);
	f->queued = 1;
	install_arrived(&f->node);
	settle(f);
	f->node.closing = true;
	install_collect(&f->node);
	settle(f);
	assert_false(f->node.installing);
	assert_int_equal(f->cores, 0);
	assert_int_equal(f->released, 1);
}

static void it_is_wanted_only_if_it_is_of_use(void **state)
{
	struct fixture *f = *state;
	struct node *node = &f->node;

	assert_on_loop();
	assert_true(install_wanted(node, f->old->index + 1));
	assert_false(install_wanted(node, f->old->index));
	assert_false(install_wanted(node, 0));
	node->consensus = NULL;
	assert_false(install_wanted(node, UINT64_MAX));
	node->consensus = something();
	node->closing = true;
	assert_false(install_wanted(node, UINT64_MAX));
	node->closing = false;
	atomic_store(&node->faulted, true);
	assert_false(install_wanted(node, UINT64_MAX));
	atomic_store(&node->faulted, false);
	atomic_store(&node->upgrade_required, true);
	assert_false(install_wanted(node, UINT64_MAX));
	atomic_store(&node->upgrade_required, false);
	assert_true(install_wanted(node, UINT64_MAX));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_new_database_is_in_use),
		TEST(a_log_that_agrees_keeps_what_follows),
		TEST(a_log_that_does_not_agree_begins_anew),
		TEST(a_log_that_ends_before_begins_anew),
		TEST(it_waits_for_a_flush_and_for_the_core),
		TEST(one_that_is_not_newer_is_not_installed),
		TEST(one_that_is_not_newer_any_more_is_not_installed),
		TEST(one_that_cannot_be_opened_is_not_installed),
		TEST(one_of_a_term_to_come_is_not_installed),
		TEST(without_room_it_is_not_installed),
		TEST(named_but_not_opened_is_a_fault),
		TEST(perhaps_named_is_a_fault),
		TEST(without_an_applier_it_is_a_fault),
		TEST(without_room_and_an_applier_it_is_a_fault),
		TEST(a_log_that_cannot_be_read_is_a_fault),
		TEST(a_core_that_cannot_be_made_is_a_fault),
		TEST(a_node_that_closes_begins_none),
		TEST(a_node_with_a_fault_begins_none),
		TEST(a_node_that_closes_meanwhile_makes_no_core),
		TEST(a_core_waits_until_the_log_is_on_disk),
		TEST(a_log_that_never_gets_there_holds_up_no_end),
		TEST(it_is_wanted_only_if_it_is_of_use),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
