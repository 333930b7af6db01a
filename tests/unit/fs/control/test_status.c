/*
 * Tests the exact contents of .status, .status.json, .members, .leader and the
 * member files under .join.
 */
#include <jansson.h>

#include "fs/control/status.h"
#include "fs/control_ops/table.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/test.h"

#define BIG (UINT64_MAX / 4)

/* All numbers differ, so that swapped fields are detected. */
static struct node_status follower_status(void)
{
	return (struct node_status){
		.id = 0xab,
		.cluster_id = 0xcd01,
		.name = "n1",
		.address = "10.0.0.1:8740",
		.state = NODE_FOLLOWER,
		.leader_id = 0xef,
		.leader_address = "10.0.0.2:8740",
		.term = 7,
		.commit = 120,
		.applied = 100,
		.voters = 5,
		.voters_reachable = 3,
		.has_quorum = true,
		.db_bytes = 1001,
		.log_bytes = 1002,
		.disk_free_bytes = BIG,
		.quota = {.bytes = 11,
			  .bytes_max = 12,
			  .inodes = 13,
			  .inodes_max = 14},
		.pending = 4,
		.request_timeout_ms = 10000,
		.reads_by_lease = true,
		.holds_lease = true,
		.leases_used = true,
		.history = {.horizon = 21,
			    .horizon_ns = INT64_C(86461000000000),
			    .oldest_ns = INT64_C(3600000000000),
			    .named_points = 2,
			    .limit_bytes = 23,
			    .undo_bytes = 24,
			    .spare_bytes = 25,
			    .loss = HISTORY_LOSS_DISK,
			    .loss_ns = INT64_C(26000000000),
			    .whole = 27,
			    .whole_ns = INT64_C(28000000000)},
		.history_bytes = 22,
	};
}

/* A node without a cluster or a leader. */
static struct node_status unjoined_status(void)
{
	return (struct node_status){.id = 1,
				    .name = "n2",
				    .address = "[::1]:1",
				    .state = NODE_UNJOINED};
}

static void assert_text(const struct node_status *s, const char *expected)
{
	char *text;

	assert_int_equal(setenv("TZ", "UTC0", 1), 0);
	text = status_text(s);
	assert_non_null(text);
	assert_string_equal(text, expected);
	free(text);
}

/* Parses and frees `text`. The caller releases the result. */
static json_t *load(char *text)
{
	json_error_t error;
	json_t *json;

	assert_non_null(text);
	assert_int_equal(text[strlen(text) - 1], '\n');
	json = json_loads(text, JSON_REJECT_DUPLICATES, &error);
	if (json == NULL) {
		fail_msg("%d: %s in %s", error.line, error.text, text);
	}
	free(text);
	return json;
}

/* Asserts that the two values are equal, and releases both. */
static void assert_json(json_t *json, json_t *expected)
{
	char *text = json_dumps(json, JSON_INDENT(1));

	assert_non_null(expected);
	if (!json_equal(json, expected)) {
		fail_msg("unexpected JSON: %s", text);
	}
	free(text);
	json_decref(json);
	json_decref(expected);
}

/* ---- .status ---------------------------------------------------------- */

TEST(the_text_has_every_field)
{
	struct node_status s = follower_status();

	assert_text(&s, "id: 00000000000000ab\n"
			"name: n1\n"
			"address: 10.0.0.1:8740\n"
			"cluster: 000000000000cd01\n"
			"state: follower\n"
			"leader: 00000000000000ef 10.0.0.2:8740\n"
			"term: 7\n"
			"commit: 120\n"
			"applied: 100\n"
			"lag: 20\n"
			"voters: 5\n"
			"quorum: yes, 3 of 5 voters reachable\n"
			"pending: 4\n"
			"db-bytes: 1001\n"
			"log-bytes: 1002\n"
			"free-bytes: 4611686018427387903\n"
			"used-bytes: 11\n"
			"quota-bytes: 12\n"
			"used-inodes: 13\n"
			"max-inodes: 14\n"
			"version: " HUFFLERAFT_VERSION "\n"
			"cluster-version: none\n"
			"request-timeout: 10000ms\n"
			"read-mode: lease\n"
			"lease: held\n"
			"leases-used: yes\n"
			"without-quorum: fail\n"
			"stale-since: none\n"
			"history-bytes: 22\n"
			"history-max-bytes: 23\n"
			"history-revision: 21\n"
			"history-since: 1970-01-02T00:01:01\n"
			"history-oldest: 1970-01-01T01:00:00\n"
			"history-points: 2\n"
			"trouble: none\n");
}

