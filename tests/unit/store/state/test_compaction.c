/*
 * Tests flushing, space reclamation and the choice of compaction mode. Flushed
 * state survives a crash, and after a crash all records are from the same
 * entry.
 *
 * The crashing process is this program, executed again with arguments, because
 * a plain fork would lack RocksDB's threads.
 */
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "store/base/check.h"
#include "store/db/db.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/fixtures/store_random.h"
#include "tests/lib/test.h"

enum {
	SMALL_BUFFERS = 128 * 1024,
	LARGE_WRITES = 90000,
	FLUSH_WAIT_MS = 30000,
};

static uint64_t free_bytes = UINT64_MAX; /* UINT64_MAX means unknown. */

/* These replace the real functions through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_disk_free_bytes(const char *path, uint64_t *out);

int __wrap_disk_free_bytes(const char *, uint64_t *out)
{
	*out = free_bytes;
	return free_bytes == UINT64_MAX ? -EIO : 0;
}

static int last_mode = -1; /* The last mode that was set. */

void __wrap_db_set_auto_compaction(struct db *db, enum db_auto_compaction how);

void __wrap_db_set_auto_compaction(struct db *, enum db_auto_compaction how)
{
	last_mode = (int)how;
}

static const struct db_backlog *backlog; /* NULL uses the real backlog. */

struct db_backlog __wrap_db_backlog(struct db *db);
struct db_backlog __real_db_backlog(struct db *db);

struct db_backlog __wrap_db_backlog(struct db *db)
{
	return backlog != NULL ? *backlog : __real_db_backlog(db);
}

static uint64_t now_ms;

uint64_t __wrap_clock_ms(void);

uint64_t __wrap_clock_ms(void)
{
	return now_ms;
}

static unsigned failures_left; /* Compactions that will fail. */
static bool fails_late;        /* They fail after doing their work. */

bool __wrap_db_compact(struct db *db, uint8_t first, enum db_compact what);
bool __real_db_compact(struct db *db, uint8_t first, enum db_compact what);

