/*
 * Tests the repair of a corrupt database from a peer's snapshot. Up to three
 * nodes run in this process over loopback; a test closes a node to corrupt its
 * files.
 */
#include <dirent.h>
#include <poll.h>
#include <stdatomic.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/repair_hints.h"
#include "cluster/disk/vote.h"
#include "cluster/huffleraft.h"
#include "cluster/log/log.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { NODES = 3, READY_MS = 60000 };

#define TOKEN "the same for all of them"

struct fixture {
	char dir[TEMPDIR_MAX];
	char listen[NODES][LOOPBACK_MAX];
	struct huffle_node *nodes[NODES];
	char error[HUFFLE_ERROR_MAX];
};

static atomic_uint saves_to_fail; /* The number of saves that will fail. */

/* Linked in place of the real function with --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_repair_hints_save_members(
	const struct datadir *datadir,
	const struct repair_hints_members *members);
int __wrap_repair_hints_save_members(
	const struct datadir *datadir,
	const struct repair_hints_members *members);

int __wrap_repair_hints_save_members(const struct datadir *datadir,
				     const struct repair_hints_members *members)
{
	if (saves_to_fail > 0) {
		saves_to_fail--;
		return -ENOSPC;
	}
	return __real_repair_hints_save_members(datadir, members);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void dir_of(const struct fixture *f, int i, char out[TEMPDIR_MAX + 16])
{
	(void)snprintf(out, TEMPDIR_MAX + 16, "%s/d%d", f->dir, i);
}

static int open_node(struct fixture *f, int i)
{
	char data_dir[TEMPDIR_MAX + 16];
	char name[32];
	const struct huffle_config config = {
		.data_dir = data_dir,
		.name = name,
		.listen = f->listen[i],
		.bootstrap = i == 0,
		.token = TOKEN,
		.token_len = sizeof(TOKEN) - 1,
	};

	dir_of(f, i, data_dir);
	(void)snprintf(name, sizeof(name), "n%d", i + 1);
	return huffle_open(&f->nodes[i], &config, f->error);
}

static void close_node(struct fixture *f, int i)
{
	huffle_close(f->nodes[i]);
	f->nodes[i] = NULL;
}

static int set_up_nodes(void **state, int n)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	int i;

	tempdir_create(f->dir);
	for (i = 0; i < n; i++) {
		loopback_next(f->listen[i]);
		assert_int_equal(open_node(f, i), 0);
		if (i > 0) {
			assert_int_equal(huffle_join(f->nodes[0], f->listen[i]),
					 0);
		}
		assert_int_equal(huffle_wait(f->nodes[i], READY_MS), 0);
	}
	assert_int_equal(huffle_set(f->nodes[0], "k", "v", 1), 0);
	*state = f;
	return 0;
}

static int set_up(void **state)
{
	return set_up_nodes(state, NODES);
}

static int set_up_alone(void **state)
{
	return set_up_nodes(state, 1);
}

static int set_up_with_failing_saves(void **state)
{
	saves_to_fail = 2;
	return set_up_nodes(state, 1);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;
	int i;

	for (i = 0; i < NODES; i++) {
		huffle_close(f->nodes[i]);
	}
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down
#define ALONE   struct fixture *f, set_up_alone, tear_down
#define WITH_FAILING_SAVES                                                     \
	struct fixture *f, set_up_with_failing_saves, tear_down

/* ---- Files ------------------------------------------------------------ */

static void open_datadir(const struct fixture *f, int i, struct datadir *out)
{
	char dir[TEMPDIR_MAX + 16];
	struct err err;

	dir_of(f, i, dir);
	if (datadir_open_read_only(out, dir, &err) != 0) {
		fail_msg("%s", err.text);
	}
}

/* Corrupts the database by deleting its manifest. */
static void corrupt_database(const struct fixture *f, int i)
{
	char path[DATADIR_PATH_MAX + 300];
	struct datadir d;
	const struct dirent *entry;
	unsigned removed = 0;
	DIR *dir;

	open_datadir(f, i, &d);
	dir = opendir(d.db);
	assert_non_null(dir);
	while ((entry = readdir(dir)) != NULL) {
		if (strncmp(entry->d_name, "MANIFEST-", 9) == 0) {
			(void)snprintf(path, sizeof(path), "%s/%s", d.db,
				       entry->d_name);
			assert_int_equal(unlink(path), 0);
			removed++;
		}
	}
	(void)closedir(dir);
	datadir_close(&d);
	assert_int_equal(removed, 1);
}

static uint64_t term_of(const struct fixture *f, int i)
{
	struct datadir d;
	struct vote *vote;
	struct err err;
	uint64_t term;
	bool torn;

	open_datadir(f, i, &d);
	assert_int_equal(vote_open_read_only(&vote, d.vote, &torn, &err), 0);
	term = vote_term(vote);
	vote_close(vote);
	datadir_close(&d);
	return term;
}

