/*
 * Tests LOOKUP, GETATTR, OPEN, READ and STATFS without a kernel.
 */
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/file.h>
#include <sys/syscall.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

#define FIXTURE                                                                \
	struct fuse_fake *f, fuse_fake_set_up_with_quota, fuse_fake_tear_down

enum { ROOT = STORE_ROOT_INO, DEADLINE_MS = 60000 };

static _Atomic unsigned barriers_n; /* Read barriers started so far. */
static bool is_follower;            /* No read barrier passes synchronously. */
static bool holds_barrier; /* The next one is parked in held_barrier. */
static struct read_barrier *held_barrier;

/* The linker redirects the calls to these wrappers (--wrap). */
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

/* Reports every caller as being in the same openat(2). */
bool __wrap_caller_get_syscall(pid_t, struct caller_syscall *out)
{
	*out = (struct caller_syscall){.number = SYS_openat};
	return true;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

TEST(a_value_is_found_and_read, FUSE_FAKE)
{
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

/* The preceding LOOKUP has already passed the read barrier. */
TEST(open_needs_no_read_barrier, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_false(uses_barrier(f, ino, O_RDONLY));
	assert_false(uses_barrier(f, ino, O_WRONLY | O_APPEND));
	assert_false(uses_barrier(f, ino, O_WRONLY | O_TRUNC));
}

TEST(open_needs_a_read_barrier_with_caching, FUSE_FAKE_CACHING)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_true(uses_barrier(f, ino, O_RDONLY));
}

/* Counts the read barriers of open("k") followed by an fstat(2). */
static unsigned count_open_barriers(struct fuse_fake *f)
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

TEST(a_system_call_needs_one_read_barrier, FUSE_FAKE)
{
	assert_int_equal(count_open_barriers(f), 2);
}

/* With a cache, the kernel omits some of a system call's requests. */
TEST(barriers_are_not_reused_with_caching, FUSE_FAKE_CACHING)
{
	assert_int_equal(count_open_barriers(f), 4);
}

/* A page read returns the newest value, whatever the handle's read view is. */
TEST(page_reads_return_the_newest_value, FUSE_FAKE)
{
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

TEST(missing_names_and_inodes_fail, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_RDONLY};
	char name[300];

	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "none"), ENOENT);
	assert_int_equal(FAKE(f, fs_op_getattr, 12345, NULL), ESTALE);
	assert_int_equal(FAKE(f, fs_op_open, 12345, &fi), ESTALE);
	memset(name, 'n', sizeof(name));
	name[256] = '\0';
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, name), ENAMETOOLONG);
}

TEST(getattr_returns_the_stored_attributes, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	assert_int_equal(f->req.attr.st_size, 5);
	assert_int_equal(f->req.attr.st_mode, S_IFREG | 0644);
	assert_int_equal(f->req.attr.st_nlink, 1);
	assert_int_equal(FAKE(f, fs_op_getattr, ROOT, NULL), 0);
	assert_true(S_ISDIR(f->req.attr.st_mode));
}

TEST(control_files_are_read_from_the_handle, FUSE_FAKE)
{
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
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, ".rev"), 0);
}

TEST(statfs_counts_inodes, FUSE_FAKE)
{
	fsfilcnt_t before;

	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	before = f->req.statvfs.f_files - f->req.statvfs.f_ffree;
	(void)fuse_fake_file(f, "k", "value");
	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	assert_int_equal(f->req.statvfs.f_files - f->req.statvfs.f_ffree,
			 before + 1);
}

/* df(1) shows the quota and its unused part. */
TEST(statfs_shows_the_limits, FIXTURE)
{
	enum {
		QUOTA = FAKE_QUOTA_BYTES,
		INODES = FAKE_INODES_MAX,
		BLOCK = 4096
	};
	const struct statvfs *st = &f->req.statvfs;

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
	/* The disk has less free space than the quota. */
	f->options.disk_reserve_bytes = UINT64_MAX;
	assert_int_equal(FAKE(f, fs_op_statfs, ROOT), 0);
	assert_int_equal(st->f_bfree, QUOTA / BLOCK - 1);
	assert_int_equal(st->f_bavail, 0);
}

/* ---- Kernel caching ------------------------------------------------- */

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

TEST(nothing_is_cached_by_default, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_true(cached_name(f, ROOT, "k") <= 0);
	assert_true(cached_attributes(f, ino) <= 0);
}

TEST(stored_names_and_attributes_are_cached, FUSE_FAKE_CACHING)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");

	assert_true(cached_name(f, ROOT, "k") == (double)FAKE_CACHE_S);
	assert_true(cached_attributes(f, ino) == (double)FAKE_CACHE_S);
	assert_true(cached_name(f, ROOT, ".status") <= 0);
	assert_true(cached_attributes(f, f->req.entry.ino) <= 0);
	assert_int_equal(FAKE(f, fs_op_lookup, ROOT, "none"), ENOENT);
}

/* Returns false if the change was committed meanwhile, as on a busy machine. */
static bool is_deferred(struct fuse_fake *f, const struct fuse_file_info *fi)
{
	const struct handle *handle = handle_find(&f->fs->files, fi->fh);
	bool deferred;

	mutex_lock(&f->fs->files.lock);
	deferred = change_is_pending(handle->change);
	mutex_unlock(&f->fs->files.lock);
	return deferred;
}

