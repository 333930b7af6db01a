/*
 * Tests granting, queueing and releasing file locks between sessions.
 */
#include <endian.h>

#include "store/base/check.h"
#include "store/format/lockset.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum {
	ROOT = STORE_ROOT_INO,
	FLOCK = LOCK_KIND_FLOCK,
	POSIX = LOCK_KIND_POSIX,
	SHARED = LOCK_TYPE_SHARED,
	EXCLUSIVE = LOCK_TYPE_EXCLUSIVE,
	UNLOCK = LOCK_TYPE_UNLOCK,
	WAIT = COMMAND_LOCK_WAIT,
	GONE = COMMAND_LOCK_OWNER_GONE,
	QUEUE = 100,
};

/* A session on its own node. */
struct party {
	uint64_t session;
	uint64_t seq;
};

static int set_up(void **state)
{
	*state = fixture_new();
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static int run(struct store_fixture *f, struct party *p, struct command cmd)
{
	cmd.session = p->session;
	cmd.seq = ++p->seq;
	cmd.floor = p->seq;
	return fixture_run(f, cmd);
}

static void open_session(struct store_fixture *f, struct party *p,
			 uint64_t node_id)
{
	assert_int_equal(run(f, p,
			     (struct command){.type = COMMAND_SESSION_OPEN,
					      .node_id = node_id}),
			 0);
}

/* Three sessions on three nodes. */
static void open_three(struct store_fixture *f, struct party p[3])
{
	int i;

	for (i = 0; i < 3; i++) {
		p[i] = (struct party){.session = 0x10 + (uint64_t)i};
		open_session(f, &p[i], 1 + (uint64_t)i);
	}
}

static int lock(struct store_fixture *f, struct party *p, uint64_t ino,
		struct store_lock lock, uint32_t flags)
{
	return run(f, p,
		   (struct command){.type = COMMAND_LOCK,
				    .ino = ino,
				    .flags = flags,
				    .lock = lock});
}

static uint64_t flock_it(struct store_fixture *f, struct party *p, uint64_t ino,
			 uint8_t type, uint32_t flags)
{
	const struct store_lock l = {
		.owner = 7, .end = LOCK_END_MAX, .kind = FLOCK, .type = type};

	assert_int_equal(lock(f, p, ino, l, flags), 0);
	return f->results[0].value;
}

static struct store_lock range(uint8_t type, uint64_t start, uint64_t end)
{
	return (struct store_lock){.owner = 7,
				   .start = start,
				   .end = end,
				   .pid = 42,
				   .kind = POSIX,
				   .type = type};
}

static uint64_t lock_range(struct store_fixture *f, struct party *p,
			   uint64_t ino, struct store_lock l, uint32_t flags)
{
	assert_int_equal(lock(f, p, ino, l, flags), 0);
	return f->results[0].value;
}

static uint64_t cancel(struct store_fixture *f, struct party *p, uint64_t ino,
		       uint64_t seq)
{
	assert_int_equal(run(f, p,
			     (struct command){.type = COMMAND_LOCK_CANCEL,
					      .ino = ino,
					      .target = seq}),
			 0);
	return f->results[0].value;
}

static size_t grants(struct store_fixture *f)
{
	size_t n;

	(void)fixture_grants(f->store, &n);
	return n;
}

/* Asserts that the last entry granted exactly this request. */
static void assert_granted(struct store_fixture *f, const struct party *p,
			   uint64_t seq)
{
	const struct store_grant *granted;
	size_t n;

	granted = fixture_grants(f->store, &n);
	assert_int_equal(n, 1);
	assert_int_equal(granted[0].session, p->session);
	assert_int_equal(granted[0].seq, seq);
}

static void expire(struct store_fixture *f, const struct party *p)
{
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SESSION_EXPIRE,
						.target = p->session}),
		0);
}

/* ---- flock ---------------------------------------------------------- */

TEST(an_exclusive_lock_excludes_all, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, 0), LOCK_BUSY);
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(grants(f), 0);
	assert_int_equal(flock_it(f, &p[1], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(grants(f), 0);
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[2], p[2].seq);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_BUSY);
	assert_int_equal(grants(f), 0);
}

