/*
 * Tests the send queues of cluster/raft/send.c. The tests set libraft's role
 * and commit index directly, and record what is sent and fetched.
 */
#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum {
	TERM = 3,
	EPOCH = 8,
	ID = 2,
	SENT_MAX = CONSENSUS_QUEUE_MAX + 16,
	FIRST = 10, /* The first cached index. */
	HELD = 5,
	NOW_MS = 5000,
	LATER_MS = NOW_MS + CONSENSUS_POSTPONE_MS,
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
	uint64_t snapshot_needed;
	bool congested; /* Makes record_send() report congestion. */
};

static bool record_send(void *ctx, uint64_t peer, const struct raft_message *m,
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
	return !f->congested;
}

static void fetch(void *ctx, uint64_t peer, uint64_t first, size_t n)
{
	struct fixture *f = ctx;

	assert_int_equal(peer, ID);
	f->fetches++;
	f->fetched_first = first;
	f->fetched_n = n;
}

static void snapshot_needed(void *ctx, uint64_t peer)
{
	struct fixture *f = ctx;

	f->snapshot_needed = peer;
}

static struct entry *create(enum entry_type type, uint64_t index, uint32_t len)
{
	struct entry *entry = entry_new(type, len);

	memset(entry->data, 0, len);
	entry->index = index;
	entry->term = TERM;
	return entry;
}

static void push(struct fixture *f, enum entry_type type, uint32_t len)
{
	struct entry *entry =
		create(type, entry_cache_last(&f->c.cache) + 1, len);

	entry_cache_push(&f->c.cache, entry);
	entry_unref(entry);
}

/* Sets up a leader with peer ID connected and HELD entries cached. */
static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	int i;

	f->logger.fd = -1;
	f->c.config.logger = &f->logger;
	f->c.config.io = (struct consensus_io){
		.ctx = f,
		.send = record_send,
		.fetch = fetch,
		.snapshot_needed = snapshot_needed,
	};
	consensus_connected(&f->c, ID, EPOCH);
	f->c.raft.state = RAFT_LEADER;
	f->c.raft.current_term = TERM;
	f->c.raft.commit_index = FIRST;
	f->c.released = FIRST;
	raft_configuration_init(&f->c.raft.configuration);
	assert_int_equal(raft_configuration_add(&f->c.raft.configuration, ID,
						"h2:1", RAFT_VOTER),
			 0);
	entry_cache_init(&f->c.cache, FIRST);
	for (i = 0; i < HELD; i++) {
		push(f, ENTRY_COMMAND, 10);
	}
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	send_fini(&f->c);
	entry_cache_fini(&f->c.cache);
	raft_configuration_close(&f->c.raft.configuration);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* Sends libraft's AppendEntries for the n entries after `prev`. */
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

	send_message(&f->c, &m);
}

/* Completes the pending fetch with n entries starting at `first`. */
static void answer_fetch(struct fixture *f, uint64_t first, size_t n)
{
	struct entry *entries[HELD];
	size_t i;

	assert_true(n <= HELD);
	for (i = 0; i < n; i++) {
		entries[i] = create(ENTRY_COMMAND, first + i, 10);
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

/* ---- Cached and fetched entries --------------------------------------- */

TEST(cached_entries_are_sent_at_once, FIXTURE)
{
	append(f, FIRST - 1, HELD);
	assert_int_equal(f->sent_n, 1);
	assert_sent(f, 0, FIRST, HELD);
	assert_int_equal(f->sent[0].commit, FIRST);
	assert_int_equal(f->fetches, 0);
}

TEST(uncached_entries_are_fetched, FIXTURE)
{
	append(f, FIRST - 4, 3);
	assert_int_equal(f->sent_n, 0);
	assert_int_equal(f->fetched_first, FIRST - 3);
	assert_int_equal(f->fetched_n, 3);
	/* This entry is cached, but it must not overtake the others. */
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 0);
	answer_fetch(f, FIRST - 3, 3);
	assert_int_equal(f->sent_n, 2);
	assert_sent(f, 0, FIRST - 3, 3);
	assert_sent(f, 1, FIRST, 1);
	assert_int_equal(f->fetches, 1);
}

/* The log may return fewer entries than requested. */
TEST(a_partial_fetch_is_continued, FIXTURE)
{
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

TEST(surplus_fetched_entries_are_not_sent, FIXTURE)
{
	append(f, FIRST - 4, 1);
	answer_fetch(f, FIRST - 3, 3);
	assert_int_equal(f->sent_n, 1);
	assert_sent(f, 0, FIRST - 3, 1);
}

/* The entries were compacted in the meantime; libraft will retry. */
TEST(an_empty_fetch_drops_the_message, FIXTURE)
{
	append(f, FIRST - 4, 2);
	append(f, FIRST - 1, 1);
	answer_fetch(f, FIRST - 3, 0);
	assert_int_equal(f->sent_n, 1);
	assert_sent(f, 0, FIRST, 1);
}

TEST(a_fetch_at_the_wrong_index_is_not_sent, FIXTURE)
{
	append(f, FIRST - 4, 3);
	answer_fetch(f, FIRST - 2, 3);
	assert_int_equal(f->sent_n, 0);
	assert_null(send_find_peer(&f->c, ID)->queue);
}

/* ---- Splitting -------------------------------------------------------- */

TEST(large_messages_are_split, FIXTURE)
{
	/* Oversized, so sent alone. */
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES);
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES / 2);
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES / 4);
	append(f, FIRST - 1, HELD + 3);
	assert_int_equal(f->sent_n, 3);
	assert_sent(f, 0, FIRST, HELD);
	assert_sent(f, 1, FIRST + HELD, 1);
	assert_sent(f, 2, FIRST + HELD + 1, 2);
	assert_int_equal(f->sent[2].prev_term, TERM);
}

