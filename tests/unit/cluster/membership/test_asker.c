/*
 * cluster/asker: how a request about members finds the leader, and the answer
 * whoever asked. The core, the peers and the time are the test's.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/member_fixture.h"

/* The next leader is asked, and then it has been asked before. */
static void a_new_leader_is_asked_again(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_lead(f, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	assert_int_equal(f->sent_to, 2);
	assert_false(f->sent.member.again);
	f->sent.member.error = ENOLINK; /* It does not lead any more. */
	member_answered(&f->member, &f->sent.member);
	member_changed(&f->member, ++f->view.term, 3, 0);
	assert_int_equal(f->sent_to, 3);
	assert_true(f->sent.member.again);
	f->sent.member.error = EBUSY;
	member_answered(&f->member, &f->sent.member);
	assert_int_equal(a.status, -EBUSY);
	member_answered(&f->member, &f->sent.member); /* Twice. */
}

/*
 * The next leader may not know its name yet, and would take it for removed; or
 * another one may have its name or address by then.
 */
static void the_same_member_is_meant_when_asked_again(void **state)
{
	static const char *const texts[] = {"n3", "h3:1", "0000000000000003"};
	struct member_fixture *f = *state;
	static struct asker askers[ARRAY_SIZE(texts)];
	unsigned i;

	assert_on_loop();
	member_fixture_lead(f, false);
	for (i = 0; i < ARRAY_SIZE(texts); i++) {
		member_fixture_ask(f, &askers[i], WIRE_MEMBER_REMOVE, texts[i]);
		assert_string_equal(f->sent.member.argument,
				    "0000000000000003");
	}
	member_fixture_make_voters(f, 4);
	f->view.members[2] = f->view.members[3];
	f->view.n_members = 3;
	f->known[4] = f->known[3];
	f->known[4].id = 4;
	f->n_sent = 0;
	member_changed(&f->member, ++f->view.term, 2, 0);
	assert_int_equal(f->n_sent, 1);
	assert_true(f->sent.member.again);
	assert_string_equal(f->sent.member.argument, "0000000000000003");
}

/* It has joined just now, and is connected to who led then. */
static void a_name_may_not_be_known_yet(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	f->known[3].name[0] = '\0';
	member_fixture_lead(f, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	assert_int_equal(f->n_sent, 0);
	member_fixture_connect_peer(f, 3, true);
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(f->n_sent, 1);
	assert_string_equal(f->sent.member.argument, "0000000000000003");
	member_withdraw(&f->member, a.asked.ticket);
	/* Perhaps the leader knows who it is. */
	f->known[3].name[0] = '\0';
	member_fixture_ask(f, &a, WIRE_MEMBER_TRANSFER, "n3");
	member_fixture_tick_after(f, MEMBER_GATHER_MS - 1);
	assert_int_equal(f->n_sent, 1);
	member_fixture_tick_after(f, 1);
	assert_int_equal(f->n_sent, 2);
	assert_string_equal(f->sent.member.argument, "n3");
}

/* It was appended here just before, and the next leader has committed it. */
static void what_began_here_is_asked_again(void **state)
{
	static const struct {
		enum wire_member_op op;
		const char *argument;
	} begun[] = {
		{WIRE_MEMBER_ADD, "h9:1"},
		{WIRE_MEMBER_REMOVE, "n3"},
	};
	struct member_fixture *f = *state;
	static struct asker askers[ARRAY_SIZE(begun)];
	unsigned i;

	assert_on_loop();
	member_fixture_connect_peer(f, 9, true);
	for (i = 0; i < ARRAY_SIZE(begun); i++) {
		member_fixture_make_voters(f, 3);
		member_fixture_lead(f, true);
		member_fixture_ask(f, &askers[i], begun[i].op,
				   begun[i].argument);
		if (begun[i].op == WIRE_MEMBER_ADD) {
			member_fixture_invited(f, 0, 9);
		}
		assert_true(f->view.changing);
		f->view.changing = false;
		member_fixture_lead(f, false);
		assert_int_equal(f->sent.type, WIRE_MEMBER_REQUEST);
		assert_int_equal(f->sent.member.op, begun[i].op);
		assert_true(f->sent.member.again);
		member_withdraw(&f->member, askers[i].asked.ticket);
	}
}

/* It was not begun: the next leader says so, if it is done already. */
static void what_was_refused_here_is_asked_anew(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	f->view.established = false; /* It leads, but not quite yet. */
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	assert_int_equal(a.status, NOT_YET);
	member_fixture_lead(f, false);
	assert_int_equal(f->sent.type, WIRE_MEMBER_REQUEST);
	assert_false(f->sent.member.again);
}

/* It is done, but this node's list does not show it yet. */
static void done_is_what_this_node_sees(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	member_fixture_lead(f, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = 0;
	member_answered(&f->member, &f->sent.member);
	assert_int_equal(a.status, NOT_YET);
	f->view.n_members = 2;
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, 0);
	f->view.n_members = 3;
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = 0;
	member_answered(&f->member, &f->sent.member);
	f->n_sent = 0;
	member_changed(&f->member, ++f->view.term, 3, 0);
	assert_int_equal(f->n_sent, 0); /* There is nothing left to ask. */
	member_fixture_tick_after(f, 1999);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_tick_after(f, 1); /* It is done all the same. */
	assert_int_equal(a.status, 0);
}

/* Not sent: it is not done. Sent once: nobody knows. */
static void without_a_leader_it_ends_in_time(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;

	assert_on_loop();
	f->cut = true;
	member_fixture_lead(f, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	member_fixture_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	member_fixture_tick_after(f, 1);
	assert_int_equal(a.status, -EROFS);
	f->cut = false;
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	member_fixture_tick_after(
		f, (uint64_t)10 * REQUEST_TIMEOUT_MS); /* A leader has it. */
	assert_int_equal(a.status, NOT_YET);
	member_changed(&f->member, ++f->view.term, 0, 0);
	member_fixture_tick_after(f, REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
}

/* One that is no member never hears who leads now. */
static void who_leads_no_longer_is_not_asked_for_ever(void **state)
{
	struct member_fixture *f = *state;
	static struct asker a;
	unsigned i;

	assert_on_loop();
	member_fixture_lead(f, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = ENOLINK;
	for (i = 1; i <= REQUEST_TIMEOUT_MS / MEMBER_TICK_MS; i++) {
		assert_int_equal(a.status, NOT_YET);
		assert_int_equal(f->n_sent, i);
		member_answered(&f->member, &f->sent.member);
		member_fixture_tick_after(f, MEMBER_TICK_MS);
		f->sent.member.error = ENOLINK;
	}
	assert_int_equal(a.status, -ETIMEDOUT);
	/* It was not ready yet; now it has it. */
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = ENOLINK;
	member_answered(&f->member, &f->sent.member);
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	member_fixture_tick_after(f, (uint64_t)10 * REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, NOT_YET);
	f->sent.member.error = EBUSY;
	member_answered(&f->member, &f->sent.member);
	assert_int_equal(a.status, -EBUSY);
}

/* There is no core then, and what the leader says is not heard. */
static void while_a_checkpoint_is_installed_time_goes_on(void **state)
{
	struct member_fixture *f = *state;
	struct consensus *core = f->consensus;
	static struct asker a;
	static struct asker b;

	assert_on_loop();
	member_fixture_lead(f, false);
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->consensus = NULL;
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(a.status, NOT_YET);
	assert_true(uv_is_active((uv_handle_t *)&f->member.timer));
	member_fixture_tick_after(f, REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
	/* It is over in time: the same leader is asked again. */
	f->consensus = core;
	member_fixture_ask(f, &b, WIRE_MEMBER_REMOVE, "n3");
	f->consensus = NULL;
	member_fixture_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	f->consensus = core;
	f->n_sent = 0;
	member_fixture_tick_after(f, MEMBER_TICK_MS);
	assert_int_equal(b.status, NOT_YET);
	assert_int_equal(f->n_sent, 1);
	assert_true(f->sent.member.again);
}

static void who_asks_while_a_checkpoint_is_installed_waits(void **state)
{
	struct member_fixture *f = *state;
	struct consensus *core = f->consensus;
	static struct asker a;

	assert_on_loop();
	member_fixture_lead(f, false);
	f->consensus = NULL;
	member_fixture_ask(f, &a, WIRE_MEMBER_REMOVE, "n3");
	member_fixture_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(f->n_sent, 0);
	f->consensus = core;
	member_fixture_tick_after(f, 0);
	assert_int_equal(f->n_sent, 1);
	assert_false(f->sent.member.again);
}

static void only_so_many_ask(void **state)
{
	static struct asker askers[MEMBER_ASKED_MAX + 1];
	struct member_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	f->cut = true;
	member_fixture_lead(f, false);
	for (i = 0; i <= MEMBER_ASKED_MAX; i++) {
		member_fixture_ask(f, &askers[i], WIRE_MEMBER_REMOVE, "n3");
	}
	assert_int_equal(askers[MEMBER_ASKED_MAX - 1].status, NOT_YET);
	assert_int_equal(askers[MEMBER_ASKED_MAX].status, -EBUSY);
	askers[1].asked.ticket = 77;
	member_withdraw(&f->member, 78);
	member_withdraw(&f->member, 77);
	assert_int_equal(askers[1].status, -EINTR);
	assert_int_equal(askers[2].status, NOT_YET);
	askers[2].asked.request.again = true; /* It was sent once. */
	member_stop(&f->member);
	f->stopped = true;
	assert_int_equal(askers[0].status, -EROFS);
	assert_int_equal(askers[2].status, -ETIMEDOUT);
	assert_int_equal(member_fixture_answer_to(f, WIRE_MEMBER_REMOVE, "n3"),
			 -EROFS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		MEMBER_TEST(a_new_leader_is_asked_again),
		MEMBER_TEST(the_same_member_is_meant_when_asked_again),
		MEMBER_TEST(a_name_may_not_be_known_yet),
		MEMBER_TEST(what_began_here_is_asked_again),
		MEMBER_TEST(what_was_refused_here_is_asked_anew),
		MEMBER_TEST(done_is_what_this_node_sees),
		MEMBER_TEST(without_a_leader_it_ends_in_time),
		MEMBER_TEST(who_leads_no_longer_is_not_asked_for_ever),
		MEMBER_TEST(while_a_checkpoint_is_installed_time_goes_on),
		MEMBER_TEST(who_asks_while_a_checkpoint_is_installed_waits),
		MEMBER_TEST(only_so_many_ask),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
