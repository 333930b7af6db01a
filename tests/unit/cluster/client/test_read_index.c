/*
 * Tests read barriers: confirmation by the leader, timeouts, cancellation.
 */
#include "cluster/client/read_index.h"
#include "tests/lib/test.h"

enum { TIMEOUT_MS = 100, NOT_YET = 1, SELF = 1 };

struct waiter {
	struct read_barrier barrier;
	int status;
};

static void barrier_done(struct read_barrier *barrier, int status)
{
	struct waiter *w = (struct waiter *)barrier;

	assert_int_equal(w->status, NOT_YET); /* It completes only once. */
	w->status = status;
}

/* The last messages sent. */
struct sent {
	uint64_t ping_term;
	uint64_t ping_id;
	unsigned pings;
	uint64_t request_id;
	uint64_t answer_peer;
	uint64_t answer_id;
	uint64_t answer_index;
	bool cut; /* Sending a request fails. */
};

static struct sent sent;

static void ping(void *, uint64_t term, uint64_t id)
{
	sent.ping_term = term;
	sent.ping_id = id;
	sent.pings++;
}

static bool request(void *, uint64_t id)
{
	sent.request_id = sent.cut ? 0 : id;
	return !sent.cut;
}

static void answer(void *, const struct read_index_remote *remote,
		   uint64_t index)
{
	sent.answer_peer = remote->peer;
	sent.answer_id = remote->id;
	sent.answer_index = index;
}

static const struct read_index_io fake_io = {
	.ping = ping, .request = request, .answer = answer};

static const uint64_t voters[] = {SELF, 2, 3, 4, 5};

static void add(struct read_index *r, struct waiter *w, uint64_t request_id,
		uint64_t now_ms) ON_LOOP
{
	w->barrier.cb = barrier_done;
	w->barrier.request_id = request_id;
	w->status = NOT_YET;
	read_index_add(r, &w->barrier, now_ms);
}

TEST(barriers_complete_when_local_reads_are_linearizable)
{
	struct read_index r;
	struct waiter a;
	struct waiter b;

	thread_become_loop();
	read_index_init(&r, &fake_io, SELF, TIMEOUT_MS);
	assert_false(read_index_is_linearizable(&r));
	add(&r, &a, 1, 1000);
	assert_int_equal(a.status, NOT_YET);
	read_index_set_linearizable(&r, true);
	assert_int_equal(a.status, 0);
	assert_true(read_index_is_linearizable(&r));
	add(&r, &b, 2, 1001);
	assert_int_equal(b.status, 0);
}

