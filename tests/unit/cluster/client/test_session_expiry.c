/*
 * cluster/liveness: whose session the leader ends, and when. Peers and
 * proposals are the test's; the loop, its timer and the pool are real, but for
 * what time it is.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/client/session_expiry.h"
#include "store/base/check.h"

enum {
	SELF = 1,
	TIMEOUT_MS = 10000,
	DEADLINE_MS = 60000,
	BEGIN_MS = 1000000,
};

struct fixture {
	struct liveness liveness;
	struct loop loop;
	struct logger logger;
	bool stopped;

	/* What they answer. */
	uint64_t clock_ms;
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	size_t n_sessions;
	int sessions_rv;
	struct peer peers[8]; /* By their numbers. */

	/* What they were asked. */
	atomic_uint looks;
	struct proposal *proposed;
	unsigned n_proposed;
};

static struct fixture *now;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
uint64_t __wrap_uv_now(const uv_loop_t *uv);
int __wrap_store_sessions(struct store *store, struct store_session_info *out,
			  size_t *n);
void __wrap_propose_add(struct propose *propose, struct proposal *p,
			uint64_t now_ms);

struct peer *__wrap_peers_find(struct peers *peers, uint64_t id)
{
	(void)peers;
	return id < ARRAY_SIZE(now->peers) && now->peers[id].id != 0
		       ? &now->peers[id]
		       : NULL;
}

uint64_t __wrap_uv_now(const uv_loop_t *uv)
{
	(void)uv;
	return now->clock_ms;
}

int __wrap_store_sessions(struct store *store, struct store_session_info *out,
			  size_t *n)
{
	(void)store;
	now->looks++;
	if (now->sessions_rv == 0) {
		memcpy(out, now->sessions,
		       now->n_sessions * sizeof(now->sessions[0]));
		*n = now->n_sessions;
	}
	return now->sessions_rv;
}

void __wrap_propose_add(struct propose *propose, struct proposal *p,
			uint64_t now_ms)
{
	(void)propose;
	assert_int_equal(now_ms, now->clock_ms);
	assert_int_equal(p->command.type, COMMAND_SESSION_EXPIRE);
	assert_null(now->proposed); /* One at a time. */
	now->proposed = p;
	now->n_proposed++;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void connect_peer(struct fixture *f, uint64_t id, bool connected)
{
	f->peers[id].id = id;
	/* Only looked at: is there one? */
	f->peers[id].link = connected ? (struct link *)(void *)f : NULL;
}

static void open_session(struct fixture *f, uint64_t session, uint64_t node_id)
{
	f->sessions[f->n_sessions++] = (struct store_session_info){
		.session = session, .node_id = node_id};
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct liveness_config config;

	assert_non_null(f);
	now = f;
	f->logger.fd = -1;
	f->clock_ms = BEGIN_MS;
	open_session(f, 0x11, SELF);
	open_session(f, 0x22, 2);
	open_session(f, 0x33, 3);
	connect_peer(f, 2, true);
	connect_peer(f, 3, true);
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	config = (struct liveness_config){
		.loop = &f->loop,
		.logger = &f->logger,
		.node_id = SELF,
		.session_timeout_ms = TIMEOUT_MS,
	};
	liveness_init(&f->liveness, &config);
	*state = f;
	return 0;
}

static void stop(struct fixture *f) ON_LOOP;

static void stop(struct fixture *f)
{
	liveness_stop(&f->liveness);
	f->stopped = true;
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	if (!f->stopped) {
		stop(f);
	}
	assert_int_equal(uv_loop_close(&f->loop.uv), 0);
	free(f);
	return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* The timer rings; what it begins runs in the pool. */
static void ring(struct fixture *f)
{
	f->liveness.timer.timer_cb(&f->liveness.timer);
	assert_true(f->liveness.working);
}

static void wait_for_looks(struct fixture *f, unsigned looks)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->looks < looks || f->liveness.working) {
		assert_true(clock_ms() < deadline_ms);
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
}

/* It rings, and what that began has ended. */
static void tick(struct fixture *f)
{
	unsigned looks = f->looks;

	ring(f);
	wait_for_looks(f, looks + 1);
}

/* So much later it rings. */
static void tick_after(struct fixture *f, uint64_t ms)
{
	f->clock_ms += ms;
	tick(f);
}

/* The proposal's end; what was to be expired by it is returned. */
static uint64_t answer(struct fixture *f, int status, bool applied)
{
	struct proposal *p = f->proposed;
	uint64_t session;
	size_t i;

	assert_non_null(p);
	session = p->command.target;
	for (i = 0; applied && i < f->n_sessions; i++) {
		if (f->sessions[i].session == session) {
			f->sessions[i] = f->sessions[--f->n_sessions];
		}
	}
	f->proposed = NULL;
	p->cb(p, status, NULL);
	return session;
}

static void lead(struct fixture *f) ON_LOOP;

static void lead(struct fixture *f)
{
	liveness_set_leading(&f->liveness, true);
	tick(f);
}

/* ---- Tests ------------------------------------------------------------ */

static void who_is_connected_lives_for_ever(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	tick_after(f, TIMEOUT_MS + 1);
	tick_after(f, (uint64_t)100 * TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
}

/* From when it was heard last, not from when that was noticed. */
static void who_is_silent_for_too_long_loses_the_session(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS / 2);
	tick_after(f, TIMEOUT_MS / 2);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
	assert_int_equal(answer(f, 0, true), 0x22);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 1);
}

