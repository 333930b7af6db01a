/*
 * cluster/outbox: messages to peers, of a core whose role and commit index the
 * test says; what goes out and what is fetched is kept.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"

enum {
	TERM = 3,
	EPOCH = 8,
	ID = 2,
	SENT_MAX = CONSENSUS_QUEUE_MAX + 16,
	FIRST = 10, /* That the window holds. */
	HELD = 5,
	NOW_MS = 5000,
	LATER_MS,
};

struct sent {
	uint64_t peer;
	int type;
	uint64_t prev_index;
	uint64_t prev_term;
	uint64_t commit;
	unsigned n;
	uint64_t first; /* Index of the first entry; 0: none. */
};

struct fixture {
	struct logger logger;
	struct consensus c;
	struct sent sent[SENT_MAX];
	unsigned sent_n;
	uint64_t fetched_first;
	size_t fetched_n;
	unsigned fetches;
	uint64_t checkpoint;
	bool full; /* What send_it() says of the line. */
};

static bool send_it(void *ctx, uint64_t peer, const struct raft_message *m,
		    struct entry *const *entries)
{
	struct fixture *f = ctx;
	struct sent *s = &f->sent[f->sent_n++];

	assert_true(f->sent_n <= SENT_MAX);
	*s = (struct sent){.peer = peer, .type = (int)m->type};
	if (m->type == RAFT_APPEND_ENTRIES) {
		s->prev_index = m->append_entries.prev_log_index;
		s->prev_term = m->append_entries.prev_log_term;
		s->commit = m->append_entries.leader_commit;
		s->n = m->append_entries.n_entries;
		s->first = s->n > 0 ? entries[0]->index : 0;
	}
	return !f->full;
}

static void fetch(void *ctx, uint64_t peer, uint64_t first, size_t n)
{
	struct fixture *f = ctx;

	assert_int_equal(peer, ID);
	f->fetches++;
	f->fetched_first = first;
	f->fetched_n = n;
}

static void checkpoint(void *ctx, uint64_t peer)
{
	struct fixture *f = ctx;

	f->checkpoint = peer;
}

static struct entry *make(enum entry_type type, uint64_t index, uint32_t len)
{
	struct entry *entry = entry_new(type, len);

	memset(entry->data, 0, len);
	entry->index = index;
	entry->term = TERM;
	return entry;
}

static void push(struct fixture *f, enum entry_type type, uint32_t len)
{
	struct entry *entry = make(type, window_last(&f->c.window) + 1, len);

	window_push(&f->c.window, entry);
	entry_unref(entry);
}

/* It leads, peer ID is connected, the window holds FIRST and some more. */
static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	int i;

	f->logger.fd = -1;
	f->c.config.logger = &f->logger;
	f->c.config.io = (struct consensus_io){
		.ctx = f,
		.send = send_it,
		.fetch = fetch,
		.checkpoint = checkpoint,
	};
	f->c.raft.state = RAFT_LEADER;
	f->c.raft.current_term = TERM;
	f->c.raft.commit_index = FIRST;
	raft_configuration_init(&f->c.raft.configuration);
	assert_int_equal(raft_configuration_add(&f->c.raft.configuration, ID,
						"h2:1", RAFT_VOTER),
			 0);
	window_init(&f->c.window, FIRST);
	for (i = 0; i < HELD; i++) {
		push(f, ENTRY_COMMAND, 10);
	}
	consensus_connected(&f->c, ID, EPOCH);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	outbox_close(&f->c);
	window_fini(&f->c.window);
	raft_configuration_close(&f->c.raft.configuration);
	free(f);
	return 0;
}

/* The core's message: n entries after `prev`. */
static void append(struct fixture *f, uint64_t prev, unsigned n)
{
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES,
		.server_id = ID,
		.append_entries = {.term = TERM,
				   .prev_log_index = prev,
				   .prev_log_term = TERM,
				   .n_entries = n},
	};

	outbox_send(&f->c, &m);
}

/* What was asked for comes: n entries from `first` on. */
static void answer_fetch(struct fixture *f, uint64_t first, size_t n)
{
	struct entry *entries[HELD];
	size_t i;

	assert_true(n <= HELD);
	for (i = 0; i < n; i++) {
		entries[i] = make(ENTRY_COMMAND, first + i, 10);
	}
	assert_int_equal(consensus_fetched(&f->c, ID, first, entries, n), 0);
	for (i = 0; i < n; i++) {
		entry_unref(entries[i]);
	}
}

