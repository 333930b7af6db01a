/*
 * Tests each problem that .health reports, alone and in combination.
 */
#include "fs/control/health.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

static struct node_status healthy_status(enum node_state state)
{
	return (struct node_status){
		.state = state,
		.leader_id = 7,
		.voters = 3,
		.voters_reachable = 3,
		.has_quorum = true,
		.disk_free_bytes = 4096,
	};
}

static const struct health *examine(const struct node_status *s)
{
	static const struct health_mount not_mounted;
	static struct health health;

	health_examine(s, &not_mounted, &health);
	return &health;
}

/* Returns the keywords with at least that impact, each followed by a space. */
static const char *keywords_of(const struct node_status *s,
			       enum problem_impact impact)
{
	static char text[256];
	const char *keywords[HEALTH_PROBLEMS_MAX];
	const unsigned n = health_keywords(examine(s), impact, keywords);
	size_t len = 0;

	text[0] = '\0';
	for (unsigned i = 0; i < n; i++) {
		len += (size_t)snprintf(text + len, sizeof(text) - len, "%s ",
					keywords[i]);
	}
	return text;
}

static void assert_health(const struct node_status *s, const char *expected)
{
	char *text = health_text(examine(s));

	assert_non_null(text);
	assert_string_equal(text, expected);
	free(text);
}

TEST(healthy_leaders_and_followers_are_ok)
{
	struct node_status leader = healthy_status(NODE_LEADER);
	struct node_status follower = healthy_status(NODE_FOLLOWER);

	assert_health(&leader, "ok\n");
	assert_health(&follower, "ok\n");
}

TEST(named_points_fill_an_automatic_history_only_without_room)
{
	struct node_status s = healthy_status(NODE_LEADER);

	s.history = (struct history_status){.named_bytes = 100,
					    .limit_bytes = 100,
					    .undo_bytes = 500,
					    .loss = HISTORY_LOSS_SIZE};
	assert_health(&s, "ok\n");
	s.history.named_bytes++;
	assert_health(
		&s,
		"history-full: the named points in .rev hold 101 bytes, but the limit is 100\n");
	s.history_limit_is_automatic = true;
	assert_health(&s, "ok\n");
	s.history.undo_bytes = 10;
	assert_true(health_history_is_full(&s));
}

TEST(quorum_loss_is_reported_with_its_duration)
{
	struct node_status s = healthy_status(NODE_CANDIDATE);

	s.has_quorum = false;
	s.leader_id = 0;
	s.no_quorum_ms = 8200;
	s.voters_reachable = 1;
	assert_health(&s,
		      "no-leader: no contact with a leader for 8.2s; 1 of 3 "
		      "voters reachable\n");
	s.state = NODE_LEADER;
	s.leader_id = 7;
	assert_health(&s, "no-quorum: the leader has had no quorum for 8.2s; 1 "
			  "of 3 voters reachable\n");
}

/* These states have no quorum either, but only the state is reported. */
TEST(a_state_that_cannot_serve_is_the_only_reason)
{
	static const struct {
		enum node_state state;
		const char *word;
	} states[] = {
		{NODE_STARTING, "starting: "},
		{NODE_UNJOINED, "unjoined: "},
		{NODE_REMOVED, "removed: "},
		{NODE_UPGRADE_REQUIRED, "upgrade-required: "},
		{NODE_REPAIRING, "repairing: "},
		{NODE_FAILED, "failed: "},
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(states); i++) {
		struct node_status s = healthy_status(states[i].state);
		char *text;

		s.has_quorum = false;
		text = health_text(examine(&s));
		assert_non_null(text);
		assert_memory_equal(text, states[i].word,
				    strlen(states[i].word));
		assert_ptr_equal(strchr(text, '\n'), text + strlen(text) - 1);
		free(text);
	}
}

/* The message stays on one line, whatever bytes it contains. */
TEST(corruption_differs_from_other_failures)
{
	struct node_status s = healthy_status(NODE_FAILED);

	(void)snprintf(s.reason, sizeof(s.reason), "/d/log/1: no\nok");
	assert_health(&s, "failed: /d/log/1: no\\0012ok\n");
	s.corrupt = true;
	assert_health(&s, "damaged: /d/log/1: no\\0012ok\n");
}

TEST(a_disk_is_slow_after_a_second)
{
	struct node_status s = healthy_status(NODE_LEADER);

	s.log_stall_ms = HEALTH_SLOW_DISK_MS - 1;
	assert_health(&s, "ok\n");
	s.log_stall_ms = 3400;
	assert_health(&s, "slow-disk: a log write has been waiting for this "
			  "node's disk for 3.4s\n");
}

/* A full disk also delays log writes, but only the cause is reported. */
TEST(a_full_disk_is_not_slow)
{
	struct node_status s = healthy_status(NODE_LEADER);

	s.disk_full = true;
	s.log_stall_ms = 3400;
	assert_health(&s, "disk-full: this node's disk has only 4096 bytes "
			  "free; remove files or add space, and check df -i\n");
}

