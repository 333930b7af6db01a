/*
 * Tests the snapshot sender: completeness, flow control, log retention, and
 * cleanup after every kind of failure.
 */
#include <sys/mman.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/sender_fixture.h"
#include "tests/lib/test.h"

/* ---- The receiver ----------------------------------------------------- */

static void offer_to(struct sender_fixture *f, uint64_t id) ON_LOOP
{
	f->offset_ms += SNAPSHOT_PAUSE_MS;        /* Skip the pause. */
	(void)uv_run(&f->loop.uv, UV_RUN_NOWAIT); /* Update the loop's clock. */
	snapshot_sender_start(&f->sender, id);
}

/* Returns whether the sender is idle or waits for the receiver. */
static bool is_waiting(const struct sender_fixture *f)
{
	const struct snapshot_sender *s = &f->sender;

	return !s->job.running &&
	       (s->phase != SENDER_STREAMING ||
		s->sent - s->acked >= WIRE_SNAPSHOT_WINDOW_BYTES);
}

static void settle(struct sender_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (!is_waiting(f)) {
		assert_true(clock_ms() < deadline_ms);
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
}

static void settle_idle(struct sender_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->sender.phase != SENDER_IDLE) {
		assert_true(clock_ms() < deadline_ms);
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
}

static void ack_of(struct sender_fixture *f, const struct peer *peer,
		   uint64_t stream, uint64_t size) ON_LOOP
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_ACK};

	m.snapshot.stream = stream;
	m.snapshot.size = size;
	snapshot_sender_on_ack(&f->sender, peer, &m.snapshot);
}

/* Acknowledges the current transfer as its receiver. */
static void ack(struct sender_fixture *f, uint64_t size) ON_LOOP
{
	ack_of(f, &f->peer, f->sender.stream, size);
}

/* Starts a transfer, and answers its OFFER, which it then forgets. */
static void send_to(struct sender_fixture *f, uint64_t id) ON_LOOP
{
	const unsigned before = f->n;

	offer_to(f, id);
	if (f->sender.phase == SENDER_OFFERING && f->n == before + 1) {
		f->n = before;
		ack_of(f, id == PEER ? &f->peer : &f->other, f->sender.stream,
		       (uint64_t)1 << 40);
	}
}

/* Sends a snapshot up to END, acknowledging all data. */
static void send_all(struct sender_fixture *f) ON_LOOP
{
	send_to(f, PEER);
	settle(f);
	while (f->sender.phase == SENDER_STREAMING) {
		ack(f, f->bytes);
		settle(f);
	}
}

static void create_large_file(struct sender_fixture *f)
{
	uint64_t ino = fixture_create(f->source, STORE_ROOT_INO, "large", "");
	uint8_t *data = check_malloc(LARGE);
	uint64_t x = 88172645463325252U;
	size_t at;

	for (at = 0; at < LARGE; at++) {
		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		data[at] = (uint8_t)x;
	}
	for (at = 0; at < LARGE; at += LARGE / 4) {
		assert_int_equal(fixture_write(f->source, ino, at, data + at,
					       LARGE / 4, 0),
				 0);
	}
	free(data);
	thread_become_loop();
}

static const struct wire_snapshot *frame(const struct sender_fixture *f,
					 unsigned i, enum wire_type type)
{
	assert_true(i < f->n);
	assert_int_equal(f->frames[i].type, type);
	return &f->frames[i].snapshot;
}

/* Asserts that the transfer has ended and the checkpoint is deleted. */
static void assert_ended(struct sender_fixture *f) ON_LOOP
{
	char path[TEMPDIR_MAX + 16];

	settle_idle(f);
	assert_int_equal(f->ends, f->checkpoints);
	(void)snprintf(path, sizeof(path), "%s/copy", f->source->db);
	assert_int_not_equal(access(path, F_OK), 0);
	f->sender.follower = 0; /* As if the follower had caught up. */
	assert_int_equal(snapshot_sender_retained_index(&f->sender), 0);
	assert_int_equal(snapshot_sender_progress(&f->sender), 0);
}

static void assert_has_large(struct sender_fixture *f)
{
	struct store_config config = {.dir = f->dir};
	struct store *store;
	struct inode inode;

	assert_int_equal(store_open(&store, &config, NULL), 0);
	assert_int_equal(
		store_lookup(store, NULL, STORE_ROOT_INO, "large", 5, &inode),
		0);
	assert_int_equal(inode.size, LARGE);
	store_close(store);
}

