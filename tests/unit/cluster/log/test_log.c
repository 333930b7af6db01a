/*
 * Tests the Raft log on a real directory: entries that were reported durable
 * survive any crash. test_recover.c covers torn and corrupt files.
 */
#include <poll.h>
#include <stdatomic.h>

#include "cluster/log/log_i.h"
#include "tests/lib/fixtures/log_fixture.h"
#include "tests/lib/test.h"

static atomic_bool is_unreadable; /* Makes pread(2) fail. */
static _Atomic uint64_t free_bytes = UINT64_MAX;

/* Linker --wrap replacements. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
ssize_t __wrap_pread64(int fd, void *buf, size_t n, off_t offset);
ssize_t __real_pread64(int fd, void *buf, size_t n, off_t offset);

ssize_t __wrap_pread64(int fd, void *buf, size_t n, off_t offset)
{
	if (is_unreadable) {
		errno = EIO;
		return -1;
	}
	return __real_pread64(fd, buf, n, offset);
}

int __wrap_disk_free_bytes(const char *path, uint64_t *out);

int __wrap_disk_free_bytes(const char *, uint64_t *out)
{
	*out = free_bytes;
	return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Tests -------------------------------------------------------------- */

TEST(a_new_log_is_empty, SYNCED_LOG_FIXTURE)
{
	logs_open(f);
	assert_int_equal(log_first(f->log), 1);
	assert_int_equal(log_last(f->log), 0);
	logs_reopen(f);
	assert_int_equal(log_first(f->log), 1);
	assert_int_equal(log_last(f->log), 0);
}

TEST(the_typical_sync_time_ignores_outliers, SYNCED_LOG_FIXTURE)
{
	static const uint64_t durations_us[] = {900, 5000000, 1, 700, 800};
	static struct log log;

	assert_int_equal(log_typical_sync_us(&log), 0);
	for (size_t i = 0; i < sizeof(durations_us) / sizeof(uint64_t); i++) {
		log.recent_syncs_us[i] = durations_us[i];
	}
	assert_int_equal(log_typical_sync_us(&log), 800);

	logs_open(f);
	for (uint64_t index = 1; index <= LOG_RECENT_SYNCS + 1; index++) {
		logs_put(f, index, 1, 1, 10);
	}
	assert_true(log_typical_sync_us(f->log) > 0);
	assert_true(histogram_read(log_sync_durations(f->log)).count >
		    LOG_RECENT_SYNCS);
}

TEST(entries_are_readable_at_once_and_after_reopening, SYNCED_LOG_FIXTURE)
{
	logs_open(f);
	logs_append(f, 1, 1, 10, 100);
	/* Readable even before they are written. */
	logs_assert_holds(f, 1, 10);
	logs_put(f, 11, 2, 3, 0);
	logs_assert_holds(f, 1, 13);
	assert_int_equal(log_queued_bytes(f->log), 0);
	logs_reopen(f);
	logs_assert_holds(f, 1, 13);
	logs_put(f, 14, 2, 1, 7);
	logs_reopen(f);
	logs_assert_holds(f, 1, 14);
}

TEST(the_log_spans_many_segments, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	uint64_t index = 1;

	logs_open(f);
	for (; index < 400; index += 10) {
		logs_put(f, index, 1, 10, 1000);
	}
	assert_true(logs_find_segment(f, 4, path) > 0);
	logs_assert_holds(f, 1, index - 1);
	logs_reopen(f);
	logs_assert_holds(f, 1, index - 1);
}

TEST(appending_at_a_lower_index_truncates, SYNCED_LOG_FIXTURE)
{
	logs_open(f);
	logs_put(f, 1, 1, 60, 1000);
	logs_put(f, 61, 1, 60, 1000); /* In a second segment. */
	logs_append(f, 50, 2, 3, 10);
	logs_assert_holds(f, 1, 52);
	assert_true(logs_wait_durable(f));
	logs_assert_holds(f, 1, 52);
	logs_reopen(f);
	logs_assert_holds(f, 1, 52);
	logs_put(f, 53, 3, 1, 10);
	logs_reopen(f);
	logs_assert_holds(f, 1, 53);
}