TEST(unknown_values_are_shown_as_none)
{
	struct node_status s = unjoined_status();

	s.disk_full = true;
	(void)snprintf(s.reason, sizeof(s.reason), "no space");
	assert_text(&s, "id: 0000000000000001\n"
			"name: n2\n"
			"address: [::1]:1\n"
			"cluster: none\n"
			"state: unjoined\n"
			"leader: none\n"
			"term: 0\n"
			"commit: 0\n"
			"applied: 0\n"
			"lag: 0\n"
			"voters: 0\n"
			"quorum: no, 0 of 0 voters reachable\n"
			"pending: 0\n"
			"db-bytes: 0\n"
			"log-bytes: 0\n"
			"free-bytes: 0 (full)\n"
			"used-bytes: 0\n"
			"quota-bytes: 0\n"
			"used-inodes: 0\n"
			"max-inodes: 0\n"
			"version: " HUFFLERAFT_VERSION "\n"
			"cluster-version: none\n"
			"request-timeout: 0ms\n"
			"read-mode: quorum\n"
			"lease: none\n"
			"leases-used: no\n"
			"without-quorum: fail\n"
			"stale-since: none\n"
			"history-bytes: 0\n"
			"history-max-bytes: 0\n"
			"history-revision: none\n"
			"history-since: none\n"
			"history-oldest: none\n"
			"history-points: 0\n"
			"trouble: no space\n");
}

TEST(every_state_has_a_name)
{
	static const struct {
		enum node_state state;
		const char *line;
	} states[] = {
		{NODE_STARTING, "\nstate: starting\n"},
		{NODE_UNJOINED, "\nstate: unjoined\n"},
		{NODE_FOLLOWER, "\nstate: follower\n"},
		{NODE_CANDIDATE, "\nstate: candidate\n"},
		{NODE_LEADER, "\nstate: leader\n"},
		{NODE_REMOVED, "\nstate: removed\n"},
		{NODE_UPGRADE_REQUIRED, "\nstate: upgrade-required\n"},
		{NODE_REPAIRING, "\nstate: repairing\n"},
		{NODE_FAILED, "\nstate: failed\n"},
	};
	struct node_status s = follower_status();
	size_t i;

	for (i = 0; i < ARRAY_SIZE(states); i++) {
		char *text;

		s.state = states[i].state;
		text = status_text(&s);
		assert_non_null(text);
		assert_non_null(strstr(text, states[i].line));
		free(text);
	}
}

TEST(a_majority_without_a_quorum_is_explained)
{
	struct node_status s = follower_status();
	char *text;

	s.has_quorum = false;
	text = status_text(&s);
	assert_non_null(strstr(
		text,
		"\nquorum: no, 3 of 5 voters reachable, but no leader\n"));
	free(text);
}

/* The two indexes are read at different times, so applied can exceed commit. */
TEST(a_lag_is_never_negative)
{
	struct node_status s = follower_status();
	char *text;

	s.applied = s.commit + 1;
	text = status_text(&s);
	assert_non_null(strstr(text, "\nlag: 0\n"));
	free(text);
}

/* ---- .status.json ----------------------------------------------------- */

static const struct health no_problems;

