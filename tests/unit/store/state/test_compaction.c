/*
 * store/snapshot: what was flushed survives a crash, and after a crash all
 * records are as of one and the same entry.
 *
 * The process that crashes is this program again, started with arguments: a
 * fork alone would have RocksDB's threads missing.
 */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "store/base/check.h"
#include "store/db/db.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/fixtures/store_random.h"

enum {
	SMALL_BUFFERS = 128 * 1024,
	LARGE_WRITES = 90000,
};

static uint64_t free_bytes = UINT64_MAX; /* The disk does not tell. */

/* The linker puts it in the place of the real one (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_disk_free_bytes(const char *path, uint64_t *out);

int __wrap_disk_free_bytes(const char *path, uint64_t *out)
{
	(void)path;
	*out = free_bytes;
	return free_bytes == UINT64_MAX ? -EIO : 0;
}

static int compacts = -1; /* As the database was told last. */

void __wrap_db_compact_itself(struct db *db, enum db_itself how);

void __wrap_db_compact_itself(struct db *db, enum db_itself how)
{
	(void)db;
	compacts = (int)how;
}

static const struct db_backlog *backlog; /* NULL: the real one. */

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

static unsigned failures_left; /* Of compactions. */
static bool fails_late;        /* When the work is done. */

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

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* ---- The process that crashes --------------------------------------- */

struct crash {
	uint64_t seed;
	uint64_t entries;  /* To be applied before the crash. */
	uint64_t flush_at; /* store_flush() after this entry; 0: never. */
	size_t buffers;    /* Write buffers, bytes. */
};

static void feed(struct store_fixture *f, struct store_random *r,
		 uint64_t up_to)
{
	while (r->index < up_to) {
		assert_int_equal(fixture_apply(f, random_entry(r)), 0);
		random_learn(r, f->results, f->n);
	}
}

/* Never returns. Arguments as run_and_crash() has them. */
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
	(void)raise(SIGKILL);
}

