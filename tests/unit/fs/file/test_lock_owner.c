/* fs/locker: who has locks through this node, and what they are bound to. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include <errno.h>

#include "fs/file/lock_owner.h"
#include "tests/lib/fixtures/request_fixture.h"

enum {
	OWNER = 0xa,
	OTHER = 0xb,
	FLOCK = LOCK_KIND_FLOCK,
	POSIX = LOCK_KIND_POSIX,
	NEW_SESSION = SESSION + 1,
};

/* What errand_unlock() was asked for. */
static unsigned unlocked_n;
static struct locker_rest unlocked;

/* The linker puts it in the place of the real one (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_errand_unlock(struct fs *fs, const struct locker_rest *rest,
			  bool gone);

void __wrap_errand_unlock(struct fs *fs, const struct locker_rest *rest,
			  bool gone)
{
	(void)fs;
	assert_true(gone);
	unlocked_n++;
	unlocked = *rest;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static struct handle *open_it(struct request_fixture *f)
{
	unlocked_n = 0;
	return handle_open(f->fs, INO, TID);
}

static void end(struct request_fixture *f, struct locker *locker,
		enum locker_news news, uint64_t session)
{
	struct locker_rest rest;

	assert_false(locker_end(f->fs, locker, news, session, &rest));
}

/* A request that ends so. */
static void lock(struct request_fixture *f, struct handle *handle,
		 uint64_t owner, uint8_t kind, uint64_t session)
{
	end(f, locker_begin(f->fs, handle, owner, kind), LOCKER_HOLDS, session);
}

/* ---- Who is who ------------------------------------------------------- */

static void an_owner_is_one_on_all_handles_of_the_file(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);
	struct handle *elsewhere = handle_open(f->fs, INO + 1, TID);
	struct locker *locker = locker_begin(f->fs, a, OWNER, POSIX);
	struct locker *others[3];
	unsigned i;

	assert_ptr_equal(locker_begin(f->fs, b, OWNER, POSIX), locker);
	assert_int_equal(locker->ino, INO);
	others[0] = locker_begin(f->fs, a, OTHER, POSIX);
	others[1] = locker_begin(f->fs, a, OWNER, FLOCK);
	others[2] = locker_begin(f->fs, elsewhere, OWNER, POSIX);
	for (i = 0; i < 3; i++) {
		assert_ptr_not_equal(others[i], locker);
		assert_int_not_equal(others[i]->number, locker->number);
		end(f, others[i], LOCKER_SAME, 0);
	}
	assert_int_equal(others[2]->ino, INO + 1);
	end(f, locker, LOCKER_SAME, 0);
	end(f, locker, LOCKER_SAME, 0);
	handle_close(f->fs, a);
	handle_close(f->fs, b);
	handle_close(f->fs, elsewhere);
	assert_int_equal(unlocked_n, 0); /* They held nothing. */
}

/* The kernel gives an owner's number to the next one; we do not. */
static void a_number_is_not_used_again(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	uint64_t number;

	lock(f, handle, OWNER, FLOCK, SESSION);
	number = locker_identity(f->fs, handle, OWNER, FLOCK).number;
	assert_int_not_equal(number, 0);
	handle_close(f->fs, handle);
	assert_int_equal(unlocked.number, number);
	handle = open_it(f);
	lock(f, handle, OWNER, FLOCK, SESSION);
	assert_true(locker_identity(f->fs, handle, OWNER, FLOCK).number >
		    number);
	handle_close(f->fs, handle);
}

