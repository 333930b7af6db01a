/*
 * Tests which cached names and attributes are invalidated. A fake kernel counts
 * the notifications and can block, a fake helper looks names up, and a fake
 * store resolves every name alike.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>

#include "fs/cache/invalidate.h"
#include "fs/cache/revalidate.h"
#include "fs/request/request.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum {
	CACHE_S = 10,
	MINOR = 33, /* The oldest protocol version that caches names. */
	HELPER_TID = 40,
	PROGRAM_TID = 41,
	DEADLINE_MS = 60000,
	REVISION = 50,
	PARENT = 7,
	INO = 100,
	OTHER_INO = 200,
	LAST_INO = 999,    /* The marker that settle() waits for. */
	FAR_INO = 1000000, /* Invalidations from here on are not counted. */
};

struct fixture {
	struct invalidator invalidator;
	int log_fds[2];
	struct logger logger;
	struct mutex lock;
	struct cond cond;
	bool hangs GUARDED_BY(lock);
	unsigned waiting GUARDED_BY(lock);
	unsigned invalidations[LAST_INO + 1] GUARDED_BY(lock);
	unsigned markers GUARDED_BY(lock); /* Revalidations of the name "m". */
	unsigned revalidations GUARDED_BY(lock); /* Of all other names. */
	unsigned failures_left GUARDED_BY(lock); /* Of the helper. */
	uint64_t target GUARDED_BY(lock);        /* Of every name; 0: none. */
};

static struct fixture *current;

/* ---- Fake kernel, store and helper ------------------------------------ */

int fuse_lowlevel_notify_inval_inode(struct fuse_session *, fuse_ino_t ino,
				     off_t off, off_t len)
{
	assert_int_equal(off, -1); /* Invalidating pages could block. */
	assert_int_equal(len, 0);
	mutex_lock(&current->lock);
	current->waiting++;
	cond_broadcast(&current->cond);
	while (current->hangs) {
		cond_wait(&current->cond, &current->lock);
	}
	current->waiting--;
	if (ino <= LAST_INO) {
		current->invalidations[ino]++;
	}
	cond_broadcast(&current->cond);
	mutex_unlock(&current->lock);
	return -ENOENT; /* Must be treated like success. */
}

int store_lookup(struct store *, const struct store_view *, uint64_t parent,
		 const char *name, size_t name_len, struct inode *out)
{
	int rv;

	assert_int_equal(parent, PARENT);
	assert_true(name_len == 1 && strchr("abm", name[0]) != NULL);
	mutex_lock(&current->lock);
	*out = (struct inode){.ino = current->target, .mode = S_IFREG};
	rv = current->target == 0 || name[0] == 'm' ? -ENOENT : 0;
	mutex_unlock(&current->lock);
	return rv;
}

/* Every directory is a child of the root. posix/deep.sh tests deeper ones. */
int store_getattr(struct store *, const struct store_view *, uint64_t ino,
		  struct inode *out)
{
	*out = (struct inode){.ino = ino, .parent = STORE_ROOT_INO};
	return 0;
}

uint64_t store_revision(const struct store *)
{
	return REVISION;
}

int revalidate_open(struct revalidator **out, struct store *,
		    const char *mountpoint, const struct logger *)
{
	if (mountpoint == NULL) {
		return -ENOENT;
	}
	*out = (struct revalidator *)current;
	return 0;
}

void revalidate_close(struct revalidator *)
{
}

void revalidate_cancel(struct revalidator *)
{
}

bool revalidate_is_helper(const struct revalidator *, pid_t tid)
{
	return tid == HELPER_TID;
}

int revalidate_name(struct revalidator *, uint64_t parent, const char *name,
		    uint64_t)
{
	struct fixture *f = current;
	struct cache_ref ref;
	struct inode inode;
	bool fails;

	mutex_lock(&f->lock);
	fails = name[0] != 'm' && f->failures_left > 0;
	f->failures_left -= fails ? 1 : 0;
	mutex_unlock(&f->lock);
	if (fails) {
		return 0; /* As if the path had led elsewhere. */
	}
	invalidate_lookup_begin(&f->invalidator, &ref, parent, name, HELPER_TID,
				geteuid());
	CHECK(invalidate_lookup_end(
		      &f->invalidator, &ref,
		      store_lookup(NULL, NULL, parent, name, 1, &inode) == 0
			      ? &inode
			      : NULL) <= 0);
	mutex_lock(&f->lock);
	*(name[0] == 'm' ? &f->markers : &f->revalidations) += 1;
	cond_broadcast(&f->cond);
	mutex_unlock(&f->lock);
	return 0;
}

