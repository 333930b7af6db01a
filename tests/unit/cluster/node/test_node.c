/*
 * A whole node, without a mount: from a data directory to answers and back.
 * (cluster/replica/replica.c, compaction.c and session.c are tested here as
 * well: what they do shows only in a node.)
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/disk/datadir.h"
#include "cluster/log/log.h"
#include "cluster/node/node.h"
#include "store/base/thread.h"
#include "tests/lib/fakes/names_fake.h"
#include "tests/lib/fixtures/node_fixture.h"

enum { MANY = 300 };

/* A proposal that somebody waits for. */
struct waiting {
	struct proposal proposal;
	struct mutex lock;
	struct cond cond;
	bool done;
	int status;
	struct command_result result;
};

static void restart(struct node_fixture *f)
{
	node_close(f->node);
	f->node = NULL;
	node_fixture_start(f);
}

static void answered(struct proposal *p, int status,
		     const struct command_result *result)
{
	struct waiting *w = (struct waiting *)p; /* Its first member. */

	mutex_lock(&w->lock);
	w->status = status;
	if (result != NULL) {
		w->result = *result;
	}
	w->done = true;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

static void propose(struct node_fixture *f, struct waiting *w)
{
	mutex_init(&w->lock);
	cond_init(&w->cond);
	w->proposal.cb = answered;
	node_propose(f->node, &w->proposal);
}

static int finish(struct waiting *w)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	int rv = 0;

	mutex_lock(&w->lock);
	while (!w->done && rv == 0) {
		rv = cond_wait_until(&w->cond, &w->lock, deadline_ms);
	}
	mutex_unlock(&w->lock);
	assert_int_equal(rv, 0);
	cond_fini(&w->cond);
	mutex_fini(&w->lock);
	return w->status;
}

static void set_mkdir(struct waiting *w, const char *name)
{
	struct command *c = &w->proposal.command;

	memset(w, 0, sizeof(*w));
	c->type = COMMAND_MKDIR;
	c->parent = STORE_ROOT_INO;
	c->name = name;
	c->name_len = (uint16_t)strlen(name);
	c->mode = 0755;
}

static int make_directory(struct node_fixture *f, const char *name)
{
	struct waiting w;
	int status;

	set_mkdir(&w, name);
	propose(f, &w);
	status = finish(&w);
	return status != 0 ? status : w.result.code;
}

static bool exists(struct node_fixture *f, const char *name)
{
	struct inode inode;

	return store_lookup(node_store(f->node), NULL, STORE_ROOT_INO, name,
			    strlen(name), &inode) == 0;
}

static void a_new_cluster_of_one_serves(void **state)
{
	struct node_fixture *f = *state;
	struct node_status status;

	node_fixture_start(f);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_LEADER);
	assert_true(status.has_quorum);
	assert_int_equal(status.voters, 1);
	assert_true(status.id != 0 && status.cluster_id != 0);
	assert_int_equal(status.leader_id, status.id);
	assert_string_equal(status.leader_address, "127.0.0.1:8740");
}

static void a_blank_node_joins_nothing_by_itself(void **state)
{
	struct node_fixture *f = *state;
	struct node_status status;

	f->config.bootstrap = false;
	assert_int_equal(node_fixture_open(f), 0);
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), 0);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_UNJOINED);
	assert_int_equal(status.cluster_id, 0);
	assert_int_equal(make_directory(f, "a"), -EROFS);
}

static void what_was_answered_is_there_after_a_restart(void **state)
{
	struct node_fixture *f = *state;
	struct node_status before;
	struct node_status after;

	node_fixture_start(f);
	assert_int_equal(make_directory(f, "a"), 0);
	assert_int_equal(make_directory(f, "a"), -EEXIST);
	assert_true(exists(f, "a"));
	node_status(f->node, &before);
	restart(f);
	assert_true(exists(f, "a"));
	assert_int_equal(make_directory(f, "a"), -EEXIST);
	assert_int_equal(make_directory(f, "b"), 0);
	node_status(f->node, &after);
	assert_int_equal(after.id, before.id);
	assert_int_equal(after.cluster_id, before.cluster_id);
	assert_true(after.term > before.term);
}

