/*
 * Tests which FUSE requests may reuse the read barrier of an earlier one.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>

#include "fs/proc/caller.h"
#include "fs/syscall/barrier_reuse.h"
#include "tests/lib/test.h"

enum { TID = 7, KEY = 100, OTHER = 101, DIR = 102 };

/* The system call that the fake /proc reports. */
static struct caller_syscall in;
static bool is_visible;
static bool shares_mounts;
static uint64_t mounts; /* The result of submounts_absent(). */

/* These replace the real functions through --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
bool __wrap_caller_get_syscall(pid_t tid, struct caller_syscall *out);
bool __wrap_caller_is_opening(pid_t tid);
bool __wrap_caller_shares_mounts(pid_t tid);
uint64_t __wrap_submounts_absent(struct submounts *submounts);

bool __wrap_caller_is_opening(pid_t tid)
{
	assert_int_equal(tid, TID);
	return is_visible && in.number == SYS_openat;
}

bool __wrap_caller_shares_mounts(pid_t tid)
{
	assert_int_equal(tid, TID);
	return shares_mounts;
}

uint64_t __wrap_submounts_absent(struct submounts *)
{
	return mounts;
}

bool __wrap_caller_get_syscall(pid_t tid, struct caller_syscall *out)
{
	assert_int_equal(tid, TID);
	*out = in;
	return is_visible;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	static struct barrier_reuse reuse;

	barrier_reuse_init(&reuse);
	in = (struct caller_syscall){.number = SYS_openat, .stack = 1};
	is_visible = true;
	shares_mounts = true;
	mounts = 1;
	*state = &reuse;
	return 0;
}

static int tear_down(void **state)
{
	barrier_reuse_fini(*state);
	return 0;
}

#define FIXTURE struct barrier_reuse *f, set_up, tear_down

TEST(lookup_reuses_the_previous_barrier, FIXTURE)
{
	assert_false(barrier_reuse_take(f, TID, 0));
	barrier_reuse_record(f, TID, 0, false);
	assert_true(barrier_reuse_take(f, TID, 0));
}

TEST(any_request_consumes_the_record, FIXTURE)
{
	barrier_reuse_record(f, TID, 0, false);
	assert_false(barrier_reuse_take(f, TID, KEY));
	assert_false(barrier_reuse_take(f, TID, 0));
}

TEST(records_are_per_thread, FIXTURE)
{
	barrier_reuse_record(f, TID, 0, false);
	assert_false(barrier_reuse_take(f, TID + 1, 0));
	assert_false(barrier_reuse_take(f, TID + BARRIER_REUSE_THREADS_MAX, 0));
	assert_true(barrier_reuse_take(f, TID, 0));
	/* All callers in other PID namespaces have thread ID 0. */
	barrier_reuse_record(f, 0, 0, false);
	assert_false(barrier_reuse_take(f, 0, 0));
}

static bool getattr_reuses_lookup(struct barrier_reuse *reuse, uint64_t ino)
{
	barrier_reuse_record(reuse, TID, KEY, false);
	return barrier_reuse_take(reuse, TID, ino);
}

TEST(getattr_of_the_found_file_reuses_the_barrier, FIXTURE)
{
	assert_true(getattr_reuses_lookup(f, KEY));
	assert_false(getattr_reuses_lookup(f, OTHER));
	in.number = SYS_newfstatat;
	assert_true(getattr_reuses_lookup(f, KEY));
}

TEST(a_different_call_does_not_reuse_it, FIXTURE)
{
	barrier_reuse_record(f, TID, KEY, false);
	in.stack++;
	assert_false(barrier_reuse_take(f, TID, KEY));
	barrier_reuse_record(f, TID, KEY, false);
	in.args[5]++;
	assert_false(barrier_reuse_take(f, TID, KEY));
	barrier_reuse_record(f, TID, KEY, false);
	is_visible = false;
	assert_false(barrier_reuse_take(f, TID, KEY));
	assert_false(getattr_reuses_lookup(f, KEY));
}

/* Such a call may end with its LOOKUP, and the next call may look the same. */
TEST(calls_without_a_getattr_do_not_reuse_it, FIXTURE)
{
	in.args[2] = O_PATH;
	assert_false(getattr_reuses_lookup(f, KEY));
	in.args[2] = 0;
	in.number = SYS_mkdirat;
	assert_false(getattr_reuses_lookup(f, KEY));
	in.number = SYS_io_uring_enter;
	assert_false(getattr_reuses_lookup(f, KEY));
}

static bool getattr_reuses_dir_lookup(struct barrier_reuse *reuse)
{
	assert_false(barrier_reuse_take(reuse, TID, OTHER)); /* A new call. */
	barrier_reuse_record(reuse, TID, DIR, true);
	return barrier_reuse_take(reuse, TID, DIR);
}

TEST(a_walk_reuses_one_barrier, FIXTURE)
{
	assert_true(getattr_reuses_dir_lookup(f));
	barrier_reuse_record(f, TID, 0, false);
	assert_true(barrier_reuse_take(f, TID, 0));
	assert_true(getattr_reuses_lookup(f, KEY));
	barrier_reuse_record(f, TID, 0, false);
	assert_false(barrier_reuse_take(f, TID, KEY));
}

TEST(an_unanswered_request_ends_the_walk, FIXTURE)
{
	assert_true(getattr_reuses_dir_lookup(f));
	assert_false(barrier_reuse_take(f, TID, 0));
}

TEST(calls_that_can_end_at_a_directory_do_not_reuse_it, FIXTURE)
{
	const unsigned long flags[] = {O_WRONLY, O_RDWR, O_CREAT, O_TRUNC,
				       O_PATH};

	for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
		in.args[2] = flags[i];
		assert_false(getattr_reuses_dir_lookup(f));
	}
	in = (struct caller_syscall){.number = SYS_faccessat2};
	assert_true(getattr_reuses_dir_lookup(f));
	in.args[2] = W_OK;
	assert_false(getattr_reuses_dir_lookup(f));
	in = (struct caller_syscall){.number = SYS_statx};
	assert_false(getattr_reuses_dir_lookup(f));
	in.args[3] = STATX_MODE;
	assert_true(getattr_reuses_dir_lookup(f));
	in.args[2] = AT_STATX_DONT_SYNC;
	assert_false(getattr_reuses_dir_lookup(f));
}

TEST(a_possible_submount_prevents_reuse_at_directories, FIXTURE)
{
	shares_mounts = false;
	assert_false(getattr_reuses_dir_lookup(f));
	shares_mounts = true;
	mounts = 0;
	assert_false(getattr_reuses_dir_lookup(f));
	assert_true(getattr_reuses_lookup(f, KEY));
	mounts = 1;
	barrier_reuse_record(f, TID, DIR, true);
	mounts = 2; /* One may have come and gone. */
	assert_false(barrier_reuse_take(f, TID, DIR));
}

TEST(a_create_covers_one_getattr_of_its_open, FIXTURE)
{
	barrier_reuse_record_create(f, TID, KEY);
	assert_true(barrier_reuse_take(f, TID, KEY));
	barrier_reuse_record(f, TID, 0, false);
	assert_false(barrier_reuse_take(f, TID, KEY));
	barrier_reuse_record_create(f, TID, KEY);
	assert_false(barrier_reuse_take(f, TID, OTHER));
	barrier_reuse_record_create(f, TID, KEY);
	in.number = SYS_fstat;
	assert_false(barrier_reuse_take(f, TID, KEY));
}