/* ---- Normal operation ------------------------------------------------- */

TEST(the_sent_files_form_a_database, SENDER_FIXTURE)
{
	const struct wire_snapshot *m;
	uint64_t left = 0;
	unsigned i;

	assert_on_loop();
	create_large_file(f);
	f->extra = ".hidden";
	send_all(f);
	m = frame(f, 0, WIRE_SNAPSHOT_BEGIN);
	assert_int_equal(m->index, f->source->index);
	assert_int_equal(m->stream, f->sender.stream);
	for (i = 1; i < f->n - 1; i++) {
		if (f->frames[i].type == WIRE_SNAPSHOT_CHUNK) {
			assert_in_range(f->frames[i].data_len, 1, left);
			left -= f->frames[i].data_len;
			continue;
		}
		assert_int_equal(left, 0); /* The announced size was exact. */
		m = frame(f, i, WIRE_SNAPSHOT_FILE);
		assert_int_not_equal(m->name[0], '.');
		left = m->size;
	}
	assert_int_equal(left, 0);
	(void)frame(f, f->n - 1, WIRE_SNAPSHOT_END);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	assert_int_equal(f->verifies, 0);
	assert_has_large(f);
}

TEST(the_window_limits_unacknowledged_bytes, SENDER_FIXTURE)
{
	uint64_t sent;

	assert_on_loop();
	create_large_file(f);
	send_to(f, PEER);
	settle(f);
	sent = f->bytes;
	assert_in_range(sent, WIRE_SNAPSHOT_WINDOW_BYTES,
			WIRE_SNAPSHOT_WINDOW_BYTES + WIRE_CHUNK_MAX - 1);
	/* Less than a chunk has arrived: the window is still full. */
	ack(f, sent - WIRE_SNAPSHOT_WINDOW_BYTES);
	settle(f);
	assert_int_equal(f->bytes, sent);
	/* Ignored: too large, too small, or of another transfer. */
	ack(f, sent + 1);
	ack(f, UINT64_MAX - 2);
	ack(f, 0);
	ack_of(f, &f->peer, f->sender.stream + 1, sent);
	ack_of(f, &f->other, f->sender.stream, sent);
	f->peer.epoch++;
	ack(f, sent);
	f->peer.epoch--;
	settle(f);
	assert_int_equal(f->bytes, sent);
	ack(f, sent);
	settle(f);
	assert_true(f->bytes > sent);
	assert_true(f->bytes <=
		    sent + WIRE_SNAPSHOT_WINDOW_BYTES + WIRE_CHUNK_MAX);
}

/*
 * With the clock frozen, at most one millisecond's worth and a chunk is sent.
 */
TEST(the_rate_is_limited, SENDER_FIXTURE)
{
	unsigned i;

	assert_on_loop();
	create_large_file(f);
	f->frozen_ms = 1000;
	send_to(f, PEER);
	for (i = 0; i < 100; i++) {
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
	assert_in_range(f->bytes, 1,
			WIRE_CHUNK_MAX + SNAPSHOT_SEND_RATE / 1000 - 1);
	f->frozen_ms = 2000;
	settle(f);
	assert_true(f->bytes >= WIRE_SNAPSHOT_WINDOW_BYTES);
}

TEST(only_one_snapshot_is_sent_at_a_time, SENDER_FIXTURE)
{
	uint64_t stream;

	assert_on_loop();
	send_to(f, PEER);
	stream = f->sender.stream;
	send_to(f, OTHER);
	send_to(f, PEER);
	settle(f);
	send_to(f, OTHER);
	assert_int_equal(f->sender.peer, PEER);
	assert_int_equal(f->sender.stream, stream);
	assert_int_equal(f->checkpoints, 1);
	ack(f, WIRE_ACK_END);
	snapshot_sender_start(&f->sender, PEER); /* Cleanup is still running. */
	assert_ended(f);
	assert_int_equal(f->checkpoints, 1);
	send_to(f, PEER);
	settle(f);
	assert_int_equal(f->checkpoints, 2);
	assert_int_not_equal(f->sender.stream, stream);
}

TEST(a_disconnected_peer_is_sent_nothing, SENDER_FIXTURE)
{
	assert_on_loop();
	f->peer.connection = NULL;
	send_to(f, PEER);
	f->connected = false;
	send_to(f, PEER);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
	assert_int_equal(f->checkpoints, 0);
}

/* The receiver needs the entries that follow the snapshot. */
TEST(the_log_is_retained_during_a_transfer, SENDER_FIXTURE)
{
	uint64_t index = f->source->index;

	assert_on_loop();
	assert_int_equal(snapshot_sender_retained_index(&f->sender), 0);
	send_to(f, PEER);
	(void)fixture_create(f->source, STORE_ROOT_INO, "meanwhile", "");
	thread_become_loop();
	assert_int_equal(snapshot_sender_retained_index(&f->sender), index);
	settle(f);
	(void)fixture_create(f->source, STORE_ROOT_INO, "later", "");
	thread_become_loop();
	assert_in_range(snapshot_sender_retained_index(&f->sender), index,
			index + 1);
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), 0);
}