/* libraft would start, and never commit. */
static void a_log_that_is_gone_is_damage(void **state)
{
	struct node_fixture *f = *state;
	char path[sizeof(f->dir) + 8];

	node_fixture_start(f);
	assert_int_equal(make_directory(f, "a"), 0);
	node_close(f->node);
	f->node = NULL;
	(void)snprintf(path, sizeof(path), "%s/log", f->dir);
	tempdir_remove(path);
	assert_int_equal(node_fixture_open(f), -EBADMSG);
	assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(f->err.text, f->dir));
}

static void many_at_once_are_all_answered(void **state)
{
	struct node_fixture *f = *state;
	struct waiting *all = calloc(MANY, sizeof(*all));
	char names[MANY][16];
	int i;

	assert_non_null(all);
	node_fixture_start(f);
	for (i = 0; i < MANY; i++) {
		(void)snprintf(names[i], sizeof(names[i]), "d%d", i);
		set_mkdir(&all[i], names[i]);
	}
	for (i = 0; i < MANY; i++) {
		propose(f, &all[i]);
	}
	for (i = 0; i < MANY; i++) {
		assert_int_equal(finish(&all[i]), 0);
		assert_int_equal(all[i].result.code, 0);
		assert_true(exists(f, names[i]));
	}
	free(all);
}

static void a_file_above_the_limit_is_refused(void **state)
{
	struct node_fixture *f = *state;
	struct waiting w;
	struct command *c = &w.proposal.command;

	f->config.value_max_bytes = 3;
	node_fixture_start(f);
	memset(&w, 0, sizeof(w));
	c->type = COMMAND_CREATE;
	c->parent = STORE_ROOT_INO;
	c->name = "k";
	c->name_len = 1;
	c->mode = 0644;
	c->data = (const uint8_t *)"1234";
	c->data_len = 4;
	propose(f, &w);
	assert_int_equal(finish(&w), 0);
	assert_int_equal(w.result.code, -EFBIG);
	assert_false(exists(f, "k"));
}

static void set_create(struct waiting *w, const char *name, const uint8_t *data,
		       uint32_t len)
{
	struct command *c = &w->proposal.command;

	memset(w, 0, sizeof(*w));
	c->type = COMMAND_CREATE;
	c->parent = STORE_ROOT_INO;
	c->name = name;
	c->name_len = (uint16_t)strlen(name);
	c->mode = 0644;
	c->data = data;
	c->data_len = len;
}

static void replace_large(struct node_fixture *f, const uint8_t *data)
{
	struct waiting w;

	set_create(&w, "k", data, COMMAND_DATA_MAX);
	propose(f, &w);
	assert_int_equal(finish(&w), 0);
	assert_int_equal(w.result.code, 0);
}

/*
 * cluster/compaction: the log is not kept for ever. What one flush has written
 * is forgotten after the next, and each begins with a change.
 */
static void what_the_database_has_is_forgotten_by_the_log(void **state)
{
	struct node_fixture *f = *state;
	uint8_t *data = calloc(1, COMMAND_DATA_MAX);
	struct node_status status;
	uint64_t deadline_ms;
	int i;

	assert_non_null(data);
	node_fixture_start(f);
	for (i = 0; i < 100; i++) {
		data[i] = 1;
		replace_large(f, data);
	}
	deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	do {
		assert_true(clock_ms() < deadline_ms);
		replace_large(f, data);
		(void)poll(NULL, 0, 100); /* The disk may be slow. */
		node_status(f->node, &status);
	} while (status.log_first == 1 ||
		 status.log_last - status.log_first >= 90);
	restart(f);
	assert_true(exists(f, "k"));
	free(data);
}

