/*
 * cluster/compaction: when the database is flushed, what is forgotten then, and
 * what becomes of a flush that fails. The store, the core and the log answer as
 * the test says; the loop and its pool are real.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/snapshot/compaction.h"

enum { INTERVAL = 1000 };

struct fixture {
	struct compaction compaction;
	struct loop loop;
	struct logger logger;
	struct consensus *consensus; /* Never followed. */

	/* What they answer. */
	uint64_t applied;
	int flush_rv;
	int compact_rv;
	uint64_t held;
	uint64_t used;
	bool cannot_reclaim;
	unsigned pace;

	/* What they were asked. */
	atomic_uint flushes;
	atomic_uint reclaims;
	atomic_uint reclaim_stops;
	atomic_uint tellings;
	_Atomic enum store_auto_compaction itself;
	uint64_t reclaimable;
	unsigned compactions;
	uint64_t compact_index;
	uint64_t forgotten;
	int fault;
};

static struct fixture *now;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_store_applied_index(struct store *store);
int __wrap_store_flush(struct store *store, uint64_t *index);
void __wrap_store_usage(struct store *store, struct store_usage *out);
uint64_t __wrap_store_disk_bytes(struct store *store);
unsigned __wrap_store_throttle_rate(struct store *store);
bool __wrap_store_reclaim(struct store *store);
void __wrap_store_reclaim_stop(struct store *store);
void __wrap_store_set_auto_compaction(struct store *store,
				      enum store_auto_compaction wanted);
uint64_t __wrap_store_reclaimable(struct store *store);
int __wrap_consensus_compact(struct consensus *c, uint64_t index,
			     unsigned trailing, uint64_t *forget,
			     uint64_t now_ms);
void __wrap_log_compact(struct log *log, uint64_t index);

uint64_t __wrap_store_applied_index(struct store *store)
{
	(void)store;
	return now->applied;
}

int __wrap_store_flush(struct store *store, uint64_t *index)
{
	(void)store;
	now->flushes++;
	if (now->flush_rv == 0) {
		*index = now->applied;
	}
	return now->flush_rv;
}

void __wrap_store_usage(struct store *store, struct store_usage *out)
{
	(void)store;
	*out = (struct store_usage){.bytes = now->used};
}

uint64_t __wrap_store_disk_bytes(struct store *store)
{
	(void)store;
	return now->used;
}

unsigned __wrap_store_throttle_rate(struct store *store)
{
	(void)store;
	return now->pace;
}

bool __wrap_store_reclaim(struct store *store)
{
	(void)store;
	now->reclaims++;
	return !now->cannot_reclaim;
}

uint64_t __wrap_store_reclaimable(struct store *store)
{
	(void)store;
	return now->reclaimable;
}

void __wrap_store_reclaim_stop(struct store *store)
{
	(void)store;
	now->reclaim_stops++;
}

void __wrap_store_set_auto_compaction(struct store *store,
				      enum store_auto_compaction wanted)
{
	(void)store;
	now->tellings++;
	now->itself = wanted;
}

int __wrap_consensus_compact(struct consensus *c, uint64_t index,
			     unsigned trailing, uint64_t *forget,
			     uint64_t now_ms)
{
	(void)c;
	(void)now_ms;
	if (now->compact_rv != 0) {
		return now->compact_rv;
	}
	now->compactions++;
	now->compact_index = index;
	*forget = index - trailing;
	return 0;
}

void __wrap_log_compact(struct log *log, uint64_t index)
{
	(void)log;
	now->forgotten = index;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void fault_cb(void *ctx, int rv)
{
	struct fixture *f = ctx;

	f->fault = rv;
}

static uint64_t hold_cb(void *ctx)
{
	const struct fixture *f = ctx;

	return f->held;
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct compaction_config config;

	assert_non_null(f);
	now = f;
	f->logger.fd = -1;
	f->applied = 100;
	f->consensus = (struct consensus *)(void *)f;
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	config = (struct compaction_config){
		.loop = &f->loop,
		.consensus = &f->consensus,
		.logger = &f->logger,
		.fault_cb = fault_cb,
		.hold_cb = hold_cb,
		.ctx = f,
		.interval_bytes = INTERVAL,
	};
	compaction_init(&f->compaction, &config);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->loop.uv), 0);
	free(f);
	return 0;
}

/* Entries were committed and applied, and what that began has ended. */
static void commit(struct fixture *f, uint64_t applied, size_t bytes) ON_LOOP;

