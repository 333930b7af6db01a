/*
 * Tests a whole stand-alone node through node.h, without a mount: start,
 * restart, proposals and reads. This also covers the normal paths of the
 * replica, log compaction and sessions.
 */
#include <poll.h>
#include <sys/stat.h>

#include "cluster/disk/datadir.h"
#include "cluster/log/log.h"
#include "cluster/node/node.h"
#include "store/base/thread.h"
#include "tests/lib/fakes/names_fake.h"
#include "tests/lib/fixtures/node_fixture.h"
#include "tests/lib/test.h"

enum { MANY = 300 };

/* A proposal that the test waits for. */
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

static void proposed_cb(struct proposal *p, int status,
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
	w->proposal.cb = proposed_cb;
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

TEST(a_new_cluster_of_one_serves, NODE_FIXTURE)
{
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

TEST(an_uninitialised_node_stays_unjoined, NODE_FIXTURE)
{
	struct node_status status;

	f->config.bootstrap = false;
	assert_int_equal(node_fixture_open(f), 0);
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), 0);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_UNJOINED);
	assert_int_equal(status.cluster_id, 0);
	assert_int_equal(make_directory(f, "a"), -EROFS);
}

TEST(acknowledged_writes_survive_a_restart, NODE_FIXTURE)
{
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

/* libraft would start, but never commit. */
TEST(a_missing_log_is_corruption, NODE_FIXTURE)
{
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

TEST(concurrent_proposals_all_complete, NODE_FIXTURE)
{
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

TEST(a_file_above_the_limit_is_refused, NODE_FIXTURE)
{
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
 * A flush starts only after a write, and the entries that it covers are
 * compacted after the following flush.
 */
TEST(flushed_entries_are_compacted, NODE_FIXTURE)
{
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

/* The session releases a removed file that is not open. */
TEST(removed_files_are_released, NODE_FIXTURE)
{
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

/* The free space is below the reserve from the start. */
TEST(a_node_starts_on_a_full_disk, NODE_FIXTURE)
{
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

/* It already belongs to a cluster, whose members wait for it. */
TEST(an_invited_node_does_not_bootstrap, NODE_FIXTURE)
{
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

TEST(a_second_node_on_the_same_data_is_refused, NODE_FIXTURE)
{
	struct node *second = NULL;

	node_fixture_start(f);
	assert_int_equal(node_open(&second, &f->config, &f->err), -EBUSY);
	assert_int_equal(f->err.exit_status, ERR_EXIT_IN_USE);
	assert_null(second);
}

TEST(cancelling_a_completed_proposal_does_nothing, NODE_FIXTURE)
{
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

TEST(closing_completes_pending_proposals, NODE_FIXTURE)
{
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

/* Waits for the reservation of inode numbers and takes one. */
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

TEST(reserved_inode_numbers_are_not_reused, NODE_FIXTURE)
{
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

static void never_called(struct read_barrier *, int)
{
	fail();
}

TEST(a_lone_leader_passes_read_barriers_at_once, NODE_FIXTURE)
{
	struct read_barrier barrier = {.cb = never_called};

	node_fixture_start(f);
	assert_true(node_read_barrier(f->node, &barrier));
}

/* ---- A log written by a newer version ------------------------------------ */

enum { UNKNOWN_COMMAND_TYPE = 250 };

static void log_durable(void *, uint64_t, uint64_t)
{
}

static void log_full(void *, bool)
{
}

static void log_fault(void *, const struct err *err)
{
	(void)err; /* The test notices that the entries are missing. */
}

static void append_two(struct log *log, struct entry *entries[2])
{
	thread_become_loop();
	(void)log_append(log, entries, 2);
	entry_unref(entries[0]);
	entry_unref(entries[1]);
}

/* Appends an entry with an unknown command, followed by a valid entry. */
static void append_unknown_command(struct node_fixture *f)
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
			/* The type follows the length. */
			entry->data[COMMAND_HEADER + 4] = UNKNOWN_COMMAND_TYPE;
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

struct waiting_barrier {
	struct read_barrier barrier;
	struct mutex lock;
	struct cond cond;
	int status;
};

static void barrier_cb(struct read_barrier *barrier, int status)
{
	/* Its first member. */
	struct waiting_barrier *w = (struct waiting_barrier *)barrier;

	mutex_lock(&w->lock);
	w->status = status;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

/* Returns the status of a read barrier. */
static int pass_barrier(struct node_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	struct waiting_barrier w = {.barrier.cb = barrier_cb, .status = 1};
	int rv = 0;

	mutex_init(&w.lock);
	cond_init(&w.cond);
	mutex_lock(&w.lock);
	if (node_read_barrier(f->node, &w.barrier)) {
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

	/* Like an unjoined node, it can be mounted to report its state. */
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), 0);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_UPGRADE_REQUIRED);
	assert_string_equal(node_state_name(status.state), "upgrade-required");
	assert_int_equal(status.applied, applied);
	assert_true(status.log_last > applied + 1);
	assert_true(exists(f, "a"));
	assert_false(exists(f, "b")); /* No later entry is applied. */
	assert_int_equal(node_check_local_tree(f->node), 0);
	assert_int_equal(make_directory(f, "c"), -EROFS);
	assert_int_equal(pass_barrier(f), -ETIMEDOUT);
}

TEST(a_command_of_a_newer_version_stops_the_node, NODE_FIXTURE)
{
	struct node_status status;
	uint64_t applied;

	node_fixture_start(f);
	assert_int_equal(make_directory(f, "a"), 0);
	node_close(f->node);
	f->node = NULL;
	append_unknown_command(f);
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
		/* The second round restarts on that log. */
		node_close(f->node);
		f->node = NULL;
	}
}

static void await_member_address(struct node_fixture *f, const char *address)
{
	struct node_member members[NODE_MEMBERS_MAX];
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		assert_int_equal(node_members(f->node, members), 1);
	} while (strcmp(members[0].address, address) != 0);
}

/* tests/integration/cluster/address_change.sh tests this in a cluster. */
TEST(the_member_list_follows_an_address_change, NODE_FIXTURE)
{
	node_fixture_start(f);
	await_member_address(f, "127.0.0.1:8740");
	f->config.advertise = "[::1]:8741";
	restart(f);
	await_member_address(f, "[::1]:8741");
	restart(f);
	await_member_address(f, "[::1]:8741");
	f->config.advertise = "127.0.0.1:8740";
	restart(f);
	await_member_address(f, "127.0.0.1:8740");
	node_close(f->node);
	f->node = NULL;
	f->config.advertise = "127.0.0.1";
	assert_int_equal(node_fixture_open(f), -EINVAL);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
}

/* A name may resolve to several addresses, of which not all are local. */
TEST(it_listens_on_the_first_usable_address, NODE_FIXTURE)
{
	static const char *const addresses[] = {"192.0.2.1", "127.0.0.1"};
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
	/* A member may lack its address, unless it advertises a new one. */
	assert_int_equal(node_fixture_open(f), 0);
	node_close(f->node);
	f->node = NULL;
	f->config.advertise = listen;
	assert_int_equal(node_fixture_open(f), -EADDRNOTAVAIL);
	assert_non_null(strstr(f->err.text, listen));
	/*
	 * A name that does not resolve is an error that a supervisor may retry.
	 */
	names_fake_set(addresses, 0);
	assert_int_equal(node_fixture_open(f), -EAGAIN);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
}
