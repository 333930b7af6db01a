/*
 * Tests how much of its log a leader retains for a follower that receives a
 * snapshot. tests/integration/cluster/catchup.sh shows that such a follower
 * catches up.
 */
#include "cluster/snapshot/retention.h"
#include "tests/lib/test.h"

/* Node 1 leads and has flushed up to 20; node 2 received a snapshot at 10. */
struct fixture {
	struct compaction compaction;
	struct snapshot_sender sender;
	struct consensus *consensus;
	struct consensus_view view;
	uint64_t log_first;
	uint64_t log_bytes;
	uint64_t used;
};

static struct fixture *current;

/* Linked in place of the real functions with --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out);
uint64_t __wrap_log_first(const struct log *log);
uint64_t __wrap_log_disk_bytes(const struct log *log);
void __wrap_store_usage(struct store *store, struct store_usage *out);

void __wrap_consensus_view(const struct consensus *, struct consensus_view *out)
{
	*out = current->view;
}

uint64_t __wrap_log_first(const struct log *)
{
	return current->log_first;
}

uint64_t __wrap_log_disk_bytes(const struct log *)
{
	return current->log_bytes;
}

void __wrap_store_usage(struct store *, struct store_usage *out)
{
	*out = (struct store_usage){.bytes = current->used};
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static uint64_t retained(struct fixture *f)
{
	assert_on_loop();
	return retention_index(&f->compaction, &f->sender);
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->compaction.config.consensus = &f->consensus;
	f->consensus = (struct consensus *)(void *)f;
	f->compaction.flushed_index = 20;
	f->sender.follower = 2;
	f->sender.follower_index = 10;
	f->view = (struct consensus_view){
		.role = CONSENSUS_LEADER,
		.n_members = 2,
		.members = {{.id = 1, .match = 30}, {.id = 2, .match = 3}},
	};
	f->log_first = 1;
	current = f;
	thread_become_loop();
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	free(*state);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

TEST(the_log_is_retained_until_the_follower_catches_up, FIXTURE)
{
	assert_int_equal(retained(f), 10);
	f->view.members[1].match = 19;
	assert_int_equal(retained(f), 19);
	f->view.members[1].match = 20; /* Retained for all members anyway. */
	assert_int_equal(retained(f), 0);
	f->view.members[1].match = 3;
	assert_int_equal(retained(f), 0);
}

/* Otherwise the core would compact past the follower. */
TEST(the_log_is_retained_until_the_follower_acknowledges, FIXTURE)
{
	f->sender.follower_index = 25;
	assert_int_equal(retained(f), 25);
	f->view.members[1].match = 25;
	assert_int_equal(retained(f), 0);
}

TEST(only_a_leader_retains_the_log, FIXTURE)
{
	f->view.role = CONSENSUS_FOLLOWER;
	assert_int_equal(retained(f), 0);
}

TEST(nothing_is_retained_for_a_removed_member, FIXTURE)
{
	f->view.n_members = 1;
	assert_int_equal(retained(f), 0);
}

TEST(nothing_is_retained_after_a_gap, FIXTURE)
{
	f->log_first = 11;
	assert_int_equal(retained(f), 10);
	f->log_first = 12;
	assert_int_equal(retained(f), 0);
}

TEST(retention_ends_at_the_size_of_the_database, FIXTURE)
{
	f->log_bytes = RETENTION_BYTES - 1;
	assert_int_equal(retained(f), 10);
	f->log_bytes = RETENTION_BYTES;
	assert_int_equal(retained(f), 0);
	f->used = 3 * (uint64_t)RETENTION_BYTES;
	assert_int_equal(retained(f), 10);
	f->log_bytes = f->used;
	assert_int_equal(retained(f), 0);
}

TEST(a_full_disk_retains_less, FIXTURE)
{
	f->used = 3 * (uint64_t)RETENTION_BYTES;
	f->log_bytes = RETENTION_BYTES;
	f->compaction.full = true;
	assert_int_equal(retained(f), 0);
	f->log_bytes--;
	assert_int_equal(retained(f), 10);
}