TEST(compaction_removes_whole_segments, SYNCED_LOG_FIXTURE)
{
	uint64_t index;
	uint64_t bytes;

	assert_on_loop();
	logs_open(f);
	for (index = 1; index <= 500; index += 10) {
		logs_put(f, index, 1, 10, 1000);
	}
	bytes = log_disk_bytes(f->log);
	log_compact(f->log, 450);
	assert_int_equal(log_first(f->log), 451);
	logs_put(f, 501, 1, 1, 10); /* Waits for the compaction too. */
	logs_put(f, 502, 1, 1, 10);
	assert_true(log_disk_bytes(f->log) < bytes / 2);
	logs_assert_holds(f, 451, 502);
	logs_reopen(f);
	logs_assert_holds(f, 451, 502);
	for (index = 503; index < 800; index += 10) {
		logs_put(f, index, 2, 10, 1000); /* Uses recycled segments. */
	}
	logs_reopen(f);
	logs_assert_holds(f, 451, index - 1);
}

TEST(compacting_past_the_end_restarts_the_log, SYNCED_LOG_FIXTURE)
{
	assert_on_loop();
	logs_open(f);
	logs_put(f, 1, 1, 5, 10);
	log_compact(f->log, 1000);
	assert_int_equal(log_first(f->log), 1001);
	assert_int_equal(log_last(f->log), 1000);
	logs_reopen(f);
	assert_int_equal(log_first(f->log), 1001);
	assert_int_equal(log_last(f->log), 1000);
	logs_put(f, 1001, 7, 2, 10);
	logs_reopen(f);
	logs_assert_holds(f, 1001, 1002);
	/* Also discards the entries after the index. */
	log_reset(f->log, 1001);
	assert_int_equal(log_last(f->log), 1001);
	logs_put(f, 1002, 8, 1, 10);
	logs_reopen(f);
	logs_assert_holds(f, 1002, 1002);
	log_compact(f->log, 1003); /* Just past the end. */
	assert_int_equal(log_last(f->log), 1003);
}

/* Fails each I/O call in turn. Nothing is reported durable afterwards. */
static void assert_each_error_fails_log(struct log_fixture *f,
					void (*inject)(unsigned number,
						       int error))
{
	uint64_t durable;
	unsigned number;

	for (number = 1; number < 60; number++) {
		logs_open(f);
		f->job = 0;
		durable = log_last(f->log);
		inject(number, EIO);
		do {
			/* An ignored error would let this loop go on. */
			assert_true(durable < LOGS_INDEX_MAX / 2);
			durable = f->job == 0 ? durable : f->last;
			logs_append(f, durable + 1, number, 20, 1000);
		} while (logs_wait_durable(f));
		assert_int_equal(f->faults, 1);
		assert_non_null(strstr(f->fault.text, f->dir));
		/* The log stays failed when the disk recovers. */
		logs_heal();
		logs_append(f, f->last + 1, number, 1, 1);
		assert_false(logs_wait_durable(f));
		logs_close(f);
		assert_int_equal(f->faults, 1);
		logs_open(f);
		assert_true(log_last(f->log) >= durable);
		logs_assert_holds(f, log_first(f->log), log_last(f->log));
		logs_close(f);
		logs_remove(f);
	}
}

TEST(an_io_error_fails_the_log, SYNCED_LOG_FIXTURE)
{
	assert_each_error_fails_log(f, logs_fail_from);
}

TEST(an_io_error_fails_the_log_even_if_later_calls_succeed, SYNCED_LOG_FIXTURE)
{
	assert_each_error_fails_log(f, logs_fail_only);
}

static void assert_waits_for_space(struct log_fixture *f, int error)
{
	uint64_t index;

	logs_open(f);
	logs_put(f, 1, 1, 1, 10);
	logs_fail_allocation_from(1, error);
	for (index = 2; index < 42; index += 10) {
		logs_put(f, index, 1, 10, 1000); /* These still fit. */
	}
	for (; index < 202; index += 10) {
		logs_append(f, index, 1, 10, 1000);
	}
	logs_wait_full(f, true);
	assert_int_equal(f->faults, 0);
	logs_assert_holds(f, 1, 201); /* Queued entries are readable too. */
	logs_heal();
	logs_wait_full(f, false);
	assert_true(logs_wait_durable(f));
	logs_reopen(f);
	logs_assert_holds(f, 1, 201);
}

TEST(a_full_disk_is_reported_early_and_waited_for, SYNCED_LOG_FIXTURE)
{
	assert_waits_for_space(f, ENOSPC);
}

