/*
 * Tests log recovery: a torn tail is discarded, corruption and lost records are
 * detected, and stale records in a recycled segment are ignored.
 */
#include <stdatomic.h>

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <xxhash.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/log_fixture.h"
#include "tests/lib/test.h"

/* fstat() fails for this inode, and records the descriptor. */
static ino_t unreadable_ino;
static int unreadable_fd;
static bool next_opendir_fails;

/* Whether this thread has written or removed a file since its last sync. */
static thread_local bool has_written;
static thread_local bool has_removed;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_fstat64(int fd, struct stat *st);
int __wrap_fstat64(int fd, struct stat *st);
int __real_fsync(int fd);
int __wrap_fsync(int fd);
DIR *__real_opendir(const char *path);
DIR *__wrap_opendir(const char *path);

DIR *__wrap_opendir(const char *path)
{
	if (next_opendir_fails) {
		next_opendir_fails = false;
		errno = EIO;
		return NULL;
	}
	return __real_opendir(path);
}

int __wrap_fstat64(int fd, struct stat *st)
{
	int rv = __real_fstat64(fd, st);

	if (rv == 0 && st->st_ino == unreadable_ino) {
		unreadable_fd = fd;
		errno = EIO;
		return -1;
	}
	return rv;
}

int __wrap_fsync(int fd)
{
	struct stat st;

	CHECK(__real_fstat64(fd, &st) == 0);
	if (S_ISDIR(st.st_mode)) {
		has_removed = false;
	} else {
		has_written = false;
	}
	return __real_fsync(fd);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

TEST(a_spare_that_cannot_be_examined_is_closed, LOG_FIXTURE)
{
	char spare[SEGMENT_PATH_MAX];
	struct stat st;
	int rv;

	logs_open(f);
	logs_wait_spare(f);
	logs_close(f);
	(void)snprintf(spare, sizeof(spare), "%s/spare", f->log_dir);
	assert_int_equal(stat(spare, &st), 0);
	unreadable_ino = st.st_ino;
	rv = logs_try_open(f);
	unreadable_ino = 0;
	assert_int_equal(rv, -EIO);
	assert_int_equal(fcntl(unreadable_fd, F_GETFD), -1);
}

/*
 * Tears the last write at each byte, and erases the MARK of the clean shutdown.
 * Earlier entries must survive, and the log must accept new ones.
 */
TEST(a_torn_tail_is_cut_at_every_byte, LOG_FIXTURE)
{
	const off_t first = SEGMENT_HEADER;
	const off_t second = first + 2 * (off_t)segment_record_size(20);
	const off_t end = second + (off_t)segment_record_size(20);
	char path[SEGMENT_PATH_MAX];
	off_t size;
	off_t cut;

	logs_open(f);
	logs_put(f, 1, 1, 2, 20);
	logs_put(f, 3, 1, 1, 20);
	logs_save(f);
	for (cut = second; cut < end - 4; cut++) { /* The rest is padding. */
		logs_restore(f);
		size = logs_find_segment(f, 1, path);
		logs_zero(path, cut, end + SEGMENT_RECORD_HEADER);
		assert_true(size > end);
		logs_open(f);
		logs_assert_holds(f, 1, 2);
		logs_put(f, 3, 2, 2, 9);
		logs_reopen(f);
		logs_assert_holds(f, 1, 4);
		f->terms[3] = 1;
		f->terms[4] = 0;
	}
}

/* Records of a torn group that did reach the disk must never come back. */
TEST(later_records_of_a_torn_group_are_erased, LOG_FIXTURE)
{
	const off_t first = SEGMENT_HEADER;
	const off_t size = (off_t)segment_record_size(20);
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_put(f, 1, 1, 3, 20); /* One group. */
	logs_save(f);
	logs_restore(f);
	(void)logs_find_segment(f, 1, path);
	logs_zero(path, first + 3 * size,
		  first + 3 * size + SEGMENT_RECORD_HEADER);
	logs_poke(path, first + 9, 1); /* The first of the three. */
	logs_open(f);
	assert_int_equal(log_last(f->log), 0);
	/* With its MARK, this entry ends where the stale third one begins. */
	assert_int_equal(segment_record_size(48) + SEGMENT_RECORD_HEADER,
			 2 * size);
	logs_put(f, 1, 5, 1, 48);
	logs_reopen(f);
	logs_assert_holds(f, 1, 1);
}

/* Flips one bit in each byte before the final MARK. */
TEST(one_flipped_bit_is_corruption, LOG_FIXTURE)
{
	const off_t end = SEGMENT_HEADER + 4 * (off_t)segment_record_size(20);
	char path[SEGMENT_PATH_MAX];
	char text[64];
	off_t at;
	int rv;

	logs_open(f);
	logs_put(f, 1, 1, 2, 20);
	logs_put(f, 3, 1, 2, 20);
	logs_close(f); /* Writes a MARK. */
	(void)logs_find_segment(f, 1, path);
	for (at = 0; at < end; at++) {
		logs_poke(path, at, (uint8_t)(1U << (at % 8)));
		rv = logs_try_open(f);
		if (rv != -EBADMSG) {
			fail_msg("byte %lld: %d", (long long)at, rv);
		}
		assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
		assert_non_null(strstr(f->err.text, path));
		assert_non_null(strstr(f->err.text, "offset"));
		logs_poke(path, at, (uint8_t)(1U << (at % 8)));
	}
	(void)snprintf(text, sizeof(text), "offset %d",
		       SEGMENT_HEADER + (int)segment_record_size(20));
	logs_poke(path, SEGMENT_HEADER + (off_t)segment_record_size(20) + 3, 1);
	assert_int_equal(logs_try_open(f), -EBADMSG);
	assert_non_null(strstr(f->err.text, text));
	logs_poke(path, SEGMENT_HEADER + (off_t)segment_record_size(20) + 3, 1);
	logs_open(f);
	logs_assert_holds(f, 1, 4);
}

static void assert_verified(struct log_fixture *f, uint64_t first,
			    uint64_t last)
{
	struct log *log;

	assert_int_equal(log_open_read_only(&log, &f->config, &f->err), 0);
	assert_int_equal(log_first(log), first);
	assert_int_equal(log_last(log), last);
	log_close(log);
}

static void assert_not_verified(struct log_fixture *f)
{
	struct log *log;

	assert_int_equal(log_open_read_only(&log, &f->config, &f->err),
			 -EBADMSG);
	log_close(log);
}

static uint64_t sum_of(const char *path)
{
	static uint8_t bytes[LOGS_SEGMENT];
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(read(fd, bytes, sizeof(bytes)), sizeof(bytes));
	(void)close(fd);
	return XXH3_64bits(bytes, sizeof(bytes));
}

/*
 * A read-only log has the entries that log_open() finds, and is not repaired.
 */
TEST(verifying_changes_nothing, LOG_FIXTURE)
{
	const off_t third = SEGMENT_HEADER + 2 * (off_t)segment_record_size(20);
	char path[SEGMENT_PATH_MAX];
	char spare[SEGMENT_PATH_MAX];
	uint64_t before;

	assert_not_verified(f);
	logs_open(f);
	logs_put(f, 1, 1, 2, 20);
	logs_put(f, 3, 1, 2, 20);
	logs_save(f);
	assert_verified(f, 1, 4);
	/* A torn group, with a record that reached the disk. */
	assert_int_equal(logs_find_segment(f, 1, path), LOGS_SEGMENT);
	logs_zero(path, third, third + 8);
	logs_zero(path, third + 2 * (off_t)segment_record_size(20),
		  third + 3 * (off_t)segment_record_size(20));
	before = sum_of(path);
	(void)snprintf(spare, sizeof(spare), "%s/spare.tmp", f->log_dir);
	assert_int_equal(mknod(spare, S_IFREG | 0600, 0), 0);
	assert_verified(f, 1, 2);
	assert_true(sum_of(path) == before);
	assert_int_equal(access(spare, F_OK), 0);
	logs_open(f);
	logs_assert_holds(f, 1, 2);
	logs_close(f);
	assert_true(sum_of(path) != before);
	assert_int_equal(access(spare, F_OK), -1);
	assert_verified(f, 1, 2);

	logs_poke(path, SEGMENT_HEADER + 3, 1);
	assert_not_verified(f);
	assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(f->err.text, path));
	logs_poke(path, SEGMENT_HEADER + 3, 1);
}

