/*
 * Tests when the database is flushed, how far the log is compacted, and how
 * space is reclaimed. The store, Raft and the log are mocks. The loop and the
 * worker threads are real.
 */
#include <stdatomic.h>

#include "cluster/snapshot/compaction.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { INTERVAL = 1000 };

struct fixture {
	struct compaction compaction;
	struct loop loop;
	struct logger logger;
	struct space space;
	struct consensus *consensus; /* Never dereferenced. */

	/* What the mocks return. */
	uint64_t applied;
	int flush_rv;
	int compact_rv;
	uint64_t retained;
	uint64_t used;
	bool cannot_reclaim;
	unsigned throttle_rate;

	/* What the mocks were called with. */
	atomic_uint flushes;
	atomic_uint reclaims;
	atomic_uint reclaim_stops;
	atomic_uint mode_changes;
	_Atomic enum store_auto_compaction mode;
	uint64_t reclaimable;
	unsigned compactions;
	uint64_t compact_index;
	uint64_t discarded;
	int fault;
};

static struct fixture *now;

/* The linker substitutes these for the real functions (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_store_applied_index(struct store *store);
int __wrap_store_flush(struct store *store, uint64_t *index);
void __wrap_store_usage(struct store *store, struct store_usage *out);
uint64_t __wrap_store_disk_bytes(struct store *store);
unsigned __wrap_store_throttle_rate(struct store *store);
bool __wrap_store_reclaim(struct store *store);
void __wrap_store_compact_names(struct store *store);
void __wrap_store_reclaim_stop(struct store *store);
void __wrap_store_set_auto_compaction(struct store *store,
				      enum store_auto_compaction wanted);
uint64_t __wrap_store_reclaimable(struct store *store);
int __wrap_consensus_compact(struct consensus *c, uint64_t index,
			     unsigned trailing, uint64_t *forget,
			     uint64_t now_ms);
void __wrap_log_compact(struct log *log, uint64_t index);

uint64_t __wrap_store_applied_index(struct store *)
{
	return now->applied;
}

int __wrap_store_flush(struct store *, uint64_t *index)
{
	now->flushes++;
	if (now->flush_rv == 0) {
		*index = now->applied;
	}
	return now->flush_rv;
}

void __wrap_store_usage(struct store *, struct store_usage *out)
{
	*out = (struct store_usage){.bytes = now->used};
}

uint64_t __wrap_store_disk_bytes(struct store *)
{
	return now->used;
}

unsigned __wrap_store_throttle_rate(struct store *)
{
	return now->throttle_rate;
}

bool __wrap_store_reclaim(struct store *)
{
	now->reclaims++;
	return !now->cannot_reclaim;
}

uint64_t __wrap_store_reclaimable(struct store *)
{
	return now->reclaimable;
}

void __wrap_store_compact_names(struct store *)
{
}

void __wrap_store_reclaim_stop(struct store *)
{
	now->reclaim_stops++;
}

void __wrap_store_set_auto_compaction(struct store *,
				      enum store_auto_compaction wanted)
{
	now->mode_changes++;
	now->mode = wanted;
}

int __wrap_consensus_compact(struct consensus *, uint64_t index,
			     unsigned trailing, uint64_t *forget, uint64_t)
{
	if (now->compact_rv != 0) {
		return now->compact_rv;
	}
	now->compactions++;
	now->compact_index = index;
	*forget = index - trailing;
	return 0;
}

void __wrap_log_compact(struct log *, uint64_t index)
{
	now->discarded = index;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void fault_cb(void *ctx, int rv)
{
	struct fixture *f = ctx;

	f->fault = rv;
}

static uint64_t retain_cb(void *ctx)
{
	const struct fixture *f = ctx;

	return f->retained;
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct compaction_config config;

	assert_non_null(f);
	now = f;
	f->logger.fd = -1;
	f->space.free_bytes = UINT64_C(1) << 40;
	f->applied = 100;
	f->consensus = (struct consensus *)(void *)f;
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	config = (struct compaction_config){
		.loop = &f->loop,
		.space = &f->space,
		.consensus = &f->consensus,
		.logger = &f->logger,
		.fault_cb = fault_cb,
		.retain_cb = retain_cb,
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

#define FIXTURE struct fixture *f, set_up, tear_down

/* Commits and applies entries, and waits for the resulting work. */
static void commit(struct fixture *f, uint64_t applied, size_t bytes) ON_LOOP
{
	f->applied = applied;
	compaction_committed(&f->compaction, bytes);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

TEST(each_interval_triggers_a_flush, FIXTURE)
{
	assert_on_loop();
	commit(f, 110, INTERVAL - 1);
	assert_int_equal(f->flushes, 0);
	commit(f, 111, 1);
	assert_int_equal(f->flushes, 1);
	commit(f, 120, INTERVAL - 1); /* The count has restarted. */
	assert_int_equal(f->flushes, 1);
	commit(f, 121, (size_t)10 * INTERVAL);
	assert_int_equal(f->flushes, 2);
}

/* One interval is retained for members that were briefly away. */
TEST(the_log_is_discarded_up_to_the_previous_flush, FIXTURE)
{
	assert_on_loop();
	commit(f, 150, INTERVAL);
	assert_int_equal(f->compact_index, 150);
	assert_int_equal(f->discarded, 100);
	commit(f, 170, INTERVAL);
	assert_int_equal(f->discarded, 150);
	commit(f, 170, INTERVAL); /* Nothing was applied meanwhile. */
	assert_int_equal(f->flushes, 3);
	assert_int_equal(f->compactions, 2);
}

TEST(only_one_flush_runs_at_a_time, FIXTURE)
{
	assert_on_loop();
	f->applied = 150;
	compaction_committed(&f->compaction, INTERVAL);
	compaction_committed(&f->compaction, INTERVAL);
	compaction_committed(&f->compaction, INTERVAL);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->flushes, 1);
	/* What was committed while it ran counts for the next. */
	commit(f, 160, 0);
	assert_int_equal(f->flushes, 2);
}