TEST(an_exceeded_quota_is_a_full_disk, SYNCED_LOG_FIXTURE)
{
	assert_waits_for_space(f, EDQUOT);
}

/* The case of a follower whose disk is full while the cluster continues. */
TEST(compaction_frees_space_on_a_full_disk, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];

	assert_on_loop();
	logs_open(f);
	logs_put(f, 1, 1, 1, 10);
	logs_wait_spare(f);
	logs_fail_allocation_from(1, ENOSPC);
	while (logs_find_segment(f, 2, path) == 0) {
		logs_put(f, f->last + 1, 1, 10, 1000);
	}
	logs_append(f, f->last + 1, 1, 60, 1000);
	logs_append(f, f->last + 1, 1, 20, 1000);
	logs_wait_full(f, true);
	log_compact(f->log, 60);
	assert_true(logs_wait_durable(f));
	logs_heal();
	logs_reopen(f);
	logs_assert_holds(f, 61, f->last);
}

/* No segment is allocated while compaction keeps up with the appends. */
TEST(a_compacted_segment_is_recycled, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	uint64_t number;

	assert_on_loop();
	logs_open(f);
	logs_put(f, 1, 1, 1, 10);
	logs_wait_spare(f);
	for (number = 2; number < 20; number++) {
		while (logs_find_segment(f, number, path) == 0) {
			logs_put(f, f->last + 1, 1, 10, 1000);
		}
		if (number == 2) {
			logs_wait_spare(f);
			logs_fail_allocation_from(1, EIO);
		}
		log_compact(f->log, f->last - 1);
		logs_put(f, f->last + 1, 1, 1, 10);
	}
	assert_int_equal(f->faults, 0);
	logs_heal();
	logs_reopen(f);
	logs_assert_holds(f, f->last - 1, f->last);
}

/* A failing allocation would briefly take the database's free space. */
TEST(no_spare_is_created_when_space_is_low, SYNCED_LOG_FIXTURE)
{
	uint64_t bytes;

	free_bytes = LOG_DISK_HEADROOM_BYTES;
	logs_open(f);
	bytes = log_disk_bytes(f->log);
	logs_wait_full(f, true);
	assert_int_equal(log_disk_bytes(f->log), bytes);
	free_bytes = UINT64_MAX;
	logs_wait_full(f, false);
	logs_wait_spare(f);
}

TEST(a_full_log_can_be_closed, SYNCED_LOG_FIXTURE)
{
	uint64_t durable;

	logs_open(f);
	logs_put(f, 1, 1, 1, 10);
	logs_fail_allocation_from(1, ENOSPC);
	logs_append(f, 2, 1, 60, 1000);
	logs_append(f, 62, 1, 60, 1000);
	logs_append(f, 122, 1, 60, 1000);
	logs_wait_full(f, true);
	mutex_lock(&f->lock);
	durable = f->durable_index;
	mutex_unlock(&f->lock);
	logs_close(f);
	logs_heal();
	logs_open(f);
	assert_true(log_last(f->log) >= durable);
}

/* The record is corrupted after the log was opened, and before it is read. */
TEST(reading_a_corrupt_record_fails_the_log, SYNCED_LOG_FIXTURE)
{
	const off_t second = SEGMENT_HEADER + (off_t)segment_record_size(20);
	char path[SEGMENT_PATH_MAX];
	struct entry *entries[3];
	size_t n = 0;

	logs_open(f);
	logs_put(f, 1, 1, 3, 20);
	(void)logs_find_segment(f, 1, path);
	logs_poke(path, second + SEGMENT_RECORD_HEADER, 1);
	/* The preceding entry is still readable. */
	assert_int_equal(log_read(f->log, 1, 1, 100, entries, &n), 0);
	entry_unref(entries[0]);
	assert_int_equal(f->faults, 0);
	assert_int_equal(log_read(f->log, 1, 3, 100, entries, &n), -EBADMSG);
	assert_int_equal(f->faults, 1);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(f->fault.text, path));
	/* The fault is reported only once. */
	assert_int_equal(log_read(f->log, 2, 1, 100, entries, &n), -EBADMSG);
	assert_int_equal(f->faults, 1);
	logs_append(f, 4, 1, 1, 1);
	assert_false(logs_wait_durable(f));
}