/* A log that was ever opened has at least one segment. */
TEST(a_log_without_segments_is_corrupt, LOG_FIXTURE)
{
	assert_int_equal(mkdir(f->log_dir, 0700), 0);
	assert_not_verified(f);
	assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
	logs_open(f);
	logs_close(f);
	assert_verified(f, 1, 0);
}

/* Covers the boundary between two segments. */
TEST(corruption_at_the_end_of_a_segment_is_found, LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	uint64_t index;
	off_t size;
	off_t at;

	logs_open(f);
	for (index = 1; index <= 100; index += 10) {
		logs_put(f, index, 1, 10, 1000);
	}
	logs_save(f);
	logs_restore(f);
	size = logs_find_segment(f, 1, path);
	for (at = size - 200; at > size - 4000; at -= 37) {
		logs_poke(path, at, 4);
		assert_int_equal(logs_try_open(f), -EBADMSG);
		assert_non_null(strstr(f->err.text, path));
		logs_poke(path, at, 4);
	}
	assert_int_equal(unlink(path), 0);
	(void)logs_find_segment(f, 2, path);
	/* The oldest segment may have been compacted. */
	assert_true(logs_try_open(f) == 0);
	assert_true(log_first(f->log) > 1);
	logs_close(f);
	assert_int_equal(unlink(path), 0);
	logs_restore(f);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(logs_try_open(f), -EBADMSG);
	assert_non_null(strstr(f->err.text, path));
}