/* ---- Fixture -------------------------------------------------------- */

/* The helper fails to start if `mountpoint` is NULL. */
static void start(struct fixture *f, const char *mountpoint)
{
	f->invalidator = (struct invalidator){0};
	invalidate_init(&f->invalidator, CACHE_S);
	assert_int_equal(invalidate_start(&f->invalidator, NULL, NULL,
					  mountpoint, &f->logger),
			 0);
	invalidate_set_protocol(&f->invalidator, MINOR, &f->logger);
	invalidate_set_contact(&f->invalidator, true);
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	current = f;
	mutex_init(&f->lock);
	cond_init(&f->cond);
	assert_int_equal(pipe2(f->log_fds, O_NONBLOCK | O_CLOEXEC), 0);
	f->logger = (struct logger){f->log_fds[1], LOGGER_DEBUG};
	start(f, "/mnt");
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	invalidate_stop(&f->invalidator);
	invalidate_fini(&f->invalidator);
	cond_fini(&f->cond);
	mutex_fini(&f->lock);
	(void)close(f->log_fds[0]);
	(void)close(f->log_fds[1]);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void hang(struct fixture *f, bool hangs)
{
	mutex_lock(&f->lock);
	f->hangs = hangs;
	mutex_unlock(&f->lock);
	cond_broadcast(&f->cond);
}

static void wait_hanging(struct fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	int rv = 0;

	mutex_lock(&f->lock);
	while (f->waiting == 0 && rv == 0) {
		rv = cond_wait_until(&f->cond, &f->lock, deadline_ms);
	}
	mutex_unlock(&f->lock);
	assert_int_equal(rv, 0);
}

static void set_target(struct fixture *f, uint64_t ino)
{
	mutex_lock(&f->lock);
	f->target = ino;
	mutex_unlock(&f->lock);
}

static double cache_attributes(struct fixture *f, uint64_t ino)
{
	struct cache_ref ref;

	invalidate_getattr_begin(&f->invalidator, &ref, ino);
	return invalidate_getattr_end(&f->invalidator, &ref, true);
}

static void begin_lookup(struct fixture *f, struct cache_ref *ref,
			 const char *name)
{
	invalidate_lookup_begin(&f->invalidator, ref, PARENT, name, PROGRAM_TID,
				geteuid());
}

static double end_lookup(struct fixture *f, struct cache_ref *ref, uint64_t ino)
{
	const struct inode found = {.ino = ino, .mode = S_IFREG};

	return invalidate_lookup_end(&f->invalidator, ref, &found);
}

static double cache_name(struct fixture *f, const char *name, uint64_t ino)
{
	struct cache_ref ref;

	begin_lookup(f, &ref, name);
	return end_lookup(f, &ref, ino);
}

static void change_inode(struct fixture *f, uint64_t ino)
{
	const struct store_change change = {.ino = ino};

	invalidate_changed(&f->invalidator, &change);
}

static void change_name(struct fixture *f, const char *name)
{
	const struct store_change change = {
		.ino = PARENT,
		.name = name,
		.name_len = strlen(name),
	};

	invalidate_changed(&f->invalidator, &change);
}

static void await_count(struct fixture *f, const unsigned *count,
			unsigned wanted)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	int rv = 0;

	mutex_lock(&f->lock);
	while (*count < wanted && rv == 0) {
		rv = cond_wait_until(&f->cond, &f->lock, deadline_ms);
	}
	mutex_unlock(&f->lock);
	assert_int_equal(rv, 0);
}

/* Sends a marker through both queues, and waits for it. */
static void settle(struct fixture *f)
{
	unsigned attributes;
	unsigned names;

	assert_true(cache_attributes(f, LAST_INO) > 0);
	assert_true(cache_name(f, "m", LAST_INO) > 0);
	mutex_lock(&f->lock);
	attributes = f->invalidations[LAST_INO];
	names = f->markers;
	mutex_unlock(&f->lock);
	change_inode(f, LAST_INO);
	change_name(f, "m");
	await_count(f, &f->invalidations[LAST_INO], attributes + 1);
	await_count(f, &f->markers, names + 1);
}

