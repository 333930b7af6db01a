/* fs/read: looking, without a kernel. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include <cmocka.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"

enum { ROOT = STORE_ROOT_INO, DEADLINE_MS = 60000 };

/* How many have come to the read gate. */
static _Atomic unsigned barriers_n;
static bool is_follower;   /* Which is never fresh without asking. */
static bool holds_barrier; /* The next one stays closed, in held_barrier. */
static struct read_barrier *held_barrier;

/* The linker puts the first in the place of the second (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
bool __wrap_node_read_barrier(struct node *node, struct read_barrier *barrier);
bool __real_node_read_barrier(struct node *node, struct read_barrier *barrier);
bool __wrap_caller_get_syscall(pid_t tid, struct caller_syscall *out);

bool __wrap_node_read_barrier(struct node *node, struct read_barrier *barrier)
{
	atomic_fetch_add(&barriers_n, 1);
	if (holds_barrier) {
		holds_barrier = false;
		held_barrier = barrier;
		return false;
	}
	if (is_follower) {
		barrier->cb(barrier, 0);
		return false;
	}
	return __real_node_read_barrier(node, barrier);
}

/* Whoever asks is in the same call all the time. */
bool __wrap_caller_get_syscall(pid_t tid, struct caller_syscall *out)
{
	(void)tid;
	*out = (struct caller_syscall){.number = SYS_openat};
	return true;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void a_value_is_found_and_read(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct fuse_file_info fi = {.flags = O_RDONLY};

	fuse_fake_assert_reads(f, ino, "value");
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_read, ino, 3, 2, &fi), 0);
	assert_int_equal(f->req.len, 3);
	assert_memory_equal(f->req.bytes, "lue", 3);
	assert_int_equal(FAKE(f, fs_op_read, ino, 3, 99, &fi), 0);
	assert_int_equal(f->req.len, 0);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

static bool uses_barrier(struct fuse_fake *f, uint64_t ino, int flags)
{
	struct fuse_file_info fi = {.flags = flags};
	unsigned before = atomic_load(&barriers_n);
	bool barriers;

	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	barriers = atomic_load(&barriers_n) != before;
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
	return barriers;
}

/* The kernel has just looked the name up, which was fresh. */
static void opening_does_not_prove_freshness_again(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_false(uses_barrier(f, ino, O_RDONLY));
	assert_false(uses_barrier(f, ino, O_WRONLY | O_APPEND));
	assert_false(uses_barrier(f, ino, O_WRONLY | O_TRUNC));
}

static void but_it_does_if_the_kernel_keeps_names(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_true(uses_barrier(f, ino, O_RDONLY));
}

/* How many proofs open("k") takes, and an fstat(2) after it. */
static unsigned proofs_of_a_walk(struct fuse_fake *f)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");
	unsigned before = atomic_load(&barriers_n);

	is_follower = true;
	assert_int_equal(FAKE(f, fs_op_getattr, ROOT, NULL), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "k"), 0);
	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	is_follower = false;
	return atomic_load(&barriers_n) - before;
}

static void a_call_takes_one_proof(void **state)
{
	assert_int_equal(proofs_of_a_walk(*state), 2);
}

/* It does not ask for all that a call needs. */
static void but_more_if_the_kernel_keeps_names(void **state)
{
	assert_int_equal(proofs_of_a_walk(*state), 4);
}

/* A mapping is of the newest value, whatever its handle has read. */
static void pages_are_of_the_newest_value(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct fuse_file_info fi = {.flags = O_RDONLY};
	struct fuse_file_info page;

	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	page = fi;
	page.lock_owner = 0;
	assert_int_equal(FAKE(f, fs_op_read, ino, 2, 0, &fi), 0);
	assert_int_equal(fuse_fake_file(f, "k", "VALUES"), ino);
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 0, &page), 0);
	assert_int_equal(f->req.len, 6);
	assert_memory_equal(f->req.bytes, "VALUES", 6);
	assert_int_equal(FAKE(f, fs_op_read, ino, 10, 2, &fi), 0);
	assert_int_equal(f->req.len, 3);
	assert_memory_equal(f->req.bytes, "lue", 3);
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 4096, &page), 0);
	assert_int_equal(f->req.len, 0);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