/* cluster/session: a removed file that nobody has open goes by itself. */
static void removed_files_are_released(void **state)
{
	struct node_fixture *f = *state;
	struct store_usage before;
	struct store_usage now;
	struct waiting w;
	uint64_t deadline_ms;

	node_fixture_start(f);
	store_usage(node_store(f->node), &before);
	set_create(&w, "k", (const uint8_t *)"v", 1);
	propose(f, &w);
	assert_int_equal(finish(&w), 0);
	set_mkdir(&w, "k");
	w.proposal.command.type = COMMAND_UNLINK;
	propose(f, &w);
	assert_int_equal(finish(&w), 0);
	assert_int_equal(w.result.code, 0);
	deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	do {
		(void)poll(NULL, 0, 1);
		store_usage(node_store(f->node), &now);
	} while ((now.inodes != before.inodes || now.bytes != before.bytes) &&
		 clock_ms() < deadline_ms);
	assert_int_equal(now.inodes, before.inodes);
	assert_int_equal(now.bytes, before.bytes);
}

/* It has less free space than it is to keep from the first moment on. */
static void a_node_starts_on_a_full_disk(void **state)
{
	struct node_fixture *f = *state;
	struct node_status status;

	f->config.disk_reserve_bytes = UINT64_MAX / 2;
	node_fixture_start(f);
	node_status(f->node, &status);
	assert_true(status.disk_full);
	assert_int_equal(make_directory(f, "a"), -ENOSPC);
	f->config.disk_reserve_bytes = 0;
	restart(f);
	assert_int_equal(make_directory(f, "a"), 0);
}

/* The others wait for its answer: it does not found a cluster of its own. */
static void an_invited_node_founds_no_cluster(void **state)
{
	struct node_fixture *f = *state;
	struct node_status status;
	struct datadir d;

	f->config.bootstrap = false;
	assert_int_equal(node_fixture_open(f), 0);
	node_close(f->node);
	f->config.bootstrap = true;
	assert_int_equal(datadir_open(&d, f->dir, &f->err), 0);
	assert_int_equal(datadir_set_cluster(&d, 77, &f->err), 0);
	datadir_close(&d);
	assert_int_equal(node_fixture_open(f), 0);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_UNJOINED);
	assert_int_equal(status.cluster_id, 77);
	assert_int_equal(status.voters, 0);
}

static void a_second_node_on_the_same_data_is_refused(void **state)
{
	struct node_fixture *f = *state;
	struct node *second = NULL;

	node_fixture_start(f);
	assert_int_equal(node_open(&second, &f->config, &f->err), -EBUSY);
	assert_int_equal(f->err.exit_status, ERR_EXIT_IN_USE);
	assert_null(second);
}

static void a_change_cannot_be_withdrawn_after_it_was_made(void **state)
{
	struct node_fixture *f = *state;
	struct waiting w;

	node_fixture_start(f);
	set_mkdir(&w, "a");
	w.proposal.request_id = node_new_request_id(f->node);
	propose(f, &w);
	assert_int_equal(finish(&w), 0);
	node_cancel(f->node, w.proposal.request_id, true);
	assert_true(exists(f, "a"));
	assert_int_equal(make_directory(f, "b"), 0);
}

static void closing_answers_what_waits(void **state)
{
	struct node_fixture *f = *state;
	struct waiting *all = calloc(MANY, sizeof(*all));
	int status;
	int i;

	assert_non_null(all);
	node_fixture_start(f);
	for (i = 0; i < MANY; i++) {
		set_mkdir(&all[i], "same");
		propose(f, &all[i]);
	}
	node_close(f->node);
	f->node = NULL;
	for (i = 0; i < MANY; i++) {
		status = finish(&all[i]);
		assert_true(status == 0 || status == -EROFS ||
			    status == -ETIMEDOUT);
	}
	free(all);
}

