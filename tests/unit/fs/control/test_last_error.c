/* What users are told about refusals, on a real node without a mount. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node.h"
#include "fs/control/last_error.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"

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

/* The whole text. Owns `text`. */
static void assert_says(char *text, const char *pattern)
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

/* A node that is one of three and sees nobody. */
static void fill_minority(struct node_status *status,
			  struct node_member members[3])
{
	*status = (struct node_status){
		.state = NODE_CANDIDATE,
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

static void it_names_who_cannot_be_reached(void **state)
{
	const struct failed_call call = {.verb = VERB_WRITE, .status = -EROFS};
	struct node_status status;
	struct node_member members[3];

	(void)state;
	fill_minority(&status, members);
	assert_says(last_error_format("/app.conf", &call, &status, members, 3),
		    STAMP "write /app.conf: not applied: no leader since 8.2s; "
			  "reachable 1 of 3 voters: n1 ok, n2 no route to "
			  "host, n3 not connected\n$");
}

static void it_says_what_is_known_of_the_outcome(void **state)
{
	struct failed_call call = {.verb = VERB_WRITE, .status = -ETIMEDOUT};
	struct node_status status;
	struct node_member members[3];

	(void)state;
	fill_minority(&status, members);
	assert_says(last_error_format("/k", &call, &status, members, 3),
		    "write /k: outcome unknown: no leader");
	call.verb = VERB_READ;
	assert_says(last_error_format("/k", &call, &status, members, 3),
		    "read /k: freshness not proved: no leader");
	status.has_quorum = true;
	assert_says(last_error_format("/k", &call, &status, members, 3),
		    "no majority answered within 10.0s");
	status.has_quorum = false;
	status.leader_id = 2;
	assert_says(last_error_format("/k", &call, &status, members, 3),
		    "the leader has no quorum since 8.2s");
}

static void every_state_and_error_has_its_words(void **state)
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
		{VERB_CREATE, -EROFS, NODE_REPAIRING, "is damaged"},
		{VERB_WRITE, -ENOSPC, NODE_LEADER, "disks are full"},
		{VERB_MKDIR, -ENOSPC, NODE_LEADER, "--max-inodes is reached"},
		{VERB_WRITE, -EFBIG, NODE_LEADER, "--max-value-bytes"},
		{VERB_READ, -EIO, NODE_LEADER, "local storage: disk on fire"},
		{VERB_JOIN, -ENOTEMPTY, NODE_LEADER, "of another cluster"},
		{VERB_RMDIR, -ENOTEMPTY, NODE_LEADER, "directory not empty"},
		{VERB_LEAVE, -EBUSY, NODE_LEADER, "quorum would be lost"},
		{VERB_LEAVE, -EINVAL, NODE_LEADER, "more than one"},
		{VERB_TRANSFER, -EINVAL, NODE_LEADER, "more than one"},
		{VERB_TRANSFER, -EAGAIN, NODE_LEADER, "it lags, or is away"},
		{VERB_JOIN, -EAGAIN, NODE_LEADER, "only begun to start"},
		{VERB_JOIN, -EINVAL, NODE_LEADER, "invalid argument"},
		{VERB_JOIN, -EKEYREJECTED, NODE_LEADER, "cluster token"},
		{VERB_JOIN, -EHOSTUNREACH, NODE_LEADER, "no such host"},
		{VERB_JOIN, -EMLINK, NODE_LEADER, "has 9 members"},
		{VERB_LINK, -EMLINK, NODE_LEADER, "too many links"},
		{VERB_MKDIR, -EEXIST, NODE_LEADER, "file exists"},
	};
	struct node_status status = {.reason = "disk on fire"};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const struct failed_call call = {.verb = cases[i].verb,
						 .status = cases[i].status};

		status.state = cases[i].state;
		assert_says(last_error_format("/k", &call, &status, NULL, 0),
			    cases[i].text);
	}
}

static void the_other_node_is_to_blame_for_a_join_in_vain(void **state)
{
	const struct failed_call call = {.verb = VERB_JOIN,
					 .status = -ETIMEDOUT};
	struct node_status status = {.state = NODE_LEADER, .has_quorum = true};

	(void)state;
	assert_says(last_error_format("/k", &call, &status, NULL, 0),
		    "that node does not answer");
	status.has_quorum = false;
	assert_says(last_error_format("/k", &call, &status, NULL, 0),
		    "outcome unknown: no leader");
}

