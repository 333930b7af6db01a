/*
 * Tests which sessions the leader expires, and when. Peers, proposals, the
 * store and the clock are faked; the loop, its timer and the pool are real.
 */
#include <stdatomic.h>

#include "cluster/client/session_expiry.h"
#include "store/base/check.h"
#include "store/state/store_i.h"
#include "tests/lib/test.h"

enum {
	SELF = 1,
	TIMEOUT_MS = 10000,
	DEADLINE_MS = 60000,
	BEGIN_MS = 1000000,
};

struct fixture {
	struct session_expiry expiry;
	struct loop loop;
	struct logger logger;
	struct store store; /* Only its settings. */
	struct propose propose;
	bool stopped;

	/* What the fakes return. */
	uint64_t clock_ms;
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	size_t n_sessions;
	int sessions_rv;
	struct peer peers[8]; /* Indexed by id. */

	/* What the fakes have recorded. */
	atomic_uint scans;
	struct proposal *proposed;
	unsigned n_proposed;
};

static struct fixture *current;

/* The linker substitutes these for the real functions (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
uint64_t __wrap_uv_now(const uv_loop_t *uv);
int __wrap_store_sessions(struct store *store, struct store_session_info *out,
			  size_t *n);
void __wrap_propose_add(struct propose *propose, struct proposal *p,
			uint64_t now_ms);

struct peer *__wrap_peers_find(struct peers *, uint64_t id)
{
	return id < ARRAY_SIZE(current->peers) && current->peers[id].id != 0
		       ? &current->peers[id]
		       : NULL;
}

uint64_t __wrap_uv_now(const uv_loop_t *)
{
	return current->clock_ms;
}

int __wrap_store_sessions(struct store *, struct store_session_info *out,
			  size_t *n)
{
	current->scans++;
	if (current->sessions_rv == 0) {
		memcpy(out, current->sessions,
		       current->n_sessions * sizeof(current->sessions[0]));
		*n = current->n_sessions;
	}
	return current->sessions_rv;
}

void __wrap_propose_add(struct propose *, struct proposal *p, uint64_t now_ms)
{
	assert_int_equal(now_ms, current->clock_ms);
	assert_int_equal(p->command.type, COMMAND_SESSION_EXPIRE);
	assert_null(current->proposed); /* One at a time. */
	current->proposed = p;
	current->n_proposed++;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void connect_peer(struct fixture *f, uint64_t id, bool connected)
{
	f->peers[id].id = id;
	f->peers[id].is_member = true;
	/* It is only compared with NULL. */
	f->peers[id].connection =
		connected ? (struct connection *)(void *)f : NULL;
}

static void open_session(struct fixture *f, uint64_t session, uint64_t node_id)
{
	f->sessions[f->n_sessions++] = (struct store_session_info){
		.session = session, .node_id = node_id};
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct session_expiry_config config;

	assert_non_null(f);
	current = f;
	f->logger.fd = -1;
	f->clock_ms = BEGIN_MS;
	f->propose.session_open = true;
	open_session(f, 0x11, SELF);
	open_session(f, 0x22, 2);
	open_session(f, 0x33, 3);
	connect_peer(f, 2, true);
	connect_peer(f, 3, true);
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	config = (struct session_expiry_config){
		.loop = &f->loop,
		.store = &f->store,
		.propose = &f->propose,
		.logger = &f->logger,
		.node_id = SELF,
		.session_timeout_ms = TIMEOUT_MS,
		.served_ms = &f->clock_ms,
	};
	session_expiry_init(&f->expiry, &config);
	*state = f;
	return 0;
}

static void stop(struct fixture *f) ON_LOOP
{
	session_expiry_stop(&f->expiry);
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

#define FIXTURE struct fixture *f, set_up, tear_down

/* Fires the timer, which starts a scan in the pool. */
static void fire_timer(struct fixture *f)
{
	f->expiry.timer.timer_cb(&f->expiry.timer);
	assert_true(f->expiry.job.running);
}

static void wait_for_scans(struct fixture *f, unsigned scans)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->scans < scans || f->expiry.job.running) {
		assert_true(clock_ms() < deadline_ms);
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
}

