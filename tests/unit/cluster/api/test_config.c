/*
 * Tests the library's options for forming and securing a cluster, and the calls
 * for learners and upgrades, on nodes in one process.
 */
#include <fcntl.h>
#include <poll.h>

#include "cluster/api/config.h"
#include "cluster/huffleraft.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/certificates.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum {
	NODES = 4,
	READY_MS = 60000,
	VALID_S = 86400,
	PATH_BYTES = TEMPDIR_MAX + 32,
};

#define TOKEN "the same for all of them"

struct fixture {
	char dir[TEMPDIR_MAX];
	char token_file[PATH_BYTES];
	char listen[NODES][LOOPBACK_MAX];
	struct huffle_node *nodes[NODES];
	char error[HUFFLE_ERROR_MAX];
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	int fd;

	tempdir_create(f->dir);
	for (int i = 0; i < NODES; i++) {
		loopback_next(f->listen[i]);
	}
	(void)snprintf(f->token_file, PATH_BYTES, "%s/token", f->dir);
	fd = open(f->token_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_true(dprintf(fd, "%s\n", TOKEN) > 0);
	assert_int_equal(close(fd), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	for (int i = 0; i < NODES; i++) {
		huffle_close(f->nodes[i]);
	}
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int open_node(struct fixture *f, int i, struct huffle_config config)
{
	char data_dir[PATH_BYTES];

	(void)snprintf(data_dir, sizeof(data_dir), "%s/d%d", f->dir, i);
	config.data_dir = data_dir;
	config.listen = f->listen[i];
	config.request_timeout_ms = READY_MS;
	/* A busy machine can stall a node for a second. */
	config.election_timeout_ms = 3000;
	return huffle_open(&f->nodes[i], &config, f->error);
}

/* Expects node i to accept a write, and then to show this state. */
static void assert_member(struct fixture *f, int i, unsigned voters,
			  int is_learner)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;
	struct huffle_status status;

	assert_int_equal(huffle_wait(f->nodes[i], READY_MS), 0);
	assert_int_equal(huffle_set(f->nodes[i], "k", "v", 1), 0);
	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		huffle_status(f->nodes[i], &status);
	} while (status.voters != voters || status.is_learner != is_learner ||
		 status.cluster_version != CLUSTER_VERSION_NEWEST);
}

/* Each process has a loopback host of its own, so port 8740 is free there. */
TEST(ports_may_be_left_out, FIXTURE)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;
	char host[LOOPBACK_MAX];
	struct huffle_config second = {.advertise = host, .join = host};
	int rv;

	*strrchr(f->listen[0], ':') = '\0';
	memcpy(host, f->listen[0], sizeof(host));
	assert_int_equal(
		open_node(f, 0, (struct huffle_config){.bootstrap = 1}), 0);
	assert_int_equal(open_node(f, 1, second), 0);
	assert_member(f, 1, 2, 0);
	/* A node counts as a voter before the leader has finished adding it. */
	while ((rv = huffle_join(f->nodes[1], host)) == -EBUSY) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	assert_int_equal(rv, -EEXIST);
	assert_int_equal(huffle_promote(f->nodes[1], host), -EEXIST);
	/* The second node advertises the port on which it listens. */
	assert_int_equal(huffle_promote(f->nodes[0], f->listen[1]), -EEXIST);
}

TEST(nodes_form_a_cluster_from_one_configuration, FIXTURE)
{
	char join[2 * LOOPBACK_MAX];
	struct huffle_config config = {
		.join = join,
		.bootstrap_expect = 2,
		.token_file = f->token_file,
	};

	(void)snprintf(join, sizeof(join), "%s,%s", f->listen[0], f->listen[1]);
	assert_int_equal(open_node(f, 0, config), 0);
	assert_int_equal(open_node(f, 1, config), 0);
	assert_member(f, 0, 2, 0);
	assert_member(f, 1, 2, 0);
}

static void await_reason(struct huffle_node *node, const char *text)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;
	char reason[HUFFLE_ERROR_MAX];

	do {
		assert_true(clock_ms() < deadline_ms);
		assert_int_equal(huffle_wait(node, 10), -ETIMEDOUT);
		huffle_explain(node, reason);
	} while (strstr(reason, text) == NULL);
}

TEST(a_first_node_without_bootstrap_says_so, FIXTURE)
{
	assert_int_equal(open_node(f, 0, (struct huffle_config){0}), 0);
	await_reason(f->nodes[0], "not a member of a cluster yet; it has "
				  "neither --bootstrap nor --join");
}

