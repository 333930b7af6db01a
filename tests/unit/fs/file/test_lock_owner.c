/* fs/file/lock_owner: who has locks through this node, and what they are bound
 * to. */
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

/* What cleanup_unlock() was asked for. */
static unsigned unlocked_n;
static struct lock_identity unlocked;

/* The linker puts it in the place of the real one (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_cleanup_unlock(struct cleanups *cleanups,
			   const struct lock_identity *identity, bool gone);

void __wrap_cleanup_unlock(struct cleanups *cleanups,
			   const struct lock_identity *identity, bool gone)
{
	(void)cleanups;
	assert_true(gone);
	unlocked_n++;
	unlocked = *identity;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static struct handle *open_it(struct request_fixture *f)
{
	unlocked_n = 0;
	return handle_open(&f->fs->files, INO, TID);
}

static void end(struct request_fixture *f, struct lock_owner *holder,
		enum lock_outcome outcome, uint64_t session)
{
	struct lock_identity identity;

	assert_false(lock_owner_end(&f->fs->files, holder, outcome, session,
				    &identity));
}

/* A request that ends so. */
static void lock(struct request_fixture *f, struct handle *handle,
		 uint64_t owner, uint8_t kind, uint64_t session)
{
	end(f, lock_owner_begin(&f->fs->files, handle, owner, kind),
	    LOCK_OUTCOME_HELD, session);
}

/* ---- Who is who ------------------------------------------------------- */

static void an_owner_is_one_on_all_handles_of_the_file(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);
	struct handle *elsewhere = handle_open(&f->fs->files, INO + 1, TID);
	struct lock_owner *holder =
		lock_owner_begin(&f->fs->files, a, OWNER, POSIX);
	struct lock_owner *others[3];
	unsigned i;

	assert_ptr_equal(lock_owner_begin(&f->fs->files, b, OWNER, POSIX),
			 holder);
	assert_int_equal(holder->ino, INO);
	others[0] = lock_owner_begin(&f->fs->files, a, OTHER, POSIX);
	others[1] = lock_owner_begin(&f->fs->files, a, OWNER, FLOCK);
	others[2] = lock_owner_begin(&f->fs->files, elsewhere, OWNER, POSIX);
	for (i = 0; i < 3; i++) {
		assert_ptr_not_equal(others[i], holder);
		assert_int_not_equal(others[i]->id, holder->id);
		end(f, others[i], LOCK_OUTCOME_UNCHANGED, 0);
	}
	assert_int_equal(others[2]->ino, INO + 1);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	release_handle(f->fs, a);
	release_handle(f->fs, b);
	release_handle(f->fs, elsewhere);
	assert_int_equal(unlocked_n, 0); /* They held nothing. */
}

/* The kernel gives an owner's number to the next one; we do not. */
static void a_number_is_not_used_again(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	uint64_t number;

	lock(f, handle, OWNER, FLOCK, SESSION);
	number = lock_owner_identity(&f->fs->files, handle, OWNER, FLOCK).id;
	assert_int_not_equal(number, 0);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked.id, number);
	handle = open_it(f);
	lock(f, handle, OWNER, FLOCK, SESSION);
	assert_true(
		lock_owner_identity(&f->fs->files, handle, OWNER, FLOCK).id >
		number);
	release_handle(f->fs, handle);
}

static void who_holds_nothing_has_nothing_to_unlock(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_owner *holder;

	assert_null(
		lock_owner_begin_unlock(&f->fs->files, handle, OWNER, FLOCK));
	holder = lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);
	/* What is under way may come to hold something. */
	assert_ptr_equal(
		lock_owner_begin_unlock(&f->fs->files, handle, OWNER, FLOCK),
		holder);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	assert_null(
		lock_owner_begin_unlock(&f->fs->files, handle, OWNER, FLOCK));
	lock(f, handle, OWNER, FLOCK, SESSION);
	holder = lock_owner_begin_unlock(&f->fs->files, handle, OWNER, FLOCK);
	assert_non_null(holder);
	end(f, holder, LOCK_OUTCOME_RELEASED, 0);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
}

/* ---- What becomes of a request ---------------------------------------- */

static void what_is_known_stands_against_what_is_not(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_owner *holder =
		lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);

	end(f, holder, LOCK_OUTCOME_UNKNOWN, SESSION);
	assert_int_equal(holder->session, SESSION);
	assert_false(holder->granted);
	assert_true(lock_owner_any_on_file(&f->fs->files, handle));
	assert_int_equal(lock_owner_io_fence(&f->fs->files, handle, 0), 0);
	lock(f, handle, OWNER, FLOCK, NEW_SESSION);
	assert_true(holder->granted);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, handle, 0),
			 NEW_SESSION);
	holder = lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);
	end(f, holder, LOCK_OUTCOME_UNKNOWN, SESSION);
	assert_int_equal(holder->session, NEW_SESSION);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 1);
}