static void assert_logged(struct fixture *f, const char *wanted)
{
	char text[1024] = "";

	assert_true(read(f->log_fds[0], text, sizeof(text) - 1) > 0);
	assert_non_null(strstr(text, wanted));
}

static unsigned invalidations(struct fixture *f, uint64_t ino)
{
	unsigned n;

	mutex_lock(&f->lock);
	n = f->invalidations[ino];
	mutex_unlock(&f->lock);
	return n;
}

/* Returns the number of revalidated names since the last call. */
static unsigned revalidations(struct fixture *f)
{
	unsigned n;

	mutex_lock(&f->lock);
	n = f->revalidations;
	f->revalidations = 0;
	mutex_unlock(&f->lock);
	return n;
}

/* rename("b", "a") through this mount. */
struct rename_refs {
	struct cache_ref from;
	struct cache_ref to;
};

static void begin_rename(struct fixture *f, struct rename_refs *m)
{
	invalidate_change_begin(&f->invalidator, &m->from, PARENT, "b", true);
	invalidate_change_begin(&f->invalidator, &m->to, PARENT, "a", true);
}

static void end_rename(struct fixture *f, struct rename_refs *m,
		       enum invalidate_rename how, uint64_t ino)
{
	if (how != INVALIDATE_RENAME_FAILED) {
		change_name(f, "b");
		change_name(f, "a");
		set_target(f, ino);
	}
	invalidate_rename_end(&f->invalidator, &m->from, &m->to, how, ino);
	settle(f);
}

/* ---- Attributes ----------------------------------------------------- */

TEST(changed_attributes_are_invalidated_once, FIXTURE)
{
	assert_true(cache_attributes(f, INO) == (double)CACHE_S);
	change_inode(f, INO);
	settle(f);
	assert_int_equal(invalidations(f, INO), 1);
	change_inode(f, INO); /* It is no longer cached. */
	settle(f);
	assert_int_equal(invalidations(f, INO), 1);
	assert_true(cache_attributes(f, INO) == (double)CACHE_S);
	change_inode(f, INO);
	settle(f);
	assert_int_equal(invalidations(f, INO), 2);
	assert_int_equal(revalidations(f), 0);
}