/*
 * A member receives a snapshot at index 142 and then needs the later entries.
 */
TEST(retained_entries_are_not_compacted, FIXTURE)
{
	assert_on_loop();
	f->retained = 142;
	commit(f, 150, INTERVAL);
	assert_int_equal(f->compact_index, 142);
	assert_int_equal(f->discarded, 100);
	commit(f, 200, INTERVAL);
	assert_int_equal(f->compactions, 1);
	f->retained = 190;
	commit(f, 250, INTERVAL);
	assert_int_equal(f->compact_index, 190);
	assert_int_equal(f->discarded, 142);
	f->retained = 0;
	commit(f, 300, INTERVAL);
	assert_int_equal(f->compact_index, 300);
	assert_int_equal(f->discarded, 190);
}

/* The log is kept, and the flush is retried. */
TEST(enospc_postpones_compaction, FIXTURE)
{
	assert_on_loop();
	f->flush_rv = -ENOSPC;
	commit(f, 150, INTERVAL);
	commit(f, 160, INTERVAL);
	assert_int_equal(f->flushes, 2);
	assert_int_equal(f->compactions, 0);
	assert_int_equal(f->discarded, 0);
	assert_int_equal(f->fault, 0);
	f->flush_rv = 0;
	commit(f, 170, INTERVAL);
	assert_int_equal(f->compact_index, 170);
	assert_int_equal(f->discarded, 100);
}

TEST(a_flush_that_fails_is_a_fault, FIXTURE)
{
	static const int errors[] = {-EIO, -EBADMSG};

	assert_on_loop();
	for (size_t i = 0; i < 2; i++) {
		f->flush_rv = errors[i];
		commit(f, 150, INTERVAL);
		assert_int_equal(f->fault, errors[i]);
		assert_int_equal(f->compactions, 0);
		assert_int_equal(f->discarded, 0);
	}
}

/* For example while a snapshot is being installed. */
TEST(a_refused_compaction_is_retried, FIXTURE)
{
	assert_on_loop();
	f->compact_rv = -EBUSY;
	commit(f, 150, INTERVAL);
	assert_int_equal(f->discarded, 0);
	assert_int_equal(f->fault, 0);
	f->compact_rv = 0;
	f->consensus = NULL;
	commit(f, 160, INTERVAL);
	assert_int_equal(f->compactions, 0);
	f->consensus = (struct consensus *)(void *)f;
	commit(f, 170, INTERVAL);
	assert_int_equal(f->discarded, 100);
}

TEST(installing_a_snapshot_restarts_the_interval, FIXTURE)
{
	assert_on_loop();
	compaction_committed(&f->compaction, INTERVAL - 1);
	compaction_installed(&f->compaction, 500);
	commit(f, 501, INTERVAL - 1);
	assert_int_equal(f->flushes, 0);
	commit(f, 510, 1);
	assert_int_equal(f->discarded, 500);
}