TEST(a_read_error_fails_the_log, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	struct entry *entry;
	size_t n = 0;
	int rv;

	logs_open(f);
	logs_put(f, 1, 1, 3, 20);
	(void)logs_find_segment(f, 1, path);
	is_unreadable = true;
	rv = log_read(f->log, 2, 1, 1, &entry, &n);
	is_unreadable = false;
	assert_int_equal(rv, -EIO);
	assert_int_equal(f->faults, 1);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->fault.text, path));
}

/* Reads outside the loop role, as a pool thread would. */
static int read_missing(struct log_fixture *f, uint64_t index)
{
	struct entry *entry;
	size_t n = 0;

	return log_read(f->log, index, 1, 1, &entry, &n);
}

/* A reader can race with compaction. */
TEST(reading_a_missing_entry_is_no_fault, SYNCED_LOG_FIXTURE)
{
	assert_on_loop();
	logs_open(f);
	logs_put(f, 1, 1, 3, 20);
	log_compact(f->log, 2);
	assert_int_equal(read_missing(f, 2), -ENOENT);
	assert_int_equal(read_missing(f, 4), -ENOENT);
	logs_put(f, 4, 1, 1, 20);
	assert_int_equal(f->faults, 0);
}

/* ---- Random operations -------------------------------------------------- */

/*
 * Reopens the log. Entries after `certain` may be old or new, so the model
 * adopts them.
 */
static void crash(struct log_fixture *f, uint64_t certain)
{
	enum entry_type type;
	uint64_t index;

	logs_close(f);
	logs_heal();
	logs_open(f);
	f->last = log_last(f->log);
	f->job = 0;
	for (index = certain + 1; index <= f->last; index++) {
		assert_int_equal(
			log_entry_info(f->log, index, &f->terms[index], &type),
			0);
	}
}

/*
 * Runs random appends, truncations and compactions with random I/O faults.
 * Durable entries must survive, and the rest must be a prefix of the requests.
 */
static void run_random_operations(struct log_fixture *f, unsigned seed)
{
	unsigned random = seed;
	uint64_t compacted = 0;
	uint64_t term = 1;
	uint64_t certain = 0; /* Entries up to here are durable and final. */
	unsigned step;

	assert_on_loop();
	f->last = 0;
	f->job = 0;
	for (step = 0; step < 40; step++) {
		uint64_t index = f->last + 1;
		size_t n = 1 + (size_t)(rand_r(&random) % 8);
		uint32_t len = (uint32_t)(rand_r(&random) % 3000);

		if (index + n >= LOGS_INDEX_MAX) {
			break;
		}
		if (rand_r(&random) % 5 == 0 && f->last > certain) {
			index = certain + 1 +
				(uint64_t)rand_r(&random) % (f->last - certain);
			term++;
		}
		if (rand_r(&random) % 12 == 0) {
			logs_fail_from(1 + (unsigned)(rand_r(&random) % 12),
				       EIO);
		}
		logs_append(f, index, term, n, len);
		if (rand_r(&random) % 2 == 0 && logs_wait_durable(f)) {
			certain = f->last;
		}
		if (rand_r(&random) % 6 == 0 && certain > compacted + 1) {
			compacted += (certain - compacted) / 2;
			log_compact(f->log, compacted);
		}
		if (logs_has_failed()) {
			crash(f, certain);
			assert_true(f->last >= certain);
			logs_assert_holds(f, compacted + 1, f->last);
			certain = f->last;
		}
	}
	crash(f, certain);
	assert_true(f->last >= certain);
	logs_assert_holds(f, compacted + 1, f->last);
}

TEST(random_operations_lose_no_durable_entry, SYNCED_LOG_FIXTURE)
{
	const char *given = getenv("SEED");
	unsigned seed = given != NULL ? (unsigned)strtoul(given, NULL, 10) : 1;
	unsigned rounds = given != NULL ? 1 : 60;

	for (; rounds > 0; rounds--, seed++) {
		print_message("# seed %u\n", seed);
		logs_open(f);
		run_random_operations(f, seed);
		logs_close(f);
		logs_remove(f);
	}
}