TEST(shared_locks_do_not_overtake_a_writer, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t writer;

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	writer = p[2].seq;
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, 0), LOCK_BUSY);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, WAIT), LOCK_QUEUED);
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[2], writer);
	assert_int_equal(flock_it(f, &p[2], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[1], p[1].seq);
}

/* As in Linux, an upgrade is an unlock followed by a new request. */
TEST(a_flock_upgrade_releases_the_lock_first, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t first;

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, 0), LOCK_GRANTED);

	/* Both upgrade; neither waits for the other's shared lock. */
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	first = p[0].seq;
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_granted(f, &p[0], first);
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[1], p[1].seq);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, 0), LOCK_GRANTED);

	/* A non-blocking upgrade that fails loses the lock. */
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, 0), LOCK_BUSY);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
}

TEST(a_flock_downgrade_is_atomic, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t writer;

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, WAIT), LOCK_QUEUED);
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	writer = p[2].seq;
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_granted(f, &p[1], p[1].seq);
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(grants(f), 0);
	assert_int_equal(flock_it(f, &p[1], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[2], writer);
}

TEST(waiters_are_granted_in_arrival_order, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct store_lock l = {
		.end = LOCK_END_MAX, .kind = FLOCK, .type = EXCLUSIVE};
	uint64_t seqs[QUEUE];
	struct party p[3];
	int i;

	open_three(f, p);
	l.owner = 1000;
	assert_int_equal(lock(f, &p[0], ino, l, 0), 0);
	for (i = 0; i < QUEUE; i++) {
		struct party *requester = &p[i % 3];

		l.owner = (uint64_t)i;
		assert_int_equal(lock(f, requester, ino, l, WAIT), 0);
		assert_int_equal(f->results[0].value, LOCK_QUEUED);
		seqs[i] = requester->seq;
		if (i == QUEUE / 2) {
			fixture_close(f);
			fixture_open(f);
		}
	}
	l.type = UNLOCK;
	for (i = 0; i < QUEUE; i++) {
		l.owner = i == 0 ? 1000 : (uint64_t)i - 1;
		assert_int_equal(
			lock(f, &p[i == 0 ? 0 : (i - 1) % 3], ino, l, 0), 0);
		assert_granted(f, &p[i % 3], seqs[i]);
	}
}

/* ---- fcntl ---------------------------------------------------------- */

TEST(a_new_holder_skips_the_queue, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t seq;

	open_three(f, p);
	assert_int_equal(lock_range(f, &p[0], ino, range(EXCLUSIVE, 0, 0), 0),
			 LOCK_GRANTED);
	assert_int_equal(
		lock_range(f, &p[1], ino, range(EXCLUSIVE, 0, 30), WAIT),
		LOCK_QUEUED);
	assert_int_equal(lock_range(f, &p[2], ino, range(SHARED, 5, 5), WAIT),
			 LOCK_QUEUED);
	seq = p[2].seq;
	assert_int_equal(lock_range(f, &p[2], ino, range(EXCLUSIVE, 40, 40), 0),
			 LOCK_GRANTED);
	assert_granted(f, &p[2], seq);
}

TEST(ranges_exclude_where_they_overlap, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct store_lock found;
	struct store_lock want;
	struct party p[3];

	open_three(f, p);
	assert_int_equal(lock_range(f, &p[0], ino, range(EXCLUSIVE, 0, 29), 0),
			 LOCK_GRANTED);
	assert_int_equal(lock_range(f, &p[0], ino, range(UNLOCK, 10, 19), 0),
			 LOCK_GRANTED);
	assert_int_equal(lock_range(f, &p[1], ino, range(SHARED, 10, 19), 0),
			 LOCK_GRANTED);
	assert_int_equal(lock_range(f, &p[1], ino, range(SHARED, 19, 20), 0),
			 LOCK_BUSY);
	/* A flock does not conflict with POSIX locks. */
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, 0), LOCK_GRANTED);

	want = range(SHARED, 5, 15);
	want.session = p[2].session;
	assert_int_equal(store_lock_test(f->store, ino, &want, &found), 1);
	assert_int_equal(found.session, p[0].session);
	assert_int_equal(found.start, 0);
	assert_int_equal(found.end, 9);
	assert_int_equal(found.type, EXCLUSIVE);
	assert_int_equal(found.pid, 42);
	want = range(SHARED, 10, 19);
	assert_int_equal(store_lock_test(f->store, ino, &want, &found), 0);
	want.type = EXCLUSIVE;
	assert_int_equal(store_lock_test(f->store, ino, &want, &found), 1);
	assert_int_equal(found.type, SHARED);
	assert_int_equal(store_lock_test(f->store, 999, &want, &found), 0);
}

