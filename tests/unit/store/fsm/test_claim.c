/* Tests what a claim refuses, and what it leaves alone. */
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/transaction.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum : uint8_t {
	ROOT = STORE_ROOT_INO,
	FLOCK = LOCK_KIND_FLOCK,
	POSIX = LOCK_KIND_POSIX,
	CLAIM = LOCK_KIND_CLAIM,
	SHARED = LOCK_TYPE_SHARED,
	EXCLUSIVE = LOCK_TYPE_EXCLUSIVE,
	UNLOCK = LOCK_TYPE_UNLOCK,
	/* The sessions of two nodes. */
	HOLDER = 1,
	OTHER = 2,
};

enum { WAIT = COMMAND_LOCK_WAIT };

static uint64_t ino; /* Of the file "k". */
static uint64_t seqs[OTHER + 1];

static int run(struct store_fixture *f, uint64_t session, struct command cmd)
{
	cmd.session = session;
	cmd.seq = cmd.floor = ++seqs[session];
	return fixture_run(f, cmd);
}

static int set_up_old(void **state)
{
	struct store_fixture *f = fixture_new();

	fixture_raise_version(f, CLUSTER_VERSION_CLAIMS - 1);
	ino = fixture_create(f, ROOT, "k", "old");
	for (uint64_t session = HOLDER; session <= OTHER; session++) {
		const struct command open = {.type = COMMAND_SESSION_OPEN,
					     .node_id = session};

		seqs[session] = 0;
		assert_int_equal(run(f, session, open), 0);
	}
	*state = f;
	return 0;
}

static int set_up(void **state)
{
	(void)set_up_old(state);
	fixture_raise_version(*state, CLUSTER_VERSION_CLAIMS);
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* Returns an enum lock_result, or a negative errno. */
static int lock(struct store_fixture *f, uint64_t session, uint8_t kind,
		uint8_t type, uint32_t flags)
{
	const int rv = run(f, session,
			   (struct command){.type = COMMAND_LOCK,
					    .ino = ino,
					    .flags = flags,
					    .lock = {.end = LOCK_END_MAX,
						     .kind = kind,
						     .type = type}});

	return rv != 0 ? rv : (int)f->results[0].value;
}

static void claim(struct store_fixture *f, uint8_t type)
{
	assert_int_equal(lock(f, HOLDER, CLAIM, type, 0), LOCK_GRANTED);
}

static size_t grants(struct store_fixture *f)
{
	size_t n;

	(void)fixture_grants(f->store, &n);
	return n;
}

/* Runs the step on "k", after one that creates "first". */
static int transact(struct store_fixture *f, uint64_t session,
		    struct transaction_step step)
{
	struct transaction_step steps[] = {step, step};
	struct command cmd = {.type = COMMAND_TRANSACTION};
	uint8_t *data;
	size_t len;
	int rv;

	steps[0].op =
		transaction_is_edit(&step) ? TRANSACTION_MAKE : TRANSACTION_PUT;
	steps[0].path = "first";
	steps[1].path = "k";
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		steps[i].path_len = strlen(steps[i].path);
		steps[i].mode = transaction_is_edit(&step) ? S_IFREG : 0;
	}
	assert_int_equal(transaction_encode(steps, 2, &data, &len, NULL), 0);
	cmd.data = data;
	cmd.data_len = (uint32_t)len;
	rv = run(f, session, cmd);
	free(data);
	return rv;
}

static const struct command changes[] = {
	{.type = COMMAND_WRITE},
	{.type = COMMAND_WRITE, .flags = COMMAND_APPEND},
	{.type = COMMAND_WRITE, .flags = COMMAND_REPLACE},
	{.type = COMMAND_WRITE, .flags = COMMAND_NO_EXTEND},
	{.type = COMMAND_CUT, .flags = COMMAND_REPLACE},
	{.type = COMMAND_TRUNCATE},
	{.type = COMMAND_SETATTR, .set = COMMAND_SET_SIZE, .size = 9},
	{.type = COMMAND_CREATE, .parent = ROOT, .name = "k", .name_len = 1},
};

static int change(struct store_fixture *f, uint64_t session, size_t i)
{
	struct command cmd = changes[i];

	cmd.ino = ino;
	cmd.data = (const uint8_t *)"new";
	cmd.data_len = 3;
	return run(f, session, cmd);
}

TEST(only_the_holder_changes_the_contents, FIXTURE)
{
	for (uint8_t type = SHARED; type <= EXCLUSIVE; type++) {
		for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
			const uint64_t written =
				fixture_getattr(f, ino).written;

			claim(f, type);
			assert_int_equal(change(f, OTHER, i), -ETXTBSY);
			assert_int_equal(f->results[0].inode.ino, ino);
			assert_int_equal(fixture_getattr(f, ino).written,
					 written);
			assert_int_equal(change(f, HOLDER, i), 0);
			claim(f, UNLOCK);
			assert_int_equal(change(f, OTHER, i), 0);
		}
	}
}

TEST(no_transaction_changes_the_contents, FIXTURE)
{
	static const struct transaction_step steps[] = {
		{.op = TRANSACTION_PUT}, {.op = TRANSACTION_MAKE}};

	claim(f, EXCLUSIVE);
	for (uint64_t session = HOLDER; session <= OTHER; session++) {
		for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
			assert_int_equal(transact(f, session, steps[i]),
					 -ETXTBSY);
			assert_int_equal(f->results[0].value, 1);
			assert_int_equal(f->results[0].inode.ino, ino);
		}
	}
	assert_int_equal(fixture_lookup(f, ROOT, "first"), 0);
	fixture_assert_contents(f, ino, "old", 3);
}

