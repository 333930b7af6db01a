/*
 * fs/file/lock_owner: the identity, lifetime and fences of lock owners.
 */
#include "fs/file/lock_owner.h"
#include "tests/lib/fixtures/request_fixture.h"
#include "tests/lib/test.h"

enum {
	OWNER = 0xa,
	OTHER = 0xb,
	FLOCK = LOCK_KIND_FLOCK,
	POSIX = LOCK_KIND_POSIX,
	NEW_SESSION = SESSION + 1,
};

/* The calls of cleanup_unlock(). */
static unsigned unlocked_n;
static struct lock_identity unlocked;

/* This replaces the real function (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_cleanup_unlock(struct cleanups *cleanups,
			   const struct lock_identity *identity, bool gone);

void __wrap_cleanup_unlock(struct cleanups *,
			   const struct lock_identity *identity, bool gone)
{
	assert_true(gone);
	unlocked_n++;
	unlocked = *identity;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static struct handle *open_file(struct request_fixture *f)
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

/* Simulates a lock request that is granted in `session`. */
static void lock(struct request_fixture *f, struct handle *handle,
		 uint64_t owner, uint8_t kind, uint64_t session)
{
	end(f, lock_owner_begin(&f->fs->files, handle, owner, kind),
	    LOCK_OUTCOME_HELD, session);
}

TEST(only_owners_that_could_miss_a_loss_are_counted, REQUEST_FIXTURE)
{
	struct files *files = &f->fs->files;
	struct handle *handle = open_file(f);
	struct handle *supervised = open_file(f);
	static _Atomic uint32_t n;
	struct lock_owner *other;

	lock(f, handle, OWNER, FLOCK, SESSION);
	lock_owner_publish(files, &n);
	assert_int_equal(n, 1);

	other = lock_owner_begin(files, handle, OTHER, POSIX);
	assert_int_equal(n, 1);
	end(f, other, LOCK_OUTCOME_UNKNOWN, SESSION);
	assert_int_equal(n, 1); /* Its program got an error. */

	lock(f, handle, OTHER, POSIX, SESSION);
	assert_int_equal(n, 2);
	end(f, lock_owner_begin_unlock(files, handle, OTHER, POSIX),
	    LOCK_OUTCOME_RELEASED, 0);
	assert_int_equal(n, 1);

	supervised->is_supervised = true;
	lock(f, supervised, OTHER, FLOCK, SESSION);
	assert_int_equal(n, 1);
	release_handle(f->fs, supervised);
	assert_int_equal(n, 1);

	release_handle(f->fs, handle);
	assert_int_equal(n, 0);
}

/* The thread that proposed the unlock may be slow to continue. */
TEST(an_unlock_that_ends_late_spares_a_later_grant, REQUEST_FIXTURE)
{
	struct store_lock range = {.end = LOCK_END_MAX,
				   .type = LOCK_TYPE_UNLOCK};
	struct files *files = &f->fs->files;
	struct handle *handle = open_file(f);
	struct lock_owner *owner;

	lock(f, handle, OWNER, FLOCK, SESSION);
	owner = lock_owner_begin_unlock(files, handle, OWNER, FLOCK);
	lock_owner_note(files, owner, &range);

	range.type = LOCK_TYPE_EXCLUSIVE;
	lock_owner_note(files, owner, &range);
	lock(f, handle, OWNER, FLOCK, SESSION);

	end(f, owner, LOCK_OUTCOME_RELEASED, 0);
	assert_int_equal(lock_owner_io_fence(files, handle, 0), SESSION);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 1);
}

/* ---- Identity ------------------------------------------------------- */

TEST(the_handles_of_a_file_share_an_owner, REQUEST_FIXTURE)
{
	struct handle *a = open_file(f);
	struct handle *b = open_file(f);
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

/* The kernel reuses its numbers, but the cluster's IDs must be unique. */
TEST(an_owner_id_is_never_reused, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	uint64_t id;

	lock(f, handle, OWNER, FLOCK, SESSION);
	id = lock_owner_identity(&f->fs->files, handle, OWNER, FLOCK).id;
	assert_int_not_equal(id, 0);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked.id, id);
	handle = open_file(f);
	lock(f, handle, OWNER, FLOCK, SESSION);
	assert_true(
		lock_owner_identity(&f->fs->files, handle, OWNER, FLOCK).id >
		id);
	release_handle(f->fs, handle);
}

TEST(an_owner_without_locks_needs_no_unlock, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	struct lock_owner *holder;

	assert_null(
		lock_owner_begin_unlock(&f->fs->files, handle, OWNER, FLOCK));
	holder = lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);
	/* A request in flight may still be granted. */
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

/* ---- Outcomes ------------------------------------------------------- */