static int held_by_others(struct store_fixture *f, const struct party *p,
			  uint64_t ino, struct store_lock l)
{
	l.session = p->session;
	return store_lock_held_by_others(f->store, ino, &l);
}

TEST(only_an_overlapping_lock_of_another_session_is_held_by_others, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];

	open_three(f, p);
	assert_int_equal(lock(f, &p[0], ino, range(SHARED, 10, 19), 0), 0);
	assert_int_equal(lock(f, &p[1], ino, range(SHARED, 50, 59), 0), 0);
	assert_int_equal(flock_it(f, &p[2], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(held_by_others(f, &p[0], ino, range(SHARED, 0, 49)),
			 0);
	assert_int_equal(held_by_others(f, &p[1], ino, range(SHARED, 0, 9)), 0);
	assert_int_equal(held_by_others(f, &p[1], ino, range(SHARED, 0, 10)),
			 1);
	assert_int_equal(held_by_others(f, &p[1], ino, range(SHARED, 19, 99)),
			 1);
	assert_int_equal(held_by_others(f, &p[1], ino, range(SHARED, 20, 99)),
			 0);
}

TEST(a_range_upgrade_keeps_the_shared_lock, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t first;

	open_three(f, p);
	assert_int_equal(lock_range(f, &p[0], ino, range(SHARED, 0, 9), 0),
			 LOCK_GRANTED);
	assert_int_equal(lock_range(f, &p[1], ino, range(SHARED, 0, 9), 0),
			 LOCK_GRANTED);
	assert_int_equal(lock_range(f, &p[0], ino, range(EXCLUSIVE, 0, 4), 0),
			 LOCK_BUSY);
	assert_int_equal(
		lock_range(f, &p[0], ino, range(EXCLUSIVE, 0, 4), WAIT),
		LOCK_QUEUED);
	first = p[0].seq;
	/* The waiting owner keeps its shared lock. */
	assert_int_equal(lock_range(f, &p[2], ino, range(EXCLUSIVE, 9, 9), 0),
			 LOCK_BUSY);
	assert_int_equal(lock_range(f, &p[1], ino, range(UNLOCK, 0, 3), 0),
			 LOCK_GRANTED);
	assert_int_equal(grants(f), 0);
	assert_int_equal(lock_range(f, &p[1], ino, range(UNLOCK, 4, 4), 0),
			 LOCK_GRANTED);
	assert_granted(f, &p[0], first);
	assert_int_equal(lock_range(f, &p[2], ino, range(SHARED, 4, 4), 0),
			 LOCK_BUSY);
	assert_int_equal(lock_range(f, &p[2], ino, range(SHARED, 5, 9), 0),
			 LOCK_GRANTED);
}

/* ---- Cancellation and retries --------------------------------------- */

TEST(cancelling_unblocks_later_requests, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t writer;
	uint64_t reader;

	open_three(f, p);
	p[2].seq = 10;
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	writer = p[1].seq;
	assert_int_equal(flock_it(f, &p[2], ino, SHARED, WAIT), LOCK_QUEUED);
	reader = p[2].seq;
	/* Another session's request. */
	assert_int_equal(cancel(f, &p[2], ino, writer), 0);
	assert_int_equal(
		store_lock_is_waiting(f->store, ino, p[1].session, writer), 1);
	assert_int_equal(cancel(f, &p[1], ino, writer), 1);
	assert_granted(f, &p[2], reader);
	assert_int_equal(
		store_lock_is_waiting(f->store, ino, p[1].session, writer), 0);
	assert_int_equal(cancel(f, &p[1], ino, writer), 0);
	/* Cancelling a granted request does not release the lock. */
	assert_int_equal(cancel(f, &p[2], ino, reader), 0);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, 0), LOCK_BUSY);
	assert_int_equal(cancel(f, &p[0], 999, 1), 0);
}

