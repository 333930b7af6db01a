/*
 * Tests the control files, on a real node without a mount.
 */
#include <poll.h>
#include <sys/stat.h>

#include <jansson.h>

#include "cluster/node/node.h"
#include "fs/control/last_error.h"
#include "fs/control_ops/table.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { DEADLINE_MS = 60000, ROOT = STORE_ROOT_INO };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct logger logger;
	struct last_errors last_errors;
	struct control control;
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
		.name = "n\"1", /* JSON must escape the quote. */
		.advertise = "127.0.0.1:8740",
		.bootstrap = true,
		.request_timeout_ms = DEADLINE_MS,
		.election_timeout_ms = 1000,
		.heartbeat_ms = 100,
		.logger = &f->logger,
	};
	last_error_init(&f->last_errors);
	control_init(&f->control, control_files, &f->last_errors);
	assert_int_equal(node_open(&f->node, &config, &err), 0);
	assert_int_equal(node_wait_serving(f->node, DEADLINE_MS), 0);
	control_attach(&f->control, f->node);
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

static char *read_file(struct fixture *f, const char *name)
{
	uint64_t ino = control_find(&f->control, ROOT, name);
	char *text;

	assert_int_equal(control_read(&f->control, ino, 0, &text), 0);
	assert_non_null(text);
	return text;
}

TEST(the_status_is_lines_of_text, FIXTURE)
{
	char *text = read_file(f, ".status");

	assert_int_equal(text[strlen(text) - 1], '\n');
	assert_non_null(strstr(text, "\nstate: leader\n"));
	assert_non_null(strstr(text, "\nname: n\"1\n"));
	assert_non_null(strstr(text, "\naddress: 127.0.0.1:8740\n"));
	assert_non_null(strstr(text, "\nquorum: yes"));
	free(text);
}

TEST(status_json_is_valid_json, FIXTURE)
{
	char *text = read_file(f, ".status.json");
	json_error_t error;
	json_t *root = json_loads(text, 0, &error);

	assert_non_null(root);
	assert_string_equal(json_string_value(json_object_get(root, "name")),
			    "n\"1");
	assert_string_equal(json_string_value(json_object_get(root, "state")),
			    "leader");
	json_decref(root);
	free(text);
}

TEST(control_files_exist_only_in_the_root, FIXTURE)
{
	struct inode inode;
	uint64_t ino = control_find(&f->control, ROOT, ".status");

	assert_true(ino >= CONTROL_INO_MIN);
	assert_int_equal(control_getattr(&f->control, ino, &inode), 0);
	assert_true(S_ISREG(inode.mode));
	assert_int_equal(inode.mode & 0222, 0);
	assert_int_equal(control_find(&f->control, ROOT + 1, ".status"), 0);
	assert_int_equal(control_find(&f->control, ROOT, "status"), 0);
	assert_int_equal(
		control_getattr(&f->control, CONTROL_INO_MIN + 1000, &inode),
		-ENOENT);
}

TEST(members_are_directories, FIXTURE)
{
	uint64_t join = control_find(&f->control, ROOT, ".join");
	uint64_t dir = control_find(&f->control, join, "127.0.0.1:8740");
	struct control_name names[CONTROL_NAMES_MAX];
	struct inode inode;
	char *text;

	assert_int_equal(control_list(&f->control, join, names), 1);
	assert_string_equal(names[0].name, "127.0.0.1:8740");
	assert_int_equal(names[0].ino, dir);
	assert_int_equal(control_getattr(&f->control, dir, &inode), 0);
	assert_true(S_ISDIR(inode.mode));
	assert_int_equal(control_list(&f->control, dir, names), 5);
	assert_int_equal(control_read(&f->control, dir, 0, &text), -EISDIR);
	assert_int_equal(control_read(&f->control,
				      control_find(&f->control, dir, "role"), 0,
				      &text),
			 0);
	assert_string_equal(text, "voter\n");
	free(text);
	assert_int_equal(control_find(&f->control, dir, "roles"), 0);
	assert_int_equal(control_find(&f->control, join, "127.0.0.1:1"), 0);
	assert_int_equal(control_list(&f->control, dir + 1, names), -ENOTDIR);
}

/* The kernel keeps these numbers when a later release takes over. */
TEST(inode_numbers_never_change, FIXTURE)
{
	const uint64_t join = control_find(&f->control, ROOT, ".join");
	const uint64_t dir = control_find(&f->control, join, "127.0.0.1:8740");

	assert_int_equal(control_find(&f->control, ROOT, ".watch"),
			 CONTROL_INO_MIN + 9);
	assert_int_equal(join, CONTROL_INO_MIN + 16);
	assert_int_equal(control_find(&f->control, dir, "last_contact"),
			 CONTROL_INO_MIN + 0x8428541e16);
	assert_int_equal(control_find(&f->control, join, "127.0.0.1"),
			 dir + 128);
	assert_int_equal(control_find(&f->control, join, "learner@127.0.0.1"),
			 0);
}

TEST(leader_and_members_describe_the_cluster, FIXTURE)
{
	json_error_t error;
	json_t *root;
	char *text = read_file(f, ".leader");

	assert_string_equal(text, "n\"1 127.0.0.1:8740\n");
	free(text);
	text = read_file(f, ".members");
	root = json_loads(text, 0, &error);
	assert_int_equal(json_array_size(root), 1);
	json_decref(root);
	free(text);
}

/* Polls, because the node is healthy only after its first log writes. */
TEST(a_leader_reports_health_ok, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	struct inode inode;
	bool ok = false;
	char *text;

	while (!ok) {
		text = read_file(f, ".health");
		ok = strcmp(text, "ok\n") == 0;
		if (!ok && clock_ms() >= deadline_ms) {
			fail_msg("%s", text);
		}
		free(text);
		(void)poll(NULL, 0, 5);
	}
	assert_int_equal(
		control_getattr(&f->control,
				control_find(&f->control, ROOT, ".health"),
				&inode),
		0);
	assert_int_equal(inode.mode, S_IFREG | 0444);
}

TEST(metrics_escape_their_labels, FIXTURE)
{
	char *text = read_file(f, ".metrics");

	assert_non_null(strstr(text, ",name=\"n\\\"1\","));
	free(text);
}

TEST(names_of_control_files_are_reserved, FIXTURE)
{
	for (const struct control_file *c = control_files; c->name != NULL;
	     c++) {
		assert_true(c->dir != NULL ||
			    control_is_reserved(ROOT, c->name));
		assert_false(control_is_reserved(ROOT + 1, c->name));
	}
	assert_false(control_is_reserved(ROOT, ".profile"));
	assert_false(control_is_reserved(ROOT, "status"));
}
