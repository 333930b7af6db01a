/*
 * Tests the lines of .error, on a real node without a mount.
 */
#include <regex.h>

#include "cluster/node/node.h"
#include "fs/control/last_error.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { DEADLINE_MS = 60000, ROOT = STORE_ROOT_INO };

#define STAMP "^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}Z "

struct fixture {
	char dir[TEMPDIR_MAX];
	struct logger logger;
	struct last_errors last_errors;
	struct node *node;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct node_config config;
	struct err err;

	tempdir_create(f->dir);
	f->logger.fd = -1;
	config = (struct node_config){
		.data_dir = f->dir,
		.name = "n1",
		.advertise = "127.0.0.1:8740",
		.request_timeout_ms = DEADLINE_MS,
		.election_timeout_ms = 1000,
		.heartbeat_ms = 100,
		.logger = &f->logger,
	};
	last_error_init(&f->last_errors);
	assert_int_equal(node_open(&f->node, &config, &err), 0);
	assert_int_equal(node_wait_serving(f->node, DEADLINE_MS), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	node_close(f->node);
	last_error_fini(&f->last_errors);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* Asserts that `text` matches the regular expression, and frees it. */
static void assert_matches(char *text, const char *pattern)
{
	regex_t regex;

	assert_non_null(text);
	assert_int_equal(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
	if (regexec(&regex, text, 0, NULL, 0) != 0) {
		fail_msg("\"%s\" is not \"%s\"", text, pattern);
	}
	regfree(&regex);
	free(text);
}

/* Describes a node that cannot reach the other two of three voters. */
static void fill_minority(struct node_status *status,
			  struct node_member members[3])
{
	*status = (struct node_status){
		.state = NODE_CANDIDATE,
		.cluster_version = CLUSTER_VERSION_OLDEST,
		.voters = 3,
		.voters_reachable = 1,
		.no_quorum_ms = 8240,
		.request_timeout_ms = 10000,
	};
	memset(members, 0, 3 * sizeof(members[0]));
	for (unsigned i = 0; i < 3; i++) {
		members[i].voter = true;
		(void)snprintf(members[i].name, sizeof(members[i].name), "n%u",
			       i + 1);
	}
	members[0].reachable = true;
	members[1].error = -EHOSTUNREACH;
}

TEST(unreachable_voters_are_named)
{
	const struct failed_call call = {.verb = VERB_WRITE, .status = -EROFS};
	struct node_status status;
	struct node_member members[3];

	fill_minority(&status, members);
	assert_matches(
		last_error_format("/app.conf", &call, &status, members, 3),
		STAMP "write /app.conf: not applied: no leader for 8.2s; "
		      "1 of 3 voters reachable: n1 ok, n2 no route to "
		      "host, n3 not connected\n$");
}

TEST(timeouts_state_the_outcome_and_cause)
{
	struct failed_call call = {.verb = VERB_WRITE, .status = -ETIMEDOUT};
	struct node_status status;
	struct node_member members[3];

	fill_minority(&status, members);
	assert_matches(last_error_format("/k", &call, &status, members, 3),
		       "write /k: outcome unknown: no leader");
	call.verb = VERB_READ;
	assert_matches(last_error_format("/k", &call, &status, members, 3),
		       "read /k: freshness not proved: no leader");
	status.has_quorum = true;
	assert_matches(last_error_format("/k", &call, &status, members, 3),
		       "no quorum responded within 10.0s");
	status.has_quorum = false;
	status.leader_id = 2;
	assert_matches(last_error_format("/k", &call, &status, members, 3),
		       "the leader has had no quorum for 8.2s");
}

TEST(a_low_version_is_blamed_only_if_the_node_is_current)
{
	const struct failed_call call = {.verb = VERB_WRITE, .status = -EROFS};
	struct node_status status;
	struct node_member members[3];

	fill_minority(&status, members);
	status.cluster_version = CLUSTER_VERSION_OLDEST - 1;
	assert_matches(last_error_format("/k", &call, &status, members, 3),
		       "not applied: no leader");
	status.has_quorum = true;
	assert_matches(
		last_error_format("/k", &call, &status, members, 3),
		"not applied: this release does not serve cluster "
		"version 8; run huffctl upgrade finish on the leader\n$");
	status.delays.lag_ms = 1;
	assert_matches(last_error_format("/k", &call, &status, members, 3),
		       "not applied: no quorum responded");
}

TEST(states_and_errors_are_explained)
{
	static const struct {
		enum verb verb;
		int status;
		enum node_state state;
		const char *text;
	} cases[] = {
		{VERB_CREATE, -EROFS, NODE_REMOVED, "was removed"},
		{VERB_CREATE, -EROFS, NODE_FAILED, "has failed: disk on fire"},
		{VERB_CREATE, -EROFS, NODE_UPGRADE_REQUIRED, "too old"},
		{VERB_CREATE, -EROFS, NODE_REPAIRING, "is corrupt"},
		{VERB_WRITE, -EFBIG, NODE_LEADER, "--max-value-bytes"},
		{VERB_READ, -EIO, NODE_LEADER, "local storage: disk on fire"},
		{VERB_JOIN, -ENOTEMPTY, NODE_LEADER, "data of a cluster"},
		{VERB_RMDIR, -ENOTEMPTY, NODE_LEADER, "directory not empty"},
		{VERB_LEAVE, -EBUSY, NODE_LEADER, "is in progress"},
		{VERB_LOCK, -EBUSY, NODE_LEADER, "WAL mode"},
		{VERB_READ, -ESTALE, NODE_LEADER, "has lost its locks"},
		{VERB_LEAVE, -EINVAL, NODE_LEADER, "no member has"},
		{VERB_TRANSFER, -EINVAL, NODE_LEADER, "no member has"},
		{VERB_TRANSFER, -EAGAIN, NODE_LEADER, "it is behind"},
		{VERB_JOIN, -EAGAIN, NODE_LEADER, "still starting"},
		{VERB_JOIN, -EINVAL, NODE_LEADER, "not HOST.:PORT."},
		{VERB_JOIN, -EKEYREJECTED, NODE_LEADER, "cluster token"},
		{VERB_JOIN, -EHOSTUNREACH, NODE_LEADER, "cannot be found"},
		{VERB_JOIN, -EADDRNOTAVAIL, NODE_LEADER, "loopback"},
		{VERB_JOIN, -EMLINK, NODE_LEADER, "at most 9 voters"},
		{VERB_LINK, -EMLINK, NODE_LEADER, "too many links"},
		{VERB_MKDIR, -EEXIST, NODE_LEADER, "file exists"},
	};
	struct node_status status = {.reason = "disk on fire"};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const struct failed_call call = {.verb = cases[i].verb,
						 .status = cases[i].status};

		status.state = cases[i].state;
		assert_matches(last_error_format("/k", &call, &status, NULL, 0),
			       cases[i].text);
	}
}

TEST(enospc_names_one_limit)
{
	struct failed_call call = {.verb = VERB_WRITE, .status = -ENOSPC};
	struct node_member full = {.name = "n2", .voter = true};
	struct node_status status = {.quota = {.bytes = 900,
					       .bytes_max = 1000,
					       .inodes = 5,
					       .inodes_max = 5,
					       .inodes_exhausted = true}};

	assert_matches(last_error_format("/k", &call, &status, &full, 1),
		       "--quota-bytes .* 900 of 1000 bytes");
	call.name = "k";
	assert_matches(last_error_format("/k", &call, &status, &full, 1),
		       "--max-inodes .* 5 of 5");
	call = (struct failed_call){.verb = VERB_SETXATTR, .status = -ENOSPC};
	assert_matches(last_error_format("/k", &call, &status, &full, 1),
		       "--quota-bytes");
	status.quota.bytes_max = 0;
	assert_matches(last_error_format("/k", &call, &status, &full, 1),
		       "extended attributes would exceed 65536");
	status.cluster_full = true;
	full.disk_full = true;
	assert_matches(last_error_format("/k", &call, &status, &full, 1),
		       "the disk of n2 is full");
}

TEST(a_refused_change_names_one_cause)
{
	static const struct {
		enum verb verb;
		int status;
		const char *name;
		const char *text;
	} cases[] = {
		{VERB_LEAVE, -EBUSY, "b:1", "without n1 .* 1 of 2 .* start n3"},
		{VERB_LEAVE, -EBUSY, "c:1", "another membership change"},
		{VERB_TRANSFER, -EAGAIN, "n3", "it is unreachable"},
		{VERB_TRANSFER, -EINVAL, "n1", "several members"},
		{VERB_TRANSFER, -EINVAL, "n4", "n4 does not vote"},
	};
	const struct node_status status = {.state = NODE_LEADER};
	const struct node_member members[] = {
		{.name = "n1", .address = "a:1", .voter = 1, .reachable = 1},
		{.name = "n1", .address = "b:1", .voter = 1, .reachable = 1},
		{.name = "n3", .address = "c:1", .voter = 1},
		{.name = "n4", .address = "d:1", .reachable = 1},
	};
	struct failed_call call;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		call = (struct failed_call){.verb = cases[i].verb,
					    .status = cases[i].status,
					    .name = cases[i].name};
		assert_matches(last_error_format("/k", &call, &status, members,
						 ARRAY_SIZE(members)),
			       cases[i].text);
	}
	call = (struct failed_call){
		.verb = VERB_LEAVE, .status = -EBUSY, .name = "a:1"};
	assert_matches(last_error_format("/k", &call, &status, members, 1),
		       "n1 is the only voter");
}

/* Returns the line for a busy leader, in a cluster whose newest member is n3.
 */
static char *busy_with(enum verb verb, const char *name, struct node_member n3)
{
	const struct failed_call call = {
		.verb = verb, .status = -EBUSY, .name = name};
	const struct node_status status = {.state = NODE_LEADER};
	struct node_member members[] = {
		{.name = "n1", .voter = 1, .reachable = 1, .leader = 1},
		{.name = "n2", .voter = 1, .reachable = 1},
		n3,
	};

	strcpy(members[2].name, "n3");
	return last_error_format("/k", &call, &status, members,
				 ARRAY_SIZE(members));
}

TEST(a_busy_leader_names_the_node_that_is_joining)
{
	static const enum verb verbs[] = {VERB_JOIN, VERB_LEAVE, VERB_TRANSFER,
					  VERB_PROMOTE, VERB_UPGRADE};
	static const char *const names[] = {"n1", "n2", "n3", "unknown"};
	const struct node_member standby = {.last_contact_ms = -1};
	const struct node_member learner = {.learner = true,
					    .last_contact_ms = 7000};

	for (size_t v = 0; v < ARRAY_SIZE(verbs); v++) {
		for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
			assert_matches(
				busy_with(verbs[v], names[i], standby),
				"standby n3 .* stop that node and wait 30 s\n");
			assert_matches(
				busy_with(verbs[v], names[i], learner),
				"learner n3 .* stop that node and wait 30 s\n");
		}
	}
	assert_matches(busy_with(VERB_LOCK, "k", standby), "WAL mode");
}