/* One system call may add several barriers in a row. */
TEST(leader_loss_shortens_the_deadline)
{
	struct read_index r;
	struct waiter a;
	struct waiter b;
	struct waiter c;

	thread_become_loop();
	read_index_init(&r, &fake_io, SELF, TIMEOUT_MS);
	add(&r, &a, 1, 1000);
	read_index_set_leader_lost(&r, 1010);
	add(&r, &b, 2, 1050);
	read_index_expire(&r, 1000 + TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(read_index_deadline_ms(&r), 1010 + TIMEOUT_MS);
	read_index_expire(&r, 1010 + TIMEOUT_MS);
	assert_int_equal(b.status, -ETIMEDOUT);
	add(&r, &c, 3, 5000 + TIMEOUT_MS);
	assert_int_equal(c.status, -ETIMEDOUT);
	assert_int_equal(read_index_deadline_ms(&r), 0);
}

TEST(a_barrier_fails_at_its_deadline)
{
	struct read_index r;
	struct waiter a;
	struct waiter b;

	thread_become_loop();
	read_index_init(&r, &fake_io, SELF, TIMEOUT_MS);
	assert_int_equal(read_index_deadline_ms(&r), 0);
	add(&r, &a, 1, 1000);
	add(&r, &b, 2, 1050);
	assert_int_equal(read_index_deadline_ms(&r), 1000 + TIMEOUT_MS);
	read_index_expire(&r, 1000 + TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	read_index_expire(&r, 1000 + TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(b.status, NOT_YET);
	read_index_set_linearizable(&r, true);
	assert_int_equal(b.status, 0);
}

TEST(a_cancelled_barrier_completes_once)
{
	struct read_index r;
	struct waiter a;
	struct waiter b;

	thread_become_loop();
	read_index_init(&r, &fake_io, SELF, TIMEOUT_MS);
	add(&r, &a, 1, 1000);
	add(&r, &b, 2, 1000);
	read_index_cancel(&r, 2);
	read_index_cancel(&r, 3);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(b.status, -EINTR);
	read_index_refuse(&r, -ETIMEDOUT);
	assert_int_equal(a.status, -ETIMEDOUT);
}

TEST(refused_barriers_fail_at_once)
{
	struct read_index r;
	struct waiter a;

	thread_become_loop();
	read_index_init(&r, &fake_io, SELF, TIMEOUT_MS);
	read_index_refuse(&r, -ETIMEDOUT);
	add(&r, &a, 1, 1000);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(read_index_deadline_ms(&r), 0);
}

static void set_leader(struct read_index *r, enum read_index_role role,
		       uint64_t term, uint64_t id, uint64_t epoch,
		       unsigned n_voters) ON_LOOP
{
	const struct read_index_leader leader = {role, term, id, epoch};

	read_index_set_leader(r, &leader, voters, n_voters);
}

static void begin(struct read_index *r, enum read_index_role role) ON_LOOP
{
	sent = (struct sent){0};
	read_index_init(r, &fake_io, SELF, TIMEOUT_MS);
	set_leader(r, role, 7, role == READ_INDEX_LEADER ? SELF : 2, 1, 3);
}

/* No time passes, so rounds do not overlap. */
static void flush(struct read_index *r, uint64_t index,
		  uint64_t applied) ON_LOOP
{
	(void)read_index_flush(r, index, applied, 1000);
}

TEST(the_deadline_is_that_of_the_oldest_barrier_in_any_stage)
{
	struct read_index r;
	struct waiter confirmed;
	struct waiter active;
	struct waiter next;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	add(&r, &confirmed, 1, 1000);
	flush(&r, 50, 49);
	read_index_receive_pong(&r, 2, 7, sent.ping_id);
	flush(&r, 50, 49);
	add(&r, &active, 2, 1010);
	flush(&r, 50, 49);
	add(&r, &next, 3, 1020);
	assert_int_equal(read_index_deadline_ms(&r), 1000 + TIMEOUT_MS);
	read_index_expire(&r, 1000 + TIMEOUT_MS);
	assert_int_equal(read_index_deadline_ms(&r), 1010 + TIMEOUT_MS);
	read_index_expire(&r, 1010 + TIMEOUT_MS);
	assert_int_equal(read_index_deadline_ms(&r), 1020 + TIMEOUT_MS);
}

TEST(barriers_that_may_be_stale_expire_early_in_any_stage)
{
	struct waiter stale[3] = {0}; /* Confirmed, active and next. */
	struct waiter strict = {0};
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	add(&r, &strict, 9, 1000);
	for (unsigned i = 0; i < 3; i++) {
		stale[i].barrier.may_be_stale = true;
	}
	add(&r, &stale[0], 1, 1000);
	flush(&r, 50, 49);
	read_index_receive_pong(&r, 2, 7, sent.ping_id);
	flush(&r, 50, 49);
	add(&r, &stale[1], 2, 1000);
	flush(&r, 50, 49);
	add(&r, &stale[2], 3, 1000);
	read_index_expire_stale(&r);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(stale[i].status, -ETIMEDOUT);
	}
	assert_int_equal(strict.status, NOT_YET);
	flush(&r, 50, 50);
	assert_int_equal(strict.status, 0);
}

TEST(a_round_needs_a_quorum_in_the_same_term)
{
	struct read_index r;
	struct waiter a;
	struct waiter late;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	add(&r, &a, 1, 1000);
	flush(&r, 50, 50);
	assert_int_equal(sent.ping_term, 7);
	assert_int_equal(a.status, NOT_YET);
	/*
	 * This barrier arrives after the PING, so the round does not cover it.
	 */
	add(&r, &late, 2, 1001);
	read_index_receive_pong(&r, 2, 6, sent.ping_id);
	read_index_receive_pong(&r, 2, 7, sent.ping_id + 1);
	read_index_receive_pong(&r, 9, 7, sent.ping_id);
	flush(&r, 50, 50);
	assert_int_equal(a.status, NOT_YET);
	read_index_receive_pong(&r, 3, 7, sent.ping_id);
	flush(&r, 50, 49);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(read_index_awaited(&r), 50);
	flush(&r, 50, 50);
	assert_int_equal(a.status, 0);
	assert_int_equal(late.status, NOT_YET);
	read_index_receive_pong(&r, 2, 7, sent.ping_id);
	flush(&r, 50, 50);
	assert_int_equal(late.status, 0);
}

/* A voter ignores a PING while in an older term or installing a snapshot. */
TEST(a_ping_that_was_not_answered_is_sent_again)
{
	struct read_index r;
	struct waiter a;
	uint64_t id;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	read_index_resend_ping(&r, 1000, 10);
	assert_int_equal(sent.pings, 0);
	add(&r, &a, 1, 1000);
	flush(&r, 50, 50);
	read_index_resend_ping(&r, 1000, 10);
	id = sent.ping_id;
	read_index_resend_ping(&r, 1009, 10);
	assert_int_equal(sent.pings, 1);
	read_index_resend_ping(&r, 1010, 10);
	assert_int_equal(sent.pings, 2);
	assert_int_equal(sent.ping_term, 7);
	assert_int_equal(sent.ping_id, id);
	read_index_resend_ping(&r, 1019, 10);
	assert_int_equal(sent.pings, 2);
	read_index_receive_pong(&r, 2, 7, id);
	flush(&r, 50, 50);
	assert_int_equal(a.status, 0);
	read_index_resend_ping(&r, 1020, 10);
	assert_int_equal(sent.pings, 2);
}

TEST(a_leader_answers_a_follower_after_a_round)
{
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	read_index_receive_request(&r, &(struct read_index_remote){
					       .peer = 3, .id = 99, .term = 0});
	flush(&r, 51, 40);
	assert_int_equal(sent.answer_peer, 0);
	read_index_receive_pong(&r, 2, 7, sent.ping_id);
	assert_int_equal(sent.answer_peer, 3);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 51);
}

/* The request confirms only its own reads; local barriers need the round. */
TEST(a_request_from_one_of_three_voters_needs_no_round)
{
	struct read_index r;
	struct waiter a;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	add(&r, &a, 1, 1000);
	flush(&r, 50, 50);
	read_index_receive_request(&r, &(struct read_index_remote){
					       .peer = 3, .id = 99, .term = 7});
	assert_int_equal(sent.answer_peer, 0);
	flush(&r, 51, 51);
	assert_int_equal(sent.answer_peer, 3);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 51);
	assert_int_equal(a.status, NOT_YET);
	read_index_receive_pong(&r, 2, 7, sent.ping_id);
	flush(&r, 51, 51);
	assert_int_equal(a.status, 0);
}