/* ---- A log that lost synced records --------------------------------- */

/* Asserts that both opening and verifying fail, and name the file. */
static void assert_refused(struct log_fixture *f, const char *path)
{
	assert_not_verified(f);
	assert_non_null(strstr(f->err.text, path));
	f->err = (struct err){0};
	assert_int_equal(logs_try_open(f), -EBADMSG);
	assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(f->err.text, path));
}

/* Appends entries until the segment with this number has some. */
static void fill_up_to(struct log_fixture *f, uint64_t number)
{
	char path[SEGMENT_PATH_MAX];

	while (logs_find_segment(f, number, path) == 0) {
		logs_put(f, f->last + 1, 1, 10, 1000);
	}
	logs_put(f, f->last + 1, 1, 10, 1000);
}

/* The size alone reveals the truncation, even without a synced file. */
TEST(a_truncated_segment_is_refused, LOG_FIXTURE)
{
	static const off_t sizes[] = {
		0,
		100,
		SEGMENT_HEADER,
		8192,
		LOGS_SEGMENT - 1,
		LOGS_SEGMENT + 1,
	};
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	fill_up_to(f, 3);
	logs_save(f);
	for (uint64_t number = 1; number <= 3; number++) {
		for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
			logs_restore(f);
			(void)logs_find_segment(f, number, path);
			assert_int_equal(truncate(path, sizes[i]), 0);
			assert_refused(f, path);
		}
	}
}

/* The synced file is current as soon as an entry is reported durable. */
TEST(a_zeroed_end_is_refused_at_every_byte, SYNCED_LOG_FIXTURE)
{
	const off_t end = SEGMENT_HEADER + 3 * (off_t)segment_record_size(24);
	char path[SEGMENT_PATH_MAX];
	char text[64];
	int fd;

	logs_open(f);
	logs_put(f, 1, 1, 3, 24);
	fd = open(f->synced, O_RDWR | O_CLOEXEC);
	assert_in_range(pread(fd, text, sizeof(text), 0), 1, sizeof(text));
	logs_close(f);
	assert_int_equal(pwrite(fd, text, sizeof(text), 0), sizeof(text));
	(void)close(fd);
	(void)logs_find_segment(f, 1, path);
	logs_zero(path, end, end + SEGMENT_RECORD_HEADER);
	assert_verified(f, 1, 3); /* The MARK holds no entry. */
	for (off_t at = end - 1; at >= SEGMENT_HEADER; at--) {
		logs_zero(path, at, at + 1);
		assert_refused(f, path);
	}
}

TEST(each_missing_segment_is_named, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	fill_up_to(f, 3);
	logs_save(f);
	for (uint64_t number = 1; number <= 3; number++) {
		logs_restore(f);
		(void)logs_find_segment(f, number, path);
		assert_int_equal(unlink(path), 0);
		assert_refused(f, path);
	}
	tempdir_remove(f->log_dir);
	assert_refused(f, f->log_dir);
	assert_int_equal(mkdir(f->log_dir, 0700), 0);
	assert_refused(f, path);
}

TEST(a_log_that_must_exist_is_not_created, LOG_FIXTURE)
{
	f->config.must_exist = true;
	assert_refused(f, f->log_dir);
	assert_int_equal(mkdir(f->log_dir, 0700), 0);
	assert_refused(f, f->log_dir);
	assert_int_equal(rmdir(f->log_dir), 0);
}

TEST(an_older_copy_is_refused, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_put(f, 1, 1, 1, 20);
	(void)logs_find_segment(f, 1, path);
	logs_save(f);
	logs_open(f);
	logs_put(f, 2, 1, 1, 20);
	logs_restore(f);
	assert_refused(f, path);

	/* The same after the log has moved on to another segment. */
	assert_int_equal(unlink(f->synced), 0);
	f->last = 1;
	logs_open(f);
	fill_up_to(f, 2);
	logs_restore(f);
	assert_refused(f, path);
}

TEST(the_log_of_another_node_is_refused, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_put(f, 1, 1, 9, 20);
	(void)logs_find_segment(f, 1, path);
	logs_save(f);
	logs_remove(f);
	logs_open(f);
	logs_restore(f);
	assert_refused(f, path);
}