TEST(deferred_changes_are_not_cached, FUSE_FAKE_CACHING)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY};
	uint64_t new_ino;
	bool cached;

	assert_int_equal(FAKE(f, fs_op_create, ROOT, "new", 0644, &fi), 0);
	new_ino = f->req.entry.ino;
	fi = f->req.fi;
	assert_true(f->req.entry.entry_timeout <= 0);
	assert_true(f->req.entry.attr_timeout <= 0);
	cached = cached_attributes(f, new_ino) > 0;
	assert_false(cached && is_deferred(f, &fi));
	cached = cached_attributes(f, ROOT) > 0;
	assert_false(cached && is_deferred(f, &fi));
	assert_int_equal(FAKE(f, fs_op_release, new_ino, &fi), 0);

	fi = (struct fuse_file_info){.flags = O_WRONLY | O_TRUNC};
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	cached = cached_attributes(f, ino) > 0;
	assert_false(cached && is_deferred(f, &fi));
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

/* The kernel tracks local renames and unlinks, so no name is invalidated. */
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
	/* Once the root is invalidated, the unlink has been processed. */
	await(fuse_fake_invalidations, before);
	(void)fuse_fake_file(f, "k", "value");
}

TEST(changes_invalidate_the_cache, FUSE_FAKE_CACHING)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	uint64_t ino = fuse_fake_file(f, "k", "value");
	unsigned before;

	assert_true(cached_attributes(f, ino) > 0);
	before = fuse_fake_invalidations();
	(void)fuse_fake_file(f, "k", "longer value");
	await(fuse_fake_invalidations, before);

	do { /* Retry if the notify thread ran in the middle of a change. */
		assert_true(clock_ms() < deadline_ms);
		(void)fuse_fake_revalidations();
		move_and_remove(f);
	} while (fuse_fake_revalidations() > 0);
	/* An exchange does invalidate names. */
	assert_true(cached_name(f, ROOT, "k") > 0);
	assert_int_equal(
		FAKE(f, fs_op_rename, ROOT, "k", ROOT, "l", RENAME_EXCHANGE),
		0);
	await(fuse_fake_revalidations, 0);
}

/* ---- The page cache ------------------------------------------------- */

static _Atomic unsigned stored_size;

/* Replaces libfuse's function. */
int fuse_lowlevel_notify_store(struct fuse_session *, fuse_ino_t, off_t offset,
			       struct fuse_bufvec *bufv,
			       enum fuse_buf_copy_flags)
{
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

/* Gives the page cache thread time to invalidate, and asserts it did not. */
static void assert_not_invalidated(unsigned before)
{
	(void)poll(NULL, 0, 4 * PAGE_CACHE_QUIET_MS);
	assert_int_equal(fuse_fake_invalidations(), before);
}

/* Otherwise a killed daemon could wait for its own reply for ever. */
TEST(invalidation_waits_for_page_reads_and_mappings, FUSE_FAKE_CACHING)
{
	uint64_t ino = fuse_fake_file(f, "k", "v1");
	const struct command append = {.type = COMMAND_WRITE,
				       .ino = ino,
				       .flags = COMMAND_APPEND,
				       .data = (const uint8_t *)"+",
				       .data_len = 1};
	struct command replace = {.type = COMMAND_WRITE,
				  .ino = ino,
				  .flags = COMMAND_REPLACE,
				  .data = (const uint8_t *)"value",
				  .data_len = 4};
	struct fuse_file_info reader;
	struct fuse_file_info writer;
	unsigned before = fuse_fake_invalidations();

	fuse_fake_stop_tick(f);
	page_cache_set_contact(&f->fs->page_cache, true, true);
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
	assert_int_equal(fuse_fake_apply_remote(f, &replace), 0);
	await(fuse_fake_invalidations, before);

	/* The pages of a writable mapping may be dirty. */
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 0, &reader), 0);
	page_cache_set_mapping(&f->fs->page_cache, ino, MAPPING_CLAIMED);
	before = fuse_fake_invalidations();
	replace.data_len++;
	assert_int_equal(fuse_fake_apply_remote(f, &replace), 0);
	assert_not_invalidated(before);
	assert_int_equal(FAKE(f, fs_op_release, ino, &writer), 0);
	await(fuse_fake_invalidations, before);

	page_cache_stop(&f->fs->page_cache);
	assert_int_equal(atomic_load(&stored_size), 5);
	assert_int_equal(FAKE(f, fs_op_release, ino, &reader), 0);
}

TEST(a_handle_of_an_earlier_daemon_is_stale, FUSE_FAKE)
{
	const uint64_t ino = fuse_fake_file(f, "k", "v1");
	struct fuse_file_info fi = {.fh = UINT32_MAX, .lock_owner = 1};
	struct stat st = {0};

	assert_int_equal(FAKE(f, fs_op_read, ino, 2, 0, &fi), ESTALE);
	assert_int_equal(FAKE(f, fs_op_write, ino, "v2", 2, 0, &fi), ESTALE);
	assert_int_equal(FAKE(f, fs_op_getattr, ino, &fi), ESTALE);
	assert_int_equal(
		FAKE(f, fs_op_setattr, ino, &st, FUSE_SET_ATTR_SIZE, &fi),
		ESTALE);
	assert_int_equal(FAKE(f, fs_op_fallocate, ino, 0, 0, 9, &fi), ESTALE);
	assert_int_equal(FAKE(f, fs_op_flock, ino, &fi, LOCK_EX), ESTALE);
	assert_int_equal(FAKE(f, fs_op_fsync, ino, 0, &fi), ESTALE);
	assert_int_equal(FAKE(f, fs_op_flush, ino, &fi), ESTALE);
	assert_int_equal(FAKE(f, fs_op_readdir, ROOT, 4096, 0, &fi), ESTALE);
	fi.lock_owner = 0; /* A mapping goes on working. */
	assert_int_equal(FAKE(f, fs_op_read, ino, 4096, 0, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
	fuse_fake_assert_reads(f, ino, "v1");
}
