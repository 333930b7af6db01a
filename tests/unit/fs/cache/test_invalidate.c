/*
 * fs/notify: what is dropped and what is not, over a kernel that notes what it
 * is told, or does not answer, and a store with one name.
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

#include "fs/ops/context.h"
#include "store/base/check.h"

enum {
	KEEP_S = 10,
	EPOCHS = 44, /* A kernel that has them. */
	DEADLINE_MS = 60000,
	PARENT = 7,
	INO = 100,
	OTHER_INO = 200,
	LAST_INO = 999,    /* When this one is dropped all before it is. */
	FAR_INO = 1000000, /* And more: whether they are is not looked at. */
};

struct fixture {
	struct notify notify;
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
	notify_init(&f->notify, KEEP_S);
	assert_int_equal(notify_start(&f->notify, NULL, NULL), 0);
	assert_true(notify_kernel(&f->notify, EPOCHS));
	notify_contact(&f->notify, true);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	notify_stop(&f->notify);
	notify_fini(&f->notify);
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

static void stands_for(struct fixture *f, uint64_t ino)
{
	mutex_lock(&f->lock);
	f->there = ino;
	mutex_unlock(&f->lock);
}

static double keep_attributes(struct fixture *f, uint64_t ino)
{
	struct keep keep;

	notify_begin(&f->notify, &keep, ino, NULL);
	return notify_end(&f->notify, &keep, ino);
}

static double keep_name(struct fixture *f, const char *name, uint64_t ino)
{
	struct keep keep;

	notify_begin(&f->notify, &keep, PARENT, name);
	return notify_end(&f->notify, &keep, ino);
}

static void change_inode(struct fixture *f, uint64_t ino)
{
	const struct store_change change = {.ino = ino};

	notify_changed(&f->notify, &change);
}

static void change_name(struct fixture *f, const char *name)
{
	const struct store_change change = {
		.ino = PARENT,
		.name = name,
		.name_len = strlen(name),
	};

	notify_changed(&f->notify, &change);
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
		assert_true(keep_attributes(f, LAST_INO) > 0);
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
	struct keep from;
	struct keep to;
};

static void begin_rename(struct fixture *f, struct moving *m, bool exchange)
{
	notify_change_begin(&f->notify, &m->from, PARENT, "b", exchange);
	notify_change_begin(&f->notify, &m->to, PARENT, "a", true);
}

static void end_rename(struct fixture *f, struct moving *m,
		       enum notify_rename how, uint64_t ino)
{
	if (how != NOTIFY_FAILED) {
		change_name(f, "b");
		change_name(f, "a");
		stands_for(f, ino);
	}
	notify_rename_end(&f->notify, &m->from, &m->to, how, ino);
	settle(f);
}

/* ---- Attributes ----------------------------------------------------- */

static void what_changes_is_dropped_once(void **state)
{
	struct fixture *f = *state;

	assert_true(keep_attributes(f, INO) == (double)KEEP_S);
	change_inode(f, INO);
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	change_inode(f, INO); /* The kernel has nothing of it any more. */
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	assert_true(keep_attributes(f, INO) == (double)KEEP_S);
	change_inode(f, INO);
	settle(f);
	assert_int_equal(dropped(f, INO), 2);
	assert_int_equal(epochs(f), 0);
}

static void what_was_not_told_is_not_dropped(void **state)
{
	struct fixture *f = *state;
	struct keep keep;

	assert_true(keep_attributes(f, INO) > 0);
	notify_begin(&f->notify, &keep, OTHER_INO, NULL);
	assert_true(notify_end(&f->notify, &keep, 0) <= 0);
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
	struct keep keep;
	struct keep second;

	notify_begin(&f->notify, &keep, INO, NULL);
	notify_begin(&f->notify, &second, INO, NULL);
	change_inode(f, INO);
	assert_true(notify_end(&f->notify, &keep, INO) > 0);
	assert_true(notify_end(&f->notify, &second, INO) > 0);
	settle(f);
	assert_true(dropped(f, INO) >= 1);

	stands_for(f, OTHER_INO);
	notify_begin(&f->notify, &keep, PARENT, "a");
	change_name(f, "a");
	assert_true(notify_end(&f->notify, &keep, INO) > 0);
	settle(f);
	assert_int_equal(epochs(f), 1);
}

/* Nobody but the thread waits for the kernel; changes come together. */
static void a_kernel_that_hangs_holds_nobody(void **state)
{
	struct fixture *f = *state;

	assert_true(keep_attributes(f, INO) > 0);
	hang(f, true);
	change_inode(f, INO);
	wait_hanging(f);
	assert_true(keep_attributes(f, OTHER_INO) > 0);
	for (unsigned i = 0; i < 1000; i++) {
		change_inode(f, OTHER_INO);
	}
	notify_contact(&f->notify, true);
	hang(f, false);
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	assert_int_equal(dropped(f, OTHER_INO), 1);
}

static void only_so_much_is_kept(void **state)
{
	struct fixture *f = *state;

	for (unsigned i = 0; i < NOTIFY_KEPT_MAX; i++) {
		assert_true(keep_attributes(f, FAR_INO + i) > 0);
	}
	assert_true(keep_attributes(f, INO) <= 0);
	assert_true(keep_name(f, "a", INO) <= 0);
	/* What is kept already still is. */
	assert_true(keep_attributes(f, FAR_INO) > 0);
}

/* What the kernel moves it keeps, whether there is room for a record or not. */
static void a_name_that_nothing_is_known_of_drops_all(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	assert_true(keep_attributes(f, INO) > 0);
	assert_true(keep_attributes(f, LAST_INO) > 0);
	for (unsigned i = 2; i < NOTIFY_KEPT_MAX; i++) {
		assert_true(keep_attributes(f, FAR_INO + i) > 0);
	}
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_FAILED, 0);
	assert_int_equal(epochs(f), 0);
	assert_int_equal(dropped(f, INO), 0);
	assert_true(keep_attributes(f, LAST_INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 1);
	assert_int_equal(dropped(f, INO), 1);
}

/* ---- Names ---------------------------------------------------------- */

static void a_name_that_stands_for_something_else_drops_all(void **state)
{
	struct fixture *f = *state;

	stands_for(f, INO);
	assert_true(keep_name(f, "a", INO) == (double)KEEP_S);
	change_name(f, "a"); /* To what it was. */
	settle(f);
	assert_int_equal(epochs(f), 0);
	stands_for(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 0);

	assert_true(keep_name(f, "a", OTHER_INO) > 0);
	stands_for(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

/* Two were told this and that: who knows which one the kernel took last. */
static void a_name_that_was_told_twice_is_dropped_to_be_sure(void **state)
{
	struct fixture *f = *state;
	struct keep old;
	struct keep new;

	notify_begin(&f->notify, &old, PARENT, "a");
	notify_begin(&f->notify, &new, PARENT, "a");
	assert_true(notify_end(&f->notify, &new, OTHER_INO) > 0);
	assert_true(notify_end(&f->notify, &old, INO) > 0);
	stands_for(f, OTHER_INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void a_kernel_without_epochs_keeps_no_names(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	assert_false(notify_kernel(&f->notify, EPOCHS - 1));
	assert_true(keep_name(f, "a", INO) <= 0);
	assert_true(keep_attributes(f, INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_MOVED, OTHER_INO);
	stands_for(f, OTHER_INO);
	change_name(f, "a");
	notify_contact(&f->notify, false);
	notify_contact(&f->notify, true);
	settle(f);
	assert_int_equal(dropped(f, INO), 1);
	assert_int_equal(epochs(f), 0);
}

/* ---- Changes through this mount ------------------------------------- */

static void begin_removal(struct fixture *f, struct keep *keep)
{
	notify_change_begin(&f->notify, keep, PARENT, "a", false);
}

static void a_removal_that_the_kernel_made_drops_nothing(void **state)
{
	struct fixture *f = *state;
	struct keep keep;

	stands_for(f, INO);
	assert_true(keep_name(f, "a", INO) > 0);
	begin_removal(f, &keep);
	stands_for(f, 0);
	change_name(f, "a"); /* It is applied. */
	settle(f);
	notify_removal_end(&f->notify, &keep, true);
	settle(f);
	assert_int_equal(epochs(f), 0);
}

/* What the kernel takes the name for that it has removed, or did just now. */
static void a_removal_knows_what_was_kept(void **state)
{
	struct fixture *f = *state;
	struct keep keep;

	begin_removal(f, &keep);
	assert_int_equal(keep.told, 0);
	notify_removal_end(&f->notify, &keep, true);
	stands_for(f, INO);
	assert_true(keep_name(f, "a", INO) > 0);
	begin_removal(f, &keep);
	assert_int_equal(keep.told, INO);
	notify_removal_end(&f->notify, &keep, false);
	/* It is dropped while the call is on its way to us. */
	stands_for(f, INO + 1);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
	begin_removal(f, &keep);
	assert_int_equal(keep.told, INO);
	notify_removal_end(&f->notify, &keep, true);
	begin_removal(f, &keep);
	assert_int_equal(keep.told, 0);
	notify_removal_end(&f->notify, &keep, false);
}

/* The caller was told that it is not known whether; then it is made. */
static void a_removal_that_came_late_is_dropped(void **state)
{
	struct fixture *f = *state;
	struct keep keep;

	stands_for(f, INO);
	assert_true(keep_name(f, "a", INO) > 0);
	begin_removal(f, &keep);
	notify_removal_end(&f->notify, &keep, false);
	settle(f);
	assert_int_equal(epochs(f), 0);
	stands_for(f, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void a_moved_name_is_kept_and_watched(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	assert_true(keep_name(f, "a", INO) > 0);
	assert_true(keep_name(f, "b", OTHER_INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 0);
	stands_for(f, INO); /* Somebody else's. */
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);

	/* Nothing was kept of either. */
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 0);
	stands_for(f, INO);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 1);
}

static void a_rename_that_failed_changes_nothing(void **state)
{
	struct fixture *f = *state;
	struct moving m;

	stands_for(f, INO);
	assert_true(keep_name(f, "a", INO) > 0);
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_FAILED, 0);
	change_name(f, "a");
	settle(f);
	assert_int_equal(epochs(f), 0);
	stands_for(f, OTHER_INO);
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
	stands_for(f, INO);
	change_name(f, "a"); /* then theirs. */
	notify_rename_end(&f->notify, &m.from, &m.to, NOTIFY_MOVED, OTHER_INO);
	settle(f);
	assert_int_equal(epochs(f), 1);
}

/* The kernel did not know yet that another file had the old name. */
static void what_the_kernel_moves_may_be_something_else(void **state)
{
	struct fixture *f = *state;
	struct moving m;
	struct keep look;

	assert_true(keep_name(f, "b", INO) > 0);
	begin_rename(f, &m, false);
	change_name(f, "b"); /* Theirs. */
	end_rename(f, &m, NOTIFY_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 1);

	/* To another name of the same file: the store has nothing to do. */
	assert_true(keep_name(f, "b", INO) > 0);
	begin_rename(f, &m, false);
	stands_for(f, OTHER_INO);
	notify_rename_end(&f->notify, &m.from, &m.to, NOTIFY_MOVED, OTHER_INO);
	settle(f);
	assert_int_equal(epochs(f), 1);

	/* It is just being told. */
	notify_begin(&f->notify, &look, PARENT, "b");
	begin_rename(f, &m, false);
	end_rename(f, &m, NOTIFY_MOVED, OTHER_INO);
	assert_int_equal(epochs(f), 1);
	(void)notify_end(&f->notify, &look, INO);
	settle(f);

	begin_rename(f, &m, true);
	end_rename(f, &m, NOTIFY_EXCHANGED, OTHER_INO);
	assert_int_equal(epochs(f), 1);
}

/* ---- All ------------------------------------------------------------ */

static void without_contact_nothing_is_kept(void **state)
{
	struct fixture *f = *state;
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	const struct timespec pause = {.tv_nsec = 1000000};
	struct keep keep;

	stands_for(f, INO);
	assert_true(keep_attributes(f, INO) > 0);
	assert_true(keep_name(f, "a", INO) > 0);
	notify_begin(&f->notify, &keep, OTHER_INO, NULL);
	notify_contact(&f->notify, false);
	assert_true(keep_attributes(f, INO) <= 0);
	assert_true(keep_name(f, "a", INO) <= 0);
	(void)notify_end(&f->notify, &keep, OTHER_INO);
	while (dropped(f, INO) == 0 || dropped(f, OTHER_INO) == 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)nanosleep(&pause, NULL);
	}
	notify_contact(&f->notify, false); /* As before. */
	notify_contact(&f->notify, true);
	assert_true(keep_attributes(f, INO) > 0);
	settle(f);
	assert_int_equal(epochs(f), 1);
	assert_int_equal(dropped(f, INO), 1);
}

static void another_database_drops_all(void **state)
{
	struct fixture *f = *state;

	stands_for(f, INO);
	assert_true(keep_name(f, "a", INO) > 0);
	for (unsigned ino = 1; ino <= 2 * NOTIFY_BATCH_MAX; ino++) {
		assert_true(keep_attributes(f, ino) > 0);
	}
	notify_changed(&f->notify, NULL);
	settle(f);
	for (unsigned ino = 1; ino <= 2 * NOTIFY_BATCH_MAX; ino++) {
		assert_int_equal(dropped(f, ino), 1);
	}
	assert_int_equal(epochs(f), 1);
}

static void off_is_off(void **state)
{
	struct notify notify = {0};
	struct keep keep;

	(void)state;
	notify_init(&notify, 0);
	assert_int_equal(notify_start(&notify, NULL, NULL), 0);
	(void)notify_kernel(&notify, EPOCHS);
	notify_contact(&notify, true);
	notify_begin(&notify, &keep, INO, NULL);
	assert_true(notify_end(&notify, &keep, INO) <= 0);
	notify_change_begin(&notify, &keep, PARENT, "a", true);
	notify_rename_end(&notify, &keep, &keep, NOTIFY_MOVED, INO);
	notify_removal_end(&notify, &keep, true);
	notify_changed(&notify, NULL);
	notify_contact(&notify, false);
	notify_stop(&notify);
	notify_fini(&notify);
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