/* A power cut can leave the file torn. */
TEST(a_torn_synced_file_is_ignored_and_rewritten, SYNCED_LOG_FIXTURE)
{
	const off_t record_bytes = 56;
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_put(f, 1, 1, 3, 20);
	logs_close(f);
	for (off_t at = 0; at < record_bytes; at++) {
		logs_poke(f->synced, at, 0x40);
		assert_verified(f, 1, 3);
		logs_poke(f->synced, at, 0x40);
	}
	assert_int_equal(truncate(f->synced, record_bytes / 2), 0);
	logs_open(f);
	logs_assert_holds(f, 1, 3);
	logs_close(f);
	(void)logs_find_segment(f, 1, path);
	logs_zero(path, SEGMENT_HEADER, 2 * (off_t)SEGMENT_HEADER);
	assert_refused(f, path);
}

/* An older version removes segments without updating the synced file. */
TEST(a_downgrade_causes_no_false_alarm, SYNCED_LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];

	assert_on_loop();
	logs_open(f);
	for (int appends = 0; appends <= 1; appends++) {
		uint64_t newest = appends ? 6 : 4;

		fill_up_to(f, 4);
		f->config.synced = NULL;
		logs_reopen(f);
		if (appends) {
			fill_up_to(f, newest);
		}
		log_compact(f->log, f->last - 1);
		logs_close(f);
		assert_int_equal(logs_find_segment(f, newest - 2, path), 0);
		f->config.synced = f->synced;
		logs_open(f);
		logs_assert_holds(f, f->last, f->last);
	}
}

static atomic_bool is_disk_full;

static ssize_t pwrite_without_space(int fd, const void *buf, size_t n,
				    off_t offset)
{
	if (offset == 0 && n < SEGMENT_HEADER && is_disk_full) {
		errno = ENOSPC;
		return -1;
	}
	return pwrite(fd, buf, n, offset);
}

/* On a copy-on-write file system the overwrite needs free space. */
TEST(a_synced_file_that_cannot_be_updated_is_removed, SYNCED_LOG_FIXTURE)
{
	static struct log_io io;

	assert_on_loop();
	io = log_io_real;
	io.pwrite = pwrite_without_space;
	f->config.io = &io;
	logs_open(f);
	fill_up_to(f, 4);
	is_disk_full = true;
	log_compact(f->log, f->last - 1);
	logs_put(f, f->last + 1, 1, 1, 20);
	logs_close(f);
	is_disk_full = false;
	assert_int_equal(f->faults, 0);
	assert_int_equal(access(f->synced, F_OK), -1);
	logs_open(f);
	logs_assert_holds(f, f->last - 1, f->last);
	assert_int_equal(access(f->synced, F_OK), 0);
}

static atomic_uint removals;
static atomic_uint early_removals;

static ssize_t noting_pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	const ssize_t written = pwrite_without_space(fd, buf, n, offset);

	has_written |= written > 0;
	return written;
}

static int noting_unlink(const char *path)
{
	if (strstr(strrchr(path, '/'), "log-") != NULL) {
		removals++;
		early_removals += has_written || has_removed;
	}
	has_removed = true;
	return unlink(path);
}

/*
 * After a power cut, a gap between segments would look like corruption, and a
 * synced file that still names a removed segment like a loss.
 */
TEST(a_segment_is_removed_only_after_a_sync, SYNCED_LOG_FIXTURE)
{
	static struct log_io io;

	assert_on_loop();
	io = log_io_real;
	io.pwrite = noting_pwrite;
	io.fdatasync = __wrap_fsync;
	io.unlink = noting_unlink;
	f->config.io = &io;
	for (unsigned round = 1; round <= 2; round++) {
		removals = 0;
		logs_open(f);
		fill_up_to(f, 6ULL * round);
		logs_wait_spare(f);
		is_disk_full = round == 2;
		log_compact(f->log, f->last - 1);
		logs_put(f, f->last + 1, 1, 1, 20);
		logs_close(f);
		is_disk_full = false;
		assert_true(removals >= 2);
		assert_int_equal(early_removals, 0);
	}
}

/* ---- A newer version ------------------------------------------------ */

TEST(a_segment_of_a_newer_version_is_refused, LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	uint8_t block[SEGMENT_HEADER];
	uint64_t sum;
	int fd;

	logs_open(f);
	logs_put(f, 1, 1, 1, 20);
	logs_close(f);
	(void)logs_find_segment(f, 1, path);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_int_equal(pread(fd, block, sizeof(block), 0), sizeof(block));
	block[8] = SEGMENT_VERSION + 1;
	sum = XXH3_64bits(block, sizeof(block) - 8);
	for (unsigned i = 0; i < 8; i++) {
		block[sizeof(block) - 8 + i] = (uint8_t)(sum >> (8 * i));
	}
	assert_int_equal(pwrite(fd, block, sizeof(block), 0), sizeof(block));
	(void)close(fd);
	assert_int_equal(logs_try_open(f), -EOPNOTSUPP);
	assert_int_equal(f->err.exit_status, ERR_EXIT_MISMATCH);
	assert_non_null(strstr(f->err.text, path));
}

/* ---- Recycled segments ---------------------------------------------- */