TEST(several_reasons_are_several_lines)
{
	struct node_status s = healthy_status(NODE_FOLLOWER);

	s.has_quorum = false;
	s.leader_id = 0;
	s.disk_full = true;
	assert_health(&s,
		      "no-leader: no contact with a leader for 0.0s; 3 of 3 "
		      "voters reachable\n"
		      "disk-full: this node's disk has only 4096 bytes "
		      "free; remove files or add space, and check df -i\n");
}

static void assert_reason(const struct node_status *s, const char *start)
{
	char *text = health_text(examine(s));

	assert_non_null(text);
	assert_int_equal(strncmp(text, start, strlen(start)), 0);
	assert_ptr_equal(strchr(text, '\n'), text + strlen(text) - 1);
	free(text);
}

TEST(a_delay_is_reported_by_its_cause)
{
	struct node_status s = healthy_status(NODE_FOLLOWER);

	s.delays.session_ms = 5000;
	assert_reason(&s, "no-session: ");
	s.delays.lag_ms = 5000;
	assert_reason(&s, "catching-up: this node");
	s.delays.write_ms = 5000;
	assert_reason(&s, "stalled: no change");
	s.delays.leader_log_ms = 5000;
	assert_reason(&s, "stalled: the leader's disk");
	s.delays.read_ms = 5000;
	assert_reason(&s, "stalled: this node");
	s.in_snapshot = true;
	assert_reason(&s, "catching-up: a snapshot");
	problem_set(&s.snapshot, PROBLEM_SNAPSHOT_REJECTED, "twice");
	assert_health(&s, "snapshot-rejected: twice\n");
	s.snapshot.kind = PROBLEM_NONE;
	s.has_quorum = false;
	assert_reason(&s, "no-quorum: ");
}

TEST(an_idle_loop_is_not_blocked)
{
	struct node_status s = healthy_status(NODE_FOLLOWER);

	s.loop_idle_ms = HEALTH_BLOCKED_MS - 1;
	assert_health(&s, "ok\n");
	s.loop_idle_ms = HEALTH_BLOCKED_MS;
	assert_reason(&s, "blocked: ");
}

TEST(a_stuck_loop_gets_a_restart_as_its_remedy)
{
	struct node_status s = healthy_status(NODE_FOLLOWER);

	s.loop_idle_ms = HEALTH_STUCK_MS;
	assert_string_equal(problem_remedy(&examine(&s)->problems[0]),
			    "restart the daemon");
	s.saving_vote = true;
	assert_string_equal(problem_remedy(&examine(&s)->problems[0]),
			    "check this node's disk");
}

/* The text contains an address from an unauthenticated connection. */
TEST(the_admission_text_stays_on_one_line)
{
	struct node_status s = healthy_status(NODE_UNJOINED);

	problem_set(&s.membership, PROBLEM_UNJOINED, "h\nok");
	assert_health(&s, "unjoined: this node is not a member of a cluster "
			  "yet; h\\0012ok\n");
}

TEST(keywords_are_distinct_and_name_no_file)
{
	struct node_status s = healthy_status(NODE_LEADER);

	assert_string_equal(keywords_of(&s, PROBLEM_REPORTED), "");
	s.quota.bytes_exhausted = true;
	s.quota.inodes_exhausted = true;
	s.disk_full = true;
	assert_string_equal(keywords_of(&s, PROBLEM_REPORTED),
			    "quota disk-full ");
	assert_string_equal(keywords_of(&s, PROBLEM_UNREADY), "disk-full ");
	s.state = NODE_FAILED;
	(void)snprintf(s.reason, sizeof(s.reason), "a\nfile: is unreadable");
	assert_string_equal(keywords_of(&s, PROBLEM_REPORTED),
			    "failed disk-full ");
}

TEST(a_restart_mends_neither_quorum_nor_disk)
{
	struct node_status s = healthy_status(NODE_CANDIDATE);

	s.has_quorum = false;
	s.disk_full = true;
	s.log_stall_ms = HEALTH_STUCK_MS;
	s.loop_idle_ms = HEALTH_STUCK_MS - 1;
	assert_string_equal(keywords_of(&s, PROBLEM_RESTART), "");
	s.loop_idle_ms++;
	assert_string_equal(keywords_of(&s, PROBLEM_RESTART), "blocked ");
	s.saving_vote = true;
	assert_string_equal(keywords_of(&s, PROBLEM_RESTART), "");
	s.state = NODE_FAILED;
	assert_string_equal(keywords_of(&s, PROBLEM_RESTART), "failed ");
}

TEST(every_kind_has_a_keyword_and_a_remedy)
{
	for (unsigned kind = PROBLEM_NONE + 1; kind < PROBLEM_KINDS; kind++) {
		const struct problem p = {.kind = (enum problem_kind)kind};
		const char *keyword = problem_keyword(p.kind);

		assert_non_null(keyword);
		assert_non_null(problem_remedy(&p));
		assert_string_equal(problem_keyword(problem_kind_of(keyword)),
				    keyword);
	}
}