static void commit(struct fixture *f, uint64_t applied, size_t bytes)
{
	f->applied = applied;
	compaction_note(&f->compaction, bytes);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

static void it_flushes_when_enough_was_committed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	commit(f, 110, INTERVAL - 1);
	assert_int_equal(f->flushes, 0);
	commit(f, 111, 1);
	assert_int_equal(f->flushes, 1);
	commit(f, 120, INTERVAL - 1); /* Counted anew. */
	assert_int_equal(f->flushes, 1);
	commit(f, 121, (size_t)10 * INTERVAL);
	assert_int_equal(f->flushes, 2);
}

/* One interval stays, for members that were away for a moment. */
static void what_was_flushed_the_time_before_is_forgotten(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	commit(f, 150, INTERVAL);
	assert_int_equal(f->compact_index, 150);
	assert_int_equal(f->forgotten, 100);
	commit(f, 170, INTERVAL);
	assert_int_equal(f->forgotten, 150);
	commit(f, 170, INTERVAL); /* Nothing was applied meanwhile. */
	assert_int_equal(f->flushes, 3);
	assert_int_equal(f->compactions, 2);
}

static void only_one_flush_runs_at_a_time(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->applied = 150;
	compaction_note(&f->compaction, INTERVAL);
	compaction_note(&f->compaction, INTERVAL);
	compaction_note(&f->compaction, INTERVAL);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->flushes, 1);
	/* What was committed while it ran counts for the next. */
	commit(f, 160, 0);
	assert_int_equal(f->flushes, 2);
}

/*
 * A member gets a checkpoint of 142, and more from the log then. The core must
 * not compact what it has not got.
 */
static void what_a_member_needs_is_not_compacted(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->held = 142;
	commit(f, 150, INTERVAL);
	assert_int_equal(f->compact_index, 142);
	assert_int_equal(f->forgotten, 100);
	commit(f, 200, INTERVAL);
	assert_int_equal(f->compactions, 1);
	f->held = 190;
	commit(f, 250, INTERVAL);
	assert_int_equal(f->compact_index, 190);
	assert_int_equal(f->forgotten, 142);
	f->held = 0;
	commit(f, 300, INTERVAL);
	assert_int_equal(f->compact_index, 300);
	assert_int_equal(f->forgotten, 190);
}

/* Without room nothing is forgotten, and it is tried again. */
static void a_full_disk_is_waited_for(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->flush_rv = -ENOSPC;
	commit(f, 150, INTERVAL);
	commit(f, 160, INTERVAL);
	assert_int_equal(f->flushes, 2);
	assert_int_equal(f->compactions, 0);
	assert_int_equal(f->forgotten, 0);
	assert_int_equal(f->fault, 0);
	f->flush_rv = 0;
	commit(f, 170, INTERVAL);
	assert_int_equal(f->compact_index, 170);
	assert_int_equal(f->forgotten, 100);
}

static void a_flush_that_fails_is_a_fault(void **state)
{
	static const int errors[] = {-EIO, -EBADMSG};
	struct fixture *f = *state;

	assert_on_loop();
	for (size_t i = 0; i < 2; i++) {
		f->flush_rv = errors[i];
		commit(f, 150, INTERVAL);
		assert_int_equal(f->fault, errors[i]);
		assert_int_equal(f->compactions, 0);
		assert_int_equal(f->forgotten, 0);
	}
}

/* While a checkpoint of another node is installed, say. */
static void a_core_that_refuses_is_asked_again(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->compact_rv = -EBUSY;
	commit(f, 150, INTERVAL);
	assert_int_equal(f->forgotten, 0);
	assert_int_equal(f->fault, 0);
	f->compact_rv = 0;
	f->consensus = NULL;
	commit(f, 160, INTERVAL);
	assert_int_equal(f->compactions, 0);
	f->consensus = (struct consensus *)(void *)f;
	commit(f, 170, INTERVAL);
	assert_int_equal(f->forgotten, 100);
}

static void after_another_database_was_installed_it_counts_anew(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	compaction_note(&f->compaction, INTERVAL - 1);
	compaction_installed(&f->compaction, 500);
	commit(f, 501, INTERVAL - 1);
	assert_int_equal(f->flushes, 0);
	commit(f, 510, 1);
	assert_int_equal(f->forgotten, 500);
}

/* So many bytes are in use on the full disk, and what that began has ended. */
static void full_with(struct fixture *f, uint64_t used) ON_LOOP;