static void who_holds_nothing_has_nothing_to_unlock(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker *locker;

	assert_null(locker_begin_unlock(f->fs, handle, OWNER, FLOCK));
	locker = locker_begin(f->fs, handle, OWNER, FLOCK);
	/* What is under way may come to hold something. */
	assert_ptr_equal(locker_begin_unlock(f->fs, handle, OWNER, FLOCK),
			 locker);
	end(f, locker, LOCKER_SAME, 0);
	end(f, locker, LOCKER_SAME, 0);
	assert_null(locker_begin_unlock(f->fs, handle, OWNER, FLOCK));
	lock(f, handle, OWNER, FLOCK, SESSION);
	locker = locker_begin_unlock(f->fs, handle, OWNER, FLOCK);
	assert_non_null(locker);
	end(f, locker, LOCKER_FREE, 0);
	handle_close(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
}

/* ---- What becomes of a request ---------------------------------------- */

static void what_is_known_stands_against_what_is_not(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker *locker = locker_begin(f->fs, handle, OWNER, FLOCK);

	end(f, locker, LOCKER_MAY_HOLD, SESSION);
	assert_int_equal(locker->session, SESSION);
	assert_false(locker->granted);
	assert_true(handle_is_locked(f->fs, handle));
	assert_int_equal(handle_fence(f->fs, handle, 0), 0);
	lock(f, handle, OWNER, FLOCK, NEW_SESSION);
	assert_true(locker->granted);
	assert_int_equal(handle_fence(f->fs, handle, 0), NEW_SESSION);
	locker = locker_begin(f->fs, handle, OWNER, FLOCK);
	end(f, locker, LOCKER_MAY_HOLD, SESSION);
	assert_int_equal(locker->session, NEW_SESSION);
	handle_close(f->fs, handle);
	assert_int_equal(unlocked_n, 1);
}

/* Another thread of the process asks for more meanwhile. */
static void free_is_who_asks_for_nothing_more(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker *locker;

	lock(f, handle, OWNER, POSIX, SESSION);
	locker = locker_begin(f->fs, handle, OWNER, POSIX);
	assert_ptr_equal(locker_begin_unlock(f->fs, handle, OWNER, POSIX),
			 locker);
	end(f, locker, LOCKER_FREE, 0);
	assert_int_equal(locker->session, SESSION);
	end(f, locker, LOCKER_FREE, 0);
	assert_int_equal(locker->session, 0);
	assert_false(handle_is_locked(f->fs, handle));
	handle_close(f->fs, handle);
}

static void what_was_granted_after_closing_is_given_back(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker *locker = locker_begin(f->fs, handle, OWNER, FLOCK);
	uint64_t number = locker->number;
	struct locker_rest rest = {0};

	handle_close(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
	assert_true(locker_end(f->fs, locker, LOCKER_HOLDS, SESSION, &rest));
	assert_int_equal(rest.ino, INO);
	assert_int_equal(rest.number, number);
	assert_int_equal(rest.session, SESSION);
	assert_int_equal(rest.kind, FLOCK);
}

static void what_was_refused_after_closing_is_nothing(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker *locker = locker_begin(f->fs, handle, OWNER, FLOCK);

	handle_close(f->fs, handle);
	end(f, locker, LOCKER_SAME, 0);
}

/* The last handle that it used; not those that it did not use. */
static void closing_gives_back_what_no_other_handle_can(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);
	struct handle *unrelated = open_it(f);

	lock(f, a, OWNER, POSIX, SESSION);
	lock(f, a, OWNER, POSIX, SESSION); /* It is one use all the same. */
	lock(f, b, OWNER, POSIX, SESSION);
	lock(f, b, OTHER, FLOCK, SESSION);
	handle_close(f->fs, unrelated);
	handle_close(f->fs, a);
	assert_int_equal(unlocked_n, 0);
	handle_close(f->fs, b);
	assert_int_equal(unlocked_n, 2);
}

/* Its unlocking was not told: an errand does that, for the old number. */
static void one_that_is_renewed_begins_anew(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker_rest rest = {0};
	struct locker *locker;
	uint64_t number;

	lock(f, handle, OWNER, POSIX, SESSION);
	locker = locker_begin_unlock(f->fs, handle, OWNER, POSIX);
	number = locker->number;
	(void)locker_begin(f->fs, handle, OWNER, POSIX);
	assert_false(locker_renew(f->fs, locker, &rest)); /* It goes by it. */
	end(f, locker, LOCKER_SAME, 0);
	assert_true(locker_renew(f->fs, locker, &rest));
	assert_int_equal(rest.number, number);
	assert_int_equal(rest.session, SESSION);
	assert_true(locker->number > number);
	assert_int_equal(locker->session, 0);
	assert_false(locker->granted);
	assert_false(locker_renew(f->fs, locker, &rest)); /* Nothing left. */
	end(f, locker, LOCKER_SAME, 0);
	handle_close(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
}

static void who_is_not_known_has_no_identity(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct locker_rest rest;

	lock(f, handle, OWNER, POSIX, SESSION);
	rest = locker_identity(f->fs, handle, OWNER, POSIX);
	assert_int_equal(rest.session, SESSION);
	rest = locker_identity(f->fs, handle, OTHER, POSIX);
	assert_int_equal(rest.session, 0);
	assert_int_equal(rest.number, 0);
	assert_int_equal(rest.kind, POSIX);
	handle_close(f->fs, handle);
}

/* ---- The fence -------------------------------------------------------- */

static void a_handle_is_bound_to_the_session_of_its_locks(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);

	assert_int_equal(handle_fence(f->fs, a, OWNER), 0);
	lock(f, a, OWNER, FLOCK, SESSION);
	assert_int_equal(handle_fence(f->fs, a, 0), SESSION);
	assert_int_equal(handle_fence(f->fs, a, OTHER), SESSION);
	assert_int_equal(handle_fence(f->fs, b, OWNER), 0);
	handle_close(f->fs, a);
	handle_close(f->fs, b);
}

static void a_process_with_ranges_is_bound_in_all_its_handles(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);

	lock(f, a, OWNER, POSIX, SESSION);
	assert_int_equal(handle_fence(f->fs, b, OWNER), SESSION);
	assert_int_equal(handle_fence(f->fs, b, OTHER), 0);
	assert_int_equal(handle_fence(f->fs, b, 0), 0);
	handle_close(f->fs, a);
	handle_close(f->fs, b);
}