static void
assert_waits_for_a_round(struct read_index *r,
			 const struct read_index_remote *remote) ON_LOOP
{
	read_index_receive_request(r, remote);
	flush(r, 51, 40);
	assert_int_equal(sent.answer_peer, 0);
	read_index_receive_pong(r, 2, 7, sent.ping_id);
	read_index_receive_pong(r, 4, 7, sent.ping_id);
	assert_int_equal(sent.answer_peer, remote->peer);
	assert_int_equal(sent.answer_id, remote->id);
	sent.answer_peer = 0;
}

TEST(other_requests_wait_for_a_round)
{
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	/* An older term, a newer term, and a sender that is not a voter. */
	assert_waits_for_a_round(&r, &(struct read_index_remote){
					     .peer = 3, .id = 91, .term = 6});
	assert_waits_for_a_round(&r, &(struct read_index_remote){
					     .peer = 3, .id = 92, .term = 8});
	assert_waits_for_a_round(&r, &(struct read_index_remote){
					     .peer = 9, .id = 93, .term = 7});
	/* With five voters, two are not a quorum. */
	set_leader(&r, READ_INDEX_LEADER, 7, SELF, 1, 5);
	assert_waits_for_a_round(&r, &(struct read_index_remote){
					     .peer = 3, .id = 94, .term = 7});
}