static uint64_t base_of(const struct fixture *f, int i)
{
	struct datadir d;

	open_datadir(f, i, &d);
	datadir_close(&d);
	return d.base_index;
}

static bool exists(const struct fixture *f, int i, const char *name)
{
	char path[TEMPDIR_MAX + 32];

	(void)snprintf(path, sizeof(path), "%s/d%d/%s", f->dir, i, name);
	return access(path, F_OK) == 0;
}

/* ---- Calls ------------------------------------------------------------ */

static void assert_value(struct fixture *f, int i, const char *value)
{
	void *found = NULL;
	size_t len = 0;

	assert_int_equal(huffle_get(f->nodes[i], "k", &found, &len), 0);
	assert_string_equal(found, value);
	free(found);
}

static void assert_state(struct fixture *f, int i, const char *state)
{
	struct huffle_status status;

	huffle_status(f->nodes[i], &status);
	assert_string_equal(status.state, state);
}

/* ---- Tests ------------------------------------------------------------ */

TEST(a_corrupt_database_is_repaired_from_a_peer, FIXTURE)
{
	uint64_t term;

	close_node(f, 2);
	corrupt_database(f, 2);
	term = term_of(f, 2);
	assert_int_equal(huffle_set(f->nodes[1], "k", "newer", 5), 0);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 2, "newer");
	assert_int_equal(huffle_set(f->nodes[2], "k", "own", 3), 0);
	assert_value(f, 0, "own");
	close_node(f, 2);
	assert_true(term_of(f, 2) >= term);
	assert_true(base_of(f, 2) > 0);
	assert_false(exists(f, 2, "db-1"));

	/* After the repair it restarts and votes normally. */
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_false(exists(f, 2, "stand-in.tmp"));
	close_node(f, 0);
	assert_int_equal(huffle_set(f->nodes[2], "k", "two", 3), 0);
	assert_value(f, 1, "two");
}

/* Without a peer it serves nothing and reports that it is repairing. */
TEST(a_repair_waits_for_a_peer, FIXTURE)
{
	void *found;
	size_t len;

	close_node(f, 2);
	close_node(f, 1);
	close_node(f, 0);
	corrupt_database(f, 2);
	assert_int_equal(open_node(f, 2), 0);
	assert_state(f, 2, "repairing");
	assert_int_equal(huffle_get(f->nodes[2], "k", &found, &len),
			 -ETIMEDOUT);
	assert_int_equal(huffle_set(f->nodes[2], "k", "w", 1), -EROFS);
	/* A restart in this state begins the repair again. */
	close_node(f, 2);
	assert_true(exists(f, 2, "db-1"));
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 2, "v");
}

/* No leader can be elected until one of them is repaired. */
TEST(two_of_three_are_repaired_from_one, FIXTURE)
{
	close_node(f, 2);
	close_node(f, 1);
	corrupt_database(f, 1);
	corrupt_database(f, 2);
	assert_int_equal(open_node(f, 1), 0);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[1], READY_MS), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 1, "v");
	assert_value(f, 2, "v");
}

TEST(a_corruption_mark_starts_a_repair, FIXTURE)
{
	struct datadir d;

	close_node(f, 2);
	open_datadir(f, 2, &d);
	repair_hints_mark_corrupt(&d, d.db, "000009.sst: bad checksum");
	datadir_close(&d);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 2, "v");
	close_node(f, 2);
	assert_true(base_of(f, 2) > 0);
}

/* Otherwise it could vote twice in one term. */
TEST(a_missing_vote_prevents_a_repair, FIXTURE)
{
	char path[TEMPDIR_MAX + 32];

	close_node(f, 2);
	corrupt_database(f, 2);
	(void)snprintf(path, sizeof(path), "%s/d2/vote", f->dir);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/vote"));
}

/* The snapshot would raise the term, and so hide that a vote is forgotten. */
TEST(an_old_vote_prevents_a_repair, FIXTURE)
{
	struct datadir d;
	struct err err;
	uint64_t term;

	close_node(f, 2);
	corrupt_database(f, 2);
	term = term_of(f, 2);
	open_datadir(f, 2, &d);
	datadir_close(&d);
	assert_int_equal(vote_create(d.vote, 0), 0);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/vote: term 0 is older"));
	assert_int_equal(vote_create(d.vote, 1), 0);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/vote: term 1 is older"));

	/* The vote fits the log, but not the last snapshot. */
	assert_int_equal(vote_create(d.vote, term), 0);
	assert_int_equal(datadir_switch(&d, 1, term + 1, &err), 0);
	repair_hints_mark_corrupt(&d, d.db, "000009.sst: bad checksum");
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "is older than the log or the"));
}