/* Borrows the writer's role, once the writer thread has written its MARK. */
static void borrow_when_marked(struct log_fixture *f)
{
	const uint64_t deadline_ms = clock_ms() + LOGS_DEADLINE_MS;
	bool is_idle = false;

	while (!is_idle) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		mutex_lock(&f->log->lock);
		is_idle = !f->log->writing && f->log->mark_ms == 0;
		mutex_unlock(&f->log->lock);
	}
	assert_true(log_borrow(f->log));
	assert_true(f->log->marked);
}

TEST(a_borrowing_thread_writes_the_log, SYNCED_LOG_FIXTURE)
{
	logs_open(f);
	for (uint64_t index = 1; index <= 2; index++) {
		borrow_when_marked(f);
		assert_false(log_borrow(f->log));
		logs_append(f, index, 1, 1, 100);
		log_run_borrowed(f->log);
		assert_int_equal(f->durable_job, f->job);
	}
	logs_put(f, 3, 1, 1, 100); /* The writer thread takes over again. */
	logs_reopen(f);
	logs_assert_holds(f, 1, 3);
}

/* The calls of a group: its write, its sync, and the synced file's write. */
TEST(a_failed_borrowed_write_or_sync_ends_all_writing, SYNCED_LOG_FIXTURE)
{
	for (unsigned call = 1; call <= 3; call++) {
		logs_open(f);
		logs_wait_spare(f);
		borrow_when_marked(f);
		logs_fail_only(call, EIO);
		logs_append(f, 1, 1, 1, 100);
		log_run_borrowed(f->log);
		logs_heal();
		assert_int_equal(f->faults, 1);
		assert_false(log_borrow(f->log));
		logs_append(f, 2, 1, 1, 100);
		logs_close(f);
		assert_int_equal(f->durable_job, 0);
		logs_remove(f);
	}
}

static bool had_first_segment;

static void look_for_first_segment(void *fixture)
{
	char path[SEGMENT_PATH_MAX];

	had_first_segment = logs_find_segment(fixture, 1, path) != 0;
}

static void compact(struct log_fixture *f, uint64_t index)
{
	assert_on_loop();
	log_compact(f->log, index);
}

/* Work that the callback leaves to its thread must not wait for a hung disk. */
TEST(no_io_follows_the_last_callback_of_a_group, SYNCED_LOG_FIXTURE)
{
	f->config.after_durable_cb = look_for_first_segment;
	logs_open(f);
	for (uint64_t index = 1; index <= 300; index += 50) {
		logs_put(f, index, 1, 50, 1000);
	}
	borrow_when_marked(f);
	assert_true(had_first_segment);
	compact(f, 290);
	log_run_borrowed(f->log);
	assert_false(had_first_segment);
}

/* A copy-on-write file system needs space even within a preallocated segment.
 */
TEST(a_write_that_finds_the_disk_full_is_repeated, LOG_FIXTURE)
{
	logs_open(f);
	logs_wait_spare(f);
	logs_fail_from(1, ENOSPC);
	logs_append(f, 1, 1, 3, 100);
	logs_wait_full(f, true);
	logs_heal();
	assert_true(logs_wait_durable(f));
	logs_wait_full(f, false);
	logs_reopen(f);
	logs_assert_holds(f, 1, 3);
}

static size_t count_read(struct log_fixture *f, size_t max_bytes)
{
	struct entry *entries[3];
	size_t n = 0;

	assert_int_equal(log_read(f->log, 1, 3, max_bytes, entries, &n), 0);
	for (size_t i = 0; i < n; i++) {
		assert_int_equal(entries[i]->index, i + 1);
		entry_unref(entries[i]);
	}
	return n;
}

TEST(a_read_ends_at_its_limit_but_returns_one_entry, LOG_FIXTURE)
{
	logs_open(f);
	borrow_when_marked(f); /* Keeps the entries in memory. */
	logs_append(f, 1, 1, 3, 100);
	assert_int_equal(count_read(f, 299), 2);
	log_run_borrowed(f->log);
	assert_int_equal(count_read(f, 1), 1);
	assert_int_equal(count_read(f, 299), 2);
	assert_int_equal(count_read(f, 300), 3);
}

TEST(a_group_can_exceed_the_staging_buffer, LOG_FIXTURE)
{
	f->config.segment_bytes = (size_t)8 * 1024 * 1024;
	logs_open(f);
	logs_put(f, 1, 1, 10, 1024 * 1024);
	logs_reopen(f);
	logs_assert_holds(f, 1, 10);
}