static void what_is_not_there_says_so(void **state)
{
	struct fuse_fake *f = *state;
	struct fuse_file_info fi = {.flags = O_RDONLY};
	char name[300];

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "none"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_getattr, 12345, NULL), ESTALE);
	assert_int_equal(FAKE(f, fs_op_open, 12345, &fi), ESTALE);
	memset(name, 'n', sizeof(name));
	name[256] = '\0';
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, name), ENAMETOOLONG);
}

static void attributes_are_those_of_the_state(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	assert_int_equal(f->req.attr.st_size, 5);
	assert_int_equal(f->req.attr.st_mode, S_IFREG | 0644);
	assert_int_equal(f->req.attr.st_nlink, 1);
	assert_int_equal(FAKE(f, fs_op_getattr, ROOT, NULL), 0);
	assert_true(S_ISDIR(f->req.attr.st_mode));
}

static void virtual_files_are_read_from_the_handle(void **state)
{
	struct fuse_fake *f = *state;
	struct fuse_file_info fi = {.flags = O_WRONLY};
	uint64_t ino;

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".status"), 0);
	ino = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), EACCES);
	fi.flags = O_RDONLY;
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 0, &fi), 0);
	assert_true(f->req.len > 100);
	assert_memory_equal(f->req.bytes, "id: ", 4);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".metrics"), ENOENT);
}

static void statfs_counts(void **state)
{
	struct fuse_fake *f = *state;
	fsfilcnt_t before;

	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	before = f->req.statvfs.f_files - f->req.statvfs.f_ffree;
	(void)fuse_fake_file(f, "k", "value");
	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	assert_int_equal(f->req.statvfs.f_files - f->req.statvfs.f_ffree,
			 before + 1);
}

/* What df(1) shows: the quota, and what is left of it. */
static void statfs_shows_the_limits(void **state)
{
	enum { QUOTA = 1 << 20, INODES = 100, BLOCK = 4096 };
	struct fuse_fake *f = *state;
	const struct statvfs *st = &f->req.statvfs;

	f->options.quota_bytes = QUOTA;
	f->options.inodes_max = INODES;
	(void)fuse_fake_file(f, "k", "value");
	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	assert_int_equal(st->f_bsize, BLOCK);
	assert_int_equal(st->f_frsize, BLOCK);
	assert_int_equal(st->f_blocks, QUOTA / BLOCK);
	assert_int_equal(st->f_bfree, QUOTA / BLOCK - 1);
	assert_int_equal(st->f_bavail, QUOTA / BLOCK - 1);
	assert_int_equal(st->f_files, INODES);
	assert_int_equal(st->f_ffree, INODES - 2); /* The root and k. */
	assert_int_equal(st->f_favail, INODES - 2);
	assert_int_equal(st->f_namemax, 255);
	/* The disk has less than that. */
	f->options.disk_reserve_bytes = UINT64_MAX;
	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	assert_int_equal(st->f_bfree, QUOTA / BLOCK - 1);
	assert_int_equal(st->f_bavail, 0);
	f->options.disk_reserve_bytes = 0;
	/* More is used than there may be. */
	f->options.quota_bytes = 1;
	f->options.inodes_max = 1;
	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	assert_int_equal(st->f_bfree, 0);
	assert_int_equal(st->f_ffree, 0);
}

/* ---- What may be kept ------------------------------------------------ */

static double cached_name(struct fuse_fake *f, uint64_t parent,
			  const char *name)
{
	assert_int_equal(FAKE(f, fs_op_lookup, parent, name), 0);
	assert_true(f->req.entry.attr_timeout <= 0); /* See invalidate.h. */
	return f->req.entry.entry_timeout;
}

static double cached_attributes(struct fuse_fake *f, uint64_t ino)
{
	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	return f->req.attr_timeout;
}