bool __wrap_db_compact(struct db *db, uint8_t first, enum db_compact what)
{
	if (failures_left == 0) {
		return __real_db_compact(db, first, what);
	}
	if (fails_late) {
		assert_true(__real_db_compact(db, first, what));
	}
	failures_left--;
	return false;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	free_bytes = UINT64_MAX;
	backlog = NULL;
	*state = fixture_new_closed();
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* ---- The process that crashes --------------------------------------- */

struct crash {
	uint64_t seed;
	uint64_t entries;  /* Entries to apply before the crash. */
	uint64_t flush_at; /* store_flush() after this entry; 0: never. */
	size_t buffers;    /* Write buffer size in bytes. */
};

static void feed(struct store_fixture *f, struct store_random *r,
		 uint64_t up_to)
{
	while (r->index < up_to) {
		assert_int_equal(fixture_apply(f, random_entry(r)), 0);
		random_learn(r, f->results, f->n);
	}
}

/* An automatic flush runs in the background, at the pace of the disk. */
static void await_first_flush(struct store *store)
{
	for (unsigned ms = 0; store_disk_bytes(store) == 0; ms++) {
		CHECK(ms < FLUSH_WAIT_MS);
		(void)usleep(1000);
	}
}

/* Applies entries and kills itself. run_and_crash() passes the arguments. */
static void crash_main(char **argv)
{
	struct store_fixture *f = check_calloc(1, sizeof(*f));
	struct store_random *r = check_malloc(sizeof(*r));
	uint64_t flush_at = strtoull(argv[5], NULL, 10);
	uint64_t entries = strtoull(argv[4], NULL, 10);
	uint64_t index;

	thread_become_apply();
	f->config.dir = argv[2];
	f->config.write_buffer_bytes = strtoull(argv[6], NULL, 10);
	f->results = check_calloc(COMMAND_BATCH_MAX, sizeof(f->results[0]));
	random_init(r, strtoull(argv[3], NULL, 10));
	r->data_max = LARGE_WRITES;
	CHECK(store_open(&f->store, &f->config, NULL) == 0);
	if (flush_at != 0) {
		feed(f, r, flush_at);
		CHECK(store_flush(f->store, &index) == 0);
		CHECK(index == flush_at);
	}
	feed(f, r, entries);
	if (f->config.write_buffer_bytes == SMALL_BUFFERS) {
		await_first_flush(f->store);
	}
	(void)raise(SIGKILL);
}

static void run_and_crash(struct store_fixture *f, const struct crash *crash)
{
	char seed[32];
	char entries[32];
	char flush_at[32];
	char buffers[32];
	char *args[] = {(char *)"test_compaction",
			(char *)"crash",
			f->db,
			seed,
			entries,
			flush_at,
			buffers,
			NULL};
	int status;
	pid_t pid;

	(void)snprintf(seed, sizeof(seed), "%llu",
		       (unsigned long long)crash->seed);
	(void)snprintf(entries, sizeof(entries), "%llu",
		       (unsigned long long)crash->entries);
	(void)snprintf(flush_at, sizeof(flush_at), "%llu",
		       (unsigned long long)crash->flush_at);
	(void)snprintf(buffers, sizeof(buffers), "%zu", crash->buffers);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		(void)execv("/proc/self/exe", args);
		_exit(127);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
}

/*
 * Asserts that the store equals a reference that applied exactly the entries up
 * to its index, and that both then continue alike. Returns that index.
 */
static uint64_t assert_state_of_an_entry(struct store_fixture *f,
					 const struct crash *crash)
{
	struct store_fixture *reference = fixture_new_closed();
	struct store_random *r = check_malloc(sizeof(*r));
	uint64_t index;
	char *want;
	char *got;
	int i;

	fixture_open(f);
	fixture_open(reference);
	index = store_applied_index(f->store);
	random_init(r, crash->seed);
	r->data_max = LARGE_WRITES;
	feed(reference, r, index);
	store_check(f->store);
	for (i = 0; i < 2; i++) {
		want = fixture_dump(reference->store);
		got = fixture_dump(f->store);
		assert_true(strcmp(want, got) == 0);
		free(want);
		free(got);
		while (i == 0 && r->index < crash->entries) {
			struct entry *entry = random_entry(r);

			assert_int_equal(fixture_apply(f, entry_ref(entry)), 0);
			assert_int_equal(fixture_apply(reference, entry), 0);
			random_learn(r, reference->results, reference->n);
		}
	}
	free(r);
	fixture_free(reference);
	return index;
}

/* ---- Tests ---------------------------------------------------------- */

TEST(flushed_entries_survive_a_crash, FIXTURE)
{
	const struct crash crash = {
		.seed = 1,
		.entries = 300,
		.flush_at = 200,
		.buffers = (size_t)16 << 20,
	};

	run_and_crash(f, &crash);
	assert_int_equal(assert_state_of_an_entry(f, &crash), 200);
}

TEST(without_a_flush_a_crash_leaves_an_empty_store, FIXTURE)
{
	const struct crash crash = {
		.seed = 2,
		.entries = 50,
		.buffers = (size_t)16 << 20,
	};

	run_and_crash(f, &crash);
	assert_int_equal(assert_state_of_an_entry(f, &crash), 0);
}

/* RocksDB flushes by itself when its buffers are full. */
TEST(an_automatic_flush_ends_at_an_entry_boundary)
{
	uint64_t seed;

	for (seed = 1; seed <= 6; seed++) {
		struct store_fixture *f = fixture_new_closed();
		const struct crash crash = {
			.seed = seed,
			.entries = 100 + seed * 37,
			.buffers = SMALL_BUFFERS,
		};

		run_and_crash(f, &crash);
		assert_true(assert_state_of_an_entry(f, &crash) > 0);
		fixture_free(f);
	}
}

TEST(a_flush_returns_the_durable_index, FIXTURE)
{
	uint64_t index = 99;

	fixture_open(f);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(index, 0);
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SESSION_OPEN,
						.node_id = 1}),
		0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(index, 1);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(index, 1);
}

static void open_with_session(struct store_fixture *f)
{
	const struct command open = {.type = COMMAND_SESSION_OPEN,
				     .node_id = 1};

	fixture_open(f);
	assert_int_equal(fixture_run(f, open), 0);
}