/* Reports a full disk with this usage, and waits for the resulting work. */
static void report_full(struct fixture *f, uint64_t used) ON_LOOP
{
	f->used = used;
	compaction_disk_full(&f->compaction, true);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

/* Reports free space, and waits for the resulting work. */
static void report_space(struct fixture *f) ON_LOOP
{
	compaction_disk_full(&f->compaction, false);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

/* The flush must run while there is still space for it. */
TEST(a_full_disk_triggers_a_flush, FIXTURE)
{
	assert_on_loop();
	report_space(f);
	assert_int_equal(f->flushes, 0);
	f->applied = 150;
	report_full(f, 1000);
	assert_int_equal(f->flushes, 1);
	assert_int_equal(f->compact_index, 150);
	report_full(f, 1000);
	assert_int_equal(f->flushes, 1);
	report_space(f);
	report_full(f, 5000); /* Usage grew while there was space. */
	assert_int_equal(f->flushes, 2);
	report_full(f, 5000);
	assert_int_equal(f->reclaims, 0);
}

/* The deletion is flushed first, because reclaiming needs space too. */
TEST(deletions_on_a_full_disk_are_reclaimed, FIXTURE)
{
	assert_on_loop();
	report_full(f, 1000);
	report_full(f, 999);
	assert_int_equal(f->flushes, 2);
	assert_int_equal(f->reclaims, 0);
	report_full(f, 999);
	assert_int_equal(f->reclaims, 1);
	report_full(f, 1000);
	report_full(f, 1000);
	assert_int_equal(f->reclaims, 1);
	report_full(f, 998);
	report_full(f, 998);
	assert_int_equal(f->flushes, 3);
	assert_int_equal(f->reclaims, 2);
	assert_int_equal(f->reclaim_stops, 0);
}

TEST(a_removal_stays_due_until_it_is_reclaimed, FIXTURE)
{
	assert_on_loop();
	f->cannot_reclaim = true;
	report_full(f, 1000);
	report_full(f, 999);
	report_full(f, 999);
	assert_int_equal(f->reclaims, 1);
	f->cannot_reclaim = false;
	for (int i = 0; i < 2; i++) {
		f->compaction.wait_until_ms = 0;
		report_full(f, 999);
		assert_int_equal(f->reclaims, 2);
	}
}

/* With active readers, each reclaim may leave some behind, without end. */
TEST(reclaim_retries_stop_when_space_is_free, FIXTURE)
{
	assert_on_loop();
	f->cannot_reclaim = true;
	report_full(f, 1000);
	report_full(f, 999);
	for (int i = 0; i < 2; i++) {
		f->compaction.wait_until_ms = 0;
		report_space(f);
		assert_int_equal(f->reclaims, 1);
	}
}

/* A reclaim uses space before it frees any, so the flush would fail. */
TEST(a_full_disk_is_not_flushed_while_it_is_reclaimed, FIXTURE)
{
	assert_on_loop();
	report_full(f, 1000);
	report_full(f, 900);
	compaction_disk_full(&f->compaction, true);
	assert_true(f->compaction.reclaim.running);
	f->used = 800;
	compaction_disk_full(&f->compaction, true);
	assert_false(f->compaction.flush.running);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->reclaims, 1);
	assert_int_equal(f->flushes, 2);
	report_full(f, 800);
	assert_int_equal(f->flushes, 3);
}

TEST(a_flush_is_retried_after_enospc, FIXTURE)
{
	assert_on_loop();
	report_full(f, 1000);
	f->flush_rv = -ENOSPC;
	report_full(f, 900);
	report_full(f, 900); /* Not at once. */
	assert_int_equal(f->flushes, 2);
	assert_true(f->compaction.wait_until_ms <=
		    uv_now(&f->loop.uv) + COMPACTION_RETRY_MS);
	f->compaction.wait_until_ms = 0;
	report_full(f, 900);
	assert_int_equal(f->flushes, 3);
	assert_int_equal(f->reclaims, 0);
	f->flush_rv = 0;
	f->compaction.wait_until_ms = 0;
	report_full(f, 900);
	report_full(f, 900);
	assert_int_equal(f->flushes, 4);
	assert_int_equal(f->reclaims, 1);
}

/* A background compaction might use the space that deletions need. */
TEST(background_compaction_is_off_on_a_full_disk, FIXTURE)
{
	assert_on_loop();
	compaction_disk_full(&f->compaction, false);
	/* Before the mode was set. */
	compaction_disk_full(&f->compaction, true);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->mode_changes, 2);
	assert_int_equal(f->mode, STORE_COMPACT_OFF);
	report_space(f);
	assert_int_equal(f->mode, STORE_COMPACT_ON);
	report_space(f);
	assert_int_equal(f->mode_changes, 3);
	compaction_installed(&f->compaction, 100); /* Another database. */
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->mode_changes, 4);
	assert_int_equal(f->mode, STORE_COMPACT_ON);
}

