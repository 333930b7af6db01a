/*
 * Tests the log events of the level debug. All nodes of the harness share one
 * log, and have ids in place of names.
 */
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/cluster_harness.h"
#include "tests/lib/test.h"

#define N1 "0000000000000001"
#define N2 "0000000000000002"
#define N3 "0000000000000003"

static char text[256 * 1024];

static int set_up(void **state)
{
	struct harness *h = check_calloc(1, sizeof(*h));

	harness_init(h, 3);
	h->logger = (struct logger){memfd_create("log", 0), LOGGER_DEBUG};
	assert_true(h->logger.fd >= 0);
	harness_start_all(h);
	*state = h;
	return 0;
}

static int tear_down(void **state)
{
	struct harness *h = *state;

	(void)close(h->logger.fd);
	harness_fini(h);
	free(h);
	return 0;
}

#define FIXTURE struct harness *h, set_up, tear_down

/* Returns the lines since the last call, without their times and levels. */
static const char *take_lines(struct harness *h)
{
	static char raw[sizeof(text)];
	const ssize_t len = pread(h->logger.fd, raw, sizeof(raw) - 1, 0);
	char *end = text;

	assert_in_range(len, 0, sizeof(raw) - 2);
	raw[len] = '\0';
	*end = '\0';
	for (char *rest = raw; *rest != '\0';) {
		const char *event = strstr(strsep(&rest, "\n"), " debug ");

		assert_non_null(event);
		end = stpcpy(stpcpy(end, event + strlen(" debug ")), "\n");
	}
	assert_int_equal(ftruncate(h->logger.fd, 0), 0);
	assert_int_equal(lseek(h->logger.fd, 0, SEEK_SET), 0);
	return text;
}

/* Expects these texts in this order. The list ends with NULL. */
static void expect_in_order(const char *lines, const char *const *expected)
{
	for (const char *at = lines; *expected != NULL; expected++) {
		at = strstr(at, *expected);
		if (at == NULL) {
			fail_msg("no \"%s\" at its place in:\n%s", *expected,
				 lines);
			return;
		}
		at += strlen(*expected);
	}
}

#define EXPECT_LINES(h, ...)                                                   \
	expect_in_order(take_lines(h), (const char *[]){__VA_ARGS__, NULL})

static void run(struct harness *h, uint64_t ms)
{
	unsigned random = 1;

	harness_run(h, ms, 0, &random);
}

/* Makes node 1 the leader, whichever node wins the first election. */
static void let_node_1_lead(struct harness *h)
{
	const uint64_t leader = harness_elect(h);

	run(h, 1000);
	if (leader != 1) {
		assert_int_equal(
			consensus_transfer(h->nodes[leader].c, 1, h->now_ms),
			0);
		run(h, 1000);
	}
	assert_int_equal(harness_leader(h), 1);
	(void)take_lines(h);
}

static void link_node(struct harness *h, uint64_t id, bool up)
{
	harness_link(h, id, id % 3 + 1, up);
	harness_link(h, id, (id + 1) % 3 + 1, up);
}

TEST(an_election_is_logged_from_cause_to_effect, FIXTURE)
{
	(void)harness_elect(h);
	EXPECT_LINES(
		h, "role-changed role=follower term=1 leader=none\n",
		"role-changed role=candidate term=1 leader=none\n",
		"vote-requested kind=pre-vote term=2 voter=",
		" last_index=1 last_term=1\n",
		"vote-granted kind=pre-vote term=2 candidate=",
		"vote-received kind=pre-vote term=2 voter=", " granted=yes\n",
		"role-changed role=candidate term=2 leader=none\n",
		"vote-requested kind=vote term=2 voter=",
		"role-changed role=follower term=2 leader=none\n",
		"vote-granted kind=vote term=2 candidate=",
		"vote-received kind=vote term=2 voter=",
		"role-changed role=leader term=2 leader=000",
		"entry-appended index=2 term=2 type=no-op\n",
		"entry-committed index=2\n");
}

TEST(an_entry_is_committed_after_a_quorum_has_stored_it, FIXTURE)
{
	let_node_1_lead(h);
	link_node(h, 2, false);
	h->nodes[3].slow_disk = true;
	assert_int_equal(harness_propose(h, 1, 7), 0);
	run(h, 10);
	EXPECT_LINES(h, "entry-appended", " type=command\n", "entry-stored",
		     (" member=" N1 "\n"));
	assert_null(strstr(text, "entry-committed"));

	harness_persist(h, 3);
	run(h, 10);
	/* Node 3 logs its own disk, and the leader the answer. */
	EXPECT_LINES(h, " member=" N3 "\n", " member=" N3 "\nentry-committed");
}

TEST(an_idle_cluster_logs_nothing, FIXTURE)
{
	let_node_1_lead(h);
	run(h, 20000);
	assert_string_equal(take_lines(h), "");
}

TEST(a_refused_vote_is_logged_by_both_sides, FIXTURE)
{
	let_node_1_lead(h);
	harness_link(h, 1, 3, false);
	run(h, 5000);
	EXPECT_LINES(h, "vote-refused kind=pre-vote", " candidate=" N3 "\n",
		     "vote-received kind=pre-vote",
		     " voter=" N2 " granted=no\n");
}

TEST(a_deposed_leader_logs_the_entries_that_it_loses, FIXTURE)
{
	char discarded[80];
	unsigned last;

	let_node_1_lead(h);
	link_node(h, 1, false);
	assert_int_equal(harness_propose(h, 1, 7), 0);
	assert_int_equal(harness_propose(h, 1, 8), 0);
	last = (unsigned)harness_view(h, 1).last;
	run(h, 10000);
	assert_null(strstr(take_lines(h), "entries-discarded"));

	link_node(h, 1, true);
	run(h, 5000);
	(void)snprintf(discarded, sizeof(discarded),
		       "entries-discarded first=%u last=%u\nentry-appended",
		       last - 1, last);
	EXPECT_LINES(h, discarded);
}

TEST(a_follower_that_lacks_entries_rejects_later_ones, FIXTURE)
{
	uint64_t leader;

	let_node_1_lead(h);
	link_node(h, 3, false);
	assert_int_equal(harness_propose(h, 1, 7), 0);
	run(h, 10);
	harness_crash(h, 1);
	link_node(h, 3, true);
	leader = harness_elect(h);
	assert_int_equal(leader, 2);
	EXPECT_LINES(h, "append-rejected",
		     " member=" N3 " last_index=", "entry-stored",
		     " member=" N3 "\n");
}

TEST(a_leader_that_hands_over_still_names_itself, FIXTURE)
{
	let_node_1_lead(h);
	assert_int_equal(consensus_transfer(h->nodes[1].c, 2, h->now_ms), 0);
	assert_string_equal(take_lines(h), "");
	run(h, 1000);
	EXPECT_LINES(h, "role-changed role=leader", " leader=" N2 "\n");
}

TEST(other_levels_log_none_of_these_events, FIXTURE)
{
	(void)take_lines(h);
	h->logger.level = LOGGER_INFO;
	assert_int_equal(harness_propose(h, harness_elect(h), 7), 0);
	run(h, 1000);
	assert_string_equal(take_lines(h), "");
}