/* Another thread of the process asks for more meanwhile. */
static void free_is_who_asks_for_nothing_more(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_owner *holder;

	lock(f, handle, OWNER, POSIX, SESSION);
	holder = lock_owner_begin(&f->fs->files, handle, OWNER, POSIX);
	assert_ptr_equal(
		lock_owner_begin_unlock(&f->fs->files, handle, OWNER, POSIX),
		holder);
	end(f, holder, LOCK_OUTCOME_RELEASED, 0);
	assert_int_equal(holder->session, SESSION);
	end(f, holder, LOCK_OUTCOME_RELEASED, 0);
	assert_int_equal(holder->session, 0);
	assert_false(lock_owner_any_on_file(&f->fs->files, handle));
	release_handle(f->fs, handle);
}

static void what_was_granted_after_closing_is_given_back(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_owner *holder =
		lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);
	uint64_t number = holder->id;
	struct lock_identity identity = {0};

	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
	assert_true(lock_owner_end(&f->fs->files, holder, LOCK_OUTCOME_HELD,
				   SESSION, &identity));
	assert_int_equal(identity.ino, INO);
	assert_int_equal(identity.id, number);
	assert_int_equal(identity.session, SESSION);
	assert_int_equal(identity.kind, FLOCK);
}

static void what_was_refused_after_closing_is_nothing(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_owner *holder =
		lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);

	release_handle(f->fs, handle);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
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
	release_handle(f->fs, unrelated);
	release_handle(f->fs, a);
	assert_int_equal(unlocked_n, 0);
	release_handle(f->fs, b);
	assert_int_equal(unlocked_n, 2);
}

/* Its unlocking was not told: an errand does that, for the old number. */
static void one_that_is_renewed_begins_anew(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_identity identity = {0};
	struct lock_owner *holder;
	uint64_t number;

	lock(f, handle, OWNER, POSIX, SESSION);
	holder = lock_owner_begin_unlock(&f->fs->files, handle, OWNER, POSIX);
	number = holder->id;
	(void)lock_owner_begin(&f->fs->files, handle, OWNER, POSIX);
	/* It goes by it. */
	assert_false(lock_owner_renew(&f->fs->files, holder, &identity));
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	assert_true(lock_owner_renew(&f->fs->files, holder, &identity));
	assert_int_equal(identity.id, number);
	assert_int_equal(identity.session, SESSION);
	assert_true(holder->id > number);
	assert_int_equal(holder->session, 0);
	assert_false(holder->granted);
	/* Nothing left. */
	assert_false(lock_owner_renew(&f->fs->files, holder, &identity));
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
}

static void who_is_not_known_has_no_identity(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = open_it(f);
	struct lock_identity identity;

	lock(f, handle, OWNER, POSIX, SESSION);
	identity = lock_owner_identity(&f->fs->files, handle, OWNER, POSIX);
	assert_int_equal(identity.session, SESSION);
	identity = lock_owner_identity(&f->fs->files, handle, OTHER, POSIX);
	assert_int_equal(identity.session, 0);
	assert_int_equal(identity.id, 0);
	assert_int_equal(identity.kind, POSIX);
	release_handle(f->fs, handle);
}

/* ---- The fence -------------------------------------------------------- */

static void a_handle_is_bound_to_the_session_of_its_locks(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);

	assert_int_equal(lock_owner_io_fence(&f->fs->files, a, OWNER), 0);
	lock(f, a, OWNER, FLOCK, SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, a, 0), SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, a, OTHER), SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, OWNER), 0);
	release_handle(f->fs, a);
	release_handle(f->fs, b);
}

static void a_process_with_ranges_is_bound_in_all_its_handles(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);

	lock(f, a, OWNER, POSIX, SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, OWNER), SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, OTHER), 0);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, 0), 0);
	release_handle(f->fs, a);
	release_handle(f->fs, b);
}

/* One of both has ended: no session is good for both. */
static void locks_of_two_sessions_are_a_lost_one(void **state)
{
	struct request_fixture *f = *state;
	struct handle *a = open_it(f);
	struct handle *b = open_it(f);
	struct lock_owner *holder;

	lock(f, a, OWNER, FLOCK, NEW_SESSION);
	lock(f, a, OTHER, FLOCK, SESSION);
	assert_int_equal(lock_owner_check_fence(
				 &f->fs->files,
				 lock_owner_io_fence(&f->fs->files, a, 0)),
			 -ESTALE);
	holder = lock_owner_begin(&f->fs->files, b, OWNER, FLOCK);
	assert_int_equal(lock_owner_lock_fence(&f->fs->files, b, holder),
			 NEW_SESSION);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	lock(f, b, OTHER, FLOCK, SESSION);
	assert_int_equal(
		lock_owner_check_fence(
			&f->fs->files,
			lock_owner_lock_fence(&f->fs->files, b, holder)),
		-ESTALE);
	release_handle(f->fs, a);
	release_handle(f->fs, b);
}

static void the_fence_stands_as_long_as_the_session(void **state)
{
	struct request_fixture *f = *state;

	assert_int_equal(lock_owner_check_fence(&f->fs->files, SESSION), 0);
	f->session_rv = -EIO;
	assert_int_equal(lock_owner_check_fence(&f->fs->files, SESSION), -EIO);
	f->session_rv = -ENOENT;
	assert_int_equal(lock_owner_check_fence(&f->fs->files, SESSION),
			 -ESTALE);
	/* There is none. */
	assert_int_equal(lock_owner_check_fence(&f->fs->files, 0), 0);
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