static ino_t inode_of(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? st.st_ino : 0;
}

static void read_segment(const char *path, uint8_t out[LOGS_SEGMENT],
			 struct segment_header *header)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(pread(fd, out, LOGS_SEGMENT, 0), LOGS_SEGMENT);
	(void)close(fd);
	assert_int_equal(segment_decode_header(out, header), 0);
}

/* Finds the start and end offsets of the entry with this index. */
static void find_entry(const char *path, uint64_t index, uint32_t *begin,
		       uint32_t *end)
{
	static uint8_t buf[LOGS_SEGMENT];
	uint32_t offset = SEGMENT_HEADER;
	struct segment_header header;
	struct segment_record record;

	read_segment(path, buf, &header);
	do {
		assert_int_equal(segment_decode_record(
					 buf + offset, LOGS_SEGMENT - offset,
					 header.epoch, offset, &record),
				 0);
		*begin = offset;
		offset += (uint32_t)segment_record_size(record.len);
	} while (record.kind != SEGMENT_COMMAND || record.index != index);
	*end = offset;
}

/*
 * Appends entries of `len` bytes until segment 1 is reused as segment 3.
 * Returns its path and its previous epoch. The log stays open, with its last
 * entry in that segment.
 */
static void fill_until_recycled(struct log_fixture *f, uint32_t len,
				char path[SEGMENT_PATH_MAX],
				uint64_t *old_epoch)
{
	static uint8_t buf[LOGS_SEGMENT];
	struct segment_header header;
	ino_t first;

	assert_on_loop();
	logs_open(f);
	logs_put(f, 1, 1, 1, len);
	(void)logs_find_segment(f, 1, path);
	first = inode_of(path);
	read_segment(path, buf, &header);
	*old_epoch = header.epoch;
	/* Allow no spare to be allocated after the first. */
	logs_wait_spare(f);
	logs_fail_allocation_from(1, ENOSPC);
	while (logs_find_segment(f, 2, path) == 0) {
		logs_put(f, f->last + 1, 1, 8, len);
	}
	logs_put(f, f->last + 1, 1, 1, len);
	logs_wait_full(f, true);
	log_compact(f->log, f->last - 1);
	logs_wait_full(f, false); /* Segment 1 has become the spare. */
	logs_heal();
	while (logs_find_segment(f, 3, path) == 0) {
		logs_put(f, f->last + 1, 1, 8, len);
	}
	logs_put(f, f->last + 1, 1, 1, len);
	assert_int_equal(inode_of(path), first);
}

static void overwrite(const char *path, const uint8_t *bytes, uint32_t from,
		      uint32_t to)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(pwrite(fd, bytes + from, to - from, from), to - from);
	(void)close(fd);
}

/*
 * Tears the last write at each byte, in a recycled segment whose stale records
 * have the same size. Those have lower indexes and must not reappear.
 */
static void assert_torn_tail_is_cut(struct log_fixture *f, uint32_t len)
{
	static uint8_t before[LOGS_SEGMENT];
	static uint8_t after[LOGS_SEGMENT];
	struct segment_header header;
	struct segment_record old;
	char path[SEGMENT_PATH_MAX];
	uint64_t old_epoch;
	uint32_t begin;
	uint32_t end;
	uint64_t last;

	fill_until_recycled(f, len, path, &old_epoch);
	logs_save(f);
	read_segment(path, before, &header);
	logs_open(f);
	logs_put(f, f->last + 1, 1, 1, len);
	logs_close(f);
	read_segment(path, after, &header);
	last = f->last;
	find_entry(path, last, &begin, &end);
	/* A stale record lies here, at the same offset if they are aligned. */
	assert_in_range(segment_find_record(before, LOGS_SEGMENT, old_epoch,
					    begin, &old),
			begin, end);
	assert_true(old.index < last);
	for (uint32_t cut = begin; cut < end; cut++) {
		uint64_t kept;

		logs_restore(f);
		overwrite(path, after, begin, cut);
		logs_open(f);
		kept = log_last(f->log);
		/*
		 * The entry survives only if the missing bytes were there
		 * already.
		 */
		if (kept != last - 1) {
			assert_int_equal(kept, last);
			assert_memory_equal(before + cut, after + cut,
					    end - cut);
		}
		logs_assert_holds(f, log_first(f->log), kept);
		logs_put(f, kept + 1, 2, 2, len);
		logs_reopen(f);
		logs_assert_holds(f, log_first(f->log), kept + 2);
		f->terms[last] = 1;
	}
}

TEST(a_torn_tail_over_old_records_is_cut, LOG_FIXTURE)
{
	/* Empty entries are as long as a MARK, so all records are aligned. */
	assert_torn_tail_is_cut(f, 0);
}

TEST(a_torn_tail_over_old_records_with_data_is_cut, LOG_FIXTURE)
{
	assert_torn_tail_is_cut(f, 21);
}