/* Fires the timer and waits for the scan to finish. */
static void tick(struct fixture *f)
{
	unsigned scans = f->scans;

	fire_timer(f);
	wait_for_scans(f, scans + 1);
}

/* Advances the clock, then runs one tick. */
static void tick_after(struct fixture *f, uint64_t ms)
{
	f->clock_ms += ms;
	tick(f);
}

/* Completes the pending proposal and returns the session that it expires. */
static uint64_t complete_proposal(struct fixture *f, int status, bool applied)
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

static void lead(struct fixture *f) ON_LOOP
{
	session_expiry_set_leading(&f->expiry, true);
	tick(f);
}

/* ---- Tests ------------------------------------------------------------ */

TEST(a_connected_node_keeps_its_session, FIXTURE)
{
	assert_on_loop();
	lead(f);
	tick_after(f, TIMEOUT_MS + 1);
	tick_after(f, (uint64_t)100 * TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
}

/* A node that takes itself for a standby ignores the notice, and dials again.
 */
TEST(a_removed_node_loses_its_session_although_it_is_connected, FIXTURE)
{
	assert_on_loop();
	lead(f);
	f->peers[2].is_member = false;
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x22);
}

/* The timeout counts from the last tick at which the node was connected. */
TEST(a_disconnected_node_loses_its_session, FIXTURE)
{
	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS / 2);
	tick_after(f, TIMEOUT_MS / 2);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x22);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 1);
}

TEST(reconnecting_restarts_the_timeout, FIXTURE)
{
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

/* The node connects twice between ticks, the second time after a restart. */
TEST(a_brief_connection_restarts_the_timeout, FIXTURE)
{
	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS);
	session_expiry_renew(&f->expiry, 2);
	tick_after(f, TIMEOUT_MS);
	f->sessions[1].session = 0x23;
	tick_after(f, 1);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x23);
}

TEST(a_gap_does_not_count, FIXTURE)
{
	const struct expiry_gap gap = {BEGIN_MS + 1, BEGIN_MS + 1 + 60000};

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	session_expiry_postpone(&f->expiry, gap);
	tick_after(f, 60000);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
}

/* For example a member that has been removed. */
TEST(an_unknown_node_counts_as_disconnected, FIXTURE)
{
	assert_on_loop();
	open_session(f, 0x99, 99);
	lead(f);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x99);
}

/* The timer repeats, and a scan does not start while another is running. */
TEST(scans_are_periodic_and_do_not_overlap, FIXTURE)
{
	assert_on_loop();
	session_expiry_set_leading(&f->expiry, true);
	wait_for_scans(f, 2);
	assert_int_equal(uv_timer_stop(&f->expiry.timer), 0);
	f->scans = 2;
	fire_timer(f);
	fire_timer(f);
	wait_for_scans(f, 3);
	assert_int_equal(f->scans, 3);
}

/* It does not know how long a node has been disconnected. */
TEST(a_new_leader_restarts_all_timeouts, FIXTURE)
{
	assert_on_loop();
	connect_peer(f, 2, false);
	lead(f);
	tick_after(f, TIMEOUT_MS);
	session_expiry_set_leading(&f->expiry, true); /* No change. */
	session_expiry_set_leading(&f->expiry, false);
	f->clock_ms += TIMEOUT_MS;
	lead(f);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 1);
}

TEST(a_new_session_gets_the_full_timeout, FIXTURE)
{
	assert_on_loop();
	lead(f);
	tick_after(f, (uint64_t)5 * TIMEOUT_MS);
	open_session(f, 0x44, 4);
	tick_after(f, 1);
	tick_after(f, TIMEOUT_MS);
	assert_int_equal(f->n_proposed, 0);
	tick_after(f, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x44);
}

/* A restarted daemon has both an old and a new session. */
TEST(every_session_of_a_disconnected_node_expires, FIXTURE)
{
	assert_on_loop();
	open_session(f, 0x23, 2);
	lead(f);
	connect_peer(f, 2, false);
	tick_after(f, TIMEOUT_MS + 1);
	assert_int_equal(f->n_proposed, 1);
	tick_after(f, 1); /* The first proposal is still in flight. */
	assert_int_equal(f->n_proposed, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x22);
	tick_after(f, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x23);
}