static void note(struct fixture *f, uid_t uid, uint64_t ino, const char *name)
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

static void a_user_sees_the_last_of_his_own(void **state)
{
	struct fixture *f = *state;
	struct last_errors *r = &f->last_errors;

	assert_says(last_error_text(r, 1000), "^$");
	note(f, 1000, ROOT, "a");
	note(f, 1000, ROOT, "b");
	note(f, 1001, ROOT, "c");
	assert_says(last_error_text(r, 1000),
		    STAMP "mkdir /b: not applied: this node is not a member "
			  "of a cluster yet\n$");
	assert_says(last_error_text(r, 1001), "mkdir /c: ");
	assert_says(last_error_text(r, 0), "^$");
}

static void what_is_an_answer_is_no_refusal(void **state)
{
	static const int answers[] = {-ENOENT, -EINTR, -ENODATA, -EOPNOTSUPP,
				      0};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
		const struct failed_call call = {
			.verb = VERB_LOOKUP, .ino = ROOT, .status = answers[i]};

		last_error_record(&f->last_errors, f->node, &call);
	}
	assert_says(last_error_text(&f->last_errors, 0), "^$");
}

static void paths_are_shown_as_far_as_they_are_known(void **state)
{
	struct fixture *f = *state;
	struct last_errors *r = &f->last_errors;

	last_error_note_name(r, 10, ROOT, "etc");
	last_error_note_name(r, 11, 10, "a\n\\b");
	note(f, 0, 11, "new");
	assert_says(last_error_text(r, 0), "mkdir /etc/a\\\\012\\\\134b/new: ");
	note(f, 0, 11, NULL);
	assert_says(last_error_text(r, 0), "mkdir /etc/a\\\\012\\\\134b: ");
	note(f, 0, ROOT, NULL);
	assert_says(last_error_text(r, 0), "mkdir /: ");
	/* Another file's name has taken the place of the directory's. */
	last_error_note_name(r, 10 + LAST_ERROR_NAMES, ROOT, "x");
	note(f, 0, 11, "new");
	assert_says(last_error_text(r, 0), "mkdir /\\.\\.\\./a");
}

static void circles_and_long_ways_end(void **state)
{
	struct fixture *f = *state;
	struct last_errors *r = &f->last_errors;
	char name[COMMAND_NAME_MAX + 1];
	char *text;

	memset(name, 'n', COMMAND_NAME_MAX);
	name[COMMAND_NAME_MAX] = '\0';
	last_error_note_name(r, 10, 11, name);
	last_error_note_name(r, 11, 10, name);
	note(f, 0, 10, name);
	text = last_error_text(r, 0);
	assert_true(strlen(text) < 4096 + 256);
	assert_says(text, "\\.\\.\\.: not applied");
}

static void the_oldest_user_is_forgotten(void **state)
{
	struct fixture *f = *state;
	struct last_errors *r = &f->last_errors;
	uid_t uid;

	for (uid = 1; uid <= LAST_ERROR_USERS_MAX; uid++) {
		note(f, uid, ROOT, "k");
	}
	note(f, 1, ROOT, "again");
	note(f, 1000, ROOT, "k");
	assert_says(last_error_text(r, 1), "/again: ");
	assert_says(last_error_text(r, 2), "^$");
	assert_says(last_error_text(r, 3), "/k: ");
	assert_says(last_error_text(r, 1000), "/k: ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_names_who_cannot_be_reached),
		cmocka_unit_test(it_says_what_is_known_of_the_outcome),
		cmocka_unit_test(every_state_and_error_has_its_words),
		cmocka_unit_test(the_other_node_is_to_blame_for_a_join_in_vain),
		cmocka_unit_test_setup_teardown(a_user_sees_the_last_of_his_own,
						set_up, tear_down),
		cmocka_unit_test_setup_teardown(what_is_an_answer_is_no_refusal,
						set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			paths_are_shown_as_far_as_they_are_known, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(circles_and_long_ways_end,
						set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_oldest_user_is_forgotten,
						set_up, tear_down),
	};

	cmocka_set_message_output(CM_OUTPUT_TAP);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
