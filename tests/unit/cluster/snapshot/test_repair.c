/*
 * cluster/repair: three nodes in this process, over loopback, and the files of
 * those that are closed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/file.h"
#include "cluster/disk/repair_hints.h"
#include "cluster/disk/vote.h"
#include "cluster/huffleraft.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/tempdir.h"

enum { NODES = 3, READY_MS = 60000, PATH_ROOM = TEMPDIR_MAX + 300 };

#define TOKEN "the same for all of them"

struct fixture {
	char dir[TEMPDIR_MAX];
	char listen[NODES][LOOPBACK_MAX];
	struct huffle_node *nodes[NODES];
	char error[HUFFLE_ERROR_MAX];
};

static atomic_uint saves_to_fail; /* The next so many. */

/* The linker puts it in the place of the real one (--wrap). */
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

static int set_up_without_room(void **state)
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

/* ---- Files ------------------------------------------------------------ */

static void look(const struct fixture *f, int i, struct datadir *out)
{
	char dir[TEMPDIR_MAX + 16];
	struct err err;

	dir_of(f, i, dir);
	if (datadir_open_read_only(out, dir, &err) != 0) {
		fail_msg("%s", err.text);
	}
}

/* The database's manifest goes. */
static void damage(const struct fixture *f, int i)
{
	char path[DATADIR_PATH_MAX + 300];
	struct datadir d;
	const struct dirent *entry;
	unsigned removed = 0;
	DIR *dir;

	look(f, i, &d);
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

	look(f, i, &d);
	assert_int_equal(vote_open_read_only(&vote, d.vote, &torn, &err), 0);
	term = vote_term(vote);
	vote_close(vote);
	datadir_close(&d);
	return term;
}

static uint64_t base_of(const struct fixture *f, int i)
{
	struct datadir d;

	look(f, i, &d);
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

static void the_others_have_what_is_lost(void **state)
{
	struct fixture *f = *state;
	uint64_t term;

	close_node(f, 2);
	damage(f, 2);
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

	/* It is a node like any other. */
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_false(exists(f, 2, "stand-in.tmp"));
	close_node(f, 0);
	assert_int_equal(huffle_set(f->nodes[2], "k", "two", 3), 0);
	assert_value(f, 1, "two");
}

/* Until there is somebody to ask it serves nothing, and says so. */
static void it_waits_for_the_others(void **state)
{
	struct fixture *f = *state;
	void *found;
	size_t len;

	close_node(f, 2);
	close_node(f, 1);
	close_node(f, 0);
	damage(f, 2);
	assert_int_equal(open_node(f, 2), 0);
	assert_state(f, 2, "repairing");
	assert_int_equal(huffle_get(f->nodes[2], "k", &found, &len),
			 -ETIMEDOUT);
	assert_int_equal(huffle_set(f->nodes[2], "k", "w", 1), -EROFS);
	/* Killed there, it begins again. */
	close_node(f, 2);
	assert_true(exists(f, 2, "db-1"));
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 2, "v");
}

/* There is no leader then, and never would be. */
static void two_of_three_are_repaired_from_one(void **state)
{
	struct fixture *f = *state;

	close_node(f, 2);
	close_node(f, 1);
	damage(f, 1);
	damage(f, 2);
	assert_int_equal(open_node(f, 1), 0);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[1], READY_MS), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 1, "v");
	assert_value(f, 2, "v");
}

static void damage_that_was_met_is_remembered(void **state)
{
	struct fixture *f = *state;
	struct datadir d;

	close_node(f, 2);
	look(f, 2, &d);
	repair_hints_mark_corrupt(&d, d.db, "000009.sst: rotten");
	datadir_close(&d);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	assert_value(f, 2, "v");
	close_node(f, 2);
	assert_true(base_of(f, 2) > 0);
}

