/*
 * store/check_session: sessions and what belongs to them is spoilt in turn;
 * that is found and named, and nothing else.
 */
#include <endian.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "store/state/store_i.h"
#include "tests/lib/fixtures/damage.h"

/* ---- Sessions -------------------------------------------------------- */

static void session_changed(struct damage *d,
			    const struct record_session *session,
			    const char *lines)
{
	struct damage_record record = {.len = RECORD_SESSION_LEN};
	struct key key;

	record_session_encode(session, record.bytes);
	key_of(&key, KEY_SESSION, FIXTURE_SESSION);
	damage_replace(d, FAMILY_SESSION, &key, &record, lines);
}

static void a_session_that_is_missing_or_wrong(void **state)
{
	struct damage *d = *state;
	struct record_session session;
	struct damage_record record;
	struct key key;

	key_of(&key, KEY_SESSION, FIXTURE_SESSION);
	damage_cut(
		d, FAMILY_SESSION, &key,
		damage_text(
			"session 0000000000005e55: damaged\n"
			"marks of numbers from %llu: no session has these numbers\n",
			U(d->range)));
	damage_remove(
		d, FAMILY_SESSION, &key,
		damage_text(
			"marks of numbers from %llu: no session has these "
			"numbers\n"
			"results from 0 of session 0000000000005e55: there is no "
			"such session\n",
			U(d->range)));
	record = damage_get(d, FAMILY_SESSION, &key);
	assert_int_equal(
		record_session_decode(&session, record.bytes, record.len), 0);
	session.opened = d->f->index + 1;
	session_changed(
		d, &session,
		damage_text("session 0000000000005e55: opened by entry %llu, "
			    "which was not applied\n",
			    U(session.opened)));
	session.opened = 1;
	session.floor = 50;
	session_changed(
		d, &session,
		damage_text("session 0000000000005e55: node 00000000000040de, "
			    "floor 50, last command %llu\n",
			    U(session.last_seq)));
	session.floor = 1;
	session.ranges[0] = (struct record_range){d->range + 50, 3};
	session_changed(
		d, &session,
		damage_text("session 0000000000005e55: its number %llu is "
			    "also of session 0000000000005e55\n",
			    U(d->range + 50)));
	session.ranges[0] = (struct record_range){
		.first = d->f->store->state.next_ino,
		.count = 1,
	};
	session_changed(
		d, &session,
		damage_text("session 0000000000005e55: has the numbers from "
			    "%llu, the next is %llu\n",
			    U(session.ranges[0].first),
			    U(session.ranges[0].first)));
	key.len = 5;
	record.len = 0;
	damage_replace(d, FAMILY_SESSION, &key, &record,
		       "session key 7300000000: damaged key\n");
}

static void records_of_no_session(void **state)
{
	struct damage *d = *state;
	struct damage_record record = {.len = RECORD_RESULT_LEN};
	struct key key;

	key_results(&key, 0xbad, 64);
	damage_replace(
		d, FAMILY_SESSION, &key, &record,
		"results from 64 of session 0000000000000bad: there is no "
		"such session\n");
	key_results(&key, FIXTURE_SESSION, 64);
	record.len--;
	damage_replace(
		d, FAMILY_SESSION, &key, &record,
		"results from 64 of session 0000000000005e55: damaged\n");
	record.len = 0;
	damage_replace(
		d, FAMILY_SESSION, &key, &record,
		"results from 64 of session 0000000000005e55: damaged\n");
	key_numbers(&key, d->range, 0);
	damage_cut(d, FAMILY_SESSION, &key,
		   damage_text("marks of numbers from %llu: damaged\n",
			       U(d->range)));
	damage_remove(
		d, FAMILY_SESSION, &key,
		damage_text("inode %llu: its number was reserved, and is not "
			    "marked\n",
			    U(d->range)));
	record.len = RECORD_NUMBERS_LEN;
	key_numbers(&key, d->range, NUMBERS_PER_RECORD);
	damage_replace(
		d, FAMILY_SESSION, &key, &record,
		damage_text("marks of numbers from %llu: no session has these "
			    "numbers\n",
			    U(d->range + NUMBERS_PER_RECORD)));
	key_of(&key, KEY_ENDED, FIXTURE_SESSION);
	record.len = 8;
	damage_replace(d, FAMILY_SESSION, &key, &record,
		       "ended session 0000000000005e55: the session exists\n");
	key_of(&key, KEY_ENDED, 0xbad);
	memset(record.bytes, 0xff, 8);
	damage_replace(
		d, FAMILY_SESSION, &key, &record,
		damage_text(
			"ended session 0000000000000bad: by entry %llu, which "
			"was not applied\n",
			U(UINT64_MAX)));
	record.len = 9;
	damage_replace(d, FAMILY_SESSION, &key, &record,
		       "ended session 0000000000000bad: damaged\n");
	key_of(&key, (enum key_kind)'z', 0);
	damage_replace(d, FAMILY_SESSION, &key, &record,
		       "session key 7a0000000000000000: no such record\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		DAMAGE_TEST(a_session_that_is_missing_or_wrong),
		DAMAGE_TEST(records_of_no_session),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