static void a_sign_of_life_gives_the_whole_time_again(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS);
	connect_peer(f, 2, true);
	tick_after(f, 1);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
}

/* A node that is not a member any more: nobody knows it. */
static void who_is_no_peer_is_silent(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	open_session(f, 0x99, 99);
	lead(f);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(answer(f, 0, true), 0x99);
}

/* By itself, again and again; a second look does not begin within the first. */
static void it_looks_now_and_then(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	liveness_set_leading(&f->liveness, true);
	wait_for_looks(f, 2);
	assert_int_equal(uv_timer_stop(&f->liveness.timer), 0);
	f->looks = 2;
	ring(f);
	ring(f);
	wait_for_looks(f, 3);
	assert_int_equal(f->looks, 3);
}

/* A new leader has not listened before. */
static void a_new_leader_gives_everyone_the_whole_time(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	connect_peer(f, 2, false);
	lead(f);
	tick_after(f, TIMEOUT_MS);
	liveness_set_leading(&f->liveness, true); /* It still does. */
	liveness_set_leading(&f->liveness, false);
	f->clock_ms += TIMEOUT_MS;
	lead(f);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
}

/* So does one that opened its session just now. */
static void a_new_session_has_the_whole_time(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	tick_after(f, (uint64_t)5 * TIMEOUT_MS);
	open_session(f, 0x44, 4);
	tick_after(f, 1);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(answer(f, 0, true), 0x44);
}

/* Of a daemon that was started again: both are the node's. */
static void each_session_of_a_silent_node_ends(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	open_session(f, 0x23, 2);
	lead(f);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS + 1);
	assert_int_equal(f->n_proposed, 1);
	tick_after(f, 1); /* The first one is not answered yet. */
	assert_int_equal(f->n_proposed, 1);
	assert_int_equal(answer(f, 0, true), 0x22);
	tick_after(f, 1);
	assert_int_equal(answer(f, 0, true), 0x23);
}

static void what_was_not_proposed_is_proposed_again(void **state)
{
	static const int errors[] = {-EROFS, -ETIMEDOUT};
	struct fixture *f = *state;
	unsigned i;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->clock_ms += TIMEOUT_MS;
	for (i = 0; i < ARRAY_SIZE(errors); i++) {
		tick_after(f, 1);
		assert_int_equal(f->n_proposed, i + 1);
		assert_int_equal(answer(f, errors[i], false), 0x22);
	}
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 3);
}

/* Whoever applies finds the damage, and says so. */
static void sessions_that_cannot_be_read_are_not_ended(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->sessions_rv = -EIO;
	tick_after(f, (uint64_t)2 * TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	f->sessions_rv = 0;
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
}

static void all_sessions_that_there_may_be_are_looked_at(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	while (f->n_sessions < STORE_SESSIONS_MAX) {
		open_session(f, 1000 + f->n_sessions, 1000 + f->n_sessions);
		connect_peer(f, 3, true);
	}
	f->sessions[STORE_SESSIONS_MAX - 1].node_id = 3;
	connect_peer(f, 3, false);
	lead(f);
	tick_after(f, TIMEOUT_MS + 1);
	while (f->proposed != NULL) {
		(void)answer(f, 0, true);
		tick(f);
	}
	assert_int_equal(f->n_sessions, 2); /* This node's, and 2's. */
	assert_int_equal(f->n_proposed, STORE_SESSIONS_MAX - 2);
}

/* ---- Not leading ------------------------------------------------------ */

static void who_does_not_lead_ends_nothing(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	liveness_set_leading(&f->liveness, true);
	liveness_set_leading(&f->liveness, false);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->looks, 0);
}

/* While the pool looked. */
static void who_led_a_moment_ago_ends_nothing(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->clock_ms += TIMEOUT_MS + 1;
	ring(f);
	liveness_set_leading(&f->liveness, false);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->n_proposed, 0);
}

static void stopped_while_it_looks_it_ends_nothing(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->clock_ms += TIMEOUT_MS + 1;
	ring(f);
	stop(f);
	assert_int_equal(f->n_proposed, 0);
	liveness_set_leading(&f->liveness, false); /* The node says so yet. */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(who_is_connected_lives_for_ever),
		TEST(who_is_silent_for_too_long_loses_the_session),
		TEST(a_sign_of_life_gives_the_whole_time_again),
		TEST(who_is_no_peer_is_silent),
		TEST(it_looks_now_and_then),
		TEST(a_new_leader_gives_everyone_the_whole_time),
		TEST(a_new_session_has_the_whole_time),
		TEST(each_session_of_a_silent_node_ends),
		TEST(what_was_not_proposed_is_proposed_again),
		TEST(sessions_that_cannot_be_read_are_not_ended),
		TEST(all_sessions_that_there_may_be_are_looked_at),
		TEST(who_does_not_lead_ends_nothing),
		TEST(who_led_a_moment_ago_ends_nothing),
		TEST(stopped_while_it_looks_it_ends_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