TEST(a_node_with_a_wrong_token_says_so, FIXTURE)
{
	const struct huffle_config right = {.bootstrap = 1,
					    .token_file = f->token_file};
	struct huffle_config wrong = {.token = "another token altogether",
				      .token_len = 24,
				      .join = f->listen[0]};
	char reason[HUFFLE_ERROR_MAX];

	assert_int_equal(open_node(f, 0, right), 0);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
	huffle_explain(f->nodes[0], reason);
	assert_string_equal(reason, "");
	assert_int_equal(open_node(f, 1, wrong), 0);
	await_reason(f->nodes[1], "token differs");

	/* A member gets the wrong token at a restart. */
	assert_int_equal(
		open_node(f, 2,
			  (struct huffle_config){.token_file = f->token_file,
						 .join = f->listen[0]}),
		0);
	assert_member(f, 2, 2, 0);
	huffle_close(f->nodes[2]);
	f->nodes[2] = NULL;
	assert_int_equal(open_node(f, 2, wrong), 0);
	await_reason(f->nodes[2], "another token");
}

TEST(a_token_file_is_checked_against_other_nodes, FIXTURE)
{
	struct huffle_config config = {.token = TOKEN,
				       .token_len = sizeof(TOKEN) - 1};

	assert_int_equal(open_node(f, 1, config), 0);
	config.token = "another token altogether";
	assert_int_equal(open_node(f, 2, config), 0);
	config.accepted_token_file = f->token_file;
	assert_int_equal(open_node(f, 3, config), 0);
	config = (struct huffle_config){.bootstrap = 1,
					.token_file = f->token_file};
	assert_int_equal(open_node(f, 0, config), 0);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[2]), -EKEYREJECTED);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[1]), 0);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[3]), 0);
}

/* Opens node i with a new certificate of `issuer`. It trusts the CA "ca". */
static int open_certified(struct fixture *f, int i, const char *issuer)
{
	char name[16];
	char cert[PATH_BYTES];
	char key[PATH_BYTES];
	char ca[PATH_BYTES];
	const struct huffle_config config = {
		.bootstrap = i == 0,
		.cert_file = cert,
		.key_file = key,
		.trusted_ca_file = ca,
	};

	(void)snprintf(name, sizeof(name), "n%d", i);
	certificates_write(f->dir, name, issuer, VALID_S);
	(void)snprintf(cert, sizeof(cert), "%s/%s.crt", f->dir, name);
	(void)snprintf(key, sizeof(key), "%s/%s.key", f->dir, name);
	(void)snprintf(ca, sizeof(ca), "%s/ca.crt", f->dir);
	return open_node(f, i, config);
}

TEST(certificates_admit_only_nodes_of_the_ca, FIXTURE)
{
	certificates_write(f->dir, "ca", NULL, VALID_S);
	certificates_write(f->dir, "other", NULL, VALID_S);
	assert_int_equal(open_certified(f, 0, "ca"), 0);
	assert_int_equal(open_certified(f, 1, "ca"), 0);
	assert_int_equal(open_certified(f, 2, "other"), 0);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[2]), -EKEYREJECTED);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[1]), 0);
	assert_member(f, 1, 2, 0);
}

TEST(learners_serve_and_can_be_promoted, FIXTURE)
{
	const struct huffle_config learner = {.join = f->listen[0],
					      .learner = 1};

	assert_int_equal(
		open_node(f, 0, (struct huffle_config){.bootstrap = 1}), 0);
	assert_int_equal(open_node(f, 1, (struct huffle_config){0}), 0);
	assert_member(f, 0, 1, 0);
	assert_int_equal(huffle_join_learner(f->nodes[0], f->listen[1]), 0);
	assert_member(f, 1, 1, 1);

	assert_int_equal(huffle_promote(f->nodes[1], f->listen[0]), -EEXIST);
	assert_int_equal(huffle_promote(f->nodes[1], "nobody"), -EINVAL);
	assert_int_equal(huffle_promote(f->nodes[1], f->listen[1]), 0);
	assert_member(f, 1, 2, 0);

	assert_int_equal(open_node(f, 2, learner), 0);
	assert_member(f, 2, 2, 1);
}

