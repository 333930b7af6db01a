/* cluster/readindex: a gate opens when the state is fresh, or ends in time. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/client/read_index.h"

enum { TIMEOUT_MS = 100, NOT_YET = 1, SELF = 1 };

struct waiter {
	struct gate gate;
	int status;
};

static void note(struct gate *gate, int status)
{
	struct waiter *w = (struct waiter *)gate;

	assert_int_equal(w->status, NOT_YET); /* Once. */
	w->status = status;
}

/* What was sent last. */
struct sent {
	uint64_t ping_term;
	uint64_t ping_id;
	unsigned pings;
	uint64_t request_id;
	uint64_t answer_peer;
	uint64_t answer_id;
	uint64_t answer_index;
	bool cut; /* A request cannot be sent. */
};

static struct sent sent;

static void ping(void *ctx, uint64_t term, uint64_t id)
{
	(void)ctx;
	sent.ping_term = term;
	sent.ping_id = id;
	sent.pings++;
}

static bool request(void *ctx, uint64_t id)
{
	(void)ctx;
	sent.request_id = sent.cut ? 0 : id;
	return !sent.cut;
}

static void answer(void *ctx, uint64_t peer, uint64_t id, uint64_t index)
{
	(void)ctx;
	sent.answer_peer = peer;
	sent.answer_id = id;
	sent.answer_index = index;
}

static const struct readindex_io silent = {
	.ping = ping, .request = request, .answer = answer};

static const uint64_t voters[] = {SELF, 2, 3, 4, 5};

static void add(struct readindex *r, struct waiter *w, uint64_t ticket,
		uint64_t now_ms) ON_LOOP;

static void add(struct readindex *r, struct waiter *w, uint64_t ticket,
		uint64_t now_ms)
{
	w->gate.cb = note;
	w->gate.ticket = ticket;
	w->status = NOT_YET;
	readindex_add(r, &w->gate, now_ms);
}

static void gates_open_when_the_state_is_fresh(void **state)
{
	struct readindex r;
	struct waiter a;
	struct waiter b;

	(void)state;
	thread_become_loop();
	readindex_init(&r, &silent, SELF, TIMEOUT_MS);
	assert_false(readindex_is_fresh(&r));
	add(&r, &a, 1, 1000);
	assert_int_equal(a.status, NOT_YET);
	readindex_set_fresh(&r, true);
	assert_int_equal(a.status, 0);
	assert_true(readindex_is_fresh(&r));
	add(&r, &b, 2, 1001);
	assert_int_equal(b.status, 0);
}

