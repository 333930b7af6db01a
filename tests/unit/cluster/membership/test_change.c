/*
 * cluster/member: how members come, go, move and hand over. The core, the peers
 * and the time are the test's.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/member_fixture.h"

/* ---- Joining ---------------------------------------------------------- */

static void a_node_joins(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
	assert_string_equal(f->invited, "h9:1");
	assert_int_equal(f->added, 0); /* Not before it has answered. */
	member_fixture_connect_peer(f, 9, true);
	member_fixture_invited(f, 0, 9);
	assert_int_equal(f->added, 9);
	assert_int_equal(f->promoted, 0);
	member_fixture_commit(f);
	assert_int_equal(f->promoted, 9);
	assert_int_equal(a.status, NOT_YET); /* It does not vote yet. */
	member_fixture_commit(f);
	assert_int_equal(a.status, 0);
	assert_int_equal(f->member.phase, MEMBER_IDLE);
}

static void a_node_that_does_not_answer_changes_nothing(void **state)
{
	static const int errors[] = {-ECONNREFUSED, -ENOTEMPTY, -ETIMEDOUT};
	struct member_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	for (i = 0; i < ARRAY_SIZE(errors); i++) {
		static struct asker a;

		member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
		member_fixture_invited(f, errors[i], 0);
		assert_int_equal(a.status, errors[i]);
	}
	f->invite_rv = -EBUSY;
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_ADD, "h9:1"),
			 -EBUSY);
	assert_int_equal(f->added, 0);
}

static void what_cannot_be_added_is_refused(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_ADD, "h2:1"),
			 -EEXIST);
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_ADD, "n3"),
			 -EEXIST);
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_ADD,
						  "0000000000000002"),
			 -EEXIST);
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_ADD, "n1"),
			 -EEXIST);
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_ADD, "nonsense"),
		-EINVAL);
	/* Another address of one that votes already. */
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "other:1");
	member_fixture_invited(f, 0, 2);
	assert_int_equal(a.status, -EEXIST);
	member_fixture_make_voters(f, CONSENSUS_VOTERS_MAX);
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_ADD, "h20:1"),
			 -EMLINK);
	assert_string_equal(f->invited, "other:1");
}

static void a_core_that_is_busy_is_asked_again(void **state)
{
	static const int errors[] = {-EBUSY, -EAGAIN};
	struct member_fixture *f = *state;
	static struct asker a;
	unsigned i;

	assert_on_loop();
	member_fixture_connect_peer(f, 9, true);
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
	f->add_rv = -EBUSY;
	member_fixture_invited(f, 0, 9);
	for (i = 0; i < ARRAY_SIZE(errors); i++) {
		f->add_rv = errors[i];
		member_fixture_tick_after(f, MEMBER_TICK_MS);
		assert_int_equal(a.status, NOT_YET);
	}
	f->add_rv = 0;
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(f->added, 9);
}

static void a_core_that_cannot_save_is_a_fault(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_connect_peer(f, 9, true);
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
	f->add_rv = -EIO;
	member_fixture_invited(f, 0, 9);
	assert_int_equal(a.status, -EIO);
	assert_int_equal(f->fault, -EIO);
}

static void one_that_goes_before_it_was_added_ends_it(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
	member_fixture_invited(f, 0, 9);
	assert_int_equal(a.status, -ECONNRESET);
	assert_int_equal(f->added, 0);
}

/* Up to the standby that catches up. */
static void begin_catching(struct member_fixture *f, struct asker *a) ON_LOOP;

static void begin_catching(struct member_fixture *f, struct asker *a)
{
	f->promote_rv = -EAGAIN;
	member_fixture_connect_peer(f, 9, true);
	member_fixture_ask(f, a, WIRE_MEMBER_ADD, "h9:1");
	member_fixture_invited(f, 0, 9);
	member_fixture_commit(f);
	assert_int_equal(f->added, 9);
	assert_int_equal(f->member.phase, MEMBER_CATCHING);
}

/* By entries or by a checkpoint: as long as it gets on, it has time. */
static void one_that_does_not_catch_up_is_removed(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	begin_catching(f, &a);
	member_fixture_tick_after(f, MEMBER_STALLED_MS - 1);
	f->streamed = 1;
	member_fixture_tick_after(f, 1);
	member_fixture_tick_after(f, MEMBER_STALLED_MS - 1);
	member_fixture_listed(9)->match = 1;
	member_fixture_tick_after(f, 1);
	member_fixture_tick_after(f, MEMBER_STALLED_MS);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(f->removed, 0);
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(f->removed, 9);
}