TEST(a_new_cluster_needs_no_upgrade, FIXTURE)
{
	struct huffle_status status;

	assert_int_equal(
		open_node(f, 0, (struct huffle_config){.bootstrap = 1}), 0);
	assert_member(f, 0, 1, 0);
	huffle_status(f->nodes[0], &status);
	assert_int_equal(status.newest_version, CLUSTER_VERSION_NEWEST);
	assert_int_equal(huffle_finish_upgrade(f->nodes[0]), 0);
}

static int translate(struct huffle_config config, size_t size,
		     struct config *out)
{
	config.data_dir = "data";
	config.listen = "127.0.0.1";
	return config_translate(&config, size, out, NULL);
}

TEST(the_log_level_is_info_unless_it_is_set)
{
	static const enum logger_level levels[] = {LOGGER_INFO, LOGGER_ERROR,
						   LOGGER_WARNING, LOGGER_INFO,
						   LOGGER_DEBUG};
	struct huffle_config config = {.log_level = 0};
	struct config c;

	for (; config.log_level < ARRAY_SIZE(levels); config.log_level++) {
		assert_int_equal(translate(config, sizeof(config), &c), 0);
		assert_int_equal(c.logger.level, levels[config.log_level]);
	}
	assert_int_equal(translate(config, sizeof(config), &c), -EINVAL);
}

TEST(a_bad_owner_or_mode_is_rejected_unless_the_header_lacks_it)
{
	static const struct huffle_config bad[] = {
		{.key_uid = UINT32_MAX},
		{.key_gid = UINT32_MAX},
		{.key_mode = 01000},
	};
	const size_t old_size = offsetof(struct huffle_config, log_level);
	struct config c;

	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		assert_int_equal(translate(bad[i], sizeof(bad[i]), &c),
				 -EINVAL);
		assert_int_equal(translate(bad[i], old_size, &c), 0);
		assert_int_equal(c.keys.uid, 0);
		assert_int_equal(c.keys.gid, 0);
		assert_int_equal(c.keys.mode, 0644);
	}
}

static int translate_history(int64_t retention_ms, uint64_t bytes,
			     struct node_config *out)
{
	const struct huffle_config config = {
		.history_retention_ms = retention_ms,
		.history_bytes = bytes,
	};
	static struct config c;
	const int rv = translate(config, sizeof(config), &c);

	*out = c.node;
	return rv;
}

TEST(the_history_has_defaults_and_limits_and_can_be_off)
{
	const int64_t day_ms = INT64_C(24) * 3600 * 1000;
	struct node_config c;

	assert_int_equal(translate_history(0, 0, &c), 0);
	assert_int_equal(c.history_retention_ms, 7 * day_ms);
	assert_int_equal(c.history_bytes, 0);
	assert_int_equal(translate_history(366 * day_ms, 65536, &c), 0);
	assert_int_equal(c.history_retention_ms, 366 * day_ms);
	assert_int_equal(c.history_bytes, 65536);
	assert_int_equal(translate_history(-1, 0, &c), 0);
	assert_int_equal(c.history_retention_ms, 0);

	assert_int_equal(translate_history(366 * day_ms + 1, 0, &c), -EINVAL);
	assert_int_equal(translate_history(0, 65535, &c), -EINVAL);
	assert_int_equal(translate_history(0, UINT64_MAX, &c), -EINVAL);
}

TEST(a_learner_reads_under_a_lease, FIXTURE)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;
	struct huffle_config config = {
		.join = f->listen[0], .learner = 1, .read_mode = 2};
	struct huffle_status status = {0};
	void *value;
	size_t len;

	assert_int_equal(open_node(f, 1, config), -EINVAL);
	config.read_mode = HUFFLE_READ_LEASE;
	assert_int_equal(
		open_node(f, 0, (struct huffle_config){.bootstrap = 1}), 0);
	assert_int_equal(open_node(f, 1, config), 0);
	assert_member(f, 1, 1, 1);
	for (uint64_t i = 0, held = 0; held < 20; i++) {
		assert_true(clock_ms() < deadline_ms);
		assert_int_equal(huffle_set(f->nodes[0], "k", &i, sizeof(i)),
				 0);
		assert_int_equal(huffle_get(f->nodes[1], "k", &value, &len), 0);
		assert_int_equal(len, sizeof(i));
		assert_memory_equal(value, &i, sizeof(i));
		free(value);
		huffle_status(f->nodes[1], &status);
		held += status.holds_lease != 0;
	}
	huffle_status(f->nodes[0], &status);
	assert_false(status.holds_lease);
}
