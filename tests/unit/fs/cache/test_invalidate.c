/*
 * fs/cache/invalidate: what is dropped and what is not, over a kernel that
 * notes what it is told, or does not answer, and a store with one name.
 */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include <linux/fuse.h>

#include "fs/cache/invalidate.h"
#include "fs/request/request.h"
#include "store/base/check.h"

enum {
	CACHE_S = 10,
	EPOCHS = 44, /* A kernel that has them. */
	DEADLINE_MS = 60000,
	PARENT = 7,
	INO = 100,
	OTHER_INO = 200,
	LAST_INO = 999,    /* When this one is dropped all before it is. */
	FAR_INO = 1000000, /* And more: whether they are is not looked at. */
};

struct fixture {
	struct invalidator invalidator;
	int pipe_fds[2];
	struct mutex lock;
	struct cond cond;
	bool hangs GUARDED_BY(lock);
	unsigned waiting GUARDED_BY(lock);
	unsigned dropped[LAST_INO + 1] GUARDED_BY(lock);
	uint64_t there GUARDED_BY(lock); /* What each name stands for; or 0 */
};

static struct fixture *now;

/* ---- A kernel and a store ------------------------------------------- */

int fuse_session_fd(struct fuse_session *se)
{
	(void)se;
	return now->pipe_fds[1];
}

int fuse_lowlevel_notify_inval_inode(struct fuse_session *se, fuse_ino_t ino,
				     off_t off, off_t len)
{
	(void)se;
	assert_int_equal(off, -1); /* No pages: that could wait for us. */
	assert_int_equal(len, 0);
	mutex_lock(&now->lock);
	now->waiting++;
	cond_broadcast(&now->cond);
	while (now->hangs) {
		cond_wait(&now->cond, &now->lock);
	}
	now->waiting--;
	if (ino <= LAST_INO) {
		now->dropped[ino]++;
	}
	cond_broadcast(&now->cond);
	mutex_unlock(&now->lock);
	return -ENOENT; /* The same to us as 0. */
}

int store_lookup(struct store *store, const struct store_view *view,
		 uint64_t parent, const char *name, size_t name_len,
		 struct inode *out)
{
	int rv;

	(void)store;
	(void)view;
	assert_int_equal(parent, PARENT);
	assert_true(name_len == 1 && (name[0] == 'a' || name[0] == 'b'));
	mutex_lock(&now->lock);
	*out = (struct inode){.ino = now->there};
	rv = now->there == 0 ? -ENOENT : 0;
	mutex_unlock(&now->lock);
	return rv;
}

/* ---- Fixture -------------------------------------------------------- */

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	now = f;
	mutex_init(&f->lock);
	cond_init(&f->cond);
	assert_int_equal(pipe2(f->pipe_fds, O_NONBLOCK | O_CLOEXEC), 0);
	invalidate_init(&f->invalidator, CACHE_S);
	assert_int_equal(invalidate_start(&f->invalidator, NULL, NULL), 0);
	assert_true(invalidate_set_protocol(&f->invalidator, EPOCHS));
	invalidate_set_contact(&f->invalidator, true);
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
	(void)close(f->pipe_fds[0]);
	(void)close(f->pipe_fds[1]);
	free(f);
	return 0;
}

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

static void resolves_only_to(struct fixture *f, uint64_t ino)
{
	mutex_lock(&f->lock);
	f->there = ino;
	mutex_unlock(&f->lock);
}

static double cache_attributes(struct fixture *f, uint64_t ino)
{
	struct cache_ref ref;

	invalidate_reply_begin(&f->invalidator, &ref, ino, NULL);
	return invalidate_reply_end(&f->invalidator, &ref, ino);
}