static void full_with(struct fixture *f, uint64_t used)
{
	f->used = used;
	compaction_disk_full(&f->compaction, true);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

/* The disk has room, and what that began has ended. */
static void has_room(struct fixture *f) ON_LOOP;

static void has_room(struct fixture *f)
{
	compaction_disk_full(&f->compaction, false);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

/* While there is room for it still. */
static void what_becomes_full_is_flushed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	has_room(f);
	assert_int_equal(f->flushes, 0);
	f->applied = 150;
	full_with(f, 1000);
	assert_int_equal(f->flushes, 1);
	assert_int_equal(f->compact_index, 150);
	full_with(f, 1000);
	assert_int_equal(f->flushes, 1);
	has_room(f);
	full_with(f, 5000); /* There was room for more in between. */
	assert_int_equal(f->flushes, 2);
	full_with(f, 5000);
	assert_int_equal(f->reclaims, 0);
}

/* When the removal is on disk: compacting takes room, too. */
static void what_is_removed_from_a_full_disk_is_reclaimed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	full_with(f, 1000);
	full_with(f, 999);
	assert_int_equal(f->flushes, 2);
	assert_int_equal(f->reclaims, 0);
	full_with(f, 999);
	assert_int_equal(f->reclaims, 1);
	full_with(f, 1000);
	full_with(f, 1000);
	assert_int_equal(f->reclaims, 1);
	full_with(f, 998);
	full_with(f, 998);
	assert_int_equal(f->flushes, 3);
	assert_int_equal(f->reclaims, 2);
	assert_int_equal(f->reclaim_stops, 0);
}

static void a_removal_stays_due_until_it_is_reclaimed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->cannot_reclaim = true;
	full_with(f, 1000);
	full_with(f, 999);
	full_with(f, 999);
	assert_int_equal(f->reclaims, 1);
	f->cannot_reclaim = false;
	for (int i = 0; i < 2; i++) {
		f->compaction.wait_until_ms = 0;
		full_with(f, 999);
		assert_int_equal(f->reclaims, 2);
	}
}

/* Beside readers some may be left each time: it would never end. */
static void or_until_the_disk_has_room(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->cannot_reclaim = true;
	full_with(f, 1000);
	full_with(f, 999);
	for (int i = 0; i < 2; i++) {
		f->compaction.wait_until_ms = 0;
		has_room(f);
		assert_int_equal(f->reclaims, 1);
	}
}

/* It takes room first, and the flush would find none. */
static void a_full_disk_is_not_flushed_while_it_is_reclaimed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	full_with(f, 1000);
	full_with(f, 900);
	compaction_disk_full(&f->compaction, true);
	assert_true(f->compaction.reclaiming);
	f->used = 800;
	compaction_disk_full(&f->compaction, true);
	assert_false(f->compaction.running);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->reclaims, 1);
	assert_int_equal(f->flushes, 2);
	full_with(f, 800);
	assert_int_equal(f->flushes, 3);
}

static void a_flush_that_found_no_room_is_tried_again(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	full_with(f, 1000);
	f->flush_rv = -ENOSPC;
	full_with(f, 900);
	full_with(f, 900); /* Not at once. */
	assert_int_equal(f->flushes, 2);
	assert_true(f->compaction.wait_until_ms <=
		    uv_now(&f->loop.uv) + COMPACTION_RETRY_MS);
	f->compaction.wait_until_ms = 0;
	full_with(f, 900);
	assert_int_equal(f->flushes, 3);
	assert_int_equal(f->reclaims, 0);
	f->flush_rv = 0;
	f->compaction.wait_until_ms = 0;
	full_with(f, 900);
	full_with(f, 900);
	assert_int_equal(f->flushes, 4);
	assert_int_equal(f->reclaims, 1);
}

/* One of its own might take the room that removals need. */
static void the_database_compacts_by_itself_while_there_is_room(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	compaction_disk_full(&f->compaction, false);
	compaction_disk_full(&f->compaction, true); /* Before it was told. */
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->tellings, 2);
	assert_int_equal(f->itself, STORE_COMPACT_OFF);
	has_room(f);
	assert_int_equal(f->itself, STORE_COMPACT_ON);
	has_room(f);
	assert_int_equal(f->tellings, 3);
	compaction_installed(&f->compaction, 100); /* Another database. */
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->tellings, 4);
	assert_int_equal(f->itself, STORE_COMPACT_ON);
}

static void that_is_put_off_until_a_burst_ends(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	commit(f, 110, INTERVAL);
	has_room(f);
	assert_int_equal(f->itself, STORE_COMPACT_ON);
	compaction_note(&f->compaction, INTERVAL);
	compaction_note(&f->compaction, INTERVAL);
	f->compaction.burst_until_ms = UINT64_MAX; /* However slow this is. */
	has_room(f);
	assert_int_equal(f->itself, STORE_COMPACT_DEFERRED);
	full_with(f, 1000);
	assert_int_equal(f->itself, STORE_COMPACT_OFF);
	f->compaction.burst_until_ms = uv_now(&f->loop.uv);
	has_room(f);
	assert_int_equal(f->itself, STORE_COMPACT_ON);
}