static void assert_sent(const struct fixture *f, unsigned i, uint64_t first,
			unsigned n)
{
	assert_true(i < f->sent_n);
	assert_int_equal(f->sent[i].type, RAFT_APPEND_ENTRIES);
	assert_int_equal(f->sent[i].first, first);
	assert_int_equal(f->sent[i].n, n);
	assert_int_equal(f->sent[i].prev_index, first - 1);
}

/* ---- Out of memory, and out of the log -------------------------------- */

static void what_the_window_holds_goes_out_at_once(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 1, HELD);
	assert_int_equal(f->sent_n, 1);
	assert_sent(f, 0, FIRST, HELD);
	assert_int_equal(f->sent[0].commit, FIRST);
	assert_int_equal(f->fetches, 0);
}

static void what_it_does_not_hold_is_fetched(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 4, 3);
	assert_int_equal(f->sent_n, 0);
	assert_int_equal(f->fetched_first, FIRST - 3);
	assert_int_equal(f->fetched_n, 3);
	/* In order: this one waits though it could go. */
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 0);
	answer_fetch(f, FIRST - 3, 3);
	assert_int_equal(f->sent_n, 2);
	assert_sent(f, 0, FIRST - 3, 3);
	assert_sent(f, 1, FIRST, 1);
	assert_int_equal(f->fetches, 1);
}

/* The log gives as much as it likes; the rest is in the window. */
static void a_fetch_may_bring_a_part(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 3, 4);
	answer_fetch(f, FIRST - 2, 1);
	assert_sent(f, 0, FIRST - 2, 1);
	assert_int_equal(f->fetches, 2);
	assert_int_equal(f->fetched_first, FIRST - 1);
	answer_fetch(f, FIRST - 1, 1);
	assert_sent(f, 1, FIRST - 1, 1);
	assert_sent(f, 2, FIRST, 2);
	assert_int_equal(f->sent_n, 3);
}

static void a_fetch_brings_no_more_than_was_asked_for(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 4, 1);
	answer_fetch(f, FIRST - 3, 3);
	assert_int_equal(f->sent_n, 1);
	assert_sent(f, 0, FIRST - 3, 1);
}

/* Forgotten meanwhile: the core tries again by itself. */
static void a_fetch_that_brings_nothing_loses_the_message(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 4, 3);
	append(f, FIRST - 1, 1);
	answer_fetch(f, FIRST - 3, 0);
	assert_int_equal(f->sent_n, 1);
	assert_sent(f, 0, FIRST, 1);
}

static void a_fetch_of_something_else_is_not_sent(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 4, 3);
	answer_fetch(f, FIRST - 2, 3);
	assert_int_equal(f->sent_n, 0);
	assert_null(outbox_peer(&f->c, ID)->queue);
}

/* ---- Cutting ---------------------------------------------------------- */

static void a_message_is_cut_to_its_size(void **state)
{
	struct fixture *f = *state;

	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES); /* Alone it may. */
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES / 2);
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES / 4);
	append(f, FIRST - 1, HELD + 3);
	assert_int_equal(f->sent_n, 3);
	assert_sent(f, 0, FIRST, HELD);
	assert_sent(f, 1, FIRST + HELD, 1);
	assert_sent(f, 2, FIRST + HELD + 1, 2);
	assert_int_equal(f->sent[2].prev_term, TERM);
}

/* Guard C: libraft looks for it there only. */
static void a_change_comes_first_in_its_message(void **state)
{
	struct fixture *f = *state;

	push(f, ENTRY_CHANGE, 10);
	push(f, ENTRY_COMMAND, 10);
	append(f, FIRST - 1, HELD + 2);
	assert_int_equal(f->sent_n, 2);
	assert_sent(f, 0, FIRST, HELD);
	assert_sent(f, 1, FIRST + HELD, 2);
	f->sent_n = 0;
	f->c.config.guards_off = CONSENSUS_GUARD_C;
	append(f, FIRST - 1, HELD + 2);
	assert_int_equal(f->sent_n, 1);
}

/* ---- What is lost ----------------------------------------------------- */

static void to_a_stranger_nothing_is_sent(void **state)
{
	struct fixture *f = *state;
	const struct raft_message m = {.type = RAFT_REQUEST_VOTE,
				       .server_id = ID + 1};

	outbox_send(&f->c, &m);
	assert_int_equal(f->sent_n, 0);
	assert_null(outbox_peer(&f->c, ID + 1));
	assert_null(outbox_peer(&f->c, 0)); /* No free slot is a peer. */
}