static void one_that_is_removed_meanwhile_ends_it(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	begin_catching(f, &a);
	f->view.n_members = 3;
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -ENOENT);
}

/* The leader that added it is no more; nobody asks. */
static void a_standby_that_was_left_behind_is_promoted(void **state)
{
	struct member_fixture *f = *state;

	assert_on_loop();
	member_fixture_lead(f, false);
	f->view.members[f->view.n_members++].id = 9;
	member_fixture_lead(f, true);
	assert_int_equal(f->promoted, 9);
}

static void a_dead_standby_does_not_keep_others_out(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	f->behind = 8;
	f->view.members[f->view.n_members++].id = 8;
	member_fixture_connect_peer(f, 9, true);
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
	member_fixture_invited(f, 0, 9);
	member_fixture_commit(f);
	assert_int_equal(f->promoted, 9);
	member_fixture_commit(f);
	assert_int_equal(a.status, 0);
}

/* The next one would be a second change, or a core that cannot save. */
static void one_standby_is_promoted_at_a_time(void **state)
{
	struct member_fixture *f = *state;

	assert_on_loop();
	member_fixture_lead(f, false);
	f->view.members[f->view.n_members++].id = 8;
	f->view.members[f->view.n_members++].id = 9;
	f->promote_rv = -EIO;
	member_fixture_lead(f, true);
	assert_int_equal(f->fault, -EIO);
	f->promote_rv = 0;
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(f->promoted, 8);
	member_fixture_commit(f);
	assert_int_equal(f->promoted, 9);
}

/* Another one is at its address: it would never catch up. */
static void a_standby_that_was_wiped_is_removed(void **state)
{
	static const int restarting[] = {-ECONNREFUSED, -EAGAIN, -ESTALE, 0};
	struct member_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	member_fixture_lead(f, false);
	f->behind = 9;
	f->view.members[f->view.n_members++].id = 9;
	member_fixture_connect_peer(f, 9, false);
	member_fixture_lead(f, true);
	for (i = 0; i < ARRAY_SIZE(restarting); i++) {
		f->known[9].error = restarting[i];
		member_fixture_tick_after(f, MEMBER_STALLED_MS);
		assert_int_equal(f->removed, 0);
	}
	/* A voter is for people to remove. */
	member_fixture_connect_peer(f, 2, false);
	f->known[2].error = -ENOTEMPTY;
	f->known[9].error = -ENOTEMPTY;
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(f->removed, 9);
}

static void who_waits_for_one_that_was_wiped_gets_the_new_one(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	begin_catching(f, &a);
	f->promote_rv = 0;
	f->behind = 9;
	member_fixture_connect_peer(f, 9, false);
	f->known[9].error = -ENOTEMPTY;
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(f->removed, 9);
	/* The next leader might still have the old one, and the new one not. */
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_null(f->invited_cb);
	member_fixture_commit(f);
	member_fixture_connect_peer(f, 10, true);
	member_fixture_invited(f, 0, 10);
	assert_int_equal(f->added, 10);
	member_fixture_commit(f);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_commit(f);
	assert_int_equal(a.status, 0);
}

/* ---- Leaving ---------------------------------------------------------- */

static void a_member_is_removed(void **state)
{
	static const char *const words[] = {"h2:1", "n2", "0000000000000002"};
	struct member_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	for (i = 0; i < ARRAY_SIZE(words); i++) {
		static struct asker a;

		member_fixture_make_voters(f, 3);
		f->removed = 0;
		member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, words[i]);
		assert_int_equal(f->removed, 2);
		assert_int_equal(a.status, NOT_YET);
		assert_int_equal(f->refused, 0);
		member_fixture_commit(f);
		assert_int_equal(a.status, 0);
		/* It hears of it, since nobody sends it the entry. */
		assert_int_equal(f->refused, 2);
		assert_int_equal(f->refused_term, f->view.term);
		f->refused = 0;
	}
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_REMOVE, "h7:1"),
		-ENOENT);
}

