/* Tests opening and closing a node while other threads are working for it. */
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>

#include "cluster/node/node_i.h"
#include "cluster/replica/rpc.h"
#include "store/base/file.h"
#include "tests/lib/fixtures/node_fixture.h"
#include "tests/lib/test.h"

enum { READING_MS = 200 };

/* The log reports a full disk before log_open() returns. */
static bool log_is_full;

/* A read of the log that lasts READING_MS is in progress. */
static atomic_bool reading;
static atomic_bool closed_meanwhile;

static void nothing(void *)
{
}

/* Linked in place of the real functions with --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_log_open(struct log **out, const struct log_config *config,
		    struct err *err);
int __wrap_log_open(struct log **out, const struct log_config *config,
		    struct err *err);
int __wrap_log_read(struct log *log, uint64_t first, size_t n, size_t max_bytes,
		    struct entry **out, size_t *n_out);
void __real_log_close(struct log *log);
void __wrap_log_close(struct log *log);

int __wrap_log_open(struct log **out, const struct log_config *config,
		    struct err *err)
{
	struct replica *replica = config->ctx;
	int rv = __real_log_open(out, config, err);

	if (log_is_full) {
		config->full_cb(replica, true);
		/* Wait for the report. */
		loop_call(replica->loop, nothing, NULL);
	}
	return rv;
}

int __wrap_log_read(struct log *, uint64_t, size_t, size_t, struct entry **,
		    size_t *)
{
	uint64_t end_ms = clock_ms() + READING_MS;

	atomic_store(&reading, true);
	while (!atomic_load(&closed_meanwhile) && clock_ms() < end_ms) {
		(void)poll(NULL, 0, 1);
	}
	atomic_store(&reading, false);
	return -ENOENT;
}

void __wrap_log_close(struct log *log)
{
	if (atomic_load(&reading)) {
		atomic_store(&closed_meanwhile, true);
	}
	__real_log_close(log);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Configures a node that does not bootstrap. */
static int set_up(void **state)
{
	int rv = node_fixture_set_up(state);
	struct node_fixture *f = *state;

	f->config.bootstrap = false;
	return rv;
}

#define FIXTURE struct node_fixture *f, set_up, node_fixture_tear_down

TEST(a_full_disk_is_reported_while_the_log_opens, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	struct node_status status;

	log_is_full = true;
	assert_int_equal(node_fixture_open(f), 0);
	log_is_full = false;
	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		node_status(f->node, &status);
	} while (!status.disk_full);
}

static void fetch_first(void *node)
{
	assert_on_loop();
	rpc_fetch(&((struct node *)node)->replica, 1, 1, 1);
}

TEST(closing_waits_for_reads_of_the_log, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;

	assert_int_equal(node_fixture_open(f), 0);
	loop_call(&f->node->loop, fetch_first, f->node);
	while (!atomic_load(&reading)) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	node_close(f->node);
	f->node = NULL;
	assert_false(atomic_load(&closed_meanwhile));
}

/* The daemon exits in fault_cb, and a restart could bootstrap again. */
TEST(a_fault_after_the_data_was_deleted_only_quarantines, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	struct node_status status;

	node_fixture_start(f);
	assert_int_equal(file_remove_tree(f->node->datadir.log), 0);
	replica_fail_database(&f->node->replica, -ENOENT);
	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		node_status(f->node, &status);
	} while (status.state != NODE_QUARANTINED);
	assert_int_equal(status.membership.kind, PROBLEM_DATA_MISSING);
	assert_int_equal(atomic_load(&f->faults), 0);
}

TEST(any_other_fault_is_reported, FIXTURE)
{
	node_fixture_start(f);
	replica_fail_database(&f->node->replica, -ENOENT);
	assert_int_equal(node_state(f->node), NODE_FAILED);
	assert_int_equal(atomic_load(&f->faults), 1);
}