/* Once there is one: a stock is on its way. */
static uint64_t take_ino(struct node_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	uint64_t ino;

	while ((ino = node_take_ino(f->node)) == 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	return ino;
}

static void inode_numbers_of_a_node_are_its_own(void **state)
{
	struct node_fixture *f = *state;
	uint64_t first;
	uint64_t second;

	node_fixture_start(f);
	first = take_ino(f);
	second = node_take_ino(f->node);
	assert_true(first > STORE_ROOT_INO);
	assert_true(second > first);
	restart(f);
	second = take_ino(f);
	assert_true(second > first + 1);
}

static void never_called(struct read_barrier *gate, int status)
{
	(void)gate;
	(void)status;
	fail();
}

static void a_lone_leader_reads_without_asking(void **state)
{
	struct node_fixture *f = *state;
	struct read_barrier gate = {.cb = never_called};

	node_fixture_start(f);
	assert_true(node_read_barrier(f->node, &gate));
}

/* ---- A log of a newer version --------------------------------------- */

enum { TYPE_OF_A_NEWER_VERSION = 250 };

static void log_durable(void *ctx, uint64_t job, uint64_t index)
{
	(void)ctx;
	(void)job;
	(void)index;
}

static void log_full(void *ctx, bool full)
{
	(void)ctx;
	(void)full;
}

static void log_fault(void *ctx, const struct err *err)
{
	(void)ctx;
	(void)err; /* Seen by log_close(): what was appended is not there. */
}

static void append_two(struct log *log, struct entry *entries[2])
{
	thread_become_loop();
	(void)log_append(log, entries, 2);
	entry_unref(entries[0]);
	entry_unref(entries[1]);
}

/* An entry with a command that this version does not know, and one behind. */
static void append_of_a_newer_version(struct node_fixture *f)
{
	const struct command mkdir = {.type = COMMAND_MKDIR,
				      .parent = STORE_ROOT_INO,
				      .name = "b",
				      .name_len = 1};
	char dir[TEMPDIR_MAX + 8];
	const struct log_config config = {
		.dir = dir,
		.logger = &f->logger,
		.durable_cb = log_durable,
		.full_cb = log_full,
		.fault_cb = log_fault,
	};
	struct command_batch batch;
	struct entry *entries[2];
	struct log *log;

	(void)snprintf(dir, sizeof(dir), "%s/log", f->dir);
	assert_int_equal(log_open(&log, &config, &f->err), 0);
	for (unsigned i = 0; i < 2; i++) {
		struct entry *entry = entry_new(
			ENTRY_COMMAND,
			(uint32_t)(COMMAND_HEADER + command_size(&mkdir)));

		command_batch_begin(&batch, entry->data, entry->len);
		command_batch_add(&batch, &mkdir);
		(void)command_batch_end(&batch, 0);
		if (i == 0) {
			/* Behind the length. */
			entry->data[COMMAND_HEADER + 4] =
				TYPE_OF_A_NEWER_VERSION;
		}
		assert_int_equal(log_entry_info(log, log_last(log),
						&entry->term, &entry->type),
				 0);
		entry->type = ENTRY_COMMAND;
		entry->index = log_last(log) + 1 + i;
		entries[i] = entry;
	}
	append_two(log, entries);
	log_close(log);
}

struct waiting_gate {
	struct read_barrier gate;
	struct mutex lock;
	struct cond cond;
	int status;
};

static void gate_answered(struct read_barrier *gate, int status)
{
	struct waiting_gate *w = (struct waiting_gate *)gate; /* Its first. */

	mutex_lock(&w->lock);
	w->status = status;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

/* How the gate answers; 0: it is open. */
static int pass_gate(struct node_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	struct waiting_gate w = {.gate.cb = gate_answered, .status = 1};
	int rv = 0;

	mutex_init(&w.lock);
	cond_init(&w.cond);
	mutex_lock(&w.lock);
	if (node_read_barrier(f->node, &w.gate)) {
		w.status = 0;
	}
	while (w.status == 1 && rv == 0) {
		rv = cond_wait_until(&w.cond, &w.lock, deadline_ms);
	}
	mutex_unlock(&w.lock);
	assert_int_equal(rv, 0);
	cond_fini(&w.cond);
	mutex_fini(&w.lock);
	return w.status;
}

static void assert_requires_upgrade(struct node_fixture *f, uint64_t applied)
{
	struct node_status status;

	/* As an unjoined one: it can be mounted, to say what it lacks. */
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), 0);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_UPGRADE_REQUIRED);
	assert_string_equal(node_state_name(status.state), "upgrade-required");
	assert_int_equal(status.applied, applied);
	assert_true(status.log_last > applied + 1);
	assert_true(exists(f, "a"));
	assert_false(exists(f, "b")); /* Nothing behind it is applied. */
	assert_int_equal(make_directory(f, "c"), -EROFS);
	assert_int_equal(pass_gate(f), -ETIMEDOUT);
}

