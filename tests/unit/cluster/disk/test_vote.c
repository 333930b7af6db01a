/*
 * Tests the vote file: a saved vote survives any failure of a later save.
 */
#include <fcntl.h>

#include <xxhash.h>

#include "cluster/disk/vote.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { SLOT = 4096, USED = 48 };

struct fixture {
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 8];
	struct vote *vote;
	struct err err;
};

/* ---- Fault injection ---------------------------------------------------- */

/* Number of the first write or sync that fails, or 0. */
static unsigned fail_at;
static unsigned calls;
static int fail_errno = EIO;
static bool second_copy_written;
static bool unreadable[2]; /* Reading this slot fails. */

static bool fails(void)
{
	calls++;
	if (fail_at == 0 || calls < fail_at) {
		return false;
	}
	errno = fail_errno;
	return true;
}

/* Linker --wrap replacements. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
ssize_t __wrap_pwrite64(int fd, const void *buf, size_t n, off_t offset);
ssize_t __real_pwrite64(int fd, const void *buf, size_t n, off_t offset);
ssize_t __wrap_pread64(int fd, void *buf, size_t n, off_t offset);
ssize_t __real_pread64(int fd, void *buf, size_t n, off_t offset);
int __wrap_fdatasync(int fd);
int __real_fdatasync(int fd);

ssize_t __wrap_pwrite64(int fd, const void *buf, size_t n, off_t offset)
{
	if (fails()) {
		/* A failing write is torn. */
		(void)!__real_pwrite64(fd, buf, n / 128, offset);
		errno = fail_errno;
		return -1;
	}
	second_copy_written = second_copy_written || offset == SLOT;
	return __real_pwrite64(fd, buf, n, offset);
}

ssize_t __wrap_pread64(int fd, void *buf, size_t n, off_t offset)
{
	off_t slot;

	for (slot = 0; slot < 2; slot++) {
		if (unreadable[slot] && offset < (slot + 1) * SLOT &&
		    offset + (off_t)n > slot * SLOT) {
			errno = EIO;
			return -1;
		}
	}
	return __real_pread64(fd, buf, n, offset);
}

int __wrap_fdatasync(int fd)
{
	return fails() ? -1 : __real_fdatasync(fd);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void fail_from(unsigned number)
{
	calls = 0;
	fail_at = number;
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	fail_from(0);
	memset(unreadable, 0, sizeof(unreadable));
	tempdir_create(f->dir);
	(void)snprintf(f->path, sizeof(f->path), "%s/vote", f->dir);
	thread_become_loop();
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	vote_close(f->vote);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void reopen(struct fixture *f)
{
	vote_close(f->vote);
	f->vote = NULL;
	assert_int_equal(vote_open(&f->vote, f->path, &f->err), 0);
}

static void save(struct fixture *f, uint64_t term, uint64_t voted_for)
{
	assert_on_loop();
	assert_int_equal(vote_save(f->vote, term, voted_for), 0);
}

static void assert_vote(struct fixture *f, uint64_t term, uint64_t voted_for)
{
	assert_int_equal(vote_term(f->vote), term);
	assert_int_equal(vote_voted_for(f->vote), voted_for);
}

static void poke(struct fixture *f, off_t at, uint8_t mask)
{
	int fd = open(f->path, O_RDWR | O_CLOEXEC);
	uint8_t byte;

	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= mask;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	(void)close(fd);
}

TEST(a_new_file_has_no_vote, FIXTURE)
{
	reopen(f);
	assert_vote(f, 0, 0);
	reopen(f);
	assert_vote(f, 0, 0);
}

TEST(the_last_save_persists, FIXTURE)
{
	reopen(f);
	save(f, 1, 5);
	save(f, 7, 0);
	assert_vote(f, 7, 0);
	reopen(f);
	assert_vote(f, 7, 0);
	save(f, 8, 6);
	reopen(f);
	assert_vote(f, 8, 6);
}

/* Corrupts each byte of one slot; the other must be used. */
TEST(one_copy_is_enough, FIXTURE)
{
	off_t at;
	int slot;

	reopen(f);
	save(f, 3, 4);
	for (slot = 0; slot < 2; slot++) {
		for (at = 0; at < USED; at++) {
			poke(f, (off_t)slot * SLOT + at, 0x10);
			reopen(f);
			assert_vote(f, 3, 4);
			/* Opening repaired it, so the other may fail now. */
			poke(f, (off_t)(1 - slot) * SLOT + at, 0x10);
			reopen(f);
			assert_vote(f, 3, 4);
		}
	}
}

/* A disk can lose a sector. Rewriting it usually repairs that. */
TEST(an_unreadable_copy_counts_as_corrupt, FIXTURE)
{
	int slot;

	reopen(f);
	save(f, 3, 4);
	for (slot = 0; slot < 2; slot++) {
		unreadable[slot] = true;
		reopen(f);
		unreadable[slot] = false;
		assert_vote(f, 3, 4);
	}
	vote_close(f->vote);
	f->vote = NULL;
	unreadable[0] = true;
	unreadable[1] = true;
	assert_int_equal(vote_open(&f->vote, f->path, &f->err), -EIO);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->err.text, f->path));
}