/* The tick has seen that there is a leader. */
static void wait_contact(struct fuse_fake *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (cached_attributes(f, ROOT) <= 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
	}
}

static void nothing_is_kept_unless_asked_for(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_true(cached_name(f, ROOT, "k") <= 0);
	assert_true(cached_attributes(f, ino) <= 0);
}

static void what_the_store_says_is_kept(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");

	wait_contact(f);
	assert_true(cached_name(f, ROOT, "k") == (double)FAKE_CACHE_S);
	assert_true(cached_attributes(f, ino) == (double)FAKE_CACHE_S);
	assert_true(cached_name(f, ROOT, ".status") <= 0);
	assert_true(cached_attributes(f, f->req.entry.ino) <= 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "none"), ENOENT);
}

/* It was not published meanwhile, as happens on a machine that is busy. */
static bool is_deferred(struct fuse_fake *f, const struct fuse_file_info *fi)
{
	const struct handle *handle = handle_of(fi);
	bool folded;

	mutex_lock(&f->fs->files.lock);
	folded = handle->pending;
	mutex_unlock(&f->fs->files.lock);
	return folded;
}

static void what_only_some_are_told_is_not_kept(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY};
	uint64_t made;
	bool kept;

	wait_contact(f);
	assert_int_equal(FAKE(f, fs_op_create, ROOT, "new", 0644, &fi), 0);
	made = f->req.entry.ino;
	fi = f->req.fi;
	assert_true(f->req.entry.entry_timeout <= 0);
	assert_true(f->req.entry.attr_timeout <= 0);
	kept = cached_attributes(f, made) > 0;
	assert_false(kept && is_deferred(f, &fi));
	kept = cached_attributes(f, ROOT) > 0;
	assert_false(kept && is_deferred(f, &fi));
	assert_int_equal(FAKE(f, fs_op_release, made, &fi), 0);

	fi = (struct fuse_file_info){.flags = O_WRONLY | O_TRUNC};
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	kept = cached_attributes(f, ino) > 0;
	assert_false(kept && is_deferred(f, &fi));
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}

static void await(unsigned (*count)(void), unsigned more_than)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (count() <= more_than) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
	}
}

/* What this mount moves the kernel moves as well: no name is dropped. */
static void move_and_remove(struct fuse_fake *f)
{
	uint64_t other = fuse_fake_file(f, "other", "value");
	unsigned before;

	assert_true(cached_name(f, ROOT, "k") > 0);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "other", ROOT, "k", 0), 0);
	assert_true(cached_name(f, ROOT, "k") > 0);
	assert_int_equal(f->req.entry.ino, other);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "k"), 0);
	(void)fuse_fake_file(f, "k", "value");
	(void)fuse_fake_file(f, "l", "value");
	assert_true(cached_attributes(f, ROOT) > 0);
	before = fuse_fake_invalidations();
	assert_true(cached_name(f, ROOT, "k") > 0);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "k"), 0);
	/* The root's; so it was done. */
	await(fuse_fake_invalidations, before);
	(void)fuse_fake_file(f, "k", "value");
}

static void what_is_changed_is_dropped(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	uint64_t ino = fuse_fake_file(f, "k", "value");
	unsigned before;

	wait_contact(f);
	assert_true(cached_attributes(f, ino) > 0);
	before = fuse_fake_invalidations();
	(void)fuse_fake_file(f, "k", "longer value");
	await(fuse_fake_invalidations, before);

	do { /* The notify thread may look when a name is another one's. */
		assert_true(clock_ms() < deadline_ms);
		(void)fuse_fake_epochs();
		move_and_remove(f);
	} while (fuse_fake_epochs() > 0);
	/* But not all of what becomes of two names that change places. */
	assert_true(cached_name(f, ROOT, "k") > 0);
	assert_int_equal(
		FAKE(f, fs_op_rename, ROOT, "k", ROOT, "l", RENAME_EXCHANGE),
		0);
	await(fuse_fake_epochs, 0);
}

