/*
 * store/check_lock: records of locks are spoilt in turn; that is found and
 * named, and nothing else.
 */
#include <endian.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "store/format/lockset.h"
#include "store/state/store_i.h"
#include "tests/lib/fixtures/damage.h"

enum { OTHER = 0x77 };

static uint64_t ask(struct damage *d, uint64_t session, uint64_t seq,
		    uint8_t type, uint64_t start)
{
	struct command cmd = {.type = COMMAND_LOCK,
			      .session = session,
			      .seq = seq,
			      .floor = seq,
			      .flags = COMMAND_LOCK_WAIT,
			      .ino = d->small,
			      .lock = {.kind = LOCK_KIND_POSIX,
				       .type = type,
				       .owner = 1,
				       .start = start,
				       .end = start + 9}};

	assert_int_equal(fixture_run(d->f, cmd), 0);
	return d->f->results[0].value;
}

/* On "small": two held by the fixture's session; one awaited by another one. */
static int set_up(void **state)
{
	struct damage *d;

	if (damage_set_up(state) != 0) {
		return -1;
	}
	d = *state;
	assert_int_equal(
		fixture_run(d->f, (struct command){.type = COMMAND_SESSION_OPEN,
						   .session = OTHER,
						   .seq = 1,
						   .floor = 1,
						   .node_id = 9}),
		0);
	assert_int_equal(ask(d, 0, 0, LOCK_TYPE_EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(ask(d, 0, 0, LOCK_TYPE_SHARED, 10), LOCK_GRANTED);
	assert_int_equal(ask(d, OTHER, 2, LOCK_TYPE_EXCLUSIVE, 0), LOCK_QUEUED);
	return 0;
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, set_up, damage_tear_down)

/* The record of the file's locks, to be changed and lockset_fini()ed. */
static struct lockset get_set(struct damage *d)
{
	struct damage_record record;
	struct lockset set;
	struct key key;

	key_inode(&key, d->small);
	record = damage_get(d, FAMILY_LOCK, &key);
	assert_int_equal(lockset_decode(&set, record.bytes, record.len), 0);
	assert_int_equal(set.n_held, 2);
	assert_int_equal(set.n_waiting, 1);
	return set;
}

static void replace_set(struct damage *d, struct lockset *set,
			const char *lines)
{
	struct damage_record record = {.len = lockset_len(set)};
	struct key key;

	assert_true(record.len <= sizeof(record.bytes));
	lockset_encode(set, record.bytes);
	key_inode(&key, d->small);
	damage_replace(d, FAMILY_LOCK, &key, &record, lines);
	lockset_fini(set);
}

static void locks_are_right(void **state)
{
	damage_finds(*state, "");
}

static void locks_that_cannot_be_read(void **state)
{
	struct damage *d = *state;
	const char *damaged =
		damage_text("locks on %llu: damaged\n", U(d->small));
	struct lockset set;
	struct key key;

	key_inode(&key, d->small);
	damage_cut(d, FAMILY_LOCK, &key, damaged);
	set = get_set(d);
	set.held[0].end = UINT64_MAX;
	set.held[1].start = UINT64_MAX;
	replace_set(d, &set, damaged);
	set = get_set(d);
	set.held[1].type = LOCK_TYPE_UNLOCK;
	replace_set(d, &set, damaged);
	set = get_set(d);
	set.waiting[0].lock.kind = 9;
	replace_set(d, &set, damaged);
}

static void locks_of_what_has_none(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct key key;

	/* Nobody has these, and the sum knows nothing of them. */
	key_inode(&key, d->small);
	record = damage_get(d, FAMILY_LOCK, &key);
	key_inode(&key, d->dir);
	damage_replace(
		d, FAMILY_LOCK, &key, &record,
		damage_text("locks on %llu: not of a file\n"
			    "meta \"locks\": says 5, the locks count 10\n"
			    "locks on %llu: session %016llx could not find its "
			    "locks\n"
			    "locks on %llu: session %016llx could not find its "
			    "locks\n",
			    U(d->dir), U(d->dir), U(OTHER), U(d->dir),
			    U(FIXTURE_SESSION)));
	key_inode(&key, 999);
	record.len--;
	damage_replace(d, FAMILY_LOCK, &key, &record,
		       "locks on 999: there never was such an inode\n"
		       "locks on 999: damaged\n");
	key.len--;
	damage_replace(d, FAMILY_LOCK, &key, &record,
		       "lock key 00000000000003: damaged key\n");
}

static void locks_that_exclude_each_other(void **state)
{
	struct damage *d = *state;
	struct lockset set = get_set(d);

	set.held[0].session = OTHER;
	set.held[1].start = 5;
	replace_set(d, &set,
		    damage_text("locks on %llu: two are held that exclude each "
				"other\n",
				U(d->small)));
	set = get_set(d);
	set.waiting[0].lock.start = 30;
	set.waiting[0].lock.end = 40;
	replace_set(d, &set,
		    damage_text("locks on %llu: one is waited for that is "
				"free\n",
				U(d->small)));
}

static void locks_of_nobody(void **state)
{
	struct damage *d = *state;
	struct lockset set = get_set(d);
	struct key key;

	set.waiting[0].lock.session = 0xbad;
	replace_set(d, &set,
		    damage_text("locks on %llu of session %016llx: the session "
				"has no lock there\n"
				"locks on %llu: there is no session "
				"0000000000000bad\n"
				"locks on %llu: session 0000000000000bad could "
				"not find its locks\n",
				U(d->small), U(OTHER), U(d->small),
				U(d->small)));
	key_locked(&key, OTHER, d->small);
	damage_remove(d, FAMILY_SESSION, &key,
		      damage_text("locks on %llu: session %016llx could not "
				  "find its locks\n",
				  U(d->small), U(OTHER)));
}

static void keys_of_locks_that_are_none(void **state)
{
	struct damage *d = *state;
	struct damage_record record = {.len = 0};
	struct key key;

	key_locked(&key, OTHER, d->large);
	damage_replace(d, FAMILY_SESSION, &key, &record,
		       damage_text("locks on %llu of session %016llx: the "
				   "session has no lock there\n",
				   U(d->large), U(OTHER)));
	key_locked(&key, OTHER, d->small);
	record.len = 1;
	damage_replace(d, FAMILY_SESSION, &key, &record,
		       damage_text("locks on %llu of session %016llx: "
				   "damaged\n",
				   U(d->small), U(OTHER)));
}

static void a_sum_that_is_wrong(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct key key;

	key_locks(&key);
	damage_remove(d, FAMILY_META, &key,
		      "meta \"locks\": says 0, the locks count 5\n");
	damage_cut(d, FAMILY_META, &key, "meta \"locks\": damaged\n");
	record = damage_get(d, FAMILY_META, &key);
	record.bytes[0]++;
	damage_replace(d, FAMILY_META, &key, &record,
		       "meta \"locks\": says 6, the locks count 5\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(locks_are_right),
		TEST(locks_that_cannot_be_read),
		TEST(locks_of_what_has_none),
		TEST(locks_that_exclude_each_other),
		TEST(locks_of_nobody),
		TEST(keys_of_locks_that_are_none),
		TEST(a_sum_that_is_wrong),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
