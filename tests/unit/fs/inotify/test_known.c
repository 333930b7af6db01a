/*
 * Tests which names may be hidden, and the wait for a program's GETATTR.
 */
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/inotify/known.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { PARENT = 5, INO = 100, EVENT = 40, TID = 7 };

static struct files files;
static uint64_t now_ms;
static unsigned waits;

uint64_t __wrap_clock_ms(void);
uint64_t __wrap_clock_ms(void)
{
	return now_ms;
}

int __wrap_cond_wait_until(struct cond *cond, struct mutex *mutex, uint64_t ms);
int __wrap_cond_wait_until(struct cond *, struct mutex *, uint64_t ms)
{
	now_ms = ms;
	waits++;
	return -ETIMEDOUT;
}

static int set_up(void **state)
{
	*state = check_calloc(1, sizeof(struct known));
	files_init(&files, NULL);
	known_init(*state, &files);
	now_ms = 1000;
	waits = 0;
	return 0;
}

static int tear_down(void **state)
{
	known_fini(*state);
	files_fini(&files);
	free(*state);
	return 0;
}

#define FIXTURE struct known *f, set_up, tear_down

static bool look_up(struct known *known, uint32_t type, uint64_t revision,
		    bool held)
{
	const struct inode inode = {
		.ino = INO, .mode = type, .revision = revision};

	refs_add(&files, &inode, NULL);
	return known_add(
		known, &inode,
		(struct known_use){.parent = PARENT, .tid = TID, .held = held});
}

static int hide_later(struct known *known)
{
	now_ms += KNOWN_QUIET_MS;
	return known_hide(known, PARENT, INO, EVENT, false, false);
}

TEST(an_inode_is_known_until_its_last_forget, FIXTURE)
{
	assert_true(look_up(f, S_IFLNK, EVENT, true));
	assert_true(look_up(f, S_IFLNK, EVENT, false));
	refs_forget(&files, INO, 1);
	assert_int_equal(known_type(f, INO), S_IFLNK);
	assert_int_equal(hide_later(f), -EEXIST);
	refs_forget(&files, INO, 1);
	assert_int_equal(known_type(f, INO), 0);
	assert_int_equal(hide_later(f), 0);
}

TEST(a_name_is_busy_while_it_may_be_open, FIXTURE)
{
	assert_true(look_up(f, S_IFREG, EVENT, false));
	assert_int_equal(known_hide(f, PARENT, INO, EVENT, false, false),
			 -EBUSY);
	assert_int_equal(hide_later(f), 0);
	assert_int_equal(known_hide(f, PARENT, INO, EVENT, true, false),
			 -EBUSY);
}

TEST(insisting_hides_a_polled_name_but_no_other_in_use, FIXTURE)
{
	assert_true(look_up(f, S_IFREG, EVENT, false));
	assert_int_equal(known_hide(f, PARENT, INO, EVENT, true, true), 0);
	known_unhide(f);
	now_ms += KNOWN_POLLED_MS;
	assert_int_equal(known_hide(f, PARENT, INO, EVENT, true, true), -EBUSY);
	assert_true(look_up(f, S_IFREG, EVENT, true));
	assert_int_equal(known_hide(f, PARENT, INO, EVENT, true, true),
			 -EEXIST);
}

TEST(a_link_is_never_busy, FIXTURE)
{
	assert_true(look_up(f, S_IFLNK, EVENT, false));
	assert_int_equal(known_hide(f, PARENT, INO, EVENT, false, false), 0);
}

TEST(only_a_directory_brings_its_use_to_a_new_name, FIXTURE)
{
	assert_true(look_up(f, S_IFREG, EVENT - 1, true));
	assert_true(look_up(f, S_IFREG, EVENT, false));
	assert_int_equal(hide_later(f), 0);
	known_unhide(f);
	refs_forget(&files, INO, 2);

	assert_true(look_up(f, S_IFDIR, EVENT - 1, false));
	assert_int_equal(hide_later(f), 0);
	assert_true(look_up(f, S_IFDIR, EVENT, false));
	assert_int_equal(hide_later(f), -EEXIST);
}

TEST(a_directory_is_in_use_once_another_has_moved, FIXTURE)
{
	struct inode other = {.ino = INO + 1, .mode = S_IFDIR, .revision = 1};

	refs_add(&files, &other, NULL);
	assert_true(known_add(f, &other, (struct known_use){0}));
	assert_true(look_up(f, S_IFDIR, EVENT, false));
	other.parent = INO;
	other.revision = EVENT + 1;
	assert_true(known_add(f, &other, (struct known_use){0}));
	assert_int_equal(hide_later(f), -EEXIST);
}

/* Replaces the records with those of the ledger. */
static void restart(void)
{
	struct ledger *ledger = files.ledger;
	struct saved record = {0};

	files.ledger = NULL;
	refs_forget_all(&files);
	files.ledger = ledger;
	while (ledger_next(ledger, &record)) {
		refs_restore(&files, &record);
	}
}

TEST(the_next_daemon_hides_only_names_that_were_never_used, FIXTURE)
{
	const int fd = memfd_create("ledger", MFD_CLOEXEC);

	assert_int_equal(ledger_open(&files.ledger, fd), 0);
	assert_true(look_up(f, S_IFREG, EVENT - 1, true));
	restart();
	assert_int_equal(hide_later(f), 0);
	assert_true(look_up(f, S_IFREG, EVENT, false));
	restart();
	assert_int_equal(hide_later(f), -EEXIST);
	known_hold(f, &(struct inode){.ino = INO, .revision = EVENT + 1});
	restart();
	assert_int_equal(known_hide(f, PARENT, INO, EVENT + 1, false, false),
			 -EEXIST);
	refs_forget_all(&files);
	ledger_close(files.ledger);
	files.ledger = NULL;
	assert_int_equal(close(fd), 0);
}

TEST(a_lookup_of_a_hidden_name_is_repeated_once, FIXTURE)
{
	assert_true(look_up(f, S_IFDIR, EVENT, false));
	assert_int_equal(hide_later(f), 0);
	assert_false(look_up(f, S_IFDIR, EVENT, true));
	assert_true(look_up(f, S_IFDIR, EVENT, true));
}

TEST(the_helper_waits_for_a_getattr_but_not_for_long, FIXTURE)
{
	const uint64_t start_ms = now_ms;

	assert_true(look_up(f, S_IFREG, EVENT, false));
	known_note_getattr(f, INO, false);
	known_await_getattr(f, INO);
	assert_int_equal(now_ms, start_ms + KNOWN_GETATTR_MS);
	known_note_getattr(f, INO, true);
	known_await_getattr(f, INO);
	assert_int_equal(waits, 1);
}