TEST(owner_gone_cancels_waiting_requests, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(flock_it(f, &p[2], ino, SHARED, WAIT), LOCK_QUEUED);
	/* A plain unlock, as by another thread, does not cancel the request. */
	assert_int_equal(flock_it(f, &p[1], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(grants(f), 0);
	assert_int_equal(flock_it(f, &p[1], ino, UNLOCK, GONE), LOCK_GRANTED);
	assert_granted(f, &p[2], p[2].seq);
}

TEST(a_retried_request_gets_its_current_state, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	p[1].seq--;
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_true(f->results[0].duplicate);
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, 0), LOCK_BUSY);
	p[2].seq--;
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, 0), LOCK_BUSY);
	assert_true(f->results[0].duplicate);
	p[1].seq--;
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT),
			 LOCK_GRANTED);
	assert_true(f->results[0].duplicate);
}

/* ---- Sessions ------------------------------------------------------- */

TEST(ending_a_session_releases_its_locks, FIXTURE)
{
	uint64_t a = fixture_create(f, ROOT, "a", "");
	uint64_t b = fixture_create(f, ROOT, "b", "");
	const struct store_grant *granted;
	struct party p[3];
	size_t n;

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], a, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(lock_range(f, &p[0], b, range(EXCLUSIVE, 0, 9), 0),
			 LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], a, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(lock_range(f, &p[2], b, range(EXCLUSIVE, 5, 9), WAIT),
			 LOCK_QUEUED);
	assert_int_equal(flock_it(f, &p[2], a, EXCLUSIVE, WAIT), LOCK_QUEUED);
	expire(f, &p[0]);
	granted = fixture_grants(f->store, &n);
	assert_int_equal(n, 2);
	assert_int_equal(granted[0].session, p[1].session);
	assert_int_equal(granted[0].seq, p[1].seq);
	assert_int_equal(granted[1].session, p[2].session);
	assert_int_equal(granted[1].seq, p[2].seq - 1);
	/* Ending a session also removes its waiting requests. */
	expire(f, &p[2]);
	assert_int_equal(grants(f), 0);
	assert_int_equal(flock_it(f, &p[1], a, UNLOCK, 0), LOCK_GRANTED);
	assert_int_equal(grants(f), 0);
}

/* Fencing: a write sent under a lock is not applied after the lock was lost. */
TEST(commands_of_an_ended_session_are_refused, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "kept");
	struct command write = {
		.type = COMMAND_WRITE,
		.ino = ino,
		.data = (const uint8_t *)"lost",
		.data_len = 4,
	};
	const struct store_lock l = range(EXCLUSIVE, 0, 9);
	struct party p[3];

	open_three(f, p);
	assert_int_equal(lock_range(f, &p[0], ino, l, 0), LOCK_GRANTED);
	expire(f, &p[0]);
	assert_int_equal(run(f, &p[0], write), -ESTALE);
	assert_int_equal(lock(f, &p[0], ino, l, 0), -ESTALE);
	assert_int_equal(lock(f, &p[0], ino, range(UNLOCK, 0, 9), 0), -ESTALE);
	fixture_assert_contents(f, ino, "kept", 4);
	assert_int_equal(lock_range(f, &p[1], ino, l, 0), LOCK_GRANTED);
}

TEST(a_restarted_node_loses_its_locks, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party again = {.session = 0x99};
	struct party p[3];

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, SHARED, WAIT), LOCK_QUEUED);
	open_session(f, &again, 1);
	assert_granted(f, &p[1], p[1].seq);
	assert_int_equal(flock_it(f, &again, ino, SHARED, 0), LOCK_GRANTED);
}