/* libraft handles a CHANGE correctly only in that position. */
TEST(a_change_comes_first_in_its_message, FIXTURE)
{
	push(f, ENTRY_CHANGE, 10);
	push(f, ENTRY_COMMAND, 10);
	append(f, FIRST - 1, HELD + 2);
	assert_int_equal(f->sent_n, 2);
	assert_sent(f, 0, FIRST, HELD);
	assert_sent(f, 1, FIRST + HELD, 2);
	f->sent_n = 0;
	f->c.config.guards_off = GUARD_CHANGE_FIRST;
	push(f, ENTRY_COMMAND, 10);
	push(f, ENTRY_CHANGE, 10);
	append(f, FIRST + HELD + 1, 2);
	assert_int_equal(f->sent_n, 1);
}

/* ---- Queueing and dropping -------------------------------------------- */

TEST(messages_to_unconnected_peers_are_dropped, FIXTURE)
{
	const struct raft_message m = {.type = RAFT_REQUEST_VOTE,
				       .server_id = ID + 1};

	send_message(&f->c, &m);
	assert_int_equal(f->sent_n, 0);
	assert_null(send_find_peer(&f->c, ID + 1));
	assert_null(send_find_peer(&f->c, 0)); /* A free slot is not a peer. */
}

TEST(votes_wait_behind_entries, FIXTURE)
{
	const struct raft_message vote = {.type = RAFT_REQUEST_VOTE,
					  .server_id = ID};

	send_message(&f->c, &vote);
	assert_int_equal(f->sent_n, 1);
	append(f, FIRST - 2, 1);
	send_message(&f->c, &vote);
	assert_int_equal(f->sent_n, 1);
	answer_fetch(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 3);
	assert_int_equal(f->sent[2].type, RAFT_REQUEST_VOTE);
}

/* The next leader may have replaced the entries. */
TEST(entries_of_an_earlier_leadership_are_dropped, FIXTURE)
{
	append(f, FIRST - 2, 1);
	f->c.raft.state = RAFT_FOLLOWER;
	answer_fetch(f, FIRST - 1, 1);
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 0);
	f->c.raft.state = RAFT_LEADER;
	f->c.raft.current_term = TERM + 1;
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 0);
	assert_int_equal(send_find_peer(&f->c, ID)->queue_n, 0);
}

TEST(the_queue_is_bounded, FIXTURE)
{
	const struct raft_message vote = {.type = RAFT_REQUEST_VOTE,
					  .server_id = ID};
	unsigned i;

	append(f, FIRST - 2, 1);
	for (i = 0; i < CONSENSUS_QUEUE_MAX + 5; i++) {
		send_message(&f->c, &vote);
	}
	answer_fetch(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, CONSENSUS_QUEUE_MAX);
}

/* Otherwise the whole backlog of each slow peer would be held in memory. */
TEST(congestion_pauses_the_queue, FIXTURE)
{
	const struct raft_message vote = {.type = RAFT_REQUEST_VOTE,
					  .server_id = ID};

	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES);
	push(f, ENTRY_COMMAND, CONSENSUS_MESSAGE_BYTES);
	f->congested = true;
	append(f, FIRST + HELD - 1, 2); /* Two messages. */
	send_message(&f->c, &vote);
	assert_int_equal(f->sent_n, 1);
	f->c.raft.commit_index = FIRST + HELD;
	f->c.released = FIRST + HELD;
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 1);
	assert_int_equal(f->fetches, 0);
	consensus_peer_writable(&f->c, ID);
	assert_int_equal(f->sent_n, 2);
	assert_int_equal(f->sent[1].first, FIRST + HELD + 1);
	f->congested = false;
	consensus_peer_writable(&f->c, ID);
	assert_int_equal(f->sent_n, 3);
	assert_int_equal(f->sent[2].type, RAFT_REQUEST_VOTE);
	/* An unknown peer is ignored. */
	consensus_peer_writable(&f->c, ID + 1);
}