/* Else it would get a new vote with the new database. */
static void without_its_vote_it_does_not_come_back(void **state)
{
	struct fixture *f = *state;
	char path[TEMPDIR_MAX + 32];

	close_node(f, 2);
	damage(f, 2);
	(void)snprintf(path, sizeof(path), "%s/d2/vote", f->dir);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/vote"));
}

/* Else it would forget what it has acknowledged. */
static void without_its_log_it_does_not_come_back(void **state)
{
	const struct repair_hints_members others = {1, {{77, "127.0.0.1:1"}}};
	struct fixture *f = *state;
	char path[TEMPDIR_MAX + 32];
	struct datadir d;

	close_node(f, 2);
	look(f, 2, &d);
	assert_int_equal(repair_hints_save_members(&d, &others), 0);
	datadir_close(&d);
	damage(f, 2);
	(void)snprintf(path, sizeof(path), "%s/d2/log", f->dir);
	tempdir_remove(path);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/log"));
}

/* Of a node that runs: `current` says that its log goes on from there. */
static void await_fitted(struct fixture *f, int i)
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

/* A database that ends where it was installed says nothing of the log then. */
static void nor_does_it_when_the_log_goes_after_a_repair(void **state)
{
	struct fixture *f = *state;
	char kept[TEMPDIR_MAX + 32];
	char path[TEMPDIR_MAX + 32];

	close_node(f, 2);
	damage(f, 2);
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	/* As a power cut would leave it. */
	(void)snprintf(kept, sizeof(kept), "%s/kept", f->dir);
	(void)snprintf(path, sizeof(path), "%s/d2/db-2", f->dir);
	tempdir_copy(path, kept);
	assert_int_equal(huffle_set(f->nodes[2], "since", "v", 1), 0);
	await_fitted(f, 2);
	close_node(f, 2);
	tempdir_remove(path);
	assert_int_equal(rename(kept, path), 0);
	(void)snprintf(path, sizeof(path), "%s/d2/log", f->dir);
	tempdir_remove(path);
	assert_int_equal(open_node(f, 2), -EBADMSG);
	assert_non_null(strstr(f->error, "/d2/log: missing"));
}

static void alone_it_does_not_come_back(void **state)
{
	struct fixture *f = *state;

	close_node(f, 0);
	damage(f, 0);
	assert_int_equal(open_node(f, 0), -EBADMSG);
	assert_non_null(strstr(f->error, "MANIFEST"));
}

/* Alone it is of no use to remember: what can be read is. */
static void alone_it_serves_what_can_be_read(void **state)
{
	struct fixture *f = *state;
	struct datadir d;

	close_node(f, 0);
	look(f, 0, &d);
	repair_hints_mark_corrupt(&d, d.db, "000009.sst: rotten");
	datadir_close(&d);
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
	assert_value(f, 0, "v");
}

/* Else it would not know whom to ask, though there long is room again. */
static void members_that_were_not_saved_are_saved_later(void **state)
{
	struct fixture *f = *state;
	uint64_t deadline_ms = clock_ms() + READY_MS;

	while (!exists(f, 0, "members")) {
		assert_true(clock_ms() < deadline_ms);
		(void)usleep(10 * 1000);
	}
	assert_int_equal(saves_to_fail, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_others_have_what_is_lost,
						set_up, tear_down),
		cmocka_unit_test_setup_teardown(it_waits_for_the_others, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(
			two_of_three_are_repaired_from_one, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			damage_that_was_met_is_remembered, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			without_its_vote_it_does_not_come_back, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(
			without_its_log_it_does_not_come_back, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(
			nor_does_it_when_the_log_goes_after_a_repair, set_up,
			tear_down),
		cmocka_unit_test_setup_teardown(alone_it_does_not_come_back,
						set_up_alone, tear_down),
		cmocka_unit_test_setup_teardown(
			alone_it_serves_what_can_be_read, set_up_alone,
			tear_down),
		cmocka_unit_test_setup_teardown(
			members_that_were_not_saved_are_saved_later,
			set_up_without_room, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