/* Not from its own beginning: a program's call may be several in a row. */
static void a_gate_waits_no_longer_than_since_the_loss(void **state)
{
	struct readindex r;
	struct waiter a;
	struct waiter b;
	struct waiter c;

	(void)state;
	thread_become_loop();
	readindex_init(&r, &silent, SELF, TIMEOUT_MS);
	add(&r, &a, 1, 1000);
	r.lost_ms = 1010;
	add(&r, &b, 2, 1050);
	readindex_expire(&r, 1000 + TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(readindex_deadline_ms(&r), 1010 + TIMEOUT_MS);
	readindex_expire(&r, 1010 + TIMEOUT_MS);
	assert_int_equal(b.status, -ETIMEDOUT);
	add(&r, &c, 3, 5000 + TIMEOUT_MS);
	assert_int_equal(c.status, -ETIMEDOUT);
	assert_int_equal(readindex_deadline_ms(&r), 0);
}

static void a_gate_ends_at_its_deadline(void **state)
{
	struct readindex r;
	struct waiter a;
	struct waiter b;

	(void)state;
	thread_become_loop();
	readindex_init(&r, &silent, SELF, TIMEOUT_MS);
	assert_int_equal(readindex_deadline_ms(&r), 0);
	add(&r, &a, 1, 1000);
	add(&r, &b, 2, 1050);
	assert_int_equal(readindex_deadline_ms(&r), 1000 + TIMEOUT_MS);
	readindex_expire(&r, 1000 + TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	readindex_expire(&r, 1000 + TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(b.status, NOT_YET);
	readindex_set_fresh(&r, true);
	assert_int_equal(b.status, 0);
}

static void a_withdrawn_gate_is_answered_and_gone(void **state)
{
	struct readindex r;
	struct waiter a;
	struct waiter b;

	(void)state;
	thread_become_loop();
	readindex_init(&r, &silent, SELF, TIMEOUT_MS);
	add(&r, &a, 1, 1000);
	add(&r, &b, 2, 1000);
	readindex_withdraw(&r, 2);
	readindex_withdraw(&r, 3);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(b.status, -EINTR);
	readindex_refuse(&r, -ETIMEDOUT);
	assert_int_equal(a.status, -ETIMEDOUT);
}

static void a_node_that_refuses_answers_at_once(void **state)
{
	struct readindex r;
	struct waiter a;

	(void)state;
	thread_become_loop();
	readindex_init(&r, &silent, SELF, TIMEOUT_MS);
	readindex_refuse(&r, -ETIMEDOUT);
	add(&r, &a, 1, 1000);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(readindex_deadline_ms(&r), 0);
}

static void set_leader(struct readindex *r, enum readindex_role role,
		       uint64_t term, uint64_t id, uint64_t epoch,
		       unsigned n_voters) ON_LOOP;

static void set_leader(struct readindex *r, enum readindex_role role,
		       uint64_t term, uint64_t id, uint64_t epoch,
		       unsigned n_voters)
{
	const struct readindex_leader leader = {role, term, id, epoch};

	readindex_set_leader(r, &leader, voters, n_voters);
}

static void begin(struct readindex *r, enum readindex_role role) ON_LOOP;

static void begin(struct readindex *r, enum readindex_role role)
{
	sent = (struct sent){0};
	readindex_init(r, &silent, SELF, TIMEOUT_MS);
	set_leader(r, role, 7, role == READINDEX_LEADING ? SELF : 2, 1, 3);
}

static void a_leader_needs_a_majority_that_answers_in_its_term(void **state)
{
	struct readindex r;
	struct waiter a;
	struct waiter late;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_LEADING);
	add(&r, &a, 1, 1000);
	readindex_flush(&r, 50, 50);
	assert_int_equal(sent.ping_term, 7);
	assert_int_equal(a.status, NOT_YET);
	/* It came after the PING, which says nothing about it. */
	add(&r, &late, 2, 1001);
	readindex_ponged(&r, 2, 6, sent.ping_id);
	readindex_ponged(&r, 2, 7, sent.ping_id + 1);
	readindex_ponged(&r, 9, 7, sent.ping_id);
	readindex_flush(&r, 50, 50);
	assert_int_equal(a.status, NOT_YET);
	readindex_ponged(&r, 3, 7, sent.ping_id);
	readindex_flush(&r, 50, 49);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(readindex_awaited(&r), 50);
	readindex_applied(&r, 50);
	assert_int_equal(a.status, 0);
	assert_int_equal(late.status, NOT_YET);
	readindex_ponged(&r, 2, 7, sent.ping_id);
	readindex_flush(&r, 50, 50);
	assert_int_equal(late.status, 0);
}

/* Who was in an older term, or had no core, was silent. */
static void a_ping_that_was_not_answered_is_sent_again(void **state)
{
	struct readindex r;
	struct waiter a;
	uint64_t id;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_LEADING);
	readindex_repeat(&r, 1000, 10);
	assert_int_equal(sent.pings, 0);
	add(&r, &a, 1, 1000);
	readindex_flush(&r, 50, 50);
	readindex_repeat(&r, 1000, 10);
	id = sent.ping_id;
	readindex_repeat(&r, 1009, 10);
	assert_int_equal(sent.pings, 1);
	readindex_repeat(&r, 1010, 10);
	assert_int_equal(sent.pings, 2);
	assert_int_equal(sent.ping_term, 7);
	assert_int_equal(sent.ping_id, id);
	readindex_repeat(&r, 1019, 10);
	assert_int_equal(sent.pings, 2);
	readindex_ponged(&r, 2, 7, id);
	readindex_flush(&r, 50, 50);
	assert_int_equal(a.status, 0);
	readindex_repeat(&r, 1020, 10);
	assert_int_equal(sent.pings, 2);
}

static void a_leader_answers_those_who_ask(void **state)
{
	struct readindex r;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_LEADING);
	readindex_requested(&r, &(struct readindex_remote){3, 99, 0});
	readindex_flush(&r, 51, 40);
	assert_int_equal(sent.answer_peer, 0);
	readindex_ponged(&r, 2, 7, sent.ping_id);
	assert_int_equal(sent.answer_peer, 3);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 51);
}

/* Those who ask after it may have begun later: they wait for the round. */
static void a_voter_of_three_proves_the_leader_by_asking(void **state)
{
	struct readindex r;
	struct waiter a;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_LEADING);
	add(&r, &a, 1, 1000);
	readindex_flush(&r, 50, 50);
	readindex_requested(&r, &(struct readindex_remote){3, 99, 7});
	assert_int_equal(sent.answer_peer, 0);
	readindex_flush(&r, 51, 51);
	assert_int_equal(sent.answer_peer, 3);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 51);
	assert_int_equal(a.status, NOT_YET);
	readindex_ponged(&r, 2, 7, sent.ping_id);
	readindex_flush(&r, 51, 51);
	assert_int_equal(a.status, 0);
}