/* A follower that is installing a snapshot is silent while the log grows. */
TEST(repeated_messages_are_merged, FIXTURE)
{
	unsigned n;

	f->congested = true;
	append(f, FIRST - 1, 0);
	for (n = 1; n <= HELD; n++) {
		append(f, FIRST - 1, n);
	}
	assert_int_equal(f->sent_n, 1);
	f->congested = false;
	consensus_peer_writable(&f->c, ID);
	assert_int_equal(f->sent_n, 2);
	assert_sent(f, 1, FIRST, HELD);
}

TEST(reconnecting_clears_the_queue, FIXTURE)
{
	append(f, FIRST - 2, 1);
	consensus_connected(&f->c, ID, EPOCH + 1);
	answer_fetch(f, FIRST - 1, 1); /* Requested for the old connection. */
	assert_int_equal(f->sent_n, 0);
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 1);
	consensus_connected(&f->c, ID, 0);
	append(f, FIRST - 1, 1);
	assert_int_equal(f->sent_n, 1);
	assert_null(send_find_peer(&f->c, ID));
}

TEST(the_number_of_peers_is_limited, FIXTURE)
{
	uint64_t id;

	for (id = ID; id < ID + CONSENSUS_PEERS_MAX; id++) {
		consensus_connected(&f->c, id, EPOCH);
		assert_non_null(send_find_peer(&f->c, id));
	}
	consensus_connected(&f->c, id, EPOCH);
	assert_null(send_find_peer(&f->c, id));
	consensus_connected(&f->c, ID, 0);
	consensus_connected(&f->c, id, EPOCH);
	assert_non_null(send_find_peer(&f->c, id));
}

TEST(after_a_failure_nothing_goes_out, FIXTURE)
{
	append(f, FIRST - 2, 1);
	f->c.failed = -EIO;
	assert_int_equal(consensus_fetched(&f->c, ID, FIRST - 1, NULL, 0),
			 -EIO);
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 0);
}

TEST(install_snapshot_becomes_a_callback, FIXTURE)
{
	const struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT,
				       .server_id = ID};

	send_message(&f->c, &m);
	assert_int_equal(f->snapshot_needed, ID);
	assert_int_equal(f->sent_n, 0);
}

/* Returns whether this reply to an AppendEntries is sent. */
static bool reply(struct fixture *f, uint64_t term, uint64_t last,
		  uint64_t rejected)
{
	const unsigned before = f->sent_n;
	const struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES_RESULT,
		.server_id = ID,
		.append_entries_result = {.term = term,
					  .rejected = rejected,
					  .last_log_index = last},
	};

	send_message(&f->c, &m);
	return f->sent_n > before;
}

TEST(only_a_repeated_recent_success_is_omitted, FIXTURE)
{
	f->c.config.heartbeat_ms = 100;
	f->c.raft.now = NOW_MS;
	assert_true(reply(f, TERM, 7, 0));
	assert_false(reply(f, TERM, 7, 0));
	assert_true(reply(f, TERM, 8, 0));
	assert_true(reply(f, TERM, 8, 9));
	assert_true(reply(f, TERM, 8, 9));
	assert_true(reply(f, TERM, 8, 0));
	assert_true(reply(f, TERM + 1, 8, 0));
	f->c.raft.now += 24;
	assert_false(reply(f, TERM + 1, 8, 0));
	f->c.raft.now += 1;
	assert_true(reply(f, TERM + 1, 8, 0));
	consensus_connected(&f->c, ID, EPOCH + 1);
	assert_true(reply(f, TERM + 1, 8, 0));
}

/* ---- Sending each entry once ------------------------------------------ */

static void receive_result(struct fixture *f, uint64_t last, uint64_t rejected)
{
	const struct raft_append_entries_result result = {
		.term = TERM, .rejected = rejected, .last_log_index = last};

	send_note_result(&f->c, send_find_peer(&f->c, ID), &result, 0);
}

TEST(entries_on_their_way_are_not_repeated, FIXTURE)
{
	append(f, FIRST - 1, 2);
	append(f, FIRST - 1, 2);
	assert_int_equal(f->sent[1].n, 0);
	assert_int_equal(f->sent[1].prev_index, FIRST + 1);
	append(f, FIRST - 1, 3);
	assert_sent(f, 2, FIRST + 2, 1);
}