TEST(one_flipped_bit_in_a_recycled_segment_is_corruption, LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	uint64_t old_epoch;
	uint32_t begin;
	uint32_t end;

	fill_until_recycled(f, 20, path, &old_epoch);
	logs_put(f, f->last + 1, 1, 2, 20);
	logs_close(f); /* Writes a MARK. */
	find_entry(path, f->last, &begin, &end);
	for (uint32_t at = 0; at < end; at++) {
		uint8_t mask = (uint8_t)(1U << (at % 8));

		if (at == 64) {
			at = SEGMENT_HEADER - 8; /* Skip the zeros. */
		}
		logs_poke(path, at, mask);
		if (logs_try_open(f) != -EBADMSG) {
			fail_msg("byte %u", at);
		}
		assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
		assert_non_null(strstr(f->err.text, path));
		logs_poke(path, at, mask);
	}
	logs_open(f);
	logs_assert_holds(f, log_first(f->log), f->last);
}

/* A recycled segment with only a new header is empty, despite stale records. */
TEST(a_recycled_segment_may_have_its_header_only, LOG_FIXTURE)
{
	static uint8_t buf[LOGS_SEGMENT];
	struct segment_header header;
	struct segment_record old;
	char path[SEGMENT_PATH_MAX];
	uint64_t old_epoch;
	uint32_t begin;
	uint32_t end;

	fill_until_recycled(f, 0, path, &old_epoch);
	logs_close(f);
	read_segment(path, buf, &header);
	find_entry(path, header.first_index, &begin, &end);
	assert_int_equal(begin, SEGMENT_HEADER);
	/* Restore stale records from the first offset on. */
	for (uint32_t at = begin; at < LOGS_SEGMENT; at += end - begin) {
		const struct segment_record record = {
			.kind = SEGMENT_COMMAND,
			.index = (at - begin) / (end - begin) + 1,
			.term = 1,
			.group = SEGMENT_HEADER,
		};

		if (at + (end - begin) <= LOGS_SEGMENT) {
			segment_encode_record(&record, old_epoch, at, buf + at);
		}
	}
	overwrite(path, buf, begin, LOGS_SEGMENT);
	assert_int_equal(
		segment_find_record(buf, LOGS_SEGMENT, old_epoch, begin, &old),
		begin);
	logs_open(f);
	logs_assert_holds(f, log_first(f->log), header.first_index - 1);
	logs_put(f, header.first_index, 2, 3, 0);
	logs_reopen(f);
	logs_assert_holds(f, log_first(f->log), header.first_index + 2);
}

/* ---- Power cuts ----------------------------------------------------- */

/* An unsynced write or rename, with the data needed to undo it. */
struct unsynced {
	struct unsynced *next; /* The next older operation. */
	int fd;
	ino_t inode;
	off_t offset;
	size_t n;
	bool lost;  /* Its sync failed, so no later sync covers it. */
	char *from; /* Set for a rename in the directory `fd`. */
	char *to;
	uint8_t before[];
};

/* How the simulated process ends at a sync. */
enum end { KILLED, SYNC_FAILS };

static struct {
	struct mutex lock;
	struct unsynced *newest;
	unsigned syncs;
	unsigned end_at; /* Number of the fatal sync, or 0. */
	enum end end;
	const char *written_back; /* This file loses no unsynced write. */
	atomic_bool ended;        /* All further I/O fails. */
} cache;

static ino_t inode_of_fd(int fd)
{
	struct stat st;

	CHECK(fstat(fd, &st) == 0);
	return st.st_ino;
}

/* Records a write so that it can be undone. Requires cache.lock. */
static void record_write(int fd, size_t n, off_t offset)
{
	struct unsynced *w = check_malloc(sizeof(*w) + n);
	struct unsynced *older;

	*w = (struct unsynced){.next = cache.newest,
			       .fd = dup(fd),
			       .inode = inode_of_fd(fd),
			       .offset = offset,
			       .n = n};
	CHECK(w->fd >= 0);
	memset(w->before, 0, n);
	CHECK(pread(fd, w->before, n, offset) >= 0);
	for (older = w->next; older != NULL; older = older->next) {
		if (older->inode == w->inode && older->offset >= offset &&
		    older->offset + (off_t)older->n <= offset + (off_t)n) {
			older->lost = false; /* The new write covers it. */
		}
	}
	cache.newest = w;
}

static ssize_t cached_pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	ssize_t written = -1;

	mutex_lock(&cache.lock);
	errno = EIO;
	if (!cache.ended) {
		record_write(fd, n, offset);
		written = pwrite(fd, buf, n, offset);
	}
	mutex_unlock(&cache.lock);
	return written;
}

static void free_unsynced(struct unsynced *w)
{
	(void)close(w->fd);
	free(w->from);
	free(w->to);
	free(w);
}