static void
assert_waits_for_a_round(struct readindex *r,
			 const struct readindex_remote *remote) ON_LOOP;

static void assert_waits_for_a_round(struct readindex *r,
				     const struct readindex_remote *remote)
{
	readindex_requested(r, remote);
	readindex_flush(r, 51, 40);
	assert_int_equal(sent.answer_peer, 0);
	readindex_ponged(r, 2, 7, sent.ping_id);
	readindex_ponged(r, 4, 7, sent.ping_id);
	assert_int_equal(sent.answer_peer, remote->peer);
	assert_int_equal(sent.answer_id, remote->id);
	sent.answer_peer = 0;
}

static void who_proves_nothing_waits_for_a_round(void **state)
{
	struct readindex r;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_LEADING);
	/* It may have elected somebody; it elects nobody. */
	assert_waits_for_a_round(&r, &(struct readindex_remote){3, 91, 6});
	assert_waits_for_a_round(&r, &(struct readindex_remote){3, 92, 8});
	assert_waits_for_a_round(&r, &(struct readindex_remote){9, 93, 7});
	/* Three others are a majority of five. */
	set_leader(&r, READINDEX_LEADING, 7, SELF, 1, 5);
	assert_waits_for_a_round(&r, &(struct readindex_remote){3, 94, 7});
}

static void a_request_survives_a_change_of_the_voters(void **state)
{
	struct readindex r;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_LEADING);
	readindex_requested(&r, &(struct readindex_remote){3, 99, 0});
	readindex_flush(&r, 51, 40);
	set_leader(&r, READINDEX_LEADING, 7, SELF, 1, 1);
	readindex_flush(&r, 52, 40);
	assert_int_equal(sent.answer_id, 99);
	assert_int_equal(sent.answer_index, 52);
}

static void a_follower_asks_and_waits_for_the_index(void **state)
{
	struct readindex r;
	struct waiter a;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_ASKING);
	add(&r, &a, 1, 1000);
	readindex_flush(&r, 3, 60);
	assert_int_not_equal(sent.request_id, 0);
	readindex_answered(&r, sent.request_id + 1, 10);
	assert_int_equal(a.status, NOT_YET);
	readindex_answered(&r, sent.request_id, 61);
	readindex_applied(&r, 60);
	assert_int_equal(a.status, NOT_YET);
	readindex_applied(&r, 61);
	assert_int_equal(a.status, 0);
}

static void the_next_leader_is_asked_again(void **state)
{
	struct readindex r;
	struct waiter a;
	uint64_t first;

	(void)state;
	thread_become_loop();
	begin(&r, READINDEX_ASKING);
	add(&r, &a, 1, 1000);
	readindex_flush(&r, 3, 60);
	first = sent.request_id;
	set_leader(&r, READINDEX_ASKING, 8, 3, 2, 3);
	readindex_answered(&r, first, 1);
	assert_int_equal(a.status, NOT_YET);
	sent.cut = true;
	readindex_flush(&r, 3, 60);
	sent.cut = false;
	readindex_flush(&r, 3, 60);
	assert_int_not_equal(sent.request_id, first);
	readindex_answered(&r, sent.request_id, 60);
	readindex_applied(&r, 60);
	assert_int_equal(a.status, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(gates_open_when_the_state_is_fresh),
		cmocka_unit_test(a_gate_ends_at_its_deadline),
		cmocka_unit_test(a_gate_waits_no_longer_than_since_the_loss),
		cmocka_unit_test(a_withdrawn_gate_is_answered_and_gone),
		cmocka_unit_test(a_node_that_refuses_answers_at_once),
		cmocka_unit_test(
			a_leader_needs_a_majority_that_answers_in_its_term),
		cmocka_unit_test(a_ping_that_was_not_answered_is_sent_again),
		cmocka_unit_test(a_leader_answers_those_who_ask),
		cmocka_unit_test(a_voter_of_three_proves_the_leader_by_asking),
		cmocka_unit_test(who_proves_nothing_waits_for_a_round),
		cmocka_unit_test(a_request_survives_a_change_of_the_voters),
		cmocka_unit_test(a_follower_asks_and_waits_for_the_index),
		cmocka_unit_test(the_next_leader_is_asked_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