/* ---- Files ---------------------------------------------------------- */

/* All nodes must decide alike, whether or not they have swept the orphan. */
TEST(an_orphan_can_be_locked, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party self = {.session = f->session, .seq = 50};
	struct party p[3];
	char *dump;

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, EXCLUSIVE, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(run(f, &self,
			     (struct command){.type = COMMAND_UNLINK,
					      .parent = ROOT,
					      .name = "k",
					      .name_len = 1}),
			 0);
	assert_int_equal(flock_it(f, &p[2], ino, SHARED, WAIT), LOCK_QUEUED);
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[1], p[1].seq);
	fixture_sweep(f);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_BUSY);
	assert_int_equal(flock_it(f, &p[1], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[2], p[2].seq);
	assert_int_equal(flock_it(f, &p[2], ino, UNLOCK, 0), LOCK_GRANTED);
	dump = fixture_dump(f->store);
	assert_null(strstr(dump, "lock "));
	assert_null(strstr(dump, "session 6c"));
	free(dump);
	assert_int_equal(lock(f, &p[0], 12345, range(SHARED, 0, 0), 0),
			 -ENOENT);
	assert_int_equal(lock(f, &p[0], ino, range(UNLOCK, 0, 0), 0), 0);
	assert_int_equal(lock(f, &p[0], ROOT, range(SHARED, 0, 0), 0), -EINVAL);
}

TEST(commands_of_one_entry_see_each_other, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	const struct store_grant *granted;
	struct command cmds[4];
	size_t n;
	int i;

	for (i = 0; i < 4; i++) {
		cmds[i] = (struct command){
			.type = COMMAND_LOCK,
			.ino = ino,
			.flags = WAIT,
			.lock = range(EXCLUSIVE, 0, 9),
		};
		cmds[i].lock.owner = (uint64_t)i;
	}
	cmds[3].flags = 0;
	cmds[3].lock = range(UNLOCK, 0, 9);
	cmds[3].lock.owner = 0;
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 4)), 0);
	assert_int_equal(f->results[0].value, LOCK_GRANTED);
	assert_int_equal(f->results[1].value, LOCK_QUEUED);
	assert_int_equal(f->results[2].value, LOCK_QUEUED);
	assert_int_equal(f->results[3].value, LOCK_GRANTED);
	granted = fixture_grants(f->store, &n);
	assert_int_equal(n, 1);
	assert_int_equal(granted[0].seq, cmds[1].seq);
}

TEST(a_restart_changes_nothing, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party p[3];
	uint64_t seq;
	char *before;
	char *after;

	open_three(f, p);
	assert_int_equal(flock_it(f, &p[0], ino, SHARED, 0), LOCK_GRANTED);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	seq = p[1].seq;
	before = fixture_dump(f->store);
	fixture_close(f);
	fixture_open(f);
	after = fixture_dump(f->store);
	assert_string_equal(before, after);
	free(before);
	free(after);
	assert_int_equal(grants(f), 0);
	assert_int_equal(
		store_lock_is_waiting(f->store, ino, p[1].session, seq), 1);
	assert_int_equal(flock_it(f, &p[0], ino, UNLOCK, 0), LOCK_GRANTED);
	assert_granted(f, &p[1], seq);
}

/* ---- Limits --------------------------------------------------------- */

/* Applies n LOCKs in one entry and returns the last result code. */
static int lock_many(struct store_fixture *f, uint64_t ino, uint32_t n,
		     uint32_t flags, bool apart)
{
	static struct command cmds[COMMAND_BATCH_MAX];
	uint64_t i;

	for (i = 0; i < n; i++) {
		cmds[i] = (struct command){
			.type = COMMAND_LOCK, .ino = ino, .flags = flags};
		cmds[i].lock = apart ? range(EXCLUSIVE, 2 * i, 2 * i)
				     : range(EXCLUSIVE, 0, 0);
		cmds[i].lock.owner = apart ? 7 : i;
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, n)), 0);
	return f->results[n - 1].code;
}