TEST(uncached_entries_are_not_invalidated, FIXTURE)
{
	struct cache_ref ref;

	assert_true(cache_attributes(f, INO) > 0);
	invalidate_getattr_begin(&f->invalidator, &ref, OTHER_INO);
	assert_true(invalidate_getattr_end(&f->invalidator, &ref, false) <= 0);
	change_inode(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(invalidations(f, OTHER_INO), 0);
	assert_int_equal(invalidations(f, INO), 0);
	assert_int_equal(revalidations(f), 0);
}

/* The store is read before the change, and the reply is sent after it. */
TEST(a_change_during_a_reply_is_not_lost, FIXTURE)
{
	struct cache_ref ref;
	struct cache_ref second;

	invalidate_getattr_begin(&f->invalidator, &ref, INO);
	invalidate_getattr_begin(&f->invalidator, &second, INO);
	change_inode(f, INO);
	assert_true(invalidate_getattr_end(&f->invalidator, &ref, true) > 0);
	assert_true(invalidate_getattr_end(&f->invalidator, &second, true) > 0);
	settle(f);
	assert_true(invalidations(f, INO) >= 1);

	set_target(f, OTHER_INO);
	begin_lookup(f, &ref, "a");
	change_name(f, "a");
	assert_true(end_lookup(f, &ref, INO) > 0);
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

/* Only the invalidation thread waits, and repeated changes are merged. */
TEST(a_blocked_notification_blocks_no_caller, FIXTURE)
{
	assert_true(cache_attributes(f, INO) > 0);
	hang(f, true);
	change_inode(f, INO);
	wait_hanging(f);
	assert_true(cache_attributes(f, OTHER_INO) > 0);
	for (unsigned i = 0; i < 1000; i++) {
		change_inode(f, OTHER_INO);
	}
	invalidate_set_contact(&f->invalidator, true);
	hang(f, false);
	settle(f);
	assert_int_equal(invalidations(f, INO), 1);
	assert_int_equal(invalidations(f, OTHER_INO), 1);
}

TEST(a_full_table_disables_new_caching, FIXTURE)
{
	for (unsigned i = 0; i < INVALIDATE_RECORDS_MAX; i++) {
		assert_true(cache_attributes(f, FAR_INO + i) > 0);
	}
	assert_true(cache_attributes(f, INO) <= 0);
	assert_true(cache_name(f, "a", INO) <= 0);
	/* An existing record can still be used. */
	assert_true(cache_attributes(f, FAR_INO) > 0);
}

/* The kernel caches a renamed name even if the table is full. */
TEST(a_rename_is_tracked_in_a_full_table, FIXTURE)
{
	struct rename_refs m;

	assert_true(cache_name(f, "b", INO) > 0);
	for (unsigned i = 1; i < INVALIDATE_RECORDS_MAX; i++) {
		assert_true(cache_attributes(f, FAR_INO + i) > 0);
	}
	begin_rename(f, &m);
	invalidate_rename_end(&f->invalidator, &m.from, &m.to,
			      INVALIDATE_RENAME_MOVED, INO);
	change_name(f, "a"); /* Another node removes it. */
	await_count(f, &f->revalidations, 1);
}

TEST(renaming_uncached_names_does_not_grow_a_full_table, FIXTURE)
{
	struct rename_refs m;

	for (unsigned i = 0; i < INVALIDATE_RECORDS_MAX; i++) {
		assert_true(cache_attributes(f, FAR_INO + i) > 0);
	}
	begin_rename(f, &m);
	invalidate_rename_end(&f->invalidator, &m.from, &m.to,
			      INVALIDATE_RENAME_MOVED, INO);
	assert_true(cache_name(f, "a", INO) <= 0); /* It has no record. */
}

/* ---- Names ---------------------------------------------------------- */

TEST(a_changed_target_is_revalidated, FIXTURE)
{
	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) == (double)CACHE_S);
	change_name(f, "a"); /* The target stays the same. */
	settle(f);
	assert_int_equal(revalidations(f), 0);
	set_target(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 0);

	assert_true(cache_name(f, "a", OTHER_INO) > 0);
	set_target(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

/* The order in which the kernel consumed the two replies is unknown. */
TEST(an_ambiguous_name_is_invalidated, FIXTURE)
{
	struct cache_ref old;
	struct cache_ref new;

	begin_lookup(f, &old, "a");
	begin_lookup(f, &new, "a");
	assert_true(end_lookup(f, &new, OTHER_INO) > 0);
	assert_true(end_lookup(f, &old, INO) > 0);
	set_target(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

/*
 * A late reply to an earlier LOOKUP may renew the name that the helper found.
 */
TEST(a_name_that_was_right_stays_tracked, FIXTURE)
{
	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	assert_true(cache_name(f, "b", OTHER_INO) > 0);
	invalidate_directory(&f->invalidator, INO);
	settle(f);
	assert_int_equal(revalidations(f), 1);
	set_target(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

TEST(a_failure_of_the_helper_is_logged_and_retried, FIXTURE)
{
	mutex_lock(&f->lock);
	f->failures_left = 7;
	mutex_unlock(&f->lock);
	assert_true(cache_name(f, "a", INO) > 0);
	change_name(f, "a");
	await_count(f, &f->revalidations, 1);
	assert_logged(f, " warning cache-stale ");
}

/* Otherwise a program that polls the name would keep all locks waiting. */
TEST(a_name_that_the_helper_cannot_reach_is_not_renewed, FIXTURE)
{
	mutex_lock(&f->lock);
	f->failures_left = UINT32_MAX;
	mutex_unlock(&f->lock);
	assert_true(cache_name(f, "a", INO) > 0);
	change_name(f, "a");
	settle(f);
	assert_true(cache_name(f, "a", OTHER_INO) <= 0);
}

TEST(an_old_kernel_caches_no_names, FIXTURE)
{
	invalidate_set_protocol(&f->invalidator, MINOR - 1, &f->logger);
	assert_logged(f, " warning cache-of-names ");
	assert_true(cache_name(f, "a", INO) <= 0);
	assert_true(cache_attributes(f, INO) > 0);
}

TEST(no_names_are_cached_without_a_helper, FIXTURE)
{
	invalidate_stop(&f->invalidator);
	invalidate_fini(&f->invalidator);
	start(f, NULL);
	assert_logged(f, " warning cache-of-names ");
	assert_true(cache_name(f, "a", INO) <= 0);
	assert_true(cache_attributes(f, INO) > 0);
}

TEST(an_unprivileged_daemon_caches_only_its_users_names, FIXTURE)
{
	struct cache_ref ref;

	f->invalidator.uid = 1000;
	invalidate_lookup_begin(&f->invalidator, &ref, PARENT, "a", PROGRAM_TID,
				1001);
	assert_true(end_lookup(f, &ref, INO) <= 0);
	invalidate_lookup_begin(&f->invalidator, &ref, PARENT, "a", PROGRAM_TID,
				1000);
	assert_true(end_lookup(f, &ref, INO) > 0);
}

/* ---- Changes through this mount ------------------------------------- */

static void begin_removal(struct fixture *f, struct cache_ref *ref)
{
	invalidate_change_begin(&f->invalidator, ref, PARENT, "a", false);
}

TEST(a_local_removal_needs_no_helper, FIXTURE)
{
	struct cache_ref ref;

	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_removal(f, &ref);
	set_target(f, 0);
	change_name(f, "a"); /* The removal is applied. */
	settle(f);
	invalidate_removal_end(&f->invalidator, &ref, true);
	settle(f);
	assert_int_equal(revalidations(f), 0);
}

/* rmdir needs the cached target, even if it is being invalidated. */
TEST(a_removal_reports_the_cached_target, FIXTURE)
{
	struct cache_ref ref;

	begin_removal(f, &ref);
	assert_int_equal(ref.target, 0);
	invalidate_removal_end(&f->invalidator, &ref, true);
	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_removal(f, &ref);
	assert_int_equal(ref.target, INO);
	invalidate_removal_end(&f->invalidator, &ref, false);
	/* The helper cannot get the lock that the removal holds. */
	mutex_lock(&f->lock);
	f->failures_left = UINT32_MAX;
	mutex_unlock(&f->lock);
	set_target(f, INO + 1);
	change_name(f, "a");
	settle(f);
	begin_removal(f, &ref);
	assert_int_equal(ref.target, INO);
	invalidate_removal_end(&f->invalidator, &ref, true);
	begin_removal(f, &ref);
	assert_int_equal(ref.target, 0);
	invalidate_removal_end(&f->invalidator, &ref, false);
}

/* The removal times out with an unknown outcome, and is applied later. */
TEST(a_removal_applied_late_is_revalidated, FIXTURE)
{
	struct cache_ref ref;

	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_removal(f, &ref);
	invalidate_removal_end(&f->invalidator, &ref, false);
	settle(f);
	assert_int_equal(revalidations(f), 0);
	set_target(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

TEST(a_renamed_name_stays_cached_and_tracked, FIXTURE)
{
	struct rename_refs m;

	assert_true(cache_name(f, "a", INO) > 0);
	assert_true(cache_name(f, "b", OTHER_INO) > 0);
	begin_rename(f, &m);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(revalidations(f), 0);
	set_target(f, INO); /* Another node changes it. */
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);

	/* Neither name is cached, until a lookup overlaps the rename. */
	begin_rename(f, &m);
	assert_true(cache_name(f, "b", OTHER_INO) > 0);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(revalidations(f), 1);
	set_target(f, INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

/* As in a user's directory that an unprivileged daemon may not search. */
TEST(a_rename_of_uncached_names_needs_no_helper, FIXTURE)
{
	struct rename_refs m;

	begin_rename(f, &m);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	set_target(f, INO);
	change_name(f, "a");
	settle(f);
	begin_rename(f, &m);
	end_rename(f, &m, INVALIDATE_RENAME_EXCHANGED, OTHER_INO);
	assert_int_equal(revalidations(f), 0);
}

TEST(a_rename_that_failed_changes_nothing, FIXTURE)
{
	struct rename_refs m;

	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_rename(f, &m);
	end_rename(f, &m, INVALIDATE_RENAME_FAILED, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 0);
	set_target(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

TEST(a_remote_change_during_a_rename_is_not_lost, FIXTURE)
{
	struct rename_refs m;

	assert_true(cache_name(f, "b", OTHER_INO) > 0);
	begin_rename(f, &m);
	change_name(f, "b"); /* The local rename is applied. */
	change_name(f, "a");
	set_target(f, INO);
	change_name(f, "a"); /* Then a remote change is applied. */
	invalidate_rename_end(&f->invalidator, &m.from, &m.to,
			      INVALIDATE_RENAME_MOVED, OTHER_INO);
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

/* Stale lookups can make the kernel send a rename of a name to itself. */
TEST(rename_to_the_same_name_shares_one_record, FIXTURE)
{
	struct rename_refs m;

	assert_true(cache_name(f, "a", INO) > 0);
	invalidate_change_begin(&f->invalidator, &m.from, PARENT, "a", true);
	invalidate_change_begin(&f->invalidator, &m.to, PARENT, "a", true);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, INO);
	assert_int_equal(revalidations(f), 0);
	set_target(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(revalidations(f), 1);
}

/* The kernel has not yet learnt that the old name has a new target. */
TEST(an_uncertain_rename_is_revalidated, FIXTURE)
{
	struct rename_refs m;
	struct cache_ref lookup;

	assert_true(cache_name(f, "b", INO) > 0);
	begin_rename(f, &m);
	change_name(f, "b"); /* A remote change. */
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(revalidations(f), 1);

	/* Renaming onto a hard link of the same file changes nothing. */
	assert_true(cache_name(f, "b", INO) > 0);
	begin_rename(f, &m);
	set_target(f, OTHER_INO);
	invalidate_rename_end(&f->invalidator, &m.from, &m.to,
			      INVALIDATE_RENAME_MOVED, OTHER_INO);
	settle(f);
	assert_int_equal(revalidations(f), 1);

	/* A reply for the old name is in flight. */
	begin_lookup(f, &lookup, "b");
	begin_rename(f, &m);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(revalidations(f), 2);
	(void)end_lookup(f, &lookup, INO);
	settle(f);

	begin_rename(f, &m);
	end_rename(f, &m, INVALIDATE_RENAME_EXCHANGED, OTHER_INO);
	assert_int_equal(revalidations(f), 2);
}

/* ---- Invalidating everything ---------------------------------------- */

TEST(nothing_is_cached_without_contact, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	const struct timespec pause = {.tv_nsec = 1000000};
	struct cache_ref ref;

	set_target(f, INO);
	assert_true(cache_attributes(f, INO) > 0);
	assert_true(cache_name(f, "a", INO) > 0);
	invalidate_getattr_begin(&f->invalidator, &ref, OTHER_INO);
	invalidate_set_contact(&f->invalidator, false);
	assert_true(cache_attributes(f, INO) <= 0);
	assert_true(cache_name(f, "a", INO) <= 0);
	(void)invalidate_getattr_end(&f->invalidator, &ref, true);
	while (invalidations(f, INO) == 0 || invalidations(f, OTHER_INO) == 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)nanosleep(&pause, NULL);
	}
	invalidate_set_contact(&f->invalidator, false); /* Has no effect. */
	invalidate_set_contact(&f->invalidator, true);
	assert_true(cache_attributes(f, INO) > 0);
	settle(f);
	assert_int_equal(revalidations(f), 0);
	assert_int_equal(invalidations(f, INO), 1);
}

TEST(a_snapshot_install_invalidates_everything, FIXTURE)
{
	set_target(f, INO);
	assert_true(cache_name(f, "a", INO) > 0); /* It stays right. */
	assert_true(cache_name(f, "b", OTHER_INO) > 0);
	for (unsigned ino = 1; ino < LAST_INO; ino++) {
		assert_true(cache_attributes(f, ino) > 0);
	}
	invalidate_changed(&f->invalidator, NULL);
	settle(f);
	for (unsigned ino = 1; ino < LAST_INO; ino++) {
		assert_int_equal(invalidations(f, ino), 1);
	}
	assert_int_equal(revalidations(f), 1);
}

TEST(zero_seconds_disables_caching)
{
	struct invalidator invalidator = {0};
	struct cache_ref ref;

	invalidate_init(&invalidator, 0);
	assert_int_equal(invalidate_start(&invalidator, NULL, NULL, NULL, NULL),
			 0);
	invalidate_set_protocol(&invalidator, MINOR, NULL);
	invalidate_set_contact(&invalidator, true);
	invalidate_getattr_begin(&invalidator, &ref, INO);
	assert_true(invalidate_getattr_end(&invalidator, &ref, true) <= 0);
	invalidate_change_begin(&invalidator, &ref, PARENT, "a", true);
	invalidate_rename_end(&invalidator, &ref, &ref, INVALIDATE_RENAME_MOVED,
			      INO);
	invalidate_removal_end(&invalidator, &ref, true);
	invalidate_changed(&invalidator, NULL);
	invalidate_set_contact(&invalidator, false);
	invalidate_stop(&invalidator);
	invalidate_fini(&invalidator);
}