/* ---- The page cache ------------------------------------------------- */

static _Atomic unsigned stored_size;

/* In place of libfuse's. */
int fuse_lowlevel_notify_store(struct fuse_session *se, fuse_ino_t ino,
			       off_t offset, struct fuse_bufvec *bufv,
			       enum fuse_buf_copy_flags flags)
{
	(void)se;
	(void)ino;
	(void)flags;
	atomic_store(&stored_size,
		     (unsigned)offset + (unsigned)bufv->buf[0].size);
	return 0;
}

static struct fuse_file_info open_file(struct fuse_fake *f, uint64_t ino,
				       int flags)
{
	struct fuse_file_info fi = {.flags = flags};

	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	fi.lock_owner = 0; /* Its READs are for the page cache. */
	return fi;
}

/* Gives the thread the time to invalidate, which it must not do. */
static void assert_not_invalidated(unsigned before)
{
	(void)poll(NULL, 0, 4 * PAGE_CACHE_QUIET_MS);
	assert_int_equal(fuse_fake_invalidations(), before);
}

/* Else a daemon that is killed could wait for its own answer for ever. */
static void invalidation_waits_for_page_reads_and_writers(void **state)
{
	struct fuse_fake *f = *state;
	uint64_t ino = fuse_fake_file(f, "k", "v1");
	const struct command append = {.type = COMMAND_WRITE,
				       .ino = ino,
				       .flags = COMMAND_APPEND,
				       .data = (const uint8_t *)"+",
				       .data_len = 1};
	struct fuse_file_info reader;
	struct fuse_file_info writer;
	unsigned before = fuse_fake_invalidations();

	fuse_fake_stop_tick(f);
	page_cache_set_contact(&f->fs->page_cache, true);
	assert_int_equal(page_cache_start(&f->fs->page_cache, NULL), 0);
	reader = open_file(f, ino, O_RDONLY);
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 0, &reader), 0);
	holds_barrier = true;
	fs_op_read(fuse_fake_other(f, 0), ino, 4096, 0, &reader);
	assert_int_equal(fuse_fake_apply_remote(f, &append), 0);
	assert_not_invalidated(before);
	held_barrier->cb(held_barrier, -EIO);
	assert_int_equal(fuse_fake_wait_other(f, 0), EIO);
	await(fuse_fake_invalidations, before);

	writer = open_file(f, ino, O_RDWR);
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 0, &reader), 0);
	before = fuse_fake_invalidations();
	assert_int_equal(fuse_fake_apply_remote(f, &append), 0);
	assert_not_invalidated(before);
	assert_int_equal(FAKE(f, fs_op_release, ino, &writer), 0);
	await(fuse_fake_invalidations, before);

	page_cache_stop(&f->fs->page_cache);
	assert_int_equal(atomic_load(&stored_size), 4);
	assert_int_equal(FAKE(f, fs_op_release, ino, &reader), 0);
}

#define CACHING(name)                                                          \
	cmocka_unit_test_setup_teardown(name, fuse_fake_set_up_caching,        \
					fuse_fake_tear_down)
#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, fuse_fake_set_up,                \
					fuse_fake_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_value_is_found_and_read),
		TEST(opening_does_not_prove_freshness_again),
		CACHING(but_it_does_if_the_kernel_keeps_names),
		TEST(a_call_takes_one_proof),
		CACHING(but_more_if_the_kernel_keeps_names),
		TEST(pages_are_of_the_newest_value),
		TEST(what_is_not_there_says_so),
		TEST(attributes_are_those_of_the_state),
		TEST(virtual_files_are_read_from_the_handle),
		TEST(statfs_counts),
		TEST(statfs_shows_the_limits),
		TEST(nothing_is_kept_unless_asked_for),
		CACHING(what_the_store_says_is_kept),
		CACHING(what_only_some_are_told_is_not_kept),
		CACHING(what_is_changed_is_dropped),
		CACHING(invalidation_waits_for_page_reads_and_writers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