static void a_name_of_several_means_nobody(void **state)
{
	static const enum wire_member_op ops[] = {
		WIRE_MEMBER_ADD, WIRE_MEMBER_REMOVE, WIRE_MEMBER_TRANSFER};
	struct member_fixture *f = *state;
	static struct asker a;
	unsigned i;

	assert_on_loop();
	(void)snprintf(f->known[3].name, sizeof(f->known[3].name), "n1");
	for (i = 0; i < ARRAY_SIZE(ops); i++) {
		assert_int_equal(member_fixture_answer_to(f, ops[i], "n1"),
				 -EINVAL);
	}
	assert_int_equal(f->removed, 0);
	assert_int_equal(f->transfers, 0);
	/* The address in the list says which, whatever others are called. */
	(void)snprintf(f->identity.name, sizeof(f->identity.name), "h3:1");
	(void)snprintf(f->known[2].address, sizeof(f->known[2].address),
		       "h3:1");
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "h3:1");
	assert_int_equal(f->removed, 3);
}

static void the_quorum_is_not_removed(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_connect_peer(f, 3, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n2");
	member_fixture_tick_after(f, MEMBER_GATHER_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -EBUSY);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE,
			   "n3"); /* It is gone anyway. */
	assert_int_equal(f->removed, 3);
	member_fixture_commit(f);
	member_fixture_make_voters(f, 1);
	f->removed = 0;
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_REMOVE, "n1"),
			 -EBUSY);
	assert_int_equal(f->removed, 0);
	assert_int_equal(f->transfers, 0);
}

/* Who leads since a moment ago may not know all the others yet. */
static void a_removal_waits_for_connections(void **state)
{
	static const char *const words[] = {"n1", "n2"};
	struct member_fixture *f = *state;
	static struct asker askers[ARRAY_SIZE(words)];
	unsigned i;

	assert_on_loop();
	for (i = 0; i < ARRAY_SIZE(words); i++) {
		member_fixture_connect_peer(f, 3, false);
		member_fixture_ask(f, &askers[i], WIRE_MEMBER_REMOVE, words[i]);
		member_fixture_tick_after(f, MEMBER_GATHER_MS - 1);
		assert_int_equal(f->transfers, i);
		assert_int_equal(f->removed, 0);
		member_fixture_connect_peer(f, 3, true);
		member_fixture_tick_after(f, 1);
		assert_int_equal(f->transfers, 1);
		if (i == 0) { /* It has all the time to hand over. */
			member_fixture_tick_after(
				f, (uint64_t)2 * ELECTION_TIMEOUT_MS);
			assert_int_equal(askers[i].status, NOT_YET);
			member_fixture_tick_after(f, 1);
			assert_int_equal(askers[i].status, -EBUSY);
		}
	}
	assert_int_equal(f->removed, 2);
}

static void a_removal_waits_for_the_core(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	f->remove_rv = -EBUSY;
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n2");
	member_fixture_tick_after(f, MEMBER_STALLED_MS);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -ETIMEDOUT);
	f->remove_rv = -EIO;
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n2");
	assert_int_equal(a.status, -EIO);
	assert_int_equal(f->fault, -EIO);
}

/* Whoever leads next is asked to remove it. */
static void a_leader_hands_over_before_it_goes(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n1");
	assert_int_equal(f->transfers, 1);
	assert_int_equal(f->transferred, 0); /* To whom does not matter. */
	assert_int_equal(f->removed, 0);
	member_fixture_lead(f, false);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(f->sent_to, 2);
	assert_int_equal(f->sent.type, WIRE_MEMBER_REQUEST);
	assert_int_equal(f->sent.member.op, WIRE_MEMBER_REMOVE);
	assert_string_equal(f->sent.member.argument, "0000000000000001");
	/* This node does not hear that it is gone, but for the answer. */
	f->sent.member.error = 0;
	member_answered(&f->member, &f->sent.member);
	assert_int_equal(a.status, 0);
}

static void a_leader_that_nobody_replaces_stays(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n1");
	member_fixture_tick_after(f, (uint64_t)2 * ELECTION_TIMEOUT_MS);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -EBUSY);
	f->transfer_rv = -EBUSY;
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_REMOVE, "n1"),
			 -EBUSY);
}

/* ---- Handing over ----------------------------------------------------- */

static void leadership_is_handed_over(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_ask(f, &a, WIRE_MEMBER_TRANSFER, "n2");
	assert_int_equal(f->transferred, 2);
	assert_int_equal(a.status, NOT_YET);
	/* The next leader knows whether it is the one that was meant. */
	member_fixture_lead(f, false);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(f->sent_to, 2);
	assert_int_equal(f->sent.member.op, WIRE_MEMBER_TRANSFER);
	assert_string_equal(f->sent.member.argument, "0000000000000002");
	f->sent.member.error = 0;
	member_answered(&f->member, &f->sent.member);
	assert_int_equal(a.status, 0);
}

