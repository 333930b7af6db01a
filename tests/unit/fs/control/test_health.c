/*
 * fs/health: every reason, by itself and with others.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/control/health.h"
#include "store/base/check.h"

static struct node_status a_healthy_one(enum node_state state)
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

static void assert_health(const struct node_status *s, const char *expected)
{
	char *text = health_text(s);

	assert_non_null(text);
	assert_string_equal(text, expected);
	free(text);
}

static void who_leads_or_follows_is_ok(void **state)
{
	struct node_status leader = a_healthy_one(NODE_LEADER);
	struct node_status follower = a_healthy_one(NODE_FOLLOWER);

	(void)state;
	assert_health(&leader, "ok\n");
	assert_health(&follower, "ok\n");
}

static void without_a_leader_it_says_since_when(void **state)
{
	struct node_status s = a_healthy_one(NODE_CANDIDATE);

	(void)state;
	s.has_quorum = false;
	s.leader_id = 0;
	s.no_quorum_ms = 8200;
	s.voters_reachable = 1;
	assert_health(&s, "no-leader: since 8.2s; 1 of 3 voters reachable\n");
	s.state = NODE_LEADER;
	s.leader_id = 7;
	assert_health(&s, "no-quorum: the leader has none since 8.2s; 1 of 3 "
			  "voters reachable\n");
}

/* They have no leader either, and that is not why. */
static void what_keeps_a_node_out_is_the_reason(void **state)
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

	(void)state;
	for (i = 0; i < ARRAY_SIZE(states); i++) {
		struct node_status s = a_healthy_one(states[i].state);
		char *text;

		s.has_quorum = false;
		text = health_text(&s);
		assert_non_null(text);
		assert_memory_equal(text, states[i].word,
				    strlen(states[i].word));
		assert_ptr_equal(strchr(text, '\n'), text + strlen(text) - 1);
		free(text);
	}
}

/* What it is about is one line, whatever bytes it has. */
static void a_fault_is_told_and_damage_apart(void **state)
{
	struct node_status s = a_healthy_one(NODE_FAILED);

	(void)state;
	(void)snprintf(s.reason, sizeof(s.reason), "/d/log/1: no\nok");
	assert_health(&s, "failed: /d/log/1: no?ok\n");
	s.damaged = true;
	assert_health(&s, "damaged: /d/log/1: no?ok\n");
}

static void a_disk_is_slow_after_a_second(void **state)
{
	struct node_status s = a_healthy_one(NODE_LEADER);

	(void)state;
	s.log_waits_ms = HEALTH_SLOW_DISK_MS - 1;
	assert_health(&s, "ok\n");
	s.log_waits_ms = 3400;
	assert_health(&s, "slow-disk: the log waits for it since 3.4s\n");
}

/* A full one makes the log wait, too. */
static void a_full_disk_is_not_slow(void **state)
{
	struct node_status s = a_healthy_one(NODE_LEADER);

	(void)state;
	s.disk_full = true;
	s.log_waits_ms = 3400;
	assert_health(&s, "disk-full: 4096 bytes are free\n");
}

static void several_reasons_are_several_lines(void **state)
{
	struct node_status s = a_healthy_one(NODE_FOLLOWER);

	(void)state;
	s.has_quorum = false;
	s.leader_id = 0;
	s.disk_full = true;
	assert_health(&s, "no-leader: since 0.0s; 3 of 3 voters reachable\n"
			  "disk-full: 4096 bytes are free\n");
}

static void assert_reason(const struct node_status *s, const char *start)
{
	char *text = health_text(s);

	assert_non_null(text);
	assert_int_equal(strncmp(text, start, strlen(start)), 0);
	assert_ptr_equal(strchr(text, '\n'), text + strlen(text) - 1);
	free(text);
}

static void a_delay_is_reported_by_its_cause(void **state)
{
	struct node_status s = a_healthy_one(NODE_FOLLOWER);

	(void)state;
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
	s.has_quorum = false;
	assert_reason(&s, "no-quorum: ");
}

static void an_idle_loop_is_not_blocked(void **state)
{
	struct node_status s = a_healthy_one(NODE_FOLLOWER);

	(void)state;
	s.loop_idle_ms = HEALTH_BLOCKED_MS - 1;
	assert_health(&s, "ok\n");
	s.loop_idle_ms = HEALTH_BLOCKED_MS;
	assert_reason(&s, "blocked: ");
}

/* It contains an address from a connection that was not authenticated. */
static void the_admission_text_stays_on_one_line(void **state)
{
	struct node_status s = a_healthy_one(NODE_UNJOINED);

	(void)state;
	(void)snprintf(s.admission, sizeof(s.admission), "h\nok");
	assert_health(&s, "unjoined: this node is not a member of a cluster "
			  "yet; h?ok\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_leads_or_follows_is_ok),
		cmocka_unit_test(without_a_leader_it_says_since_when),
		cmocka_unit_test(what_keeps_a_node_out_is_the_reason),
		cmocka_unit_test(a_fault_is_told_and_damage_apart),
		cmocka_unit_test(a_disk_is_slow_after_a_second),
		cmocka_unit_test(a_full_disk_is_not_slow),
		cmocka_unit_test(several_reasons_are_several_lines),
		cmocka_unit_test(a_delay_is_reported_by_its_cause),
		cmocka_unit_test(an_idle_loop_is_not_blocked),
		cmocka_unit_test(the_admission_text_stays_on_one_line),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