TEST(rejected_entries_are_repeated_once_the_logs_match, FIXTURE)
{
	append(f, FIRST + 1, 2);
	receive_result(f, FIRST - 1, FIRST + 1);
	append(f, FIRST - 1, HELD);
	receive_result(f, 0, 0); /* It acknowledges nothing. */
	append(f, FIRST - 1, HELD);
	assert_int_equal(f->sent[1].n + f->sent[2].n, 0);
	receive_result(f, FIRST - 1, 0);
	append(f, FIRST - 1, HELD);
	assert_sent(f, 3, FIRST, HELD);
}

TEST(a_new_connection_starts_with_an_empty_message, FIXTURE)
{
	consensus_connected(&f->c, ID, EPOCH + 1);
	append(f, FIRST - 1, HELD);
	assert_int_equal(f->sent_n, 1);
	assert_int_equal(f->sent[0].n, 0);
}

TEST(small_writes_do_not_overflow_a_congested_queue, FIXTURE)
{
	f->congested = true;
	for (unsigned i = 0; i <= SENT_MAX; i++) {
		push(f, ENTRY_COMMAND, 10);
		append(f, FIRST - 1 + i, 1);
	}
	consensus_peer_writable(&f->c, ID);
	assert_sent(f, 1, FIRST + 1, SENT_MAX);
}

/* ---- The commit index ------------------------------------------------- */

TEST(flush_sends_a_new_commit_index, FIXTURE)
{
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 0); /* No prev_log_index is known yet. */
	append(f, FIRST - 1, HELD);
	f->c.raft.commit_index = FIRST + 2;
	f->c.released = FIRST + 2;
	assert_true(consensus_flush(&f->c, NOW_MS));
	assert_false(consensus_flush(&f->c, LATER_MS));
	assert_int_equal(f->sent_n, 2);
	assert_int_equal(f->sent[1].n, 0);
	assert_int_equal(f->sent[1].prev_index, FIRST + HELD - 1);
	assert_int_equal(f->sent[1].prev_term, TERM);
	assert_int_equal(f->sent[1].commit, FIRST + 2);
	/* It is sent only once. */
	assert_false(consensus_flush(&f->c, LATER_MS));
	assert_int_equal(f->sent_n, 2);
}

/* Entries that are sent soon afterwards carry the commit index. */
TEST(flush_postpones_an_idle_follower, FIXTURE)
{
	append(f, FIRST - 1, 1);
	f->c.raft.commit_index = FIRST + 1;
	f->c.released = FIRST + 1;
	assert_true(consensus_flush(&f->c, NOW_MS));
	append(f, FIRST, 1);
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 2);
	assert_int_equal(f->sent[1].commit, FIRST + 1);
	f->c.raft.commit_index = FIRST + 2;
	f->c.released = FIRST + 2;
	assert_true(consensus_flush(&f->c, LATER_MS));
	assert_false(consensus_flush(&f->c, LATER_MS + CONSENSUS_POSTPONE_MS));
	assert_int_equal(f->sent_n, 3);
}

TEST(flush_does_not_postpone_a_waiting_follower, FIXTURE)
{
	append(f, FIRST - 1, HELD);
	consensus_note_request(&f->c, ID, NOW_MS);
	f->c.raft.commit_index = FIRST + 1;
	f->c.released = FIRST + 1;
	assert_false(consensus_flush(&f->c, LATER_MS));
	assert_int_equal(f->sent_n, 2);
	f->c.raft.commit_index = FIRST + 2;
	f->c.released = FIRST + 2;
	/* The request is too old. */
	assert_true(consensus_flush(&f->c, NOW_MS + 1000));
	f->c.raft.configuration_committed_index = FIRST + 2;
	assert_false(consensus_flush(&f->c, NOW_MS + 1000));
	assert_int_equal(f->sent_n, 3);
}

TEST(flush_skips_peers_that_cannot_use_it, FIXTURE)
{
	append(f, FIRST - 1, 1);
	f->c.raft.commit_index = FIRST + 1;
	f->c.released = FIRST + 1;
	f->c.raft.state = RAFT_FOLLOWER;
	assert_false(consensus_flush(&f->c, NOW_MS));
	f->c.raft.state = RAFT_LEADER;
	/* The last message is of an older term. */
	f->c.raft.current_term = TERM + 1;
	assert_false(consensus_flush(&f->c, NOW_MS));
	f->c.raft.current_term = TERM;
	append(f, FIRST + HELD - 1, 1); /* This queued message will carry it. */
	assert_false(consensus_flush(&f->c, NOW_MS));
	assert_int_equal(f->sent_n, 1);
	answer_fetch(f, FIRST + HELD, 1);
	f->c.raft.commit_index = FIRST + 2;
	f->c.released = FIRST + 2;
	raft_configuration_close(&f->c.raft.configuration);
	raft_configuration_init(&f->c.raft.configuration);
	assert_false(consensus_flush(&f->c, NOW_MS)); /* No longer a member. */
	assert_int_equal(f->sent_n, 2);
}