TEST(waiters_per_file_are_limited, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	uint32_t i;

	assert_int_equal(lock_many(f, ino, 1001, WAIT, false), 0);
	assert_int_equal(f->results[1000].value, LOCK_QUEUED);
	assert_int_equal(lock_many(f, ino, 1001, WAIT, false), -ENOLCK);
	for (i = 0; f->results[i].code == 0; i++) {
	}
	/* The first request is for a lock already held. */
	assert_int_equal(1 + 3 * (1000 + i - 1), LOCKSET_WEIGHT_MAX);
	/* Releases all of them at once. */
	expire(f, &(struct party){.session = f->session});
}

TEST(ranges_per_file_are_limited, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party self = {.session = f->session, .seq = 10000};
	uint32_t i;

	assert_int_equal(lock_many(f, ino, COMMAND_BATCH_MAX, 0, true),
			 -ENOLCK);
	for (i = 0; f->results[i].code == 0; i++) {
	}
	assert_int_equal(i, LOCKSET_WEIGHT_MAX - 2);
	/* Commands that reduce the count still succeed. */
	assert_int_equal(lock(f, &self, ino, range(UNLOCK, 0, 1), 0), 0);
	assert_int_equal(lock(f, &self, ino, range(EXCLUSIVE, 100, 1000), 0),
			 0);
	assert_int_equal(lock(f, &self, ino, range(UNLOCK, 110, 110), 0), 0);
	assert_int_equal(lock(f, &self, ino, range(UNLOCK, 0, LOCK_END_MAX), 0),
			 0);
	assert_int_equal(lock(f, &self, ino, range(SHARED, 0, 1), 0), 0);
}

TEST(splitting_a_range_counts_against_the_limit, FIXTURE)
{
	uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct party self = {.session = f->session, .seq = 20000};
	uint64_t at = UINT64_C(1) << 20;
	struct store_lock waiting = range(EXCLUSIVE, at + 50, at + 50);

	waiting.owner++;
	(void)lock_many(f, ino, LOCKSET_WEIGHT_MAX - LOCKSET_WAITING_WEIGHT - 5,
			0, true);
	assert_int_equal(lock(f, &self, ino, range(SHARED, at, at + 99), 0), 0);
	assert_int_equal(lock_range(f, &self, ino, waiting, WAIT), LOCK_QUEUED);
	assert_int_equal(
		lock(f, &self, ino, range(UNLOCK, at + 10, at + 10), 0), 0);
	assert_int_equal(
		lock(f, &self, ino, range(UNLOCK, at + 20, at + 20), 0), 0);
	assert_int_equal(
		lock(f, &self, ino, range(UNLOCK, at + 30, at + 30), 0), 0);
	assert_int_equal(
		lock(f, &self, ino, range(UNLOCK, at + 40, at + 40), 0), 0);
	assert_int_equal(
		lock(f, &self, ino, range(UNLOCK, at + 50, at + 50), 0),
		-ENOLCK);
	assert_int_equal(grants(f), 0); /* The range is still held. */
	assert_int_equal(
		lock(f, &self, ino, range(UNLOCK, at + 90, at + 99), 0), 0);
}

TEST(the_total_number_of_locks_is_limited, FIXTURE)
{
	const uint32_t each = 100; /* More per file would be slow. */
	char name[16];
	uint64_t ino = 0;
	uint32_t i;

	for (i = 0; i < STORE_LOCKS_MAX / each; i++) {
		(void)snprintf(name, sizeof(name), "k%u", i);
		ino = fixture_create(f, ROOT, name, "");
		assert_int_equal(lock_many(f, ino, each, 0, true), 0);
	}
	ino = fixture_create(f, ROOT, "last", "");
	assert_int_equal(lock_many(f, ino, each, 0, true), -ENOLCK);
	for (i = 0; f->results[i].code == 0; i++) {
	}
	assert_int_equal(i, STORE_LOCKS_MAX % each - 2);
	expire(f, &(struct party){.session = f->session});
}

/* ---- Users ----------------------------------------------------------- */