static void run_and_crash(struct store_fixture *f, const struct crash *crash)
{
	char seed[32];
	char entries[32];
	char flush_at[32];
	char buffers[32];
	char *args[] = {(char *)"test_snapshot",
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
 * The store is as if the entries up to its index had been applied and nothing
 * else, and goes on from there. Returns that index.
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

static void what_was_flushed_survives_a_crash(void **state)
{
	struct store_fixture *f = *state;
	const struct crash crash = {
		.seed = 1,
		.entries = 300,
		.flush_at = 200,
		.buffers = (size_t)16 << 20,
	};

	run_and_crash(f, &crash);
	assert_int_equal(assert_state_of_an_entry(f, &crash), 200);
}

static void without_a_flush_a_crash_leaves_an_empty_store(void **state)
{
	struct store_fixture *f = *state;
	const struct crash crash = {
		.seed = 2,
		.entries = 50,
		.buffers = (size_t)16 << 20,
	};

	run_and_crash(f, &crash);
	assert_int_equal(assert_state_of_an_entry(f, &crash), 0);
}

/* RocksDB flushes by itself when its buffers are full. */
static void a_flush_of_its_own_is_the_state_of_an_entry(void **state)
{
	uint64_t flushed = 0;
	uint64_t seed;

	(void)state;
	for (seed = 1; seed <= 6; seed++) {
		struct store_fixture *f = fixture_new_closed();
		const struct crash crash = {
			.seed = seed,
			.entries = 100 + seed * 37,
			.buffers = SMALL_BUFFERS,
		};

		run_and_crash(f, &crash);
		flushed += assert_state_of_an_entry(f, &crash) > 0 ? 1 : 0;
		fixture_free(f);
	}
	assert_true(flushed >= 4); /* Else nothing was tried. */
}

static void a_flush_tells_what_it_reached(void **state)
{
	struct store_fixture *f = *state;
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

/* It would fail, and RocksDB take no writes after that: no removals either. */
static void on_a_full_disk_no_flush_is_begun(void **state)
{
	struct store_fixture *f = *state;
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

/* A file of 3 MB that cannot be compressed. */
static uint64_t make_large(struct store_fixture *f, const char *name)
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

static void what_was_removed_needs_no_room(void **state)
{
	struct store_fixture *f = *state;
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = make_large(f, "a");
	free_bytes = 2 << 20;
	assert_int_equal(store_flush(f->store, &index), -ENOSPC);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

/* Until it is gone here, too, it is written like all else. */
static void what_lost_its_name_needs_room_still(void **state)
{
	struct store_fixture *f = *state;
	uint64_t index;

	open_with_session(f);
	(void)make_large(f, "a");
	free_bytes = 2 << 20;
	assert_int_equal(fixture_unlink(f, STORE_ROOT_INO, "a"), 0);
	assert_int_equal(store_flush(f->store, &index), -ENOSPC);
	fixture_sweep(f);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

/* What is left is written anew first. */
static void reclaiming_without_room_is_not_begun(void **state)
{
	struct store_fixture *f = *state;
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = make_large(f, "a");
	(void)make_large(f, "b");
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

/* A file of 3 MB is on disk, and then emptied; `view` is opened in between. */
static void remove_large(struct store_fixture *f, struct store_view **view)
{
	uint64_t ino = make_large(f, "a");
	uint64_t index;

	/* So long that its blocks are deleted as one range. */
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

static void holes_do_not_hide_what_was_removed(void **state)
{
	struct store_fixture *f = *state;

	open_with_holes(f);
	remove_large(f, NULL);
	assert_in_range(store_reclaimable(f->store), 2900000, 3100000);
	store_reclaim(f->store);
	assert_int_equal(store_reclaimable(f->store), 0);
	assert_true(store_disk_bytes(f->store) < 1 << 20);
}

static void what_a_view_kept_is_reclaimed_after_it(void **state)
{
	struct store_fixture *f = *state;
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

/* Of two files one is reclaimed; a view keeps the other, and is closed. */
static void reclaim_beside_readers(struct store_fixture *f)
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

static void readers_without_a_pause_do_not_put_it_off(void **state)
{
	open_with_holes(*state);
	reclaim_beside_readers(*state);
	assert_reclaims_all(*state);
}

static void what_a_view_kept_is_found_after_a_restart(void **state)
{
	open_with_session(*state);
	reclaim_beside_readers(*state);
	fixture_close(*state);
	fixture_open(*state);
	assert_reclaims_all(*state);
}

static void assert_fails_once(struct store_fixture *f)
{
	failures_left = 1;
	assert_false(store_reclaim(f->store));
	assert_int_equal(failures_left, 0);
	assert_false(store_reclaim(f->store));
}

static void what_failed_is_tried_again_when_it_has_a_chance(void **state)
{
	struct store_fixture *f = *state;

	open_with_holes(f);
	free_bytes = 80 << 20;
	assert_fails_once(f);
	assert_int_equal(fixture_resize(f, make_large(f, "little"), 0), 0);
	assert_false(store_reclaim(f->store));
	remove_large(f, NULL);
	assert_fails_once(f);
	free_bytes = 95 << 20;
	assert_false(store_reclaim(f->store));
	free_bytes = 96 << 20;
	assert_reclaims_all(f);
}

/* Somebody else may have filled the disk for a moment. */
static void what_failed_is_tried_again_ever_more_rarely(void **state)
{
	static const uint64_t pauses[] = {30, 90, 210, 450, 930, 1890, 3600};
	struct store_fixture *f = *state;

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

static void what_a_view_kept_from_a_failed_one_is_reclaimed(void **state)
{
	open_with_holes(*state);
	failures_left = 1;
	fails_late = true;
	reclaim_beside_readers(*state);
	fails_late = false;
	now_ms += 30000;
	assert_reclaims_all(*state);
}

static void it_compacts_by_itself_while_there_is_room(void **state)
{
	struct store_fixture *f = *state;
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = make_large(f, "a");
	assert_int_equal(store_flush(f->store, &index), 0);
	compacts = -1;
	free_bytes = (64 << 20) + 2000000;
	store_compact_itself(f->store, STORE_COMPACT_NOW);
	assert_int_equal(compacts, -1);
	free_bytes = (64 << 20) + 4000000;
	assert_int_equal(fixture_write(f, ino, 0, "a", 1, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(compacts, DB_ITSELF_STRICT);
	free_bytes = (64 << 20) + 2000000;
	assert_int_equal(fixture_write(f, ino, 0, "b", 1, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(compacts, DB_ITSELF_NOT);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(compacts, DB_ITSELF_STRICT);
	store_compact_itself(f->store, STORE_COMPACT_NOT);
	assert_int_equal(compacts, DB_ITSELF_NOT);
}

static void no_reclaiming_begins_that_a_backlog_dooms(void **state)
{
	struct store_fixture *f = *state;
	uint64_t inos[30];
	uint64_t index;

	open_with_session(f);
	free_bytes = 8ULL << 30;
	store_compact_itself(f->store, STORE_COMPACT_LATER);
	for (unsigned i = 0; i < ARRAY_SIZE(inos); i++) {
		inos[i] = make_large(f, (char[]){(char)('A' + i), '\0'});
	}
	assert_int_equal(store_flush(f->store, &index), 0);
	free_bytes = 87000000;
	for (unsigned i = 0; i < 2; i++) {
		assert_false(store_reclaim(f->store));
		assert_int_equal(fixture_resize(f, inos[i], 0), 0);
	}
	assert_true(store_reclaim(f->store));
	assert_in_range(store_disk_bytes(f->store), 84000000, 85000000);
	free_bytes = 70000000; /* What is compacted is no backlog. */
	assert_true(store_reclaim(f->store));
}

static void compacting_is_put_off_within_bounds(void **state)
{
	enum { MIB = 1 << 20 };
	static const struct {
		struct db_backlog backlog;
		unsigned free_gib;
		bool is_asked; /* To put it off; else only flushed. */
		enum db_itself then;
		unsigned pace;
	} steps[] = {
		{{0, 0, 0}, 7, true, DB_ITSELF_LENIENT, 0},
		{{0, 0, 0}, 8, true, DB_ITSELF_NOT, 0},
		{{1100ULL * MIB, 79, 0}, 8, false, DB_ITSELF_NOT, 0},
		{{1200ULL * MIB, 60, 0}, 8, false, DB_ITSELF_LENIENT, 25600},
		{{500ULL * MIB, 3, 0}, 8, true, DB_ITSELF_LENIENT, 0},
		{{MIB, 3, 0}, 8, false, DB_ITSELF_LENIENT, 0},
		{{MIB, 20, 0}, 8, true, DB_ITSELF_LENIENT, 35840},
		{{MIB, 3, 0}, 8, true, DB_ITSELF_NOT, 0},
		{{MIB, 80, 0}, 8, false, DB_ITSELF_LENIENT, 20480},
		{{MIB, 170, 0}, 8, false, DB_ITSELF_LENIENT, 4096},
		{{MIB, 3, 0}, 8, true, DB_ITSELF_NOT, 0},
		{{MIB, 60, 0}, 4, false, DB_ITSELF_LENIENT, 25600},
		{{MIB, 60, 0}, 3, false, DB_ITSELF_LENIENT, 25600},
		{{MIB, 3, 0}, 3, false, DB_ITSELF_STRICT, 0},
		{{MIB, 20, 0}, 3, false, DB_ITSELF_STRICT, 35840},
	};
	struct store_fixture *f = *state;
	uint64_t index;
	uint64_t ino;

	open_with_session(f);
	ino = make_large(f, "a");
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		backlog = &steps[i].backlog;
		free_bytes = (uint64_t)steps[i].free_gib << 30;
		if (steps[i].is_asked) {
			store_compact_itself(f->store, STORE_COMPACT_LATER);
		}
		assert_int_equal(fixture_write(f, ino, 0, "a", 1, 0), 0);
		assert_int_equal(store_flush(f->store, &index), 0);
		assert_int_equal(compacts, steps[i].then);
		assert_int_equal(store_pace(f->store), steps[i].pace);
	}
}

static void nothing_is_put_off_on_a_disk_that_does_not_tell(void **state)
{
	struct store_fixture *f = *state;

	fixture_open(f);
	compacts = -1;
	store_compact_itself(f->store, STORE_COMPACT_LATER);
	assert_int_equal(compacts, DB_ITSELF_STRICT);
}

/* A crash in the middle of a checkpoint leaves its directory there. */
static void a_leftover_of_a_checkpoint_is_removed(void **state)
{
	struct store_fixture *f = *state;
	char path[TEMPDIR_MAX + 48];
	struct stat st;
	uint64_t index;
	FILE *file;
	int fd;

	fixture_open(f);
	fixture_close(f);
	(void)snprintf(path, sizeof(path), "%s/copy.tmp", f->db);
	assert_int_equal(mkdir(path, 0700), 0);
	(void)snprintf(path, sizeof(path), "%s/copy.tmp/000001.sst", f->db);
	file = fopen(path, "w");
	assert_non_null(file);
	(void)fclose(file);
	fixture_open(f);
	assert_int_equal(stat(path, &st), -1);
	(void)snprintf(path, sizeof(path), "%s/copy", f->db);
	assert_int_equal(mkdir(path, 0700), 0);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), 0);
	assert_int_equal(close(fd), 0);
	store_checkpoint_end(f->store);
	assert_int_equal(stat(path, &st), -1);
}

static void a_dump_that_cannot_be_written_says_so(void **state)
{
	struct store_fixture *f = *state;
	int fds[2];

	fixture_open(f);
	assert_int_equal(pipe(fds), 0);
	(void)close(fds[0]);
	(void)signal(SIGPIPE, SIG_IGN);
	assert_int_equal(store_dump(f->store, fds[1]), -EIO);
	(void)close(fds[1]);
	assert_int_equal(store_dump(f->store, -1), -EIO);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(what_was_flushed_survives_a_crash),
		TEST(without_a_flush_a_crash_leaves_an_empty_store),
		cmocka_unit_test(a_flush_of_its_own_is_the_state_of_an_entry),
		TEST(a_flush_tells_what_it_reached),
		TEST(on_a_full_disk_no_flush_is_begun),
		TEST(what_was_removed_needs_no_room),
		TEST(what_lost_its_name_needs_room_still),
		TEST(reclaiming_without_room_is_not_begun),
		TEST(holes_do_not_hide_what_was_removed),
		TEST(what_a_view_kept_is_reclaimed_after_it),
		TEST(readers_without_a_pause_do_not_put_it_off),
		TEST(what_a_view_kept_is_found_after_a_restart),
		TEST(what_failed_is_tried_again_when_it_has_a_chance),
		TEST(what_failed_is_tried_again_ever_more_rarely),
		TEST(what_a_view_kept_from_a_failed_one_is_reclaimed),
		TEST(it_compacts_by_itself_while_there_is_room),
		TEST(no_reclaiming_begins_that_a_backlog_dooms),
		TEST(compacting_is_put_off_within_bounds),
		TEST(nothing_is_put_off_on_a_disk_that_does_not_tell),
		TEST(a_leftover_of_a_checkpoint_is_removed),
		TEST(a_dump_that_cannot_be_written_says_so),
	};

	if (argc == 7 && strcmp(argv[1], "crash") == 0) {
		crash_main(argv);
	}
	return cmocka_run_group_tests(tests, NULL, NULL);
}
