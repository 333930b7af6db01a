/*
 * cluster/fit: a node whose database came as a checkpoint starts again, with
 * the log that went on from there or without it.
 */
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/file.h"
#include "cluster/huffleraft.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/store.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/tempdir.h"

enum { READY_MS = 60000, NAMED_MAX = TEMPDIR_MAX + 16, TEXT_MAX = 512 };

struct fixture {
	char dir[TEMPDIR_MAX];
	char listen[LOOPBACK_MAX];
	struct huffle_node *node;
	char error[HUFFLE_ERROR_MAX];
	char log[NAMED_MAX];
	char current[NAMED_MAX];
	char db[DATADIR_PATH_MAX];

	/* As they were when the checkpoint had come. */
	char old_current[TEXT_MAX];
	char old_db[NAMED_MAX];
};

static int open_node(struct fixture *f)
{
	const struct huffle_config config = {
		.data_dir = f->dir,
		.name = "n1",
		.listen = f->listen,
		.bootstrap = 1,
		.request_timeout_ms = READY_MS,
	};

	return huffle_open(&f->node, &config, f->error);
}

static void close_node(struct fixture *f)
{
	huffle_close(f->node);
	f->node = NULL;
}

static void set(struct fixture *f, const char *key)
{
	assert_int_equal(huffle_wait(f->node, READY_MS), 0);
	assert_int_equal(huffle_set(f->node, key, "v", 1), 0);
}

/* Replaces the log by that of a node which has received no entry yet. */
static void empty_log(struct fixture *f)
{
	char blank[NAMED_MAX];
	char from[NAMED_MAX + 16];
	char to[NAMED_MAX];
	const struct huffle_config config = {
		.data_dir = blank,
		.name = "n2",
		.listen = f->listen,
	};

	(void)snprintf(blank, sizeof(blank), "%s/blank", f->dir);
	assert_int_equal(huffle_open(&f->node, &config, f->error), 0);
	close_node(f);
	tempdir_remove(f->log);
	(void)snprintf(from, sizeof(from), "%s/log", blank);
	assert_int_equal(rename(from, f->log), 0);
	(void)snprintf(from, sizeof(from), "%s/synced", blank);
	(void)snprintf(to, sizeof(to), "%s/synced", f->dir);
	assert_int_equal(rename(from, to), 0);
	tempdir_remove(blank);
}

/* As a crash leaves it that came before the log heard of the checkpoint. */
static void take_for_checkpoint(struct fixture *f)
{
	struct datadir d;
	const struct store_config config = {.dir = d.db};
	struct store *store;
	struct err err;
	uint64_t index;
	uint64_t term;

	assert_int_equal(datadir_open(&d, f->dir, &err), 0);
	assert_int_equal(store_open(&store, &config, &err), 0);
	index = store_applied_index(store);
	term = store_applied_term(store);
	store_close(store);
	datadir_next_db(&d, f->db);
	assert_int_equal(rename(d.db, f->db), 0);
	assert_int_equal(datadir_switch(&d, index, term, &err), 0);
	datadir_close(&d);
	empty_log(f);
	tempdir_copy(f->db, f->old_db);
	assert_int_equal(file_read_text(f->current, f->old_current,
					sizeof(f->old_current)),
			 0);
}

/* "a" is in the checkpoint, and "b" was set since. */
static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	tempdir_create(f->dir);
	(void)snprintf(f->log, sizeof(f->log), "%s/log", f->dir);
	(void)snprintf(f->current, sizeof(f->current), "%s/current", f->dir);
	(void)snprintf(f->old_db, sizeof(f->old_db), "%s/old", f->dir);
	loopback_next(f->listen);
	assert_int_equal(open_node(f), 0);
	set(f, "a");
	close_node(f);
	take_for_checkpoint(f);
	assert_int_equal(open_node(f), 0);
	set(f, "b");
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	huffle_close(f->node);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

/* A power cut: what came since is in the log alone. */
static void put_back_db(struct fixture *f)
{
	tempdir_remove(f->db);
	assert_int_equal(rename(f->old_db, f->db), 0);
}

/* Else what was set since would be lost without a word. */
static void a_log_that_went_on_is_missed(void **state)
{
	struct fixture *f = *state;
	uint64_t deadline_ms = clock_ms() + READY_MS;
	char text[TEXT_MAX];

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		assert_int_equal(file_read_text(f->current, text, sizeof(text)),
				 0);
	} while (strstr(text, "\nfitted\n") == NULL);
	close_node(f);
	put_back_db(f);
	empty_log(f);
	assert_int_equal(open_node(f), -EBADMSG);
	assert_non_null(strstr(f->error, f->log));
	assert_non_null(strstr(f->error, "the database has applied"));
}

/* The power cut came before `current` said that it fits. */
static void a_log_that_went_on_is_kept(void **state)
{
	struct fixture *f = *state;
	void *value;
	size_t len;

	close_node(f);
	assert_int_equal(file_replace(f->current, f->old_current,
				      strlen(f->old_current)),
			 0);
	put_back_db(f);
	assert_int_equal(open_node(f), 0);
	assert_int_equal(huffle_wait(f->node, READY_MS), 0);
	assert_int_equal(huffle_get(f->node, "b", &value, &len), 0);
	free(value);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_log_that_went_on_is_missed),
		TEST(a_log_that_went_on_is_kept),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