TEST(a_busy_leader_blames_no_member_that_has_joined)
{
	static const struct node_member joined[] = {
		{.voter = true, .reachable = true},
		{.learner = true, .reachable = true, .match = 5},
		{.learner = true, .last_contact_ms = -1},
		{.learner = true, .last_contact_ms = 60000},
	};

	for (size_t i = 0; i < ARRAY_SIZE(joined); i++) {
		assert_matches(busy_with(VERB_TRANSFER, "n2", joined[i]),
			       "in progress; try again");
		assert_matches(busy_with(VERB_LEAVE, "n3", joined[i]),
			       "in progress; try again");
	}
}

TEST(join_timeout_names_the_new_node_given_a_quorum)
{
	const struct failed_call call = {.verb = VERB_JOIN,
					 .status = -ETIMEDOUT};
	struct node_status status = {.state = NODE_LEADER, .has_quorum = true};

	assert_matches(last_error_format("/k", &call, &status, NULL, 0),
		       "that node did not respond");
	status.has_quorum = false;
	assert_matches(last_error_format("/k", &call, &status, NULL, 0),
		       "outcome unknown: no leader");
}

static void record_failure(struct fixture *f, uid_t uid, uint64_t ino,
			   const char *name)
{
	const struct failed_call call = {
		.verb = VERB_MKDIR,
		.uid = uid,
		.ino = ino,
		.name = name,
		.status = -EROFS,
	};

	last_error_record(&f->last_errors, f->node, &call);
}