TEST(a_hold_exempts_one_connection)
{
	struct read_index_remote remote = {
		.peer = 3, .id = 98, .term = 7, .epoch = 5};
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	read_index_hold(&r, 3, 5);
	read_index_receive_request(&r, &remote);
	remote.id++;
	remote.epoch++;
	read_index_receive_request(&r, &remote);
	flush(&r, 50, 50);
	assert_int_equal(sent.answer_id, 98);
	read_index_resume(&r, 51);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 51);
}

TEST(a_request_survives_a_change_of_the_voters)
{
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	read_index_receive_request(&r, &(struct read_index_remote){
					       .peer = 3, .id = 99, .term = 0});
	flush(&r, 51, 40);
	set_leader(&r, READ_INDEX_LEADER, 7, SELF, 1, 1);
	flush(&r, 52, 40);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 52);
}

TEST(a_follower_asks_and_waits_for_the_index)
{
	struct read_index r;
	struct waiter a;

	thread_become_loop();
	begin(&r, READ_INDEX_FOLLOWER);
	add(&r, &a, 1, 1000);
	flush(&r, 3, 60);
	assert_int_not_equal(sent.request_id, 0);
	read_index_receive_answer(&r, sent.request_id + 1, 10);
	assert_int_equal(a.status, NOT_YET);
	read_index_receive_answer(&r, sent.request_id, 61);
	flush(&r, 3, 60);
	assert_int_equal(a.status, NOT_YET);
	flush(&r, 3, 61);
	assert_int_equal(a.status, 0);
}

/* Returns the result of a read at a follower that has applied entry 60. */
static int status_after_answer(struct read_index *r, uint64_t index) ON_LOOP
{
	static struct waiter a;

	add(r, &a, 1, 1000);
	flush(r, 3, 60);
	read_index_receive_answer(r, sent.request_id, index);
	flush(r, 3, 60);
	return a.status;
}

TEST(an_answer_below_the_applied_index_needs_a_pair_commit)
{
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_FOLLOWER);
	assert_int_equal(status_after_answer(&r, 60), 0);
	assert_int_equal(status_after_answer(&r, 59), -ETIMEDOUT);
	r.announced = 59;
	assert_int_equal(status_after_answer(&r, 59), -ETIMEDOUT);
	r.announced = 60;
	assert_int_equal(status_after_answer(&r, 59), 0);
}

TEST(the_next_leader_is_asked_again)
{
	struct read_index r;
	struct waiter a;
	uint64_t first;

	thread_become_loop();
	begin(&r, READ_INDEX_FOLLOWER);
	add(&r, &a, 1, 1000);
	flush(&r, 3, 60);
	first = sent.request_id;
	set_leader(&r, READ_INDEX_FOLLOWER, 8, 3, 2, 3);
	read_index_receive_answer(&r, first, 1);
	assert_int_equal(a.status, NOT_YET);
	sent.cut = true;
	flush(&r, 3, 60);
	sent.cut = false;
	flush(&r, 3, 60);
	assert_int_not_equal(sent.request_id, first);
	read_index_receive_answer(&r, sent.request_id, 60);
	flush(&r, 3, 60);
	assert_int_equal(a.status, 0);
}

/* Adds the barriers far enough apart to give each a round. */
static void add_spaced(struct read_index *r, struct waiter *w, size_t n) ON_LOOP
{
	for (size_t i = 0; i < n; i++) {
		const uint64_t now_ms = i * READ_INDEX_SPACING_MS;

		add(r, &w[i], 0, now_ms);
		assert_false(read_index_flush(r, 50, 50, now_ms));
	}
}