/* Much may have been written since the checkpoint was created. */
TEST(the_log_is_retained_until_the_follower_catches_up, SENDER_FIXTURE)
{
	uint64_t index = f->source->index;

	assert_on_loop();
	send_all(f);
	ack(f, WIRE_ACK_END);
	settle(f);
	assert_int_equal(f->sender.follower, PEER);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), index);
	/* It has not answered yet. */
	snapshot_sender_follower_matched(&f->sender, 0);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), index);
	snapshot_sender_follower_matched(&f->sender, index + 5);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), index + 5);
	send_to(f, OTHER);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), index);
	snapshot_sender_peer_lost(&f->sender, OTHER);
	settle(f);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), index + 5);
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_int_equal(snapshot_sender_retained_index(&f->sender), 0);
}

/* Callers use this to distinguish a slow transfer from a stalled one. */
TEST(progress_is_reported, SENDER_FIXTURE)
{
	uint64_t before;

	assert_on_loop();
	assert_int_equal(snapshot_sender_progress(&f->sender), 0);
	send_to(f, PEER);
	before = snapshot_sender_progress(&f->sender);
	assert_int_not_equal(before, 0);
	settle(f);
	assert_true(snapshot_sender_progress(&f->sender) > before);
	before = snapshot_sender_progress(&f->sender);
	ack(f, f->bytes); /* The receiver is verifying. */
	assert_true(snapshot_sender_progress(&f->sender) > before);
}

/* ---- Failures --------------------------------------------------------- */

TEST(a_send_failure_at_any_frame_is_cleaned_up, SENDER_FIXTURE)
{
	unsigned i;

	assert_on_loop();
	for (i = 1;; i++) {
		f->n = 0;
		f->sends_left = i;
		send_to(f, PEER);
		settle(f);
		if (f->sender.phase == SENDER_AWAITING_ACK) {
			break;
		}
		assert_ended(f);
		/* f->n does not count the OFFER. */
		assert_int_equal(f->n, i == 1 ? 0 : i - 2);
	}
	assert_int_equal(f->n, i - 2);
	assert_true(i > 5);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
}

TEST(a_lost_connection_ends_the_transfer, SENDER_FIXTURE)
{
	unsigned n;

	assert_on_loop();
	send_to(f, PEER); /* While the checkpoint is created. */
	snapshot_sender_peer_lost(&f->sender, OTHER);
	snapshot_sender_peer_lost(&f->sender, PEER);
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);

	create_large_file(f);
	send_to(f, PEER); /* While the window is full. */
	settle(f);
	n = f->n;
	snapshot_sender_peer_lost(&f->sender, PEER);
	ack(f, f->bytes);
	assert_ended(f);
	assert_int_equal(f->n, n);

	send_to(f, PEER); /* While a file is read. */
	settle(f);
	f->offset_ms += 1000; /* Skip the rate limit. */
	ack(f, WIRE_SNAPSHOT_WINDOW_BYTES);
	assert_true(f->sender.job.running);
	n = f->n;
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_ended(f);
	assert_int_equal(f->n, n);
}

/* The peer reconnected before the sender was notified of the loss. */
TEST(a_transfer_does_not_continue_on_a_new_connection, SENDER_FIXTURE)
{
	assert_on_loop();
	send_to(f, PEER);
	f->peer.epoch++;
	assert_ended(f);
	assert_int_equal(f->n, 0);
}