static int cached_fdatasync(int fd)
{
	ino_t inode = inode_of_fd(fd);
	struct unsynced **at = &cache.newest;
	struct unsynced *w;
	bool fails;

	mutex_lock(&cache.lock);
	cache.ended = cache.ended || ++cache.syncs == cache.end_at;
	fails = cache.ended;
	while ((w = *at) != NULL) {
		if (w->inode != inode || w->lost || fails) {
			/* Renames are journalled: a failed sync keeps them. */
			w->lost = w->lost ||
				  (w->inode == inode && w->from == NULL &&
				   cache.end == SYNC_FAILS);
			at = &w->next;
			continue;
		}
		*at = w->next;
		free_unsynced(w);
	}
	mutex_unlock(&cache.lock);
	errno = EIO;
	return fails ? -1 : 0;
}

static int cached_rename(const char *from, const char *to)
{
	struct unsynced *w;
	char dir[SEGMENT_PATH_MAX];
	int rv = -1;

	mutex_lock(&cache.lock);
	errno = EIO;
	if (!cache.ended) {
		rv = rename(from, to);
		w = check_calloc(1, sizeof(*w));
		(void)snprintf(dir, sizeof(dir), "%s", from);
		*strrchr(dir, '/') = '\0';
		w->fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		w->inode = inode_of_fd(w->fd);
		w->from = strdup(from);
		w->to = strdup(to);
		w->next = cache.newest;
		cache.newest = w;
	}
	mutex_unlock(&cache.lock);
	return rv;
}

static int cached_unlink(const char *path)
{
	errno = EIO;
	return cache.ended ? -1 : unlink(path);
}

static int cached_fallocate(int fd, int mode, off_t offset, off_t len)
{
	return fallocate(fd, mode, offset, len);
}

/* Makes the process end at sync `number`, or never if it is 0. */
static void end_at(unsigned number, enum end end)
{
	cache.syncs = 0;
	cache.end_at = number;
	cache.end = end;
	cache.ended = false;
}

/* Ends the process if it still runs, and undoes all unsynced operations. */
static void cut_power(struct log_fixture *f)
{
	struct unsynced *w;

	mutex_lock(&cache.lock);
	cache.end = KILLED;
	cache.ended = true;
	mutex_unlock(&cache.lock);
	logs_close(f);
	while ((w = cache.newest) != NULL) {
		cache.newest = w->next;
		if (w->from != NULL) {
			/* It may have been removed. */
			(void)rename(w->to, w->from);
		} else if (cache.written_back == NULL ||
			   w->inode != inode_of(cache.written_back)) {
			CHECK(pwrite(w->fd, w->before, w->n, w->offset) ==
			      (ssize_t)w->n);
		}
		free_unsynced(w);
	}
	end_at(0, KILLED);
}

/*
 * Ends the process at sync `number`, restarts it, appends `more` entries and
 * cuts the power. All entries that the restart recovered or appended must
 * survive.
 */
static void restart_then_cut_power(struct log_fixture *f, unsigned number,
				   enum end end, size_t more)
{
	uint64_t last;

	f->job = 0;
	f->last = 0;
	end_at(number, end);
	if (logs_try_open(f) == 0) {
		do {
			logs_append(f, f->last + 1, number, 20, 1000);
		} while (logs_wait_durable(f));
		logs_close(f);
	}
	end_at(0, KILLED);
	logs_open(f);
	last = log_last(f->log);
	if (more > 0) {
		logs_put(f, last + 1, number, more, 10);
		last += more;
	}
	cut_power(f);
	logs_open(f);
	logs_assert_holds(f, 1, last);
	logs_close(f);
	logs_remove(f);
}

static const struct log_io cached = {
	.pwrite = cached_pwrite,
	.fdatasync = cached_fdatasync,
	.fallocate = cached_fallocate,
	.rename = cached_rename,
	.unlink = cached_unlink,
};

TEST(recovered_entries_survive_a_power_cut, SYNCED_LOG_FIXTURE)
{
	unsigned number;

	mutex_init(&cache.lock);
	f->config.io = &cached;
	for (number = 1; number < 24; number++) {
		cache.written_back = f->synced;
		restart_then_cut_power(f, number, KILLED, 1);
		restart_then_cut_power(f, number, SYNC_FAILS, 1);
		cache.written_back = NULL;
		restart_then_cut_power(f, number, KILLED, 0);
		restart_then_cut_power(f, number, KILLED, 1);
		restart_then_cut_power(f, number, SYNC_FAILS, 0);
		restart_then_cut_power(f, number, SYNC_FAILS, 1);
	}
	mutex_fini(&cache.lock);
}