/* The flush would fail, and RocksDB would then refuse even deletions. */
TEST(no_flush_starts_on_a_full_disk, FIXTURE)
{
	uint64_t index = 99;
	int fd;

	open_with_session(f);
	free_bytes = 0;
	assert_int_equal(store_flush(f->store, &index), -ENOSPC);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), -ENOSPC);
	assert_int_equal(index, 99);
	assert_int_equal(store_disk_bytes(f->store), 0);
	(void)fixture_mkdir(f, STORE_ROOT_INO, "a");
	assert_int_equal(fixture_rmdir(f, STORE_ROOT_INO, "a"), 0);
	free_bytes = UINT64_MAX;
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(index, store_applied_index(f->store));
	assert_true(store_disk_bytes(f->store) > 0);
}

/* Creates an incompressible file of 3 MB. */
static uint64_t create_large(struct store_fixture *f, const char *name)
{
	static uint8_t data[100000];
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, name, "");
	uint32_t noise = (uint32_t)ino;
	unsigned i;

	for (i = 0; i < sizeof(data); i++) {
		noise = noise * 1664525 + 1013904223;
		data[i] = (uint8_t)(noise >> 24);
	}
	for (i = 0; i < 30; i++) {
		assert_int_equal(fixture_write(f, ino, i * sizeof(data), data,
					       sizeof(data), 0),
				 0);
	}
	return ino;
}