TEST(the_json_has_every_field)
{
	struct node_status s = follower_status();
	json_t *expected = json_pack(
		"{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:i,"
		" s:i, s:i, s:i, s:b, s:b, s:i, s:i, s:i, s:I, s:s,"
		" s:i, s:s, s:s, s:s, s:b}",
		"id", "00000000000000ab", "name", "n1", "address",
		"10.0.0.1:8740", "cluster", "000000000000cd01", "state",
		"follower", "leader", "00000000000000ef", "leader_address",
		"10.0.0.2:8740", "term", 7, "commit", 120, "applied", 100,
		"lag", 20, "voters", 5, "voters_reachable", 3, "quorum", 1,
		"disk_full", 0, "pending", 4, "db_bytes", 1001, "log_bytes",
		1002, "free_bytes", (json_int_t)BIG, "version",
		HUFFLERAFT_VERSION, "request_timeout_ms", 10000, "trouble", "",
		"read_mode", "lease", "lease", "held", "leases_used", 1);
	json_t *history = json_pack(
		"{s:i, s:i, s:i, s:i, s:i, s:i, s:i, s:i, s:s, s:i, s:i, s:i}",
		"history_bytes", 22, "history_max_bytes", 23,
		"history_revision", 21, "history_since", 86461,
		"history_oldest", 3600, "history_points", 2,
		"history_undo_bytes", 24, "history_spare_bytes", 25,
		"history_loss", "disk", "history_loss_time", 26,
		"history_whole_revision", 27, "history_whole_since", 28);
	json_t *only_in_json = json_pack(
		"{s:i, s:i, s:s, s:n, s:n, s:n, s:i, s:i, s:i, s:i, s:i, s:i,"
		" s:i, s:i, s:s, s:i, s:n}",
		"cluster_version", 0, "newest_version", CLUSTER_VERSION_NEWEST,
		"encryption", "none", "cert_expiry", "ca_expiry", "sync_us",
		"reserve_bytes", 0, "election_timeout_ms", 1000, "used_bytes",
		1, "quota_bytes", 2, "used_inodes", 3, "max_inodes", 4,
		"read_wait_us", 5, "write_wait_us", 6, "role", "none",
		"disk_device", 0, "last_crash");

	s.stored.plus_one[SETTING_MAX_INODES] = 1;
	assert_int_equal(
		json_object_update_new(
			expected, json_pack("{s:{s:i}, s:{}, s:s, s:n}",
					    "stored_settings", "max_inodes", 0,
					    "own_settings", "without_quorum",
					    "fail", "stale_since")),
		0);
	s.read_wait_us = 5;
	s.write_wait_us = 6;
	s.election_timeout_ms = 1000;
	s.quota = (struct node_quota){
		.bytes = 1, .bytes_max = 2, .inodes = 3, .inodes_max = 4};
	assert_int_equal(json_object_update_new(expected, only_in_json), 0);
	assert_int_equal(json_object_update_new(expected, history), 0);
	assert_int_equal(
		json_object_set_new(expected, "problems", json_array()), 0);
	assert_int_equal(setenv("TZ", "UTC", 1), 0);
	assert_int_equal(
		json_object_set_new(expected, "time_zone", json_string("UTC")),
		0);
	assert_json(load(status_json(&s, &no_problems, 0)), expected);
}

TEST(an_unknown_leader_is_empty_in_json)
{
	struct node_status s = unjoined_status();
	json_t *json;

	s.disk_full = true;
	json = load(status_json(&s, &no_problems, 0));
	assert_string_equal(json_string_value(json_object_get(json, "leader")),
			    "");
	assert_true(json_is_false(json_object_get(json, "quorum")));
	assert_true(json_is_true(json_object_get(json, "disk_full")));
	json_decref(json);
}

/* ---- Trouble ---------------------------------------------------------- */

/*
 * The message can contain file names with any bytes, and can be truncated. The
 * status must still be parseable, because it is needed most after an error.
 */
TEST(the_trouble_field_is_sanitised)
{
	static const struct {
		const char *reason;
		const char *shown;
	} reasons[] = {
		{"/a \"b\"/c\\d: full", "/a \"b\"/c\\d: full"},
		{"/caf\xc3\xa9/log: full", "/caf\xc3\xa9/log: full"},
		{"/caf\xe9/log: full", "/caf\\0351/log: full"},
		{"/caf\xc3", "/caf\\0303"}, /* Truncated. */
		{"/a\nstate: leader", "/a\\0012state: leader"},
		{"\x1b[2J\x7f", "\\0033[2J\\0177"},
		{"\xc2\x9b\xe2\x80\xae", "\\0302\\0233\\0342\\0200\\0256"},
	};
	char line[64];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(reasons); i++) {
		struct node_status s = follower_status();
		json_t *json;
		char *text;

		(void)snprintf(s.reason, sizeof(s.reason), "%s",
			       reasons[i].reason);
		(void)snprintf(line, sizeof(line), "\ntrouble: %s\n",
			       reasons[i].shown);
		text = status_text(&s);
		assert_non_null(strstr(text, line));
		free(text);
		json = load(status_json(&s, &no_problems, 0));
		assert_string_equal(
			json_string_value(json_object_get(json, "trouble")),
			reasons[i].shown);
		json_decref(json);
	}
}