static void a_command_of_a_newer_version_stops_the_node(void **state)
{
	struct node_fixture *f = *state;
	struct node_status status;
	uint64_t applied;

	node_fixture_start(f);
	assert_int_equal(make_directory(f, "a"), 0);
	node_close(f->node);
	f->node = NULL;
	append_of_a_newer_version(f);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(node_fixture_open(f), 0);
		if (i == 0) {
			assert_int_equal(
				node_wait_serving(f->node, NODE_DEADLINE_MS),
				0);
			node_status(f->node, &status);
			applied = status.applied;
		}
		assert_requires_upgrade(f, applied);
		node_close(f->node); /* And starts again over it. */
		f->node = NULL;
	}
}

static void assert_known_at(struct node_fixture *f, const char *address)
{
	struct node_member members[NODE_MEMBERS_MAX];
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		assert_int_equal(node_members(f->node, members), 1);
	} while (strcmp(members[0].address, address) != 0);
}

/* (Those of a cluster: tests/integration/cluster/address_change.sh.) */
static void the_list_of_members_follows_a_node_that_moves(void **state)
{
	struct node_fixture *f = *state;

	node_fixture_start(f);
	assert_known_at(f, "127.0.0.1:8740");
	f->config.advertise = "[::1]:8741";
	restart(f);
	assert_known_at(f, "[::1]:8741");
	restart(f);
	assert_known_at(f, "[::1]:8741");
	f->config.advertise = "127.0.0.1:8740";
	restart(f);
	assert_known_at(f, "127.0.0.1:8740");
	node_close(f->node);
	f->node = NULL;
	f->config.advertise = "127.0.0.1";
	assert_int_equal(node_fixture_open(f), -EINVAL);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
}

/* Of the addresses that a name stands for, the first that is there. */
static void it_listens_where_it_can(void **state)
{
	static const char *const addresses[] = {"192.0.2.1", "127.0.0.1"};
	struct node_fixture *f = *state;
	char listen[64];
	int rv;

	names_fake_set(addresses, 2);
	do {
		(void)snprintf(listen, sizeof(listen), NAMES_FAKE ":%ld",
			       10000 + random() % 20000);
		f->config.listen = listen;
		rv = node_fixture_open(f);
	} while (rv == -EADDRINUSE);
	assert_int_equal(rv, 0);
	node_close(f->node);
	f->node = NULL;
	names_fake_set(addresses, 1);
	assert_int_equal(node_fixture_open(f), -EADDRNOTAVAIL);
	assert_non_null(strstr(f->err.text, listen));
	/* A supervisor may try that again, unlike a name that there is not. */
	names_fake_set(addresses, 0);
	assert_int_equal(node_fixture_open(f), -EAGAIN);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, node_fixture_set_up,             \
					node_fixture_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_new_cluster_of_one_serves),
		TEST(a_blank_node_joins_nothing_by_itself),
		TEST(what_was_answered_is_there_after_a_restart),
		TEST(a_log_that_is_gone_is_damage),
		TEST(many_at_once_are_all_answered),
		TEST(a_file_above_the_limit_is_refused),
		TEST(what_the_database_has_is_forgotten_by_the_log),
		TEST(removed_files_are_released),
		TEST(a_node_starts_on_a_full_disk),
		TEST(an_invited_node_founds_no_cluster),
		TEST(a_second_node_on_the_same_data_is_refused),
		TEST(a_change_cannot_be_withdrawn_after_it_was_made),
		TEST(closing_answers_what_waits),
		TEST(inode_numbers_of_a_node_are_its_own),
		TEST(a_lone_leader_reads_without_asking),
		TEST(a_command_of_a_newer_version_stops_the_node),
		TEST(the_list_of_members_follows_a_node_that_moves),
		TEST(it_listens_where_it_can),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