TEST(a_silent_receiver_times_out, SENDER_FIXTURE)
{
	assert_on_loop();
	send_all(f); /* The final ACK never comes. */
	f->frozen_ms = uv_now(&f->loop.uv) + WIRE_SNAPSHOT_TIMEOUT_MS;
	ack(f, 1); /* Restarts the timeout. */
	f->frozen_ms += WIRE_SNAPSHOT_TIMEOUT_MS;
	(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	assert_int_equal(f->sender.phase, SENDER_AWAITING_ACK);
	f->frozen_ms++;
	assert_ended(f);
	f->frozen_ms = 0;
	/* Keep time monotonic. */
	f->offset_ms += 3 * (uint64_t)WIRE_SNAPSHOT_TIMEOUT_MS;

	create_large_file(f);
	send_to(f, PEER);
	settle(f);
	assert_int_equal(f->sender.phase, SENDER_STREAMING);
	f->offset_ms += WIRE_SNAPSHOT_TIMEOUT_MS + 1;
	assert_ended(f);
}

TEST(a_declined_transfer_ends_at_once, SENDER_FIXTURE)
{
	unsigned n;

	assert_on_loop();
	create_large_file(f);
	send_to(f, PEER);
	settle(f);
	n = f->n;
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	assert_int_equal(f->n, n);
}

/* Ends the transfer as its receiver, and returns whether `text` is logged. */
static bool end_logs(struct sender_fixture *f, const char *text) ON_LOOP
{
	char line[1024] = "";

	f->logger = (struct logger){.fd = memfd_create("log", MFD_CLOEXEC),
				    .level = LOGGER_INFO};
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	assert_true(pread(f->logger.fd, line, sizeof(line) - 1, 0) > 0);
	assert_int_equal(close(f->logger.fd), 0);
	f->logger.fd = -1;
	return strstr(line, text) != NULL;
}

TEST(a_declined_transfer_is_neither_done_nor_timed, SENDER_FIXTURE)
{
	assert_on_loop();
	create_large_file(f);
	send_to(f, PEER);
	settle(f);
	assert_true(end_logs(f, "result=\"declined\""));
	assert_int_equal(histogram_read(&f->sender.durations).count, 0);
}

TEST(the_duration_of_a_transfer_includes_the_checkpoint, SENDER_FIXTURE)
{
	struct histogram_totals totals;

	assert_on_loop();
	send_to(f, PEER);
	assert_int_equal(f->sender.phase, SENDER_CHECKPOINTING);
	f->offset_ms += 100000;
	settle(f);
	assert_true(end_logs(f, "result=\"done\""));
	totals = histogram_read(&f->sender.durations);
	assert_int_equal(totals.count, 1);
	assert_true(totals.sum_us >= UINT64_C(100000) * 1000);
}

/* Otherwise adding a node that lacks disk space would never time out. */
TEST(repeating_a_declined_transfer_is_not_progress, SENDER_FIXTURE)
{
	uint64_t declined_at;

	assert_on_loop();
	create_large_file(f);
	send_to(f, PEER);
	settle(f);
	declined_at = f->sender.sent;
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	send_to(f, PEER);
	settle(f);
	assert_int_equal(f->sender.sent, declined_at);
	assert_int_equal(snapshot_sender_progress(&f->sender), 0);
	f->offset_ms += 1000; /* Skip the rate limit. */
	ack(f, f->sender.sent);
	settle(f);
	assert_true(snapshot_sender_progress(&f->sender) > declined_at);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
}

/* Raft asks for a snapshot again with each heartbeat. */
TEST(transfers_on_one_connection_are_spaced_out, SENDER_FIXTURE)
{
	assert_on_loop();
	send_to(f, PEER);
	settle(f);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	snapshot_sender_start(&f->sender, PEER);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
	snapshot_sender_start(&f->sender, OTHER); /* The pause is per peer. */
	assert_int_equal(f->sender.peer, OTHER);
	snapshot_sender_peer_lost(&f->sender, OTHER);
	assert_ended(f);
	snapshot_sender_start(&f->sender, PEER);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
	f->offset_ms += SNAPSHOT_PAUSE_MS;
	snapshot_sender_start(&f->sender, PEER);
	assert_int_equal(f->sender.peer, PEER);
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_ended(f);
	f->peer.epoch++; /* A new connection ends the pause. */
	snapshot_sender_start(&f->sender, PEER);
	assert_int_equal(f->sender.peer, PEER);
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_ended(f);
}

TEST(nothing_is_sent_if_the_checkpoint_fails, SENDER_FIXTURE)
{
	assert_on_loop();
	f->checkpoint_rv = -ENOSPC;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	assert_int_equal(f->checkpoints, 1);
	f->checkpoint_rv = 0;
	send_all(f);
	(void)frame(f, f->n - 1, WIRE_SNAPSHOT_END);
}

TEST(a_removed_member_is_sent_nothing, SENDER_FIXTURE)
{
	assert_on_loop();
	f->peer.is_member = false;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	assert_int_equal(f->checkpoints, 1);
}

TEST(a_listing_failure_leaks_no_descriptor, SENDER_FIXTURE)
{
	struct stat st;

	assert_on_loop();
	f->fdopendir_errno = ENOMEM;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	assert_int_not_equal(f->listed_fd, 0);
	if (fstat(f->listed_fd, &st) == 0) {
		/* The descriptor was reused. */
		assert_false(S_ISDIR(st.st_mode));
	}
}

TEST(an_overlong_file_name_ends_the_transfer, SENDER_FIXTURE)
{
	static const char name[] =
		"a-name-of-sixty-four-bytes-that-no-receiver-would-take-"
		"123456789";

	assert_on_loop();
	assert_int_equal(strlen(name), 64);
	f->extra = name;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	f->extra = name + 1;
	send_all(f);
	(void)frame(f, f->n - 1, WIRE_SNAPSHOT_END);
}

/* ---- Corruption ------------------------------------------------------- */

TEST(reported_corruption_is_verified_locally, SENDER_FIXTURE)
{
	assert_on_loop();
	send_all(f); /* The corruption was on the receiver's disk. */
	ack(f, WIRE_ACK_CORRUPT);
	ack(f, WIRE_ACK_CORRUPT);
	assert_int_equal(f->sender.phase, SENDER_VERIFYING);
	assert_ended(f);
	assert_int_equal(f->verifies, 1);
	assert_int_equal(f->corrupt_rv, 0);

	f->verify_rv = -EIO; /* A read error is not corruption. */
	send_all(f);
	ack(f, WIRE_ACK_CORRUPT);
	assert_ended(f);
	assert_int_equal(f->corrupt_rv, 0);

	f->verify_rv = -EBADMSG;
	send_all(f);
	ack(f, WIRE_ACK_CORRUPT);
	assert_ended(f);
	assert_int_equal(f->verifies, 3);
	assert_int_equal(f->corrupt_rv, -EBADMSG);
}

/* Verification is expensive, so only a complete transfer can trigger it. */
TEST(corruption_reported_before_end_is_not_verified, SENDER_FIXTURE)
{
	assert_on_loop();
	send_to(f, PEER);
	ack(f, WIRE_ACK_CORRUPT); /* The checkpoint does not exist yet. */
	assert_ended(f);
	create_large_file(f);
	send_to(f, PEER);
	settle(f);
	ack(f, WIRE_ACK_CORRUPT);
	assert_ended(f);
	assert_int_equal(f->verifies, 0);
}

/* ---- Stopping --------------------------------------------------------- */

TEST(stopping_during_the_checkpoint_cleans_up, SENDER_FIXTURE)
{
	unsigned n;

	assert_on_loop();
	send_to(f, PEER);
	n = f->n;
	sender_fixture_stop(f);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
	assert_int_equal(f->n, n);
	assert_int_equal(f->ends, 1);
	snapshot_sender_start(&f->sender, PEER);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
}

TEST(stopping_before_the_final_ack_cleans_up, SENDER_FIXTURE)
{
	assert_on_loop();
	send_all(f);
	sender_fixture_stop(f);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
	assert_int_equal(f->ends, 1);
}

TEST(stopping_during_verification_cleans_up, SENDER_FIXTURE)
{
	assert_on_loop();
	send_all(f);
	ack(f, WIRE_ACK_CORRUPT);
	sender_fixture_stop(f);
	assert_int_equal(f->sender.phase, SENDER_IDLE);
	assert_int_equal(f->ends, 1);
}

/* ---- A receiver with a small disk ------------------------------------- */

/* Gives the sender a history of LARGE bytes for each removal, and no tree. */
static void create_history(struct sender_fixture *f, unsigned removals)
{
	f->source->config.history = (struct history_limits){
		.retention_ms = 3600000, .bytes = 1 << 30};
	f->source->time_ns = clock_realtime_ns();
	fixture_close(f->source);
	fixture_open(f->source);
	f->sender.config.store = f->source->store;
	fixture_raise_version(f->source, CLUSTER_VERSION_NEWEST);
	for (unsigned i = 0; i < removals; i++) {
		create_large_file(f);
		assert_int_equal(
			fixture_resize(f->source,
				       fixture_lookup(f->source, STORE_ROOT_INO,
						      "large"),
				       0),
			0);
		assert_int_equal(
			fixture_unlink(f->source, STORE_ROOT_INO, "large"), 0);
	}
	thread_become_loop();
}

/* Answers an OFFER. */
static void offer_room(struct sender_fixture *f, uint64_t room) ON_LOOP
{
	f->n = 0;
	offer_to(f, PEER);
	assert_int_equal(f->n, 1);
	(void)frame(f, 0, WIRE_SNAPSHOT_OFFER);
	ack(f, room);
}

/* Declines the transfer, and forgets the files that have arrived. */
static void decline(struct sender_fixture *f) ON_LOOP
{
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	tempdir_remove(f->dir);
	tempdir_create(f->dir);
}

/* Asserts that the transfer has ended without a checkpoint. */
static void assert_ended_early(struct sender_fixture *f)
{
	settle_idle(f);
	assert_int_equal(f->checkpoints, 0);
	f->ends = 0;
}

static void begin_shrinking(struct sender_fixture *f) ON_LOOP
{
	create_history(f, 1);
	offer_room(f, 0);
	settle(f);
	/* So little history is worth an attempt. */
	assert_true(frame(f, 1, WIRE_SNAPSHOT_BEGIN)->size > LARGE);
	decline(f);
	offer_room(f, 0);
	while (f->sender.phase == SENDER_CHECKPOINTING) {
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->sender.phase, SENDER_SHRINKING);
}

TEST(a_snapshot_that_fits_keeps_its_history, SENDER_FIXTURE)
{
	assert_on_loop();
	create_history(f, 1);
	offer_room(f, WIRE_ACK_END);
	assert_ended_early(f);
	offer_room(f, 2 * (uint64_t)LARGE);
	settle(f);
	assert_true(frame(f, 1, WIRE_SNAPSHOT_BEGIN)->size > LARGE);
}

static void assert_same_records_arrived(struct sender_fixture *f)
{
	const struct store_config config = {.dir = f->dir, .read_only = true};
	char *sent = fixture_dump(f->source->store);
	struct store *store;
	struct err err;
	char *received;

	assert_int_equal(store_open(&store, &config, &err), 0);
	received = fixture_dump(store);
	assert_string_equal(received, sent);
	free(received);
	free(sent);
	store_close(store);
}

TEST(only_the_snapshot_loses_history, SENDER_FIXTURE)
{
	assert_on_loop();
	begin_shrinking(f);
	settle(f);
	assert_int_equal(f->sender.phase, SENDER_AWAITING_ACK);
	assert_int_equal(frame(f, 1, WIRE_SNAPSHOT_BEGIN)->size,
			 f->sender.sent);
	assert_true(f->sender.sent < LARGE / 10);
	assert_true(store_disk_bytes(f->source->store) > LARGE);
	thread_become_apply();
	assert_same_records_arrived(f);
}

TEST(shrinking_is_progress_and_retains_the_log, SENDER_FIXTURE)
{
	uint64_t progress;

	assert_on_loop();
	begin_shrinking(f);
	progress = snapshot_sender_progress(&f->sender);
	f->offset_ms += 1000;
	assert_true(snapshot_sender_progress(&f->sender) > progress);
	assert_int_equal(snapshot_sender_retained_index(&f->sender),
			 f->source->index);
}

TEST(shrinking_ends_with_the_connection, SENDER_FIXTURE)
{
	assert_on_loop();
	begin_shrinking(f);
	snapshot_sender_peer_lost(&f->sender, PEER);
	assert_true(f->sender.stop_job.running);
	assert_ended(f);
	assert_int_equal(f->n, 1);
}

TEST(an_unanswered_offer_times_out, SENDER_FIXTURE)
{
	assert_on_loop();
	offer_to(f, PEER);
	f->offset_ms += WIRE_SNAPSHOT_TIMEOUT_MS + 1;
	assert_ended_early(f);
}