static void votes_wait_behind_entries(void **state)
{
	const struct raft_message vote = {.type = RAFT_REQUEST_VOTE,
					  .server_id = ID};
	struct fixture *f = *state;

	outbox_send(&f->c, &vote);
	assert_int_equal(f->sent_n, 1);
	append(f, FIRST - 2, 1);
	outbox_send(&f->c, &vote);
	assert_int_equal(f->sent_n, 1);
	answer_fetch(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 3);
	assert_int_equal(f->sent[2].type, RAFT_REQUEST_VOTE);
}

/* What is in them may have been replaced by the next leader's. */
static void entries_of_a_leadership_that_is_over_are_lost(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 2, 1);
	f->c.raft.state = RAFT_FOLLOWER;
	answer_fetch(f, FIRST - 1, 1);
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 0);
	f->c.raft.state = RAFT_LEADER;
	f->c.raft.current_term = TERM + 1;
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 0);
	assert_int_equal(outbox_peer(&f->c, ID)->queue_n, 0);
}

static void the_queue_has_an_end(void **state)
{
	struct fixture *f = *state;
	unsigned i;

	append(f, FIRST - 2, 1);
	for (i = 0; i < CONSENSUS_QUEUE_MAX + 5; i++) {
		append(f, FIRST - 1 + i % 2, 1);
	}
	answer_fetch(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, CONSENSUS_QUEUE_MAX);
}

/* Else all that a slow peer lacks would be in memory, once more for each. */
static void on_a_full_line_everything_waits(void **state)
{
	const struct raft_message vote = {.type = RAFT_REQUEST_VOTE,
					  .server_id = ID};
	struct fixture *f = *state;

	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES);
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES);
	f->full = true;
	append(f, FIRST + HELD - 1, 2); /* Two messages. */
	outbox_send(&f->c, &vote);
	assert_int_equal(f->sent_n, 1);
	f->c.raft.commit_index = FIRST + HELD;
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 1);
	assert_int_equal(f->fetches, 0);
	consensus_has_room(&f->c, ID);
	assert_int_equal(f->sent_n, 2);
	assert_int_equal(f->sent[1].first, FIRST + HELD + 1);
	f->full = false;
	consensus_has_room(&f->c, ID);
	assert_int_equal(f->sent_n, 3);
	assert_int_equal(f->sent[2].type, RAFT_REQUEST_VOTE);
	consensus_has_room(&f->c, ID + 1); /* It is not connected any more. */
}

/* While it installs a checkpoint it is silent, and the log grows. */
static void what_is_said_again_is_sent_once(void **state)
{
	struct fixture *f = *state;
	unsigned n;

	f->full = true;
	append(f, FIRST + HELD - 2, 1);
	for (n = 1; n <= HELD; n++) {
		append(f, FIRST - 1, n);
	}
	assert_int_equal(f->sent_n, 1);
	f->full = false;
	consensus_has_room(&f->c, ID);
	assert_int_equal(f->sent_n, 2);
	assert_sent(f, 1, FIRST, HELD);
}

static void another_connection_gets_nothing_of_the_old_one(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 2, 1);
	consensus_connected(&f->c, ID, EPOCH + 1);
	answer_fetch(f, FIRST - 1, 1); /* It was for the old one. */
	assert_int_equal(f->sent_n, 0);
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 1);
	consensus_connected(&f->c, ID, 0);
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 1);
	assert_null(outbox_peer(&f->c, ID));
}

static void there_is_room_for_so_many_peers(void **state)
{
	struct fixture *f = *state;
	uint64_t id;

	for (id = ID; id < ID + CONSENSUS_PEERS_MAX; id++) {
		consensus_connected(&f->c, id, EPOCH);
		assert_non_null(outbox_peer(&f->c, id));
	}
	consensus_connected(&f->c, id, EPOCH);
	assert_null(outbox_peer(&f->c, id));
	consensus_connected(&f->c, ID, 0);
	consensus_connected(&f->c, id, EPOCH);
	assert_non_null(outbox_peer(&f->c, id));
}

static void after_a_failure_nothing_goes_out(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 2, 1);
	f->c.failed = -EIO;
	assert_int_equal(consensus_fetched(&f->c, ID, FIRST - 1, NULL, 0),
			 -EIO);
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 0);
}

static void a_snapshot_is_a_checkpoint_beside(void **state)
{
	struct fixture *f = *state;
	const struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT,
				       .server_id = ID};

	outbox_send(&f->c, &m);
	assert_int_equal(f->checkpoint, ID);
	assert_int_equal(f->sent_n, 0);
}