/* One of both has ended: no session is good for both. */
static void locks_of_two_sessions_are_a_lost_one(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);
	struct locker *locker;

	lock(f, a, OWNER, FLOCK, NEW_SESSION);
	lock(f, a, OTHER, FLOCK, SESSION);
	assert_int_equal(fence_check(f->fs, handle_fence(f->fs, a, 0)),
			 -ESTALE);
	locker = locker_begin(f->fs, b, OWNER, FLOCK);
	assert_int_equal(locker_fence(f->fs, b, locker), NEW_SESSION);
	end(f, locker, LOCKER_SAME, 0);
	lock(f, b, OTHER, FLOCK, SESSION);
	assert_int_equal(fence_check(f->fs, locker_fence(f->fs, b, locker)),
			 -ESTALE);
	handle_close(f->fs, a);
	handle_close(f->fs, b);
}

static void the_fence_stands_as_long_as_the_session(void **state)
{
	struct request_fixture *f = *state;

	assert_int_equal(fence_check(f->fs, SESSION), 0);
	f->session_rv = -EIO;
	assert_int_equal(fence_check(f->fs, SESSION), -EIO);
	f->session_rv = -ENOENT;
	assert_int_equal(fence_check(f->fs, SESSION), -ESTALE);
	assert_int_equal(fence_check(f->fs, 0), 0); /* There is none. */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		REQUEST_TEST(an_owner_is_one_on_all_handles_of_the_file),
		REQUEST_TEST(a_number_is_not_used_again),
		REQUEST_TEST(who_holds_nothing_has_nothing_to_unlock),
		REQUEST_TEST(what_is_known_stands_against_what_is_not),
		REQUEST_TEST(free_is_who_asks_for_nothing_more),
		REQUEST_TEST(what_was_granted_after_closing_is_given_back),
		REQUEST_TEST(what_was_refused_after_closing_is_nothing),
		REQUEST_TEST(closing_gives_back_what_no_other_handle_can),
		REQUEST_TEST(one_that_is_renewed_begins_anew),
		REQUEST_TEST(who_is_not_known_has_no_identity),
		REQUEST_TEST(a_handle_is_bound_to_the_session_of_its_locks),
		REQUEST_TEST(a_process_with_ranges_is_bound_in_all_its_handles),
		REQUEST_TEST(locks_of_two_sessions_are_a_lost_one),
		REQUEST_TEST(the_fence_stands_as_long_as_the_session),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