/* The file stays open, so that the copy can be put back. */
static int read_second_copy(const struct fixture *f, uint8_t copy[SLOT])
{
	int fd = open(f->path, O_RDWR | O_CLOEXEC);

	assert_true(fd >= 0);
	assert_int_equal(pread(fd, copy, SLOT, SLOT), SLOT);
	return fd;
}

/* A save that was interrupted between the two slots has taken effect. */
TEST(the_newer_copy_counts, FIXTURE)
{
	uint8_t old[SLOT];
	int fd;

	reopen(f);
	save(f, 3, 4);
	fd = read_second_copy(f, old);
	save(f, 4, 9);
	assert_int_equal(pwrite(fd, old, SLOT, SLOT), SLOT);
	(void)close(fd);
	reopen(f);
	assert_vote(f, 4, 9);
	poke(f, 0, 1); /* The repaired one holds it too. */
	reopen(f);
	assert_vote(f, 4, 9);
}

static void open_read_only(struct fixture *f, bool torn)
{
	bool reported = !torn;

	vote_close(f->vote);
	f->vote = NULL;
	assert_int_equal(
		vote_open_read_only(&f->vote, f->path, &reported, &f->err), 0);
	assert_int_equal(reported, torn);
}

TEST(a_read_only_open_repairs_nothing, FIXTURE)
{
	bool torn;

	assert_int_equal(vote_open_read_only(&f->vote, f->path, &torn, &f->err),
			 -ENOENT);
	reopen(f);
	save(f, 3, 4);
	open_read_only(f, false);
	assert_vote(f, 3, 4);
	poke(f, SLOT, 1);
	open_read_only(f, true);
	assert_vote(f, 3, 4);
	open_read_only(f, true);
	poke(f, 0, 1);
	vote_close(f->vote);
	f->vote = NULL;
	assert_int_equal(vote_open_read_only(&f->vote, f->path, &torn, &f->err),
			 -EBADMSG);
	assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
	poke(f, SLOT, 1);
	reopen(f); /* Repairs the other slot. */
	open_read_only(f, false);
}

TEST(two_corrupt_copies_are_refused, FIXTURE)
{
	off_t at;

	reopen(f);
	save(f, 3, 4);
	vote_close(f->vote);
	f->vote = NULL;
	for (at = 0; at < USED; at++) {
		poke(f, at, 1);
		poke(f, SLOT + at, 2);
		assert_int_equal(vote_open(&f->vote, f->path, &f->err),
				 -EBADMSG);
		assert_int_equal(f->err.exit_status, ERR_EXIT_CORRUPT);
		assert_non_null(strstr(f->err.text, f->path));
		poke(f, at, 1);
		poke(f, SLOT + at, 2);
	}
	reopen(f);
	assert_vote(f, 3, 4);
}

TEST(a_truncated_file_is_refused, FIXTURE)
{
	reopen(f);
	vote_close(f->vote);
	f->vote = NULL;
	assert_int_equal(truncate(f->path, 2 * SLOT - 1), 0);
	assert_int_equal(vote_open(&f->vote, f->path, &f->err), -EBADMSG);
	assert_int_equal(truncate(f->path, 0), 0);
	assert_int_equal(vote_open(&f->vote, f->path, &f->err), -EBADMSG);
}

/*
 * A save writes and syncs each slot. A failure of any of these four calls is
 * reported, and leaves either the previous vote or the new one.
 */
TEST(a_failed_save_is_reported, FIXTURE)
{
	unsigned number;

	assert_on_loop();
	for (number = 1; number <= 4; number++) {
		uint64_t term = UINT64_C(10) * number;

		reopen(f);
		save(f, term, 4);
		fail_from(number);
		assert_int_equal(vote_save(f->vote, term + 1, 9), -EIO);
		assert_true(calls >= number);
		fail_from(0);
		reopen(f);
		if (number == 1) {
			/* No slot was written completely. */
			assert_vote(f, term, 4);
		} else {
			assert_vote(f, term + 1, 9);
		}
	}
	fail_from(5);
	save(f, 100, 1); /* There is no fifth call. */
}