TEST(each_user_sees_their_own_last_error, FIXTURE)
{
	struct last_errors *r = &f->last_errors;

	assert_matches(last_error_text(r, 1000), "^$");
	record_failure(f, 1000, ROOT, "a");
	record_failure(f, 1000, ROOT, "b");
	record_failure(f, 1001, ROOT, "c");
	assert_matches(last_error_text(r, 1000),
		       STAMP "mkdir /b: not applied: this node is not a member "
			     "of a cluster yet; see .health\n$");
	assert_matches(last_error_text(r, 1001), "mkdir /c: ");
	assert_matches(last_error_text(r, 0), "^$");
}

TEST(routine_results_are_not_recorded, FIXTURE)
{
	static const int results[] = {-ENOENT, -EINTR, -ENODATA, -EOPNOTSUPP,
				      0};

	for (size_t i = 0; i < ARRAY_SIZE(results); i++) {
		const struct failed_call call = {
			.verb = VERB_LOOKUP, .ino = ROOT, .status = results[i]};

		last_error_record(&f->last_errors, f->node, &call);
	}
	assert_matches(last_error_text(&f->last_errors, 0), "^$");
}

TEST(paths_are_shown_as_far_as_they_are_known, FIXTURE)
{
	struct last_errors *r = &f->last_errors;

	last_error_note_name(r, 10, ROOT, "etc");
	last_error_note_name(r, 11, 10, "a\n\\b");
	record_failure(f, 0, 11, "new");
	assert_matches(last_error_text(r, 0),
		       "mkdir /etc/a\\\\0012\\\\0134b/new: ");
	record_failure(f, 0, 11, NULL);
	assert_matches(last_error_text(r, 0),
		       "mkdir /etc/a\\\\0012\\\\0134b: ");
	record_failure(f, 0, ROOT, "\xc2\x9b\xe2\x80\xae\xff\xc3\xa9");
	assert_matches(
		last_error_text(r, 0),
		"mkdir /\\\\0302\\\\0233\\\\0342\\\\0200\\\\0256\\\\0377\xc3\xa9: ");
	record_failure(f, 0, ROOT, NULL);
	assert_matches(last_error_text(r, 0), "mkdir /: ");
	/* Another inode takes the directory's slot in the name cache. */
	last_error_note_name(r, 10 + LAST_ERROR_NAMES, ROOT, "x");
	record_failure(f, 0, 11, "new");
	assert_matches(last_error_text(r, 0), "mkdir /\\.\\.\\./a");
}

TEST(cyclic_and_long_paths_are_truncated, FIXTURE)
{
	struct last_errors *r = &f->last_errors;
	char name[COMMAND_NAME_MAX + 1];
	char *text;

	memset(name, 'n', COMMAND_NAME_MAX);
	name[COMMAND_NAME_MAX] = '\0';
	last_error_note_name(r, 10, 11, name);
	last_error_note_name(r, 11, 10, name);
	record_failure(f, 0, 10, name);
	text = last_error_text(r, 0);
	assert_true(strlen(text) < 4096 + 256);
	assert_matches(text, "\\.\\.\\.: not applied");
}

TEST(the_oldest_user_is_evicted, FIXTURE)
{
	struct last_errors *r = &f->last_errors;
	uid_t uid;

	for (uid = 1; uid <= LAST_ERROR_USERS_MAX; uid++) {
		record_failure(f, uid, ROOT, "k");
	}
	record_failure(f, 1, ROOT, "again");
	record_failure(f, 1000, ROOT, "k");
	assert_matches(last_error_text(r, 1), "/again: ");
	assert_matches(last_error_text(r, 2), "^$");
	assert_matches(last_error_text(r, 3), "/k: ");
	assert_matches(last_error_text(r, 1000), "/k: ");
}