static double cache_name(struct fixture *f, const char *name, uint64_t ino)
{
	struct cache_ref ref;

	invalidate_reply_begin(&f->invalidator, &ref, PARENT, name);
	return invalidate_reply_end(&f->invalidator, &ref, ino);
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

/* Until all that was queued so far is dropped. */
static void settle(struct fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	unsigned before;
	int rv = 0;

	mutex_lock(&f->lock);
	before = f->dropped[LAST_INO];
	mutex_unlock(&f->lock);
	/* One to be dropped with the rest, and one after it. */
	for (unsigned i = 1; i <= 2; i++) {
		assert_true(cache_attributes(f, LAST_INO) > 0);
		change_inode(f, LAST_INO);
		mutex_lock(&f->lock);
		while (f->dropped[LAST_INO] < before + i && rv == 0) {
			rv = cond_wait_until(&f->cond, &f->lock, deadline_ms);
		}
		mutex_unlock(&f->lock);
		assert_int_equal(rv, 0);
	}
}

static unsigned dropped(struct fixture *f, uint64_t ino)
{
	unsigned n;

	mutex_lock(&f->lock);
	n = f->dropped[ino];
	mutex_unlock(&f->lock);
	return n;
}

/* How often all names were dropped since this was asked last. */
static unsigned epochs(struct fixture *f)
{
	struct fuse_out_header header;
	unsigned n = 0;

	while (read(f->pipe_fds[0], &header, sizeof(header)) > 0) {
		assert_int_equal(header.len, sizeof(header));
		assert_int_equal(header.error, 8); /* INC_EPOCH */
		assert_int_equal(header.unique, 0);
		n++;
	}
	return n;
}

/* rename("b", "a") through this mount. */
struct moving {
	struct cache_ref from;
	struct cache_ref to;
};

static void begin_rename(struct fixture *f, struct moving *m, bool exchange)
{
	invalidate_change_begin(&f->invalidator, &m->from, PARENT, "b",
				exchange);
	invalidate_change_begin(&f->invalidator, &m->to, PARENT, "a", true);
}

static void end_rename(struct fixture *f, struct moving *m,
		       enum invalidate_rename how, uint64_t ino)
{
	if (how != INVALIDATE_RENAME_FAILED) {
		change_name(f, "b");
		change_name(f, "a");
		resolves_only_to(f, ino);
	}
	invalidate_rename_end(&f->invalidator, &m->from, &m->to, how, ino);
	settle(f);
}

/* ---- Attributes ----------------------------------------------------- */

static void what_changes_is_dropped_once(void **state)
{
	struct fixture *f = *state;

	assert_true(cache_attributes(f, INO) == (double)CACHE_S);
	change_inode(f, INO);
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	change_inode(f, INO); /* The kernel has nothing of it any more. */
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	assert_true(cache_attributes(f, INO) == (double)CACHE_S);
	change_inode(f, INO);
	settle(f);
	assert_int_equal(dropped(f, INO), 2);
	assert_int_equal(epochs(f), 0);
}

static void what_was_not_told_is_not_dropped(void **state)
{
	struct fixture *f = *state;
	struct cache_ref ref;

	assert_true(cache_attributes(f, INO) > 0);
	invalidate_reply_begin(&f->invalidator, &ref, OTHER_INO, NULL);
	assert_true(invalidate_reply_end(&f->invalidator, &ref, 0) <= 0);
	change_inode(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(dropped(f, OTHER_INO), 0);
	assert_int_equal(dropped(f, INO), 0);
	assert_int_equal(epochs(f), 0);
}

/* The store was read before the change, and is told after it. */
static void a_change_during_the_answer_is_not_lost(void **state)
{
	struct fixture *f = *state;
	struct cache_ref ref;
	struct cache_ref second;

	invalidate_reply_begin(&f->invalidator, &ref, INO, NULL);
	invalidate_reply_begin(&f->invalidator, &second, INO, NULL);
	change_inode(f, INO);
	assert_true(invalidate_reply_end(&f->invalidator, &ref, INO) > 0);
	assert_true(invalidate_reply_end(&f->invalidator, &second, INO) > 0);
	settle(f);
	assert_true(dropped(f, INO) >= 1);

	resolves_only_to(f, OTHER_INO);
	invalidate_reply_begin(&f->invalidator, &ref, PARENT, "a");
	change_name(f, "a");
	assert_true(invalidate_reply_end(&f->invalidator, &ref, INO) > 0);
	settle(f);
	assert_int_equal(epochs(f), 1);
}

/* Nobody but the thread waits for the kernel; changes come together. */
static void a_kernel_that_hangs_holds_nobody(void **state)
{
	struct fixture *f = *state;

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
	assert_int_equal(dropped(f, INO), 1);
	assert_int_equal(dropped(f, OTHER_INO), 1);
}

static void only_so_much_is_kept(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < INVALIDATE_RECORDS_MAX; i++) {
		assert_true(cache_attributes(f, FAR_INO + i) > 0);
	}
	assert_true(cache_attributes(f, INO) <= 0);
	assert_true(cache_name(f, "a", INO) <= 0);
	/* What is kept already still is. */
	assert_true(cache_attributes(f, FAR_INO) > 0);
}

/* What the kernel moves it keeps, whether there is room for a record or not. */
static void a_name_that_nothing_is_known_of_drops_all(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	assert_true(cache_attributes(f, INO) > 0);
	assert_true(cache_attributes(f, LAST_INO) > 0);
	for (unsigned i = 2; i < INVALIDATE_RECORDS_MAX; i++) {
		assert_true(cache_attributes(f, FAR_INO + i) > 0);
	}
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_FAILED, 0);
	assert_int_equal(epochs(f), 0);
	assert_int_equal(dropped(f, INO), 0);
	assert_true(cache_attributes(f, LAST_INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 1);
	assert_int_equal(dropped(f, INO), 1);
}

/* ---- Names ---------------------------------------------------------- */

static void a_name_that_stands_for_something_else_drops_all(void **state)
{
	struct fixture *f = *state;

	resolves_only_to(f, INO);
	assert_true(cache_name(f, "a", INO) == (double)CACHE_S);
	change_name(f, "a"); /* To what it was. */
	settle(f);
	assert_int_equal(epochs(f), 0);
	resolves_only_to(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 0);

	assert_true(cache_name(f, "a", OTHER_INO) > 0);
	resolves_only_to(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

/* Two were told this and that: who knows which one the kernel took last. */
static void a_name_that_was_told_twice_is_dropped_to_be_sure(void **state)
{
	struct fixture *f = *state;
	struct cache_ref old;
	struct cache_ref new;

	invalidate_reply_begin(&f->invalidator, &old, PARENT, "a");
	invalidate_reply_begin(&f->invalidator, &new, PARENT, "a");
	assert_true(invalidate_reply_end(&f->invalidator, &new, OTHER_INO) > 0);
	assert_true(invalidate_reply_end(&f->invalidator, &old, INO) > 0);
	resolves_only_to(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void a_kernel_without_epochs_keeps_no_names(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	assert_false(invalidate_set_protocol(&f->invalidator, EPOCHS - 1));
	assert_true(cache_name(f, "a", INO) <= 0);
	assert_true(cache_attributes(f, INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	resolves_only_to(f, OTHER_INO);
	change_name(f, "a");
	invalidate_set_contact(&f->invalidator, false);
	invalidate_set_contact(&f->invalidator, true);
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	assert_int_equal(epochs(f), 0);
}

/* ---- Changes through this mount ------------------------------------- */

static void begin_removal(struct fixture *f, struct cache_ref *ref)
{
	invalidate_change_begin(&f->invalidator, ref, PARENT, "a", false);
}

static void a_removal_that_the_kernel_made_drops_nothing(void **state)
{
	struct fixture *f = *state;
	struct cache_ref ref;

	resolves_only_to(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_removal(f, &ref);
	resolves_only_to(f, 0);
	change_name(f, "a"); /* It is applied. */
	settle(f);
	invalidate_removal_end(&f->invalidator, &ref, true);
	settle(f);
	assert_int_equal(epochs(f), 0);
}

/* What the kernel takes the name for that it has removed, or did just now. */
static void a_removal_knows_what_was_kept(void **state)
{
	struct fixture *f = *state;
	struct cache_ref ref;

	begin_removal(f, &ref);
	assert_int_equal(ref.target, 0);
	invalidate_removal_end(&f->invalidator, &ref, true);
	resolves_only_to(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_removal(f, &ref);
	assert_int_equal(ref.target, INO);
	invalidate_removal_end(&f->invalidator, &ref, false);
	/* It is dropped while the call is on its way to us. */
	resolves_only_to(f, INO + 1);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
	begin_removal(f, &ref);
	assert_int_equal(ref.target, INO);
	invalidate_removal_end(&f->invalidator, &ref, true);
	begin_removal(f, &ref);
	assert_int_equal(ref.target, 0);
	invalidate_removal_end(&f->invalidator, &ref, false);
}

/* The caller was told that it is not known whether; then it is made. */
static void a_removal_that_came_late_is_dropped(void **state)
{
	struct fixture *f = *state;
	struct cache_ref ref;

	resolves_only_to(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_removal(f, &ref);
	invalidate_removal_end(&f->invalidator, &ref, false);
	settle(f);
	assert_int_equal(epochs(f), 0);
	resolves_only_to(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void a_moved_name_is_kept_and_watched(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	assert_true(cache_name(f, "a", INO) > 0);
	assert_true(cache_name(f, "b", OTHER_INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 0);
	resolves_only_to(f, INO); /* Somebody else's. */
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);

	/* Nothing was kept of either. */
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 0);
	resolves_only_to(f, INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void a_rename_that_failed_changes_nothing(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	resolves_only_to(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_FAILED, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 0);
	resolves_only_to(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void somebody_elses_change_meanwhile_is_not_lost(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	begin_rename(f, &m, false);
	change_name(f, "b"); /* Ours is applied, */
	change_name(f, "a");
	resolves_only_to(f, INO);
	change_name(f, "a"); /* then theirs. */
	invalidate_rename_end(&f->invalidator, &m.from, &m.to,
			      INVALIDATE_RENAME_MOVED, OTHER_INO);
	settle(f);
	assert_int_equal(epochs(f), 1);
}

/* The kernel did not know yet that another file had the old name. */
static void what_the_kernel_moves_may_be_something_else(void **state)
{
	struct fixture *f = *state;
	struct moving m;
	struct cache_ref look;

	assert_true(cache_name(f, "b", INO) > 0);
	begin_rename(f, &m, false);
	change_name(f, "b"); /* Theirs. */
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 1);

	/* To another name of the same file: the store has nothing to do. */
	assert_true(cache_name(f, "b", INO) > 0);
	begin_rename(f, &m, false);
	resolves_only_to(f, OTHER_INO);
	invalidate_rename_end(&f->invalidator, &m.from, &m.to,
			      INVALIDATE_RENAME_MOVED, OTHER_INO);
	settle(f);
	assert_int_equal(epochs(f), 1);

	/* It is just being told. */
	invalidate_reply_begin(&f->invalidator, &look, PARENT, "b");
	begin_rename(f, &m, false);
	end_rename(f, &m, INVALIDATE_RENAME_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 1);
	(void)invalidate_reply_end(&f->invalidator, &look, INO);
	settle(f);

	begin_rename(f, &m, true);
	end_rename(f, &m, INVALIDATE_RENAME_EXCHANGED, OTHER_INO);
	assert_int_equal(epochs(f), 1);
}

/* ---- All ------------------------------------------------------------ */

static void without_contact_nothing_is_kept(void **state)
{
	struct fixture *f = *state;
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	const struct timespec pause = {.tv_nsec = 1000000};
	struct cache_ref ref;

	resolves_only_to(f, INO);
	assert_true(cache_attributes(f, INO) > 0);
	assert_true(cache_name(f, "a", INO) > 0);
	invalidate_reply_begin(&f->invalidator, &ref, OTHER_INO, NULL);
	invalidate_set_contact(&f->invalidator, false);
	assert_true(cache_attributes(f, INO) <= 0);
	assert_true(cache_name(f, "a", INO) <= 0);
	(void)invalidate_reply_end(&f->invalidator, &ref, OTHER_INO);
	while (dropped(f, INO) == 0 || dropped(f, OTHER_INO) == 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)nanosleep(&pause, NULL);
	}
	invalidate_set_contact(&f->invalidator, false); /* As before. */
	invalidate_set_contact(&f->invalidator, true);
	assert_true(cache_attributes(f, INO) > 0);
	settle(f);
	assert_int_equal(epochs(f), 1);
	assert_int_equal(dropped(f, INO), 1);
}

static void another_database_drops_all(void **state)
{
	struct fixture *f = *state;

	resolves_only_to(f, INO);
	assert_true(cache_name(f, "a", INO) > 0);
	for (unsigned ino = 1; ino <= 2 * INVALIDATE_BATCH_MAX; ino++) {
		assert_true(cache_attributes(f, ino) > 0);
	}
	invalidate_changed(&f->invalidator, NULL);
	settle(f);
	for (unsigned ino = 1; ino <= 2 * INVALIDATE_BATCH_MAX; ino++) {
		assert_int_equal(dropped(f, ino), 1);
	}
	assert_int_equal(epochs(f), 1);
}

static void off_is_off(void **state)
{
	struct invalidator invalidator = {0};
	struct cache_ref ref;

	(void)state;
	invalidate_init(&invalidator, 0);
	assert_int_equal(invalidate_start(&invalidator, NULL, NULL), 0);
	(void)invalidate_set_protocol(&invalidator, EPOCHS);
	invalidate_set_contact(&invalidator, true);
	invalidate_reply_begin(&invalidator, &ref, INO, NULL);
	assert_true(invalidate_reply_end(&invalidator, &ref, INO) <= 0);
	invalidate_change_begin(&invalidator, &ref, PARENT, "a", true);
	invalidate_rename_end(&invalidator, &ref, &ref, INVALIDATE_RENAME_MOVED,
			      INO);
	invalidate_removal_end(&invalidator, &ref, true);
	invalidate_changed(&invalidator, NULL);
	invalidate_set_contact(&invalidator, false);
	invalidate_stop(&invalidator);
	invalidate_fini(&invalidator);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_changes_is_dropped_once),
		TEST(what_was_not_told_is_not_dropped),
		TEST(a_change_during_the_answer_is_not_lost),
		TEST(a_kernel_that_hangs_holds_nobody),
		TEST(only_so_much_is_kept),
		TEST(a_name_that_nothing_is_known_of_drops_all),
		TEST(a_name_that_stands_for_something_else_drops_all),
		TEST(a_name_that_was_told_twice_is_dropped_to_be_sure),
		TEST(a_kernel_without_epochs_keeps_no_names),
		TEST(a_removal_that_the_kernel_made_drops_nothing),
		TEST(a_removal_knows_what_was_kept),
		TEST(a_removal_that_came_late_is_dropped),
		TEST(a_moved_name_is_kept_and_watched),
		TEST(a_rename_that_failed_changes_nothing),
		TEST(what_the_kernel_moves_may_be_something_else),
		TEST(somebody_elses_change_meanwhile_is_not_lost),
		TEST(without_contact_nothing_is_kept),
		TEST(another_database_drops_all),
		cmocka_unit_test(off_is_off),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