TEST(overlapping_rounds_are_spaced)
{
	struct read_index r;
	struct waiter w[2];

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	add_spaced(&r, w, 1);
	add(&r, &w[1], 0, 0);
	assert_true(read_index_flush(&r, 50, 50, READ_INDEX_SPACING_MS - 1));
	assert_int_equal(sent.pings, 1);
	assert_false(read_index_flush(&r, 50, 50, READ_INDEX_SPACING_MS));
	assert_int_equal(sent.pings, 2);
}

TEST(a_pong_counts_for_its_round_and_the_earlier_ones)
{
	struct read_index r;
	struct waiter w[3];

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	set_leader(&r, READ_INDEX_LEADER, 7, SELF, 1, 5);
	add_spaced(&r, w, 3);
	read_index_receive_pong(&r, 2, 7, sent.ping_id - 1);
	read_index_receive_pong(&r, 3, 7, sent.ping_id);
	flush(&r, 50, 50);
	assert_int_equal(w[0].status, 0);
	assert_int_equal(w[1].status, 0);
	assert_int_equal(w[2].status, NOT_YET);
}

TEST(the_rounds_in_flight_are_limited)
{
	struct read_index r;
	struct waiter w[READ_INDEX_ROUNDS_MAX + 1];

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	add_spaced(&r, w, READ_INDEX_ROUNDS_MAX + 1);
	assert_int_equal(sent.pings, READ_INDEX_ROUNDS_MAX);
	read_index_receive_pong(&r, 2, 7, sent.ping_id - 1);
	flush(&r, 50, 50);
	assert_int_equal(sent.pings, READ_INDEX_ROUNDS_MAX + 1);
}

TEST(all_held_rounds_answer_with_the_index_after_the_hold)
{
	struct read_index r;
	struct waiter w[2];

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	read_index_hold(&r, 3, 5);
	add_spaced(&r, w, 2);
	read_index_receive_pong(&r, 2, 7, sent.ping_id - 1);
	assert_int_equal(read_index_awaited(&r), 0);
	read_index_resume(&r, 51);
	assert_int_equal(read_index_awaited(&r), 51);
	flush(&r, 51, 51);
	assert_int_equal(w[0].status, 0);
	assert_int_equal(w[1].status, NOT_YET);
}

TEST(the_last_of_many_requests_is_answered)
{
	struct read_index_remote remote = {.peer = 9, .term = 7};
	struct read_index r;

	thread_become_loop();
	begin(&r, READ_INDEX_LEADER);
	while (remote.id++ < READ_INDEX_REMOTE_MAX + 1) {
		read_index_receive_request(&r, &remote);
		flush(&r, 50, 50);
	}
	/* This puts the first request behind the others. */
	set_leader(&r, READ_INDEX_LEADER, 7, SELF, 1, 1);
	flush(&r, 50, 50);
	assert_int_equal(sent.answer_id, READ_INDEX_REMOTE_MAX + 1);
}

TEST(an_answer_from_before_a_restart_confirms_nothing)
{
	struct read_index r;
	struct waiter w;
	uint64_t old_id;

	thread_become_loop();
	begin(&r, READ_INDEX_FOLLOWER);
	add_spaced(&r, &w, 1);
	old_id = sent.request_id;
	begin(&r, READ_INDEX_FOLLOWER);
	add_spaced(&r, &w, 1);
	read_index_receive_answer(&r, old_id, 50);
	flush(&r, 50, 50);
	assert_int_equal(w.status, NOT_YET);
}

/* The leader would exempt the request from a hold for this follower. */
TEST(a_former_leader_relays_no_request)
{
	const struct read_index_leader leader = {READ_INDEX_FOLLOWER, 2, 2, 1};
	struct read_index r;

	thread_become_loop();
	sent = (struct sent){0};
	read_index_init(&r, &fake_io, SELF, TIMEOUT_MS);
	read_index_set_leader(&r, &leader, voters, 3);
	read_index_receive_request(
		&r, &(struct read_index_remote){.peer = 3, .id = 1, .term = 1});
	(void)read_index_flush(&r, 0, 0, 1000);
	assert_int_equal(sent.request_id, 0);
}