enum { ALICE = 1000, BOB = 1001, PER_FILE = 128, RESERVE = 8192 };

static struct command command_of(uint32_t uid, uint64_t ino,
				 struct store_lock lock)
{
	lock.owner = uid + 1;
	return (struct command){.type = COMMAND_LOCK,
				.ino = ino,
				.flags = uid == 0 ? 0 : COMMAND_BY_USER,
				.has_caller = true,
				.caller_uid = uid,
				.lock = lock};
}

/* Takes up to `n` locks on a file. Returns the result of the last request. */
static uint64_t fill_file(struct store_fixture *f, uint32_t uid, uint64_t ino,
			  uint32_t n)
{
	static struct command cmds[COMMAND_BATCH_MAX];

	for (uint64_t i = 0; i < n; i++) {
		cmds[i] = command_of(uid, ino, range(SHARED, 2 * i, 2 * i));
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, n)), 0);
	return f->results[n - 1].value;
}

/* Locks new files until the user is refused. Returns the limit that it met. */
static uint64_t take_all(struct store_fixture *f, uint32_t uid)
{
	uint64_t result = LOCK_GRANTED;
	char name[32];

	for (unsigned i = 0; result == LOCK_GRANTED; i++) {
		(void)snprintf(name, sizeof(name), "%u-%u", uid, i);
		result = fill_file(f, uid, fixture_create(f, ROOT, name, ""),
				   PER_FILE);
	}
	return result;
}

static void assert_usage(struct store_fixture *f, uint64_t used,
			 uint32_t top_uid, uint64_t top_used)
{
	struct store_lock_usage usage;

	assert_int_equal(store_lock_usage(f->store, &usage), 0);
	assert_int_equal(usage.used, used);
	assert_int_equal(usage.top_uid, top_uid);
	assert_int_equal(usage.top_used, top_used);
}

TEST(users_leave_locks_for_each_other_and_for_root, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "k", "");
	const uint64_t half = (STORE_LOCKS_MAX - RESERVE) / 2 - 2;
	struct store_lock_usage usage;
	uint32_t uid = BOB;

	fixture_raise_version(f, CLUSTER_VERSION_LOCK_USERS);
	assert_int_equal(
		fixture_run(f, command_of(ALICE, ino, range(SHARED, 0, 99))),
		0);
	assert_int_equal(take_all(f, ALICE), LOCK_SHARE_USED);
	assert_usage(f, half, ALICE, half);
	/* Splitting a range takes a lock too. Releasing one always works. */
	for (uint64_t at = 10; at <= 30; at += 10) {
		assert_int_equal(
			fixture_run(f, command_of(ALICE, ino,
						  range(UNLOCK, at, at))),
			at < 30 ? 0 : -ENOLCK);
	}
	assert_int_equal(
		fixture_run(f, command_of(ALICE, ino, range(UNLOCK, 0, 99))),
		0);
	assert_int_equal(fill_file(f, BOB, ino, PER_FILE), LOCK_GRANTED);
	while (uid < BOB + 30) {
		assert_int_not_equal(take_all(f, uid++), LOCK_GRANTED);
	}
	assert_int_equal(store_lock_usage(f->store, &usage), 0);
	assert_in_range(usage.used, STORE_LOCKS_MAX - RESERVE - 6,
			STORE_LOCKS_MAX - RESERVE);
	assert_int_equal(fill_file(f, 0, ino, PER_FILE), LOCK_GRANTED);
	store_check(f->store);
	expire(f, &(struct party){.session = f->session});
	assert_usage(f, 0, STORE_UID_UNKNOWN, 0);
}

TEST(users_leave_locks_on_a_file_for_root, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "k", "");

	fixture_raise_version(f, CLUSTER_VERSION_LOCK_USERS);
	assert_int_equal(fill_file(f, ALICE, ino, 3900), LOCK_FILE_FULL);
	assert_usage(f, 3838, ALICE, 3838);
	assert_int_equal(fill_file(f, BOB, ino, 1), LOCK_FILE_FULL);
	assert_int_equal(fill_file(f, 0, ino, 250), LOCK_GRANTED);
}