static void ignore_full(void *, bool)
{
}

/* Otherwise it would lose entries that it has acknowledged. */
TEST(a_missing_log_prevents_a_repair, FIXTURE)
{
	const struct repair_hints_members others = {1, {{77, "127.0.0.1:1"}}};
	char path[TEMPDIR_MAX + 32];
	const struct log_config empty = {.dir = path, .full_cb = ignore_full};
	struct datadir d;
	struct log *log;
	struct err err;

	close_node(f, 2);
	open_datadir(f, 2, &d);
	assert_int_equal(repair_hints_save_members(&d, &others), 0);
	datadir_close(&d);
	corrupt_database(f, 2);
	(void)snprintf(path, sizeof(path), "%s/d2/log", f->dir);
	tempdir_remove(path);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/log"));

	/* The log exists, but has no entries. */
	assert_int_equal(unlink(d.synced), 0);
	assert_int_equal(log_open(&log, &empty, &err), 0);
	log_close(log);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/log: there are no entries"));
	/* That empty log does not continue from the last snapshot. */
	assert_int_equal(datadir_switch(&d, 5, 1, &err), 0);
	repair_hints_mark_corrupt(&d, d.db, "000009.sst: bad checksum");
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/log: there are no entries"));
}

/* Waits until `current` records that the log is aligned with the snapshot. */
static void await_aligned(struct fixture *f, int i)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;
	char path[TEMPDIR_MAX + 32];
	char text[512];

	(void)snprintf(path, sizeof(path), "%s/d%d/current", f->dir, i);
	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		assert_int_equal(file_read_text(path, text, sizeof(text)), 0);
	} while (strstr(text, "\nfitted\n") == NULL);
}

/*
 * The database ends at the snapshot, so it cannot show that entries are lost.
 */
TEST(a_log_lost_after_a_repair_is_corruption, FIXTURE)
{
	char kept[TEMPDIR_MAX + 32];
	char path[TEMPDIR_MAX + 32];

	close_node(f, 2);
	corrupt_database(f, 2);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	/* As a power cut would leave it. */
	(void)snprintf(kept, sizeof(kept), "%s/kept", f->dir);
	(void)snprintf(path, sizeof(path), "%s/d2/db-2", f->dir);
	tempdir_copy(path, kept);
	assert_int_equal(huffle_set(f->nodes[2], "since", "v", 1), 0);
	await_aligned(f, 2);
	close_node(f, 2);
	tempdir_remove(path);
	assert_int_equal(rename(kept, path), 0);
	(void)snprintf(path, sizeof(path), "%s/d2/log", f->dir);
	tempdir_remove(path);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/log: missing"));
}

/* After the first repair, the log no longer has the entries to rebuild it. */
TEST(a_database_that_ends_before_the_log_is_repaired, FIXTURE)
{
	struct datadir d;

	close_node(f, 2);
	corrupt_database(f, 2);
	assert_int_equal(huffle_set(f->nodes[0], "k", "newer", 5), 0);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	close_node(f, 2);
	open_datadir(f, 2, &d);
	datadir_close(&d);
	tempdir_remove(d.db);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 2, "newer");
}

TEST(a_lone_node_cannot_be_repaired, ALONE)
{
	close_node(f, 0);
	corrupt_database(f, 0);
	assert_int_equal(open_node(f, 0), -EBADMSG);
	assert_non_null(strstr(f->error, "MANIFEST"));
}

TEST(a_corrupt_vote_prevents_a_start, ALONE)
{
	struct datadir d;

	close_node(f, 0);
	open_datadir(f, 0, &d);
	datadir_close(&d);
	assert_int_equal(truncate(d.vote, 1), 0);
	assert_int_equal(open_node(f, 0), -EBADMSG);
	assert_non_null(strstr(f->error, "/d0/vote: corrupt"));
}

/* No peer could repair it, so it ignores the corruption mark. */
TEST(a_lone_node_serves_what_it_can_read, ALONE)
{
	struct datadir d;

	close_node(f, 0);
	open_datadir(f, 0, &d);
	repair_hints_mark_corrupt(&d, d.db, "000009.sst: bad checksum");
	datadir_close(&d);
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
	assert_value(f, 0, "v");
}

/* A later repair needs the saved members to find its peers. */
TEST(a_failed_save_of_the_members_is_retried, WITH_FAILING_SAVES)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;

	while (!exists(f, 0, "members")) {
		assert_true(clock_ms() < deadline_ms);
		(void)usleep(10 * 1000);
	}
	assert_int_equal(saves_to_fail, 0);
}