TEST(background_compaction_is_postponed_in_a_burst, FIXTURE)
{
	assert_on_loop();
	commit(f, 110, INTERVAL);
	report_space(f);
	assert_int_equal(f->mode, STORE_COMPACT_ON);
	compaction_committed(&f->compaction, INTERVAL);
	compaction_committed(&f->compaction, INTERVAL);
	f->compaction.burst_until_ms = UINT64_MAX; /* Independent of timing. */
	report_space(f);
	assert_int_equal(f->mode, STORE_COMPACT_DEFERRED);
	report_full(f, 1000);
	assert_int_equal(f->mode, STORE_COMPACT_OFF);
	f->compaction.burst_until_ms = uv_now(&f->loop.uv);
	report_space(f);
	assert_int_equal(f->mode, STORE_COMPACT_ON);
}

/* Otherwise the next writer would be throttled for a backlog that is gone. */
TEST(the_throttle_rate_is_refreshed_while_not_zero, FIXTURE)
{
	assert_on_loop();
	f->throttle_rate = 1;
	report_space(f);
	report_space(f);
	f->throttle_rate = 0;
	report_space(f);
	assert_int_equal(f->mode_changes, 2);
}

/* The flush may be retried for hours. */
TEST(enospc_is_logged_once, FIXTURE)
{
	char line[512];
	FILE *file = tmpfile();
	unsigned lines = 0;

	assert_on_loop();
	assert_non_null(file);
	f->logger = (struct logger){fileno(file), LOGGER_INFO};
	f->flush_rv = -ENOSPC;
	for (unsigned i = 0; i < 3; i++) {
		report_full(f, 1000);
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

TEST(large_deletions_are_reclaimed_on_any_disk, FIXTURE)
{
	assert_on_loop();
	f->used = 1000;
	f->reclaimable = COMPACTION_REMOVED_BYTES_MIN + 250;
	report_space(f);
	assert_int_equal(f->reclaims, 0);
	f->reclaimable++;
	report_space(f); /* Not at once. */
	assert_int_equal(f->reclaims, 0);
	f->compaction.wait_until_ms = 0;
	report_space(f);
	assert_int_equal(f->reclaims, 1);
	assert_int_equal(f->flushes, 0);
}

TEST(less_deleted_data_stays_as_the_disk_fills, FIXTURE)
{
	static const struct {
		uint64_t free_mib;
		uint64_t kept_mib;
	} cases[] = {{2000, 256}, {1200, 100}, {1010, 16}, {900, 16}};

	assert_on_loop();
	f->space.config.reserve_bytes = UINT64_C(1000) << 20;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		f->space.free_bytes = cases[i].free_mib << 20;
		for (size_t excess = 0; excess <= 1; excess++) {
			f->reclaimable = (cases[i].kept_mib << 20) + excess;
			f->compaction.wait_until_ms = 0;
			report_space(f);
			assert_int_equal(f->reclaims, i + excess);
		}
	}
}

/* For example after a compaction that failed without reporting it. */
TEST(leftover_space_is_reclaimed_later, FIXTURE)
{
	assert_on_loop();
	report_full(f, 1000);
	f->reclaimable = COMPACTION_RECLAIM_BYTES_MIN + 250;
	report_full(f, 1000);
	assert_int_equal(f->reclaims, 0);
	f->reclaimable++;
	f->compaction.wait_until_ms = 0;
	report_full(f, 1000);
	assert_int_equal(f->reclaims, 1);
	report_full(f, 1000); /* Not at once. */
	assert_int_equal(f->reclaims, 1);
	assert_true(f->compaction.wait_until_ms <=
		    uv_now(&f->loop.uv) + COMPACTION_RECLAIM_MS);
	f->compaction.wait_until_ms = 0;
	report_full(f, 1000);
	assert_int_equal(f->reclaims, 2);
}

TEST(stopping_interrupts_a_reclaim, FIXTURE)
{
	assert_on_loop();
	report_full(f, 1000);
	report_full(f, 900);
	compaction_disk_full(&f->compaction, true);
	compaction_stop(&f->compaction);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->reclaim_stops, 1);
	compaction_disk_full(&f->compaction, false);
	report_full(f, 1);
	assert_int_equal(f->reclaims, 1);
}

TEST(nothing_is_started_or_compacted_after_stopping, FIXTURE)
{
	assert_on_loop();
	f->applied = 150;
	compaction_committed(&f->compaction, INTERVAL);
	compaction_stop(&f->compaction);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->flushes, 1);
	assert_int_equal(f->compactions, 0);
	commit(f, 160, INTERVAL);
	assert_int_equal(f->flushes, 1);
}