TEST(an_unknown_outcome_does_not_override_a_grant, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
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

/* Another thread of the process requests a lock during the unlock. */
TEST(only_the_last_request_clears_the_session, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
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

TEST(a_lock_granted_after_close_must_be_unlocked, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	struct lock_owner *holder =
		lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);
	uint64_t id = holder->id;
	struct lock_identity identity = {0};

	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
	assert_true(lock_owner_end(&f->fs->files, holder, LOCK_OUTCOME_HELD,
				   SESSION, &identity));
	assert_int_equal(identity.ino, INO);
	assert_int_equal(identity.id, id);
	assert_int_equal(identity.session, SESSION);
	assert_int_equal(identity.kind, FLOCK);
}

TEST(a_lock_denied_after_close_needs_no_unlock, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	struct lock_owner *holder =
		lock_owner_begin(&f->fs->files, handle, OWNER, FLOCK);

	release_handle(f->fs, handle);
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
}

/* Only the handles that the owner has used count. */
TEST(closing_the_last_used_handle_unlocks, REQUEST_FIXTURE)
{
	struct handle *a = open_file(f);
	struct handle *b = open_file(f);
	struct handle *unrelated = open_file(f);

	lock(f, a, OWNER, POSIX, SESSION);
	lock(f, a, OWNER, POSIX, SESSION); /* Counts only once. */
	lock(f, b, OWNER, POSIX, SESSION);
	lock(f, b, OTHER, FLOCK, SESSION);
	release_handle(f->fs, unrelated);
	release_handle(f->fs, a);
	assert_int_equal(unlocked_n, 0);
	release_handle(f->fs, b);
	assert_int_equal(unlocked_n, 2);
}

/* After a failed unlock, a background cleanup unlocks the old ID. */
TEST(a_renewed_owner_has_a_new_id_and_no_locks, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	struct lock_identity identity = {0};
	struct lock_owner *holder;
	uint64_t id;

	lock(f, handle, OWNER, POSIX, SESSION);
	holder = lock_owner_begin_unlock(&f->fs->files, handle, OWNER, POSIX);
	id = holder->id;
	(void)lock_owner_begin(&f->fs->files, handle, OWNER, POSIX);
	/* Another request still uses the old ID. */
	assert_false(lock_owner_renew(&f->fs->files, holder, &identity));
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	assert_true(lock_owner_renew(&f->fs->files, holder, &identity));
	assert_int_equal(identity.id, id);
	assert_int_equal(identity.session, SESSION);
	assert_true(holder->id > id);
	assert_int_equal(holder->session, 0);
	assert_false(holder->granted);
	/* The new ID holds nothing. */
	assert_false(lock_owner_renew(&f->fs->files, holder, &identity));
	end(f, holder, LOCK_OUTCOME_UNCHANGED, 0);
	release_handle(f->fs, handle);
	assert_int_equal(unlocked_n, 0);
}

TEST(an_owner_with_too_many_ranges_is_not_trimmed, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	struct files *files = &f->fs->files;
	struct lock_owner *owner =
		lock_owner_begin(files, handle, OWNER, POSIX);
	struct store_lock range = {.type = LOCK_TYPE_SHARED};

	for (uint64_t i = 0; i <= LOCKSET_WEIGHT_MAX; i++) {
		range.start = range.end = 2 * i;
		lock_owner_note(files, owner, &range);
	}
	end(f, owner, LOCK_OUTCOME_UNKNOWN, SESSION);
	assert_int_equal(owner->told.n_held, 0);
	assert_int_equal(owner->doubt, 0);
	release_handle(f->fs, handle);
}

TEST(a_restored_lock_keeps_its_whole_range, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
	struct files *files = &f->fs->files;
	struct lock_owner *owner =
		lock_owner_begin(files, handle, OWNER, POSIX);
	const struct saved_range saved = {.ino = owner->ino,
					  .owner = owner->id,
					  .start = 10,
					  .end = 19,
					  .type = LOCK_TYPE_SHARED};

	end(f, owner, LOCK_OUTCOME_HELD, SESSION);
	lock_owner_restore_range(files, &saved);
	assert_int_equal(owner->told.n_held, 1);
	assert_int_equal(owner->told.held[0].start, 10);
	assert_int_equal(owner->told.held[0].end, 19);
	assert_int_equal(owner->told.held[0].type, LOCK_TYPE_SHARED);
	release_handle(f->fs, handle);
}

TEST(an_unknown_owner_has_no_identity, REQUEST_FIXTURE)
{
	struct handle *handle = open_file(f);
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

/* ---- Fences --------------------------------------------------------- */

TEST(a_handle_is_bound_to_the_session_of_its_locks, REQUEST_FIXTURE)
{
	struct handle *a = open_file(f);
	struct handle *b = open_file(f);

	assert_int_equal(lock_owner_io_fence(&f->fs->files, a, OWNER), 0);
	lock(f, a, OWNER, FLOCK, SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, a, 0), SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, a, OTHER), SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, OWNER), 0);
	release_handle(f->fs, a);
	release_handle(f->fs, b);
}

TEST(posix_locks_fence_all_handles_of_the_process, REQUEST_FIXTURE)
{
	struct handle *a = open_file(f);
	struct handle *b = open_file(f);

	lock(f, a, OWNER, POSIX, SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, OWNER), SESSION);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, OTHER), 0);
	assert_int_equal(lock_owner_io_fence(&f->fs->files, b, 0), 0);
	release_handle(f->fs, a);
	release_handle(f->fs, b);
}

/* At least one of the two sessions has ended. */
TEST(locks_of_two_sessions_count_as_lost, REQUEST_FIXTURE)
{
	struct handle *a = open_file(f);
	struct handle *b = open_file(f);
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

TEST(a_fence_holds_while_its_session_exists, REQUEST_FIXTURE)
{
	assert_int_equal(lock_owner_check_fence(&f->fs->files, SESSION), 0);
	f->session_rv = -EIO;
	assert_int_equal(lock_owner_check_fence(&f->fs->files, SESSION), -EIO);
	f->session_rv = -ENOENT;
	assert_int_equal(lock_owner_check_fence(&f->fs->files, SESSION),
			 -ESTALE);
	/* 0 means no fence. */
	assert_int_equal(lock_owner_check_fence(&f->fs->files, 0), 0);
}