/* ---- .members, .leader, .join ----------------------------------------- */

static const struct node_member members[] = {
	{.id = 1,
	 .name = "n1",
	 .address = "10.0.0.1:8740",
	 .voter = true,
	 .reachable = true,
	 .match = 99,
	 .last_contact_ms = 0},
	{.id = 0xfedcba9876543210,
	 .name = "n2",
	 .address = "10.0.0.2:8740",
	 .voter = true,
	 .leader = true,
	 .reachable = true,
	 .match = BIG,
	 .last_contact_ms = 12},
	{.id = 3, .address = "10.0.0.3:8740", .last_contact_ms = -1},
};

static json_t *member(const char *words[5], int online, json_int_t match,
		      json_int_t last_contact_ms)
{
	return json_pack(
		"{s:s, s:s, s:s, s:s, s:s, s:b, s:I, s:I,"
		" s:s, s:i, s:b, s:b, s:b, s:b, s:n, s:n, s:s, s:s, s:s, s:s, s:i, s:n}",
		"id", words[0], "name", words[1], "address", words[2], "role",
		words[3], "state", words[4], "online", online, "match", match,
		"last_contact_ms", last_contact_ms, "version", "",
		"newest_version", 0, "witness", 0, "avoids_leadership", 0,
		"encrypted", 0, "disk_full", 0, "round_trip_us",
		"clock_offset_ms", "error", "", "error_cause", "",
		"error_remedy", "", "error_addresses", "", "recent_breaks", 0,
		"settings");
}

TEST(members_are_a_list_in_json)
{
	const char *first[] = {"0000000000000001", "n1", "10.0.0.1:8740",
			       "voter", "follower"};
	const char *second[] = {"fedcba9876543210", "n2", "10.0.0.2:8740",
				"voter", "leader"};
	const char *third[] = {"0000000000000003", "", "10.0.0.3:8740",
			       "standby", "unreachable"};

	assert_json(load(status_members(members, 3)),
		    json_pack("[o, o, o]", member(first, 1, 99, 0),
			      member(second, 1, BIG, 12),
			      member(third, 0, 0, -1)));
	assert_json(load(status_members(members, 0)), json_array());
}

TEST(only_a_reachable_leader_is_shown)
{
	struct node_member changed[3];
	char *text = status_leader(members, 3);

	assert_string_equal(text, "n2 10.0.0.2:8740\n");
	free(text);
	memcpy(changed, members, sizeof(changed));
	changed[1].reachable = false;
	text = status_leader(changed, 3);
	assert_string_equal(text, "");
	free(text);
	text = status_leader(members, 0);
	assert_string_equal(text, "");
	free(text);
}

TEST(a_member_has_a_file_for_each_field)
{
	static const struct {
		unsigned index;
		const char *name;
		const char *text;
	} fields[] = {
		{1, "id", "fedcba9876543210\n"},
		{1, "role", "voter\n"},
		{2, "role", "standby\n"},
		{0, "state", "follower\n"},
		{1, "state", "leader\n"},
		{2, "state", "unreachable\n"},
		{0, "match", "99\n"},
		{1, "match", "4611686018427387903\n"},
		{0, "last_contact", "0ms\n"},
		{1, "last_contact", "12ms\n"},
		{2, "last_contact", "never\n"},
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(fields); i++) {
		struct control_query q = {.file = control_files,
					  .member = members[fields[i].index]};
		char *text;

		while (strcmp(q.file->name, fields[i].name) != 0) {
			assert_non_null((++q.file)->name);
		}
		text = q.file->text(&q);
		assert_string_equal(text, fields[i].text);
		free(text);
	}
}