TEST(deleted_data_needs_no_flush_space, FIXTURE)
{
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = create_large(f, "a");
	free_bytes = 2 << 20;
	assert_int_equal(store_flush(f->store, &index), -ENOSPC);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

/* An orphan is flushed like any other file until it is swept. */
TEST(an_orphan_still_needs_flush_space, FIXTURE)
{
	uint64_t index;

	open_with_session(f);
	(void)create_large(f, "a");
	free_bytes = 2 << 20;
	assert_int_equal(fixture_unlink(f, STORE_ROOT_INO, "a"), 0);
	assert_int_equal(store_flush(f->store, &index), -ENOSPC);
	fixture_sweep(f);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

/* The compaction needs space for a copy of the live data. */
TEST(reclaiming_does_not_start_without_space, FIXTURE)
{
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = create_large(f, "a");
	(void)create_large(f, "b");
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	free_bytes = 3 << 20;
	store_reclaim(f->store);
	assert_true(store_disk_bytes(f->store) > 6000000);
	free_bytes = 5 << 20;
	store_reclaim(f->store);
	assert_in_range(store_disk_bytes(f->store), 3000000, 4000000);
}

static bool compacts_names(struct store_fixture *f)
{
	const uint64_t before = store_disk_bytes(f->store);

	assert_int_equal(
		fixture_rename(f, STORE_ROOT_INO, "a", STORE_ROOT_INO, "b", 0),
		0);
	assert_int_equal(
		fixture_rename(f, STORE_ROOT_INO, "b", STORE_ROOT_INO, "a", 0),
		0);
	store_compact_names(f->store);
	return store_disk_bytes(f->store) != before; /* It has flushed. */
}

TEST(names_are_compacted_after_many_removals_if_there_is_space, FIXTURE)
{
	open_with_session(f);
	(void)fixture_create(f, STORE_ROOT_INO, "a", "");
	store_set_auto_compaction(f->store, STORE_COMPACT_ON);
	assert_false(compacts_names(f));
	free_bytes = 100 << 20;
	for (int i = 0; i < 8192; i++) {
		assert_false(compacts_names(f));
	}
	free_bytes = 1 << 30;
	store_set_auto_compaction(f->store, STORE_COMPACT_OFF);
	assert_false(compacts_names(f));
	store_set_auto_compaction(f->store, STORE_COMPACT_ON);
	assert_true(compacts_names(f));
	assert_false(compacts_names(f));
}

/* Flushes a 3 MB file, opens `view` if not NULL, and empties the file. */
static void remove_large(struct store_fixture *f, struct store_view **view)
{
	uint64_t ino = create_large(f, "a");
	uint64_t index;

	/* Make it long enough for a range deletion. */
	assert_int_equal(fixture_resize(f, ino, 100 << 20), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	if (view != NULL) {
		*view = store_view_open(f->store);
	}
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
}

static void open_with_holes(struct store_fixture *f)
{
	uint64_t ino;

	open_with_session(f);
	ino = fixture_create(f, STORE_ROOT_INO, "holes", "");
	assert_int_equal(fixture_resize(f, ino, 100 << 20), 0);
}

TEST(holes_do_not_hide_deleted_data, FIXTURE)
{
	open_with_holes(f);
	remove_large(f, NULL);
	assert_in_range(store_reclaimable(f->store), 2900000, 3100000);
	store_reclaim(f->store);
	assert_int_equal(store_reclaimable(f->store), 0);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

TEST(pinned_data_is_reclaimed_after_the_view_closes, FIXTURE)
{
	struct store_view *older;
	struct store_view *newer;

	open_with_session(f);
	remove_large(f, &older);
	store_reclaim(f->store);
	newer = store_view_open(f->store);
	store_view_close(f->store, older);
	store_reclaim(f->store);
	store_view_close(f->store, newer);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

/* Deletes two files and reclaims one while a view pins the other. */
static void reclaim_with_open_views(struct store_fixture *f)
{
	struct store_view *older;
	struct store_view *newer;

	remove_large(f, &older);
	assert_false(store_reclaim(f->store));
	remove_large(f, &newer);
	store_view_close(f->store, older);
	assert_false(store_reclaim(f->store));
	assert_in_range(store_disk_bytes(f->store), 3000000, 4000000);
	store_view_close(f->store, newer);
}

static void assert_reclaims_all(struct store_fixture *f)
{
	assert_in_range(store_reclaimable(f->store), 2900000, 3100000);
	assert_true(store_reclaim(f->store));
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

TEST(continuous_readers_do_not_block_reclaiming, FIXTURE)
{
	open_with_holes(f);
	reclaim_with_open_views(f);
	assert_reclaims_all(f);
}

TEST(pinned_data_is_reclaimed_after_a_restart, FIXTURE)
{
	open_with_session(f);
	reclaim_with_open_views(f);
	fixture_close(f);
	fixture_open(f);
	assert_reclaims_all(f);
}

static void assert_fails_once(struct store_fixture *f)
{
	failures_left = 1;
	assert_false(store_reclaim(f->store));
	assert_int_equal(failures_left, 0);
	assert_false(store_reclaim(f->store));
}

TEST(a_failed_compaction_is_retried_when_space_is_freed, FIXTURE)
{
	open_with_holes(f);
	free_bytes = 80 << 20;
	assert_fails_once(f);
	assert_int_equal(fixture_resize(f, create_large(f, "little"), 0), 0);
	assert_false(store_reclaim(f->store));
	remove_large(f, NULL);
	assert_fails_once(f);
	free_bytes = 95 << 20;
	assert_false(store_reclaim(f->store));
	free_bytes = 96 << 20;
	assert_reclaims_all(f);
}

/* Another process may have filled the disk only briefly. */
TEST(a_failed_compaction_is_retried_with_backoff, FIXTURE)
{
	static const uint64_t pauses[] = {30, 90, 210, 450, 930, 1890, 3600};

	open_with_holes(f);
	remove_large(f, NULL);
	free_bytes = 1 << 30;
	for (size_t i = 0; i < ARRAY_SIZE(pauses); i++) {
		assert_fails_once(f);
		now_ms += pauses[i] * 1000 - 1;
		assert_false(store_reclaim(f->store));
		now_ms++;
	}
	assert_reclaims_all(f);
	assert_fails_once(f);
	now_ms += pauses[0] * 1000;
	assert_true(store_reclaim(f->store));
}

TEST(data_pinned_in_a_failed_compaction_is_reclaimed, FIXTURE)
{
	open_with_holes(f);
	failures_left = 1;
	fails_late = true;
	reclaim_with_open_views(f);
	fails_late = false;
	now_ms += 30000;
	assert_reclaims_all(f);
}

TEST(automatic_compaction_follows_the_free_space, FIXTURE)
{
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = create_large(f, "a");
	assert_int_equal(store_flush(f->store, &index), 0);
	last_mode = -1;
	free_bytes = (64 << 20) + 2000000;
	store_set_auto_compaction(f->store, STORE_COMPACT_ON);
	assert_int_equal(last_mode, -1);
	free_bytes = (64 << 20) + 4000000;
	assert_int_equal(fixture_write(f, ino, 0, "a", 1, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(last_mode, DB_AUTO_STRICT);
	free_bytes = (64 << 20) + 2000000;
	assert_int_equal(fixture_write(f, ino, 0, "b", 1, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(last_mode, DB_AUTO_OFF);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(last_mode, DB_AUTO_STRICT);
	store_set_auto_compaction(f->store, STORE_COMPACT_OFF);
	assert_int_equal(last_mode, DB_AUTO_OFF);
}

TEST(reclaiming_waits_until_the_backlog_fits, FIXTURE)
{
	uint64_t inos[30];
	uint64_t index;

	open_with_session(f);
	free_bytes = 8ULL << 30;
	store_set_auto_compaction(f->store, STORE_COMPACT_DEFERRED);
	for (unsigned i = 0; i < ARRAY_SIZE(inos); i++) {
		inos[i] = create_large(f, (char[]){(char)('A' + i), '\0'});
	}
	assert_int_equal(store_flush(f->store, &index), 0);
	free_bytes = 87000000;
	for (unsigned i = 0; i < 2; i++) {
		assert_false(store_reclaim(f->store));
		assert_int_equal(fixture_resize(f, inos[i], 0), 0);
	}
	assert_true(store_reclaim(f->store));
	assert_in_range(store_disk_bytes(f->store), 84000000, 85000000);
	free_bytes = 70000000; /* Compacted data is no longer a backlog. */
	assert_true(store_reclaim(f->store));
}

TEST(compaction_is_deferred_within_limits, FIXTURE)
{
	enum { MIB = 1 << 20 };
	static const struct {
		struct db_backlog backlog;
		unsigned free_gib;
		bool defers; /* Request deferral before the flush. */
		enum db_auto_compaction mode;
		unsigned throttle_rate;
	} steps[] = {
		{{0, 0, 0}, 7, true, DB_AUTO_LENIENT, 0},
		{{0, 0, 0}, 8, true, DB_AUTO_OFF, 0},
		{{1100ULL * MIB, 79, 0}, 8, false, DB_AUTO_OFF, 0},
		{{1200ULL * MIB, 60, 0}, 8, false, DB_AUTO_LENIENT, 25600},
		{{500ULL * MIB, 3, 0}, 8, true, DB_AUTO_LENIENT, 0},
		{{MIB, 3, 0}, 8, false, DB_AUTO_LENIENT, 0},
		{{MIB, 20, 0}, 8, true, DB_AUTO_LENIENT, 35840},
		{{MIB, 3, 0}, 8, true, DB_AUTO_OFF, 0},
		{{MIB, 80, 0}, 8, false, DB_AUTO_LENIENT, 20480},
		{{MIB, 170, 0}, 8, false, DB_AUTO_LENIENT, 4096},
		{{MIB, 3, 0}, 8, true, DB_AUTO_OFF, 0},
		{{MIB, 60, 0}, 4, false, DB_AUTO_LENIENT, 25600},
		{{MIB, 60, 0}, 3, false, DB_AUTO_LENIENT, 25600},
		{{MIB, 3, 0}, 3, false, DB_AUTO_STRICT, 0},
		{{MIB, 20, 0}, 3, false, DB_AUTO_STRICT, 35840},
	};
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = create_large(f, "a");
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		backlog = &steps[i].backlog;
		free_bytes = (uint64_t)steps[i].free_gib << 30;
		if (steps[i].defers) {
			store_set_auto_compaction(f->store,
						  STORE_COMPACT_DEFERRED);
		}
		assert_int_equal(fixture_write(f, ino, 0, "a", 1, 0), 0);
		assert_int_equal(store_flush(f->store, &index), 0);
		assert_int_equal(last_mode, steps[i].mode);
		assert_int_equal(store_throttle_rate(f->store),
				 steps[i].throttle_rate);
	}
}

TEST(compaction_is_not_deferred_if_space_is_unknown, FIXTURE)
{
	fixture_open(f);
	last_mode = -1;
	store_set_auto_compaction(f->store, STORE_COMPACT_DEFERRED);
	assert_int_equal(last_mode, DB_AUTO_STRICT);
}

int main(int argc, char **argv)
{
	if (argc == 7 && strcmp(argv[1], "crash") == 0) {
		crash_main(argv);
	}
	return test_main(argc, argv);
}