/* Else the next writer would be held back for what is long done. */
static void a_store_that_is_behind_is_told_again(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->pace = 1;
	has_room(f);
	has_room(f);
	f->pace = 0;
	has_room(f);
	assert_int_equal(f->tellings, 2);
}

/* It may be tried for hours. */
static void that_there_is_no_room_is_logged_once(void **state)
{
	struct fixture *f = *state;
	char line[512];
	FILE *file = tmpfile();
	unsigned lines = 0;

	assert_on_loop();
	assert_non_null(file);
	f->logger = (struct logger){fileno(file), LOGGER_INFO};
	f->flush_rv = -ENOSPC;
	for (unsigned i = 0; i < 3; i++) {
		full_with(f, 1000);
		f->compaction.wait_until_ms = 0;
	}
	f->logger.fd = -1;
	assert_int_equal(f->flushes, 3);
	rewind(file);
	while (fgets(line, sizeof(line), file) != NULL) {
		assert_non_null(strstr(line, "flush-failed"));
		lines++;
	}
	assert_int_equal(lines, 1);
	(void)fclose(file);
}

static void much_that_was_removed_is_reclaimed_from_any_disk(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->used = 1000;
	f->reclaimable = COMPACTION_REMOVED_BYTES_MIN + 250;
	has_room(f);
	assert_int_equal(f->reclaims, 0);
	f->reclaimable++;
	has_room(f); /* Not at once. */
	assert_int_equal(f->reclaims, 0);
	f->compaction.wait_until_ms = 0;
	has_room(f);
	assert_int_equal(f->reclaims, 1);
	assert_int_equal(f->flushes, 0);
}

/* One that failed, say; it does not tell. */
static void what_was_not_reclaimed_is_tried_again(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	full_with(f, 1000);
	f->reclaimable = COMPACTION_RECLAIM_BYTES_MIN + 250;
	full_with(f, 1000);
	assert_int_equal(f->reclaims, 0);
	f->reclaimable++;
	f->compaction.wait_until_ms = 0;
	full_with(f, 1000);
	assert_int_equal(f->reclaims, 1);
	full_with(f, 1000); /* Not at once. */
	assert_int_equal(f->reclaims, 1);
	assert_true(f->compaction.wait_until_ms <=
		    uv_now(&f->loop.uv) + COMPACTION_RECLAIM_MS);
	f->compaction.wait_until_ms = 0;
	full_with(f, 1000);
	assert_int_equal(f->reclaims, 2);
}

static void reclaiming_ends_early_with_the_node(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	full_with(f, 1000);
	full_with(f, 900);
	compaction_disk_full(&f->compaction, true);
	compaction_stop(&f->compaction);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->reclaim_stops, 1);
	compaction_disk_full(&f->compaction, false);
	full_with(f, 1);
	assert_int_equal(f->reclaims, 1);
}

static void after_the_end_nothing_begins_and_nothing_is_forgotten(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->applied = 150;
	compaction_note(&f->compaction, INTERVAL);
	compaction_stop(&f->compaction);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->flushes, 1);
	assert_int_equal(f->compactions, 0);
	commit(f, 160, INTERVAL);
	assert_int_equal(f->flushes, 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_flushes_when_enough_was_committed),
		TEST(what_was_flushed_the_time_before_is_forgotten),
		TEST(only_one_flush_runs_at_a_time),
		TEST(what_a_member_needs_is_not_compacted),
		TEST(a_full_disk_is_waited_for),
		TEST(a_flush_that_fails_is_a_fault),
		TEST(a_core_that_refuses_is_asked_again),
		TEST(after_another_database_was_installed_it_counts_anew),
		TEST(what_becomes_full_is_flushed),
		TEST(what_is_removed_from_a_full_disk_is_reclaimed),
		TEST(a_removal_stays_due_until_it_is_reclaimed),
		TEST(or_until_the_disk_has_room),
		TEST(a_full_disk_is_not_flushed_while_it_is_reclaimed),
		TEST(a_flush_that_found_no_room_is_tried_again),
		TEST(the_database_compacts_by_itself_while_there_is_room),
		TEST(that_is_put_off_until_a_burst_ends),
		TEST(a_store_that_is_behind_is_told_again),
		TEST(that_there_is_no_room_is_logged_once),
		TEST(much_that_was_removed_is_reclaimed_from_any_disk),
		TEST(what_was_not_reclaimed_is_tried_again),
		TEST(reclaiming_ends_early_with_the_node),
		TEST(after_the_end_nothing_begins_and_nothing_is_forgotten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