/* ---- The commit index ------------------------------------------------- */

static void who_was_not_told_of_a_commit_is_told(void **state)
{
	struct fixture *f = *state;

	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 0); /* There is nothing to hang it on. */
	append(f, FIRST - 1, HELD);
	f->c.raft.commit_index = FIRST + 2;
	assert_true(consensus_flush(&f->c, NOW_MS));
	assert_false(consensus_flush(&f->c, LATER_MS));
	assert_int_equal(f->sent_n, 2);
	assert_int_equal(f->sent[1].n, 0);
	assert_int_equal(f->sent[1].prev_index, FIRST + HELD - 1);
	assert_int_equal(f->sent[1].prev_term, TERM);
	assert_int_equal(f->sent[1].commit, FIRST + 2);
	assert_false(consensus_flush(&f->c, LATER_MS)); /* Once. */
	assert_int_equal(f->sent_n, 2);
}

/* The next entries tell it, too, if they come at once. */
static void who_waits_for_nothing_is_told_of_a_commit_later(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 1, 1);
	f->c.raft.commit_index = FIRST + 1;
	assert_true(consensus_flush(&f->c, NOW_MS));
	append(f, FIRST, 1);
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 2);
	assert_int_equal(f->sent[1].commit, FIRST + 1);
	f->c.raft.commit_index = FIRST + 2;
	assert_true(consensus_flush(&f->c, LATER_MS));
	assert_false(consensus_flush(&f->c, LATER_MS + 1));
	assert_int_equal(f->sent_n, 3);
}

static void who_waits_for_it_is_told_of_a_commit_at_once(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 1, HELD);
	consensus_asked(&f->c, ID, NOW_MS);
	f->c.raft.commit_index = FIRST + 1;
	assert_false(consensus_flush(&f->c, LATER_MS));
	assert_int_equal(f->sent_n, 2);
	f->c.raft.commit_index = FIRST + 2;
	assert_true(consensus_flush(&f->c, NOW_MS + 1000)); /* No more. */
	f->c.raft.configuration_committed_index = FIRST + 2;
	assert_false(consensus_flush(&f->c, NOW_MS + 1000));
	assert_int_equal(f->sent_n, 3);
}

static void who_cannot_use_it_is_not_told_of_a_commit(void **state)
{
	struct fixture *f = *state;

	append(f, FIRST - 1, 1);
	f->c.raft.commit_index = FIRST + 1;
	f->c.raft.state = RAFT_FOLLOWER;
	assert_false(consensus_flush(&f->c, NOW_MS));
	f->c.raft.state = RAFT_LEADER;
	f->c.raft.current_term = TERM + 1; /* The anchor is of another term. */
	assert_false(consensus_flush(&f->c, NOW_MS));
	f->c.raft.current_term = TERM;
	append(f, FIRST - 2, 1); /* It is on its way with that. */
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 1);
	answer_fetch(f, FIRST - 1, 1);
	f->c.raft.commit_index = FIRST + 2;
	raft_configuration_close(&f->c.raft.configuration);
	raft_configuration_init(&f->c.raft.configuration);
	assert_false(consensus_flush(&f->c, NOW_MS)); /* No member any more. */
	assert_int_equal(f->sent_n, 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_the_window_holds_goes_out_at_once),
		TEST(what_it_does_not_hold_is_fetched),
		TEST(a_fetch_may_bring_a_part),
		TEST(a_fetch_brings_no_more_than_was_asked_for),
		TEST(a_fetch_that_brings_nothing_loses_the_message),
		TEST(a_fetch_of_something_else_is_not_sent),
		TEST(a_message_is_cut_to_its_size),
		TEST(a_change_comes_first_in_its_message),
		TEST(to_a_stranger_nothing_is_sent),
		TEST(votes_wait_behind_entries),
		TEST(entries_of_a_leadership_that_is_over_are_lost),
		TEST(the_queue_has_an_end),
		TEST(on_a_full_line_everything_waits),
		TEST(what_is_said_again_is_sent_once),
		TEST(another_connection_gets_nothing_of_the_old_one),
		TEST(there_is_room_for_so_many_peers),
		TEST(after_a_failure_nothing_goes_out),
		TEST(a_snapshot_is_a_checkpoint_beside),
		TEST(who_was_not_told_of_a_commit_is_told),
		TEST(who_waits_for_nothing_is_told_of_a_commit_later),
		TEST(who_waits_for_it_is_told_of_a_commit_at_once),
		TEST(who_cannot_use_it_is_not_told_of_a_commit),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