/* Cuts the power at sync `number`, while segments are being recycled. */
static void recycle_until_power_cut(struct log_fixture *f, unsigned number)
{
	enum { AT_ONCE = 20 };
	uint64_t durable;

	assert_on_loop();
	f->job = 0;
	f->last = 0;
	logs_open(f);
	logs_put(f, 1, number, AT_ONCE, 1000);
	logs_wait_spare(f);
	mutex_lock(&cache.lock);
	end_at(number, KILLED);
	mutex_unlock(&cache.lock);
	do {
		durable = f->last;
		log_compact(f->log, durable - 1);
		logs_append(f, durable + 1, number, AT_ONCE, 1000);
	} while (logs_wait_durable(f));
	cut_power(f);
	logs_open(f);
	assert_true(log_last(f->log) >= durable);
	logs_assert_holds(f, durable, log_last(f->log));
	cut_power(f);
	logs_remove(f);
}

TEST(recycling_survives_a_power_cut, SYNCED_LOG_FIXTURE)
{
	mutex_init(&cache.lock);
	f->config.io = &cached;
	for (unsigned number = 1; number < 64; number++) {
		cache.written_back = f->synced;
		recycle_until_power_cut(f, number);
		cache.written_back = NULL;
		recycle_until_power_cut(f, number);
	}
	mutex_fini(&cache.lock);
}

/* Both logs have the same indexes and terms, so only the epoch differs. */
TEST(a_segment_of_another_log_is_refused, LOG_FIXTURE)
{
	char foreign[SEGMENT_PATH_MAX];
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_put(f, 1, 1, 3, LOGS_SEGMENT / 3);
	logs_save(f);
	logs_remove(f);
	logs_open(f);
	logs_put(f, 1, 1, 3, LOGS_SEGMENT / 3);
	logs_close(f);
	assert_true(logs_find_segment(f, 2, path) > 0);
	segment_path(f->saved, 2, foreign);
	assert_int_equal(rename(foreign, path), 0);
	assert_refused(f, path);
}

TEST(a_truncated_spare_does_not_become_a_segment, LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_wait_spare(f);
	logs_close(f);
	(void)snprintf(path, sizeof(path), "%s/spare", f->log_dir);
	assert_int_equal(truncate(path, SEGMENT_HEADER), 0);
	logs_open(f);
	logs_put(f, 1, 1, 3, LOGS_SEGMENT / 3);
	assert_int_equal(logs_find_segment(f, 2, path), LOGS_SEGMENT);
	logs_reopen(f);
	logs_assert_holds(f, 1, 3);
}

TEST(an_unreadable_segment_is_named_and_kept, LOG_FIXTURE)
{
	char path[SEGMENT_PATH_MAX];
	struct stat st;
	int rv;

	logs_open(f);
	logs_put(f, 1, 1, 3, LOGS_SEGMENT / 3);
	logs_close(f);
	(void)logs_find_segment(f, 2, path);
	assert_int_equal(stat(path, &st), 0);
	unreadable_ino = st.st_ino;
	rv = logs_try_open(f);
	unreadable_ino = 0;
	assert_int_equal(rv, -EIO);
	assert_non_null(strstr(f->err.text, path));
	logs_open(f);
	logs_assert_holds(f, 1, 3);
}

TEST(an_unreadable_directory_is_not_taken_for_a_new_log, LOG_FIXTURE)
{
	logs_open(f);
	logs_put(f, 1, 1, 3, 20);
	logs_close(f);
	next_opendir_fails = true;
	assert_int_equal(logs_try_open(f), -EIO);
	logs_open(f);
	logs_assert_holds(f, 1, 3);
}

/* Fails each I/O call of a start in turn, after `prepare`. */
static void assert_each_error_fails_start(struct log_fixture *f,
					  void (*prepare)(struct log_fixture *))
{
	for (unsigned number = 1;; number++) {
		int rv;

		prepare(f);
		logs_fail_only(number, EIO);
		rv = logs_try_open(f);
		logs_heal();
		assert_int_equal(rv, logs_has_failed_here() ? -EIO : 0);
		if (rv == 0) {
			assert_true(number > 1);
			return;
		}
	}
}

TEST(an_io_error_fails_the_creation_of_a_log, SYNCED_LOG_FIXTURE)
{
	logs_open(f);
	logs_close(f);
	assert_each_error_fails_start(f, logs_remove);
}

TEST(an_io_error_fails_the_recovery_of_a_torn_log, LOG_FIXTURE)
{
	const off_t end = SEGMENT_HEADER + 3 * (off_t)segment_record_size(20);
	char path[SEGMENT_PATH_MAX];

	logs_open(f);
	logs_put(f, 1, 1, 3, 20);
	logs_close(f);
	(void)logs_find_segment(f, 1, path);
	logs_zero(path, end, end + SEGMENT_RECORD_HEADER); /* The MARK. */
	logs_poke(path, SEGMENT_HEADER + 9, 1);
	logs_save(f);
	assert_each_error_fails_start(f, logs_restore);
}