static void without_a_next_leader_it_is_not_handed_over(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_ask(f, &a, WIRE_MEMBER_TRANSFER, "n2");
	f->view.established = false;
	member_changed(&f->member, ++f->view.term, 0, 0);
	member_fixture_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -ETIMEDOUT);
}

static void only_a_voter_takes_it_over(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_TRANSFER, "n1"), 0);
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_TRANSFER, "n7"),
		-EINVAL);
	f->promote_rv = -EAGAIN;
	f->view.members[2].voter = false;
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_TRANSFER, "n3"),
		-EINVAL);
	assert_int_equal(f->transfers, 0);
	f->transfer_rv = -ENOENT;
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_TRANSFER, "n2"),
		-EINVAL);
	f->transfer_rv = -EAGAIN;
	assert_int_equal(
		member_fixture_answer_to(f, WIRE_MEMBER_TRANSFER, "n2"),
		-EAGAIN);
	f->transfer_rv = 0;
	member_fixture_ask(f, &a, WIRE_MEMBER_TRANSFER, "n2");
	member_fixture_tick_after(f, (uint64_t)2 * ELECTION_TIMEOUT_MS +
					     1); /* It did not. */
	assert_int_equal(a.status, -EAGAIN);
}

/* ---- Moving ----------------------------------------------------------- */

static void move(struct member_fixture *f, uint64_t peer,
		 const char *address) ON_LOOP;

static void move(struct member_fixture *f, uint64_t peer, const char *address)
{
	struct wire_member m = {.id = 5, .op = WIRE_MEMBER_MOVE};

	(void)snprintf(m.argument, sizeof(m.argument), "%s", address);
	member_requested(&f->member, peer, &m);
	assert_int_equal(f->sent_to, peer);
	assert_int_equal(f->sent.type, WIRE_MEMBER_ANSWER);
	assert_int_equal(f->sent.member.id, 5);
}

static void a_member_has_another_address(void **state)
{
	struct member_fixture *f = *state;

	assert_on_loop();
	move(f, 2, "other:1");
	assert_int_equal(f->sent.member.error, 0);
	assert_string_equal(f->addresses[0], "h1:1");
	assert_string_equal(f->addresses[1], "other:1");
	assert_string_equal(f->addresses[2], "h3:1");
	move(f, 2, "h2:1"); /* As it is listed. */
	assert_int_equal(f->sent.member.error, 0);
	assert_int_equal(f->readdressed, 1);
	move(f, 2, "nonsense");
	assert_int_equal(f->sent.member.error, EINVAL);
	move(f, 20, "h20:1"); /* It is no member. */
	assert_int_equal(f->sent.member.error, ENOENT);
	assert_int_equal(f->readdressed, 1);
	f->readdress_rv = -EIO;
	move(f, 2, "other:1");
	assert_int_equal(f->fault, -EIO);
}

/* Each has the other's; the second one has not asked yet. */
static void two_members_swap_their_addresses(void **state)
{
	struct member_fixture *f = *state;

	assert_on_loop();
	(void)snprintf(f->known[3].address, sizeof(f->known[3].address),
		       "h2:1");
	move(f, 2, "h3:1");
	assert_string_equal(f->addresses[1], "h3:1");
	assert_string_equal(f->addresses[2], "h2:1");
	/* Nobody knows where that one is: the core refuses two the same. */
	member_fixture_connect_peer(f, 3, false);
	f->readdress_rv = -EEXIST;
	move(f, 2, "h3:1");
	assert_string_equal(f->addresses[2], "h3:1");
	assert_int_equal(f->sent.member.error, EEXIST);
}

/* ---- One after another ------------------------------------------------ */

static void one_operation_runs_at_a_time(void **state)
{
	struct member_fixture *f = *state;
	struct wire_member m = {.id = 5, .op = WIRE_MEMBER_ADD};
	static struct asker a;

	assert_on_loop();
	begin_catching(f, &a);
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_REMOVE, "n2"),
			 -EBUSY);
	(void)snprintf(m.argument, sizeof(m.argument), "h9:1");
	member_requested(&f->member, 2, &m);
	assert_int_equal(f->sent.member.error, EBUSY);
	/* The same one, of whom another leader has not answered. */
	f->n_sent = 0;
	m.again = true;
	m.id = 6;
	member_requested(&f->member, 3, &m);
	assert_int_equal(a.status, -EBUSY); /* It is not left waiting. */
	assert_int_equal(f->n_sent, 0);
	/* Its connection was another one. */
	member_requested(&f->member, 3, &m);
	assert_int_equal(f->n_sent, 0);
	f->promote_rv = 0;
	member_fixture_commit(f);
	member_fixture_commit(f);
	assert_int_equal(f->sent_to, 3);
	assert_int_equal(f->sent.member.id, 6);
	assert_int_equal(f->sent.member.error, 0);
}