TEST(a_waiter_counts_for_its_user_until_it_is_granted, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "k", "");
	struct command wait = command_of(BOB, ino, range(EXCLUSIVE, 0, 0));

	/* An older lock has no user. */
	fixture_raise_version(f, CLUSTER_VERSION_LOCK_USERS - 1);
	assert_int_equal(fill_file(f, ALICE, ino, 1), LOCK_GRANTED);
	assert_usage(f, 1, STORE_UID_UNKNOWN, 0);
	fixture_raise_version(f, CLUSTER_VERSION_LOCK_USERS);
	wait.flags |= WAIT;
	assert_int_equal(fixture_run(f, wait), 0);
	assert_usage(f, 4, BOB, 3);
	assert_int_equal(
		fixture_run(f, command_of(ALICE, ino, range(UNLOCK, 0, 0))), 0);
	assert_usage(f, 1, BOB, 1);
}

/* ---- Fences ---------------------------------------------------------- */

static uint64_t fence_of(struct store_fixture *f, uint64_t ino)
{
	uint64_t fence;

	assert_int_equal(store_lock_fence(f->store, ino, &fence), 0);
	return fence;
}

TEST(each_exclusive_grant_raises_the_fence, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	const uint64_t other = fixture_create(f, ROOT, "b", "");
	struct party p[3];

	open_three(f, p);
	(void)flock_it(f, &p[0], ino, EXCLUSIVE, 0);
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	(void)flock_it(f, &p[0], ino, SHARED, 0);
	assert_int_equal(fence_of(f, ino), 0);
	(void)flock_it(f, &p[0], ino, EXCLUSIVE, 0);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, 0), LOCK_BUSY);
	assert_int_equal(flock_it(f, &p[1], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(flock_it(f, &p[2], ino, EXCLUSIVE, WAIT), LOCK_QUEUED);
	assert_int_equal(fence_of(f, ino), 1);
	(void)flock_it(f, &p[0], ino, UNLOCK, 0);
	assert_int_equal(fence_of(f, ino), 2);
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SESSION_EXPIRE,
						.target = p[1].session}),
		0);
	(void)flock_it(f, &p[2], ino, UNLOCK, 0);
	assert_int_equal(fixture_write(f, ino, 0, "x", 1, 0), 0);
	fixture_close(f);
	fixture_open(f);
	(void)lock_range(f, &p[0], other, range(EXCLUSIVE, 1, 2), 0);
	assert_int_equal(fence_of(f, ino), 3);
	assert_int_equal(fence_of(f, other), 4);
}

static void count_changes_cb(void *ctx, const struct store_change *)
{
	++*(unsigned *)ctx;
}

TEST(a_grant_changes_nothing_but_the_fence, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "value");
	const struct inode before = fixture_getattr(f, ino);
	static unsigned changes;
	struct inode after;
	struct party p[3];
	uint64_t revision;

	fixture_close(f);
	f->config.changed_cb = count_changes_cb;
	f->config.ctx = &changes;
	fixture_open(f);
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	revision = store_revision(f->store);
	open_three(f, p);
	(void)flock_it(f, &p[0], ino, EXCLUSIVE, 0);
	after = fixture_getattr(f, ino);
	assert_memory_equal(&after, &before, sizeof(after));
	fixture_assert_contents(f, ino, "value", 5);
	assert_int_equal(store_revision(f->store), revision);
	assert_int_equal(changes, 0);
}

TEST(an_orphan_has_a_fence_while_it_lasts, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	const uint64_t other = fixture_create(f, ROOT, "b", "");
	struct party p[3];

	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	open_three(f, p);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	(void)flock_it(f, &p[0], ino, EXCLUSIVE, 0);
	assert_int_equal(fence_of(f, ino), 1);
	fixture_sweep(f);
	(void)lock_range(f, &p[0], ino, range(EXCLUSIVE, 1, 2), 0);
	(void)flock_it(f, &p[0], other, EXCLUSIVE, 0);
	assert_int_equal(fence_of(f, other), 3);
}