TEST(a_failed_expiry_is_retried, FIXTURE)
{
	static const int errors[] = {-EROFS, -ETIMEDOUT};
	unsigned i;

	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->clock_ms += TIMEOUT_MS;
	for (i = 0; i < ARRAY_SIZE(errors); i++) {
		tick_after(f, 1);
		assert_int_equal(f->n_proposed, i + 1);
		assert_int_equal(complete_proposal(f, errors[i], false), 0x22);
	}
	tick_after(f, 1);
	assert_int_equal(f->n_proposed, 3);
}

/* Reporting the corruption is left to the apply thread. */
TEST(sessions_that_cannot_be_read_are_not_ended, FIXTURE)
{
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

TEST(a_full_session_table_is_scanned, FIXTURE)
{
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
		(void)complete_proposal(f, 0, true);
		tick(f);
	}
	assert_int_equal(f->n_sessions, 2); /* Those of this node and node 2. */
	assert_int_equal(f->n_proposed, STORE_SESSIONS_MAX - 2);
}

/* ---- Not leading ------------------------------------------------------ */

TEST(a_follower_does_not_scan, FIXTURE)
{
	assert_on_loop();
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	session_expiry_set_leading(&f->expiry, true);
	session_expiry_set_leading(&f->expiry, false);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->scans, 0);
}

/* Leadership is lost while the scan is running. */
TEST(a_deposed_leader_expires_nothing, FIXTURE)
{
	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->clock_ms += TIMEOUT_MS + 1;
	fire_timer(f);
	session_expiry_set_leading(&f->expiry, false);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->n_proposed, 0);
}

TEST(stopping_during_a_scan_expires_nothing, FIXTURE)
{
	assert_on_loop();
	lead(f);
	connect_peer(f, 2, false);
	f->clock_ms += TIMEOUT_MS + 1;
	fire_timer(f);
	stop(f);
	assert_int_equal(f->n_proposed, 0);
	/* Harmless after stopping. */
	session_expiry_set_leading(&f->expiry, false);
}

static void store_timeout(struct fixture *f, uint64_t ms)
{
	f->store.state.settings.plus_one[SETTING_SESSION_TIMEOUT] = ms + 1;
	store_publish_settings(&f->store);
}

static void cut_off(struct fixture *f, uint64_t id)
{
	connect_peer(f, id, false);
	f->peers[id].received_ms = f->clock_ms;
}

TEST(a_raised_timeout_applies_to_a_node_that_is_already_away, FIXTURE)
{
	thread_become_loop();
	session_expiry_set_leading(&f->expiry, true);
	cut_off(f, 2);
	tick(f);
	f->propose.session_open = false; /* The leader still replays its log. */
	tick_after(f, TIMEOUT_MS + 1);
	store_timeout(f, TIMEOUT_MS + 5000);
	f->propose.session_open = true;
	tick_after(f, 4999);
	assert_null(f->proposed);
	tick_after(f, 1);
	assert_int_equal(complete_proposal(f, 0, true), 0x22);
}

TEST(a_lowered_timeout_spares_a_node_that_was_away_even_under_a_new_leader,
     FIXTURE)
{
	thread_become_loop();
	session_expiry_set_leading(&f->expiry, false);
	cut_off(f, 2);
	f->clock_ms++;
	store_timeout(f, 1000);
	session_expiry_set_leading(&f->expiry, false);
	f->clock_ms++;
	cut_off(f, 3);
	session_expiry_set_leading(&f->expiry, true);
	tick(f);
	tick_after(f, 1001);
	assert_int_equal(complete_proposal(f, 0, true), 0x33);
	tick_after(f, TIMEOUT_MS);
	assert_null(f->proposed);
	tick_after(f, PEERS_SILENCE_MS);
	assert_int_equal(complete_proposal(f, 0, true), 0x22);
}