static void what_is_done_already_is_success_when_asked_again(void **state)
{
	static const struct {
		enum wire_member_op op;
		const char *argument;
		uint32_t error;
		uint32_t again;
	} done[] = {
		{WIRE_MEMBER_ADD, "n2", EEXIST, 0},
		{WIRE_MEMBER_REMOVE, "0000000000000007", ENOENT, 0},
		/* Perhaps a member's that has not said its name yet. */
		{WIRE_MEMBER_REMOVE, "n7", ENOENT, ENOENT},
	};
	struct member_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	for (i = 0; i < ARRAY_SIZE(done); i++) {
		struct wire_member m = {.op = (uint8_t)done[i].op};

		(void)snprintf(m.argument, sizeof(m.argument), "%s",
			       done[i].argument);
		member_requested(&f->member, 2, &m);
		assert_int_equal(f->sent.member.error, done[i].error);
		m.again = true;
		member_requested(&f->member, 2, &m);
		assert_int_equal(f->sent.member.error, done[i].again);
	}
}

static void nonsense_is_refused(void **state)
{
	struct member_fixture *f = *state;
	struct wire_member m = {.op = 200, .argument = "n2"};

	assert_on_loop();
	member_requested(&f->member, 2, &m);
	assert_int_equal(f->sent.member.error, EINVAL);
	assert_int_equal(f->member.phase, MEMBER_IDLE);
	member_fixture_lead(f, false);
	member_requested(&f->member, 2, &m);
	assert_int_equal(f->sent.member.error, ENOLINK);
}

/*
 * The node that was called would answer a leader that is none any more; and
 * keep this one from calling another when it leads again.
 */
static void without_the_lead_the_invitation_ends(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_connect_peer(f, 9, true);
	member_fixture_ask(f, &a, WIRE_MEMBER_ADD, "h9:1");
	member_fixture_lead(f, false);
	assert_int_equal(f->member.phase, MEMBER_IDLE);
	assert_int_equal(f->sent_to, 2); /* That one is asked now. */
	assert_null(f->invited_cb);
	assert_int_equal(f->added, 0);
	assert_int_equal(a.status, NOT_YET);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		MEMBER_TEST(a_node_joins),
		MEMBER_TEST(a_node_that_does_not_answer_changes_nothing),
		MEMBER_TEST(what_cannot_be_added_is_refused),
		MEMBER_TEST(a_core_that_is_busy_is_asked_again),
		MEMBER_TEST(a_core_that_cannot_save_is_a_fault),
		MEMBER_TEST(one_that_goes_before_it_was_added_ends_it),
		MEMBER_TEST(one_that_does_not_catch_up_is_removed),
		MEMBER_TEST(one_that_is_removed_meanwhile_ends_it),
		MEMBER_TEST(a_standby_that_was_left_behind_is_promoted),
		MEMBER_TEST(a_dead_standby_does_not_keep_others_out),
		MEMBER_TEST(one_standby_is_promoted_at_a_time),
		MEMBER_TEST(a_standby_that_was_wiped_is_removed),
		MEMBER_TEST(who_waits_for_one_that_was_wiped_gets_the_new_one),
		MEMBER_TEST(a_member_is_removed),
		MEMBER_TEST(a_name_of_several_means_nobody),
		MEMBER_TEST(the_quorum_is_not_removed),
		MEMBER_TEST(a_removal_waits_for_connections),
		MEMBER_TEST(a_removal_waits_for_the_core),
		MEMBER_TEST(a_leader_hands_over_before_it_goes),
		MEMBER_TEST(a_leader_that_nobody_replaces_stays),
		MEMBER_TEST(leadership_is_handed_over),
		MEMBER_TEST(without_a_next_leader_it_is_not_handed_over),
		MEMBER_TEST(only_a_voter_takes_it_over),
		MEMBER_TEST(a_member_has_another_address),
		MEMBER_TEST(two_members_swap_their_addresses),
		MEMBER_TEST(one_operation_runs_at_a_time),
		MEMBER_TEST(what_is_done_already_is_success_when_asked_again),
		MEMBER_TEST(nonsense_is_refused),
		MEMBER_TEST(without_the_lead_the_invitation_ends),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