TEST(others_still_change_attributes_and_names, FIXTURE)
{
	claim(f, EXCLUSIVE);
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SETATTR,
						.ino = ino,
						.set = COMMAND_SET_MODE}),
		0);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "", 0, 0), 0);
	assert_int_equal(fixture_rename(f, ROOT, "k", ROOT, "moved", 0), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "moved"), 0);
	assert_int_equal(change(f, OTHER, 0), -ETXTBSY);
	assert_int_equal(change(f, HOLDER, 0), 0);
}

TEST(only_running_programs_share_a_file, FIXTURE)
{
	claim(f, SHARED);
	assert_int_equal(lock(f, OTHER, CLAIM, EXCLUSIVE, WAIT), -ETXTBSY);
	assert_int_equal(lock(f, OTHER, CLAIM, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(change(f, HOLDER, 0), -ETXTBSY);
	assert_int_equal(lock(f, OTHER, CLAIM, UNLOCK, 0), LOCK_GRANTED);
	claim(f, EXCLUSIVE);
	assert_int_equal(lock(f, OTHER, CLAIM, SHARED, 0), -ETXTBSY);
	assert_int_equal(lock(f, OTHER, CLAIM, EXCLUSIVE, 0), -ETXTBSY);
}

TEST(a_claim_reports_the_last_write_and_takes_no_fencing_number, FIXTURE)
{
	uint64_t fence;

	assert_int_equal(change(f, OTHER, 0), 0);
	claim(f, EXCLUSIVE);
	assert_int_equal(f->results[0].inode.written, f->index - 1);
	assert_int_equal(store_lock_fence(f->store, ino, &fence), 0);
	assert_int_equal(fence, 0);
}

TEST(a_guard_ignores_only_a_running_program, FIXTURE)
{
	const struct transaction_step removal = {.op = TRANSACTION_REMOVE,
						 .guard.is_unlocked = true};

	claim(f, EXCLUSIVE);
	assert_int_equal(transact(f, OTHER, removal), -EBUSY);
	claim(f, SHARED);
	assert_int_equal(lock(f, HOLDER, POSIX, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(transact(f, OTHER, removal), -EBUSY);
	assert_int_equal(lock(f, HOLDER, POSIX, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(transact(f, OTHER, removal), 0);
}

TEST(a_lock_waits_for_a_mapping_but_not_for_a_program, FIXTURE)
{
	for (uint8_t kind = FLOCK; kind <= POSIX; kind++) {
		claim(f, EXCLUSIVE);
		assert_int_equal(lock(f, OTHER, kind, SHARED, 0), -ETXTBSY);
		assert_int_equal(lock(f, OTHER, kind, SHARED, WAIT),
				 LOCK_QUEUED);
		claim(f, SHARED);
		assert_int_equal(grants(f), 1);
		assert_int_equal(lock(f, OTHER, kind, UNLOCK, 0), LOCK_GRANTED);
	}
}

TEST(a_standby_gets_the_lock_only_after_the_mapping, FIXTURE)
{
	assert_int_equal(lock(f, HOLDER, FLOCK, EXCLUSIVE, 0), LOCK_GRANTED);
	claim(f, EXCLUSIVE);
	assert_int_equal(lock(f, OTHER, FLOCK, EXCLUSIVE, 0), LOCK_BUSY);
	assert_int_equal(lock(f, OTHER, FLOCK, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(lock(f, HOLDER, FLOCK, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(grants(f), 0);

	/* The mapper overtakes the standby, which waits for it anyway. */
	assert_int_equal(lock(f, HOLDER, FLOCK, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(lock(f, HOLDER, FLOCK, UNLOCK, 0), LOCK_GRANTED);
	claim(f, UNLOCK);
	assert_int_equal(grants(f), 1);
}

TEST(an_earlier_lock_can_be_downgraded_but_not_upgraded, FIXTURE)
{
	assert_int_equal(lock(f, OTHER, FLOCK, EXCLUSIVE, 0), LOCK_GRANTED);
	claim(f, EXCLUSIVE);
	assert_int_equal(lock(f, OTHER, FLOCK, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(lock(f, OTHER, FLOCK, EXCLUSIVE, 0), -ETXTBSY);
	/* The refusal has left the shared lock. */
	assert_int_equal(lock(f, HOLDER, FLOCK, EXCLUSIVE, 0), LOCK_BUSY);
}

TEST(a_claim_outlasts_a_restart_and_ends_with_its_session, FIXTURE)
{
	claim(f, EXCLUSIVE);
	fixture_close(f);
	fixture_open(f);
	assert_int_equal(change(f, OTHER, 0), -ETXTBSY);
	assert_int_equal(run(f, OTHER,
			     (struct command){.type = COMMAND_SESSION_EXPIRE,
					      .target = HOLDER}),
			 0);
	assert_int_equal(change(f, OTHER, 0), 0);
}

TEST(an_older_cluster_has_no_claims, struct store_fixture *f, set_up_old,
     tear_down)
{
	assert_int_equal(lock(f, HOLDER, CLAIM, EXCLUSIVE, 0), -EOPNOTSUPP);
	assert_int_equal(change(f, OTHER, 0), 0);
}