TEST(a_failed_save_returns_its_cause, FIXTURE)
{
	assert_on_loop();
	reopen(f);
	fail_errno = ENOSPC;
	fail_from(1);
	assert_int_equal(vote_save(f->vote, 3, 4), -ENOSPC);
	fail_errno = EIO;
	fail_from(0);
}

/* Opening rewrites the slots, and reports a failure to do so. */
TEST(a_failed_repair_is_reported, FIXTURE)
{
	reopen(f);
	save(f, 3, 4);
	poke(f, SLOT, 1);
	vote_close(f->vote);
	f->vote = NULL;
	fail_from(1);
	assert_int_equal(vote_open(&f->vote, f->path, &f->err), -EIO);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->err.text, f->path));
	fail_from(0);
}

/*
 * A save fails with the second slot only in the page cache, and the next
 * process uses that vote. The power then fails during that process's first
 * save.
 */
TEST(a_recovered_vote_survives_a_power_cut, FIXTURE)
{
	uint8_t old[SLOT];
	int fd;

	reopen(f);
	save(f, 3, 4);
	fd = read_second_copy(f, old);
	assert_on_loop();
	fail_from(4); /* The sync of the second copy. */
	assert_int_equal(vote_save(f->vote, 4, 9), -EIO);
	fail_from(0);
	second_copy_written = false;
	reopen(f);
	assert_vote(f, 4, 9);
	if (!second_copy_written) { /* It never reached the disk. */
		assert_int_equal(pwrite(fd, old, SLOT, SLOT), SLOT);
	}
	fail_from(1); /* The first copy is torn. */
	assert_int_equal(vote_save(f->vote, 5, 0), -EIO);
	fail_from(0);
	poke(f, 0, 1);
	(void)close(fd);
	reopen(f);
	assert_vote(f, 4, 9);
}

/* Pins the format in huffleraft-log(5). */
TEST(a_slot_has_the_documented_bytes, FIXTURE)
{
	static const uint8_t expected[USED] = {
		'H',  'U',  'F',  'F',  'V',  'O',  'T',  '\n',  /* Magic. */
		1,    0,    0,    0,    0,    0,    0,    0,     /* Version. */
		2,    0,    0,    0,    0,    0,    0,    0,     /* Sequence. */
		8,    7,    6,    5,    4,    3,    2,    1,     /* Term. */
		0x18, 0x17, 0x16, 0x15, 0x14, 0x13, 0x12, 0x11,  /* Vote. */
		0x24, 0x89, 0x25, 0x60, 0x0f, 0x38, 0xcf, 0x93}; /* Checksum. */
	uint8_t slot[SLOT];
	int which;
	int at;
	int fd;

	reopen(f);
	save(f, 0x0102030405060708, 0x1112131415161718);
	fd = open(f->path, O_RDONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	for (which = 0; which < 2; which++) {
		assert_int_equal(pread(fd, slot, SLOT, (off_t)which * SLOT),
				 SLOT);
		assert_memory_equal(slot, expected, USED);
		for (at = USED; at < SLOT; at++) {
			assert_int_equal(slot[at], 0);
		}
	}
	(void)close(fd);
}

/* One such slot is enough, because it may hold the newer vote. */
TEST(a_newer_format_is_refused, FIXTURE)
{
	uint8_t slot[SLOT];
	uint64_t sum;
	int fd;

	reopen(f);
	save(f, 3, 4);
	vote_close(f->vote);
	f->vote = NULL;
	fd = open(f->path, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, slot, SLOT, SLOT), SLOT);
	slot[8] = 2;
	sum = XXH3_64bits(slot, USED - 8);
	for (int i = 0; i < 8; i++) {
		slot[USED - 8 + i] = (uint8_t)(sum >> (8 * i));
	}
	assert_int_equal(pwrite(fd, slot, SLOT, SLOT), SLOT);
	(void)close(fd);
	assert_int_equal(vote_open(&f->vote, f->path, &f->err), -EOPNOTSUPP);
	assert_int_equal(f->err.exit_status, ERR_EXIT_MISMATCH);
	assert_non_null(strstr(f->err.text, f->path));
}
