/*
 * cluster/transfer: a checkpoint that is sent: all of it, no faster than the
 * receiver wants, and cleaned up whatever ends it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/transfer_fixture.h"

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, transfer_fixture_set_up,         \
					transfer_fixture_tear_down)

/* ---- The receiver ----------------------------------------------------- */

static void send_to(struct transfer_fixture *f, uint64_t id) ON_LOOP;

static void send_to(struct transfer_fixture *f, uint64_t id)
{
	f->later_ms += TRANSFER_PAUSE_MS;         /* Since the last one. */
	(void)uv_run(&f->loop.uv, UV_RUN_NOWAIT); /* What time is it? */
	transfer_send(&f->transfer, id);
}

/* It waits for the receiver, or there is nothing to do. */
static bool is_waiting(const struct transfer_fixture *f)
{
	const struct sending *s = &f->transfer.sending;

	return !s->working && (s->phase != SENDING_FILES ||
			       s->sent - s->acked >= TRANSFER_WINDOW_BYTES);
}

static void settle(struct transfer_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (!is_waiting(f)) {
		assert_true(clock_ms() < deadline_ms);
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
}

static void settle_idle(struct transfer_fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->transfer.sending.phase != SENDING_IDLE) {
		assert_true(clock_ms() < deadline_ms);
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
}

static void ack_of(struct transfer_fixture *f, const struct peer *peer,
		   uint64_t stream, uint64_t size) ON_LOOP;

static void ack_of(struct transfer_fixture *f, const struct peer *peer,
		   uint64_t stream, uint64_t size)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_ACK};

	m.checkpoint.stream = stream;
	m.checkpoint.size = size;
	assert_int_equal(transfer_message(&f->transfer, peer, &m), 0);
}

/* As the receiver of what is being sent says it. */
static void ack(struct transfer_fixture *f, uint64_t size) ON_LOOP;

static void ack(struct transfer_fixture *f, uint64_t size)
{
	ack_of(f, &f->peer, f->transfer.sending.stream, size);
}

/* Sends all, to one who takes it as it comes, up to the END. */
static void send_all(struct transfer_fixture *f) ON_LOOP;

static void send_all(struct transfer_fixture *f)
{
	send_to(f, PEER);
	settle(f);
	while (f->transfer.sending.phase == SENDING_FILES) {
		ack(f, f->bytes);
		settle(f);
	}
}

static void make_large(struct transfer_fixture *f)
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

static const struct wire_checkpoint *frame(const struct transfer_fixture *f,
					   unsigned i, enum wire_type type)
{
	assert_true(i < f->n);
	assert_int_equal(f->frames[i].type, type);
	return &f->frames[i].checkpoint;
}

/* Nothing is under way, and the copy is no more. */
static void assert_ended(struct transfer_fixture *f) ON_LOOP;

static void assert_ended(struct transfer_fixture *f)
{
	char path[TEMPDIR_MAX + 16];

	settle_idle(f);
	assert_int_equal(f->ends, f->checkpoints);
	(void)snprintf(path, sizeof(path), "%s/copy", f->source->db);
	assert_int_not_equal(access(path, F_OK), 0);
	f->transfer.follower = 0; /* It has the log behind it, too. */
	assert_int_equal(transfer_holds(&f->transfer), 0);
	assert_int_equal(transfer_sent(&f->transfer), 0);
}

static void assert_has_large(struct transfer_fixture *f)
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

/* ---- As it should be -------------------------------------------------- */

static void what_is_sent_is_a_database(void **state)
{
	struct transfer_fixture *f = *state;
	const struct wire_checkpoint *m;
	uint64_t left = 0;
	unsigned i;

	assert_on_loop();
	make_large(f);
	f->extra = ".hidden";
	send_all(f);
	m = frame(f, 0, WIRE_CHECKPOINT_BEGIN);
	assert_int_equal(m->index, f->source->index);
	assert_int_equal(m->stream, f->transfer.sending.stream);
	for (i = 1; i < f->n - 1; i++) {
		if (f->frames[i].type == WIRE_CHECKPOINT_CHUNK) {
			assert_in_range(f->frames[i].data_len, 1, left);
			left -= f->frames[i].data_len;
			continue;
		}
		assert_int_equal(left, 0); /* As long as was said. */
		m = frame(f, i, WIRE_CHECKPOINT_FILE);
		assert_int_not_equal(m->name[0], '.');
		left = m->size;
	}
	assert_int_equal(left, 0);
	(void)frame(f, f->n - 1, WIRE_CHECKPOINT_END);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	assert_int_equal(f->verifies, 0);
	assert_has_large(f);
}

static void no_more_than_the_window_is_under_way(void **state)
{
	struct transfer_fixture *f = *state;
	uint64_t sent;

	assert_on_loop();
	make_large(f);
	send_to(f, PEER);
	settle(f);
	sent = f->bytes;
	assert_in_range(sent, TRANSFER_WINDOW_BYTES,
			TRANSFER_WINDOW_BYTES + WIRE_CHUNK_MAX - 1);
	/* Less than a chunk has arrived: the window is still full. */
	ack(f, sent - TRANSFER_WINDOW_BYTES);
	settle(f);
	assert_int_equal(f->bytes, sent);
	/* It knows more than it was sent; it forgets; it is not asked. */
	ack(f, sent + 1);
	ack(f, UINT64_MAX - 2);
	ack(f, 0);
	ack_of(f, &f->peer, f->transfer.sending.stream + 1, sent);
	ack_of(f, &f->other, f->transfer.sending.stream, sent);
	f->peer.epoch++;
	ack(f, sent);
	f->peer.epoch--;
	settle(f);
	assert_int_equal(f->bytes, sent);
	ack(f, sent);
	settle(f);
	assert_true(f->bytes > sent);
	assert_true(f->bytes <= sent + TRANSFER_WINDOW_BYTES + WIRE_CHUNK_MAX);
}

/* While the clock stands, no more than belongs to the next moment. */
static void it_goes_no_faster_than_the_rate(void **state)
{
	struct transfer_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	make_large(f);
	f->stands_at_ms = 1000;
	send_to(f, PEER);
	for (i = 0; i < 100; i++) {
		(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	}
	assert_in_range(f->bytes, 1, WIRE_CHUNK_MAX + TRANSFER_RATE / 1000 - 1);
	f->stands_at_ms = 2000;
	settle(f);
	assert_true(f->bytes >= TRANSFER_WINDOW_BYTES);
}

static void one_is_sent_at_a_time(void **state)
{
	struct transfer_fixture *f = *state;
	uint64_t stream;

	assert_on_loop();
	send_to(f, PEER);
	stream = f->transfer.sending.stream;
	send_to(f, OTHER);
	send_to(f, PEER);
	settle(f);
	send_to(f, OTHER);
	assert_int_equal(f->transfer.sending.peer, PEER);
	assert_int_equal(f->transfer.sending.stream, stream);
	assert_int_equal(f->checkpoints, 1);
	ack(f, WIRE_ACK_END);
	transfer_send(&f->transfer, PEER); /* It is not cleaned up yet. */
	assert_ended(f);
	assert_int_equal(f->checkpoints, 1);
	send_to(f, PEER);
	settle(f);
	assert_int_equal(f->checkpoints, 2);
	assert_int_not_equal(f->transfer.sending.stream, stream);
}

static void who_is_not_connected_is_sent_nothing(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	f->peer.link = NULL;
	send_to(f, PEER);
	f->connected = false;
	send_to(f, PEER);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
	assert_int_equal(f->checkpoints, 0);
}

/* What the receiver needs next must not be forgotten. */
static void the_log_behind_it_is_held(void **state)
{
	struct transfer_fixture *f = *state;
	uint64_t index = f->source->index;

	assert_on_loop();
	assert_int_equal(transfer_holds(&f->transfer), 0);
	send_to(f, PEER);
	(void)fixture_create(f->source, STORE_ROOT_INO, "meanwhile", "");
	thread_become_loop();
	assert_int_equal(transfer_holds(&f->transfer), index);
	settle(f);
	(void)fixture_create(f->source, STORE_ROOT_INO, "later", "");
	thread_become_loop();
	assert_in_range(transfer_holds(&f->transfer), index, index + 1);
	transfer_lost(&f->transfer, PEER);
	assert_int_equal(transfer_holds(&f->transfer), 0);
}

/* Much may have been written since the copy was made. */
static void the_log_is_held_until_it_has_caught_up(void **state)
{
	struct transfer_fixture *f = *state;
	uint64_t index = f->source->index;

	assert_on_loop();
	send_all(f);
	ack(f, WIRE_ACK_END);
	settle(f);
	assert_int_equal(f->transfer.follower, PEER);
	assert_int_equal(transfer_holds(&f->transfer), index);
	transfer_followed(&f->transfer, 0); /* It has not answered yet. */
	assert_int_equal(transfer_holds(&f->transfer), index);
	transfer_followed(&f->transfer, index + 5);
	assert_int_equal(transfer_holds(&f->transfer), index + 5);
	send_to(f, OTHER);
	assert_int_equal(transfer_holds(&f->transfer), index);
	transfer_lost(&f->transfer, OTHER);
	settle(f);
	assert_int_equal(transfer_holds(&f->transfer), index + 5);
	transfer_lost(&f->transfer, PEER);
	assert_int_equal(transfer_holds(&f->transfer), 0);
}

/* So that the core knows one that gets on from one that does not. */
static void what_gets_on_can_be_told(void **state)
{
	struct transfer_fixture *f = *state;
	uint64_t before;

	assert_on_loop();
	assert_int_equal(transfer_sent(&f->transfer), 0);
	send_to(f, PEER);
	before = transfer_sent(&f->transfer);
	assert_int_not_equal(before, 0);
	settle(f);
	assert_true(transfer_sent(&f->transfer) > before);
	before = transfer_sent(&f->transfer);
	ack(f, f->bytes); /* It reads what it has. */
	assert_true(transfer_sent(&f->transfer) > before);
}

/* ---- What ends it ----------------------------------------------------- */

static void each_frame_may_be_the_last(void **state)
{
	struct transfer_fixture *f = *state;
	unsigned i;

	assert_on_loop();
	for (i = 1;; i++) {
		f->n = 0;
		f->sends_left = i;
		send_to(f, PEER);
		settle(f);
		if (f->transfer.sending.phase == SENDING_ENDING) {
			break;
		}
		assert_ended(f);
		assert_int_equal(f->n, i - 1);
	}
	assert_int_equal(f->n, i - 1);
	assert_true(i > 5);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
}

static void a_connection_that_is_lost_ends_it(void **state)
{
	struct transfer_fixture *f = *state;
	unsigned n;

	assert_on_loop();
	send_to(f, PEER); /* While it is copied. */
	transfer_lost(&f->transfer, OTHER);
	transfer_lost(&f->transfer, PEER);
	transfer_lost(&f->transfer, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);

	make_large(f);
	send_to(f, PEER); /* While the window is full. */
	settle(f);
	n = f->n;
	transfer_lost(&f->transfer, PEER);
	ack(f, f->bytes);
	assert_ended(f);
	assert_int_equal(f->n, n);

	send_to(f, PEER); /* While a file is read. */
	settle(f);
	f->later_ms += 1000; /* It does not wait for the rate. */
	ack(f, TRANSFER_WINDOW_BYTES);
	assert_true(f->transfer.sending.working);
	n = f->n;
	transfer_lost(&f->transfer, PEER);
	assert_ended(f);
	assert_int_equal(f->n, n);
}

/* It was lost and made again before anybody said so. */
static void nothing_of_it_goes_to_a_new_connection(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_to(f, PEER);
	f->peer.epoch++;
	assert_ended(f);
	assert_int_equal(f->n, 0);
}

static void a_receiver_that_says_nothing_is_given_up(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_all(f); /* All is sent; it does not say that it is installed. */
	f->stands_at_ms = uv_now(&f->loop.uv) + TRANSFER_STALLED_MS;
	ack(f, 1); /* A sign of life. */
	f->stands_at_ms += TRANSFER_STALLED_MS;
	(void)uv_run(&f->loop.uv, UV_RUN_ONCE);
	assert_int_equal(f->transfer.sending.phase, SENDING_ENDING);
	f->stands_at_ms++;
	assert_ended(f);
	f->stands_at_ms = 0;
	f->later_ms += 3 * (uint64_t)TRANSFER_STALLED_MS; /* It went on. */

	make_large(f);
	send_to(f, PEER);
	settle(f);
	assert_int_equal(f->transfer.sending.phase, SENDING_FILES);
	f->later_ms += TRANSFER_STALLED_MS + 1;
	assert_ended(f);
}

static void one_that_is_not_wanted_ends_at_once(void **state)
{
	struct transfer_fixture *f = *state;
	unsigned n;

	assert_on_loop();
	make_large(f);
	send_to(f, PEER);
	settle(f);
	n = f->n;
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	assert_int_equal(f->n, n);
}

/* Or who joins would wait for ever for a node that has no room. */
static void what_was_given_up_before_does_not_get_on(void **state)
{
	struct transfer_fixture *f = *state;
	uint64_t refused_at;

	assert_on_loop();
	make_large(f);
	send_to(f, PEER);
	settle(f);
	refused_at = f->transfer.sending.sent;
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	send_to(f, PEER);
	settle(f);
	assert_int_equal(f->transfer.sending.sent, refused_at);
	assert_int_equal(transfer_sent(&f->transfer), 0);
	f->later_ms += 1000; /* It does not wait for the rate. */
	ack(f, f->transfer.sending.sent);
	settle(f);
	assert_true(transfer_sent(&f->transfer) > refused_at);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
}

/* The core asks for another one with each heartbeat. */
static void who_keeps_none_is_sent_one_now_and_then(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_to(f, PEER);
	settle(f);
	ack(f, WIRE_ACK_END);
	assert_ended(f);
	transfer_send(&f->transfer, PEER);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
	transfer_send(&f->transfer, OTHER); /* It may want one. */
	assert_int_equal(f->transfer.sending.peer, OTHER);
	transfer_lost(&f->transfer, OTHER);
	assert_ended(f);
	transfer_send(&f->transfer, PEER);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
	f->later_ms += TRANSFER_PAUSE_MS;
	transfer_send(&f->transfer, PEER);
	assert_int_equal(f->transfer.sending.peer, PEER);
	transfer_lost(&f->transfer, PEER);
	assert_ended(f);
	f->peer.epoch++; /* It was started anew, perhaps. */
	transfer_send(&f->transfer, PEER);
	assert_int_equal(f->transfer.sending.peer, PEER);
	transfer_lost(&f->transfer, PEER);
	assert_ended(f);
}

static void without_a_copy_nothing_is_sent(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	f->checkpoint_rv = -ENOSPC;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	assert_int_equal(f->checkpoints, 1);
	f->checkpoint_rv = 0;
	send_all(f);
	(void)frame(f, f->n - 1, WIRE_CHECKPOINT_END);
}

static void who_was_removed_meanwhile_is_sent_nothing(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	f->peer.wanted = false;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	assert_int_equal(f->checkpoints, 1);
}

static void a_copy_that_cannot_be_listed_leaves_nothing_open(void **state)
{
	struct transfer_fixture *f = *state;
	struct stat st;

	assert_on_loop();
	f->fdopendir_errno = ENOMEM;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	assert_int_not_equal(f->listed_fd, 0);
	if (fstat(f->listed_fd, &st) == 0) {
		assert_false(S_ISDIR(st.st_mode)); /* It is another's now. */
	}
}

static void a_file_that_has_no_place_in_a_frame_ends_it(void **state)
{
	static const char name[] =
		"a-name-of-sixty-four-bytes-that-no-receiver-would-take-"
		"123456789";
	struct transfer_fixture *f = *state;

	assert_on_loop();
	assert_int_equal(strlen(name), 64);
	f->extra = name;
	send_to(f, PEER);
	assert_ended(f);
	assert_int_equal(f->n, 0);
	f->extra = name + 1;
	send_all(f);
	(void)frame(f, f->n - 1, WIRE_CHECKPOINT_END);
}

/* ---- Damage ----------------------------------------------------------- */

static void what_was_found_damaged_is_read_here(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_all(f); /* It was the receiver's disk. */
	ack(f, WIRE_ACK_DAMAGED);
	ack(f, WIRE_ACK_DAMAGED);
	assert_int_equal(f->transfer.sending.phase, SENDING_CHECKING);
	assert_ended(f);
	assert_int_equal(f->verifies, 1);
	assert_int_equal(f->damaged, 0);

	f->verify_rv = -EIO; /* It could not be read. */
	send_all(f);
	ack(f, WIRE_ACK_DAMAGED);
	assert_ended(f);
	assert_int_equal(f->damaged, 0);

	f->verify_rv = -EBADMSG;
	send_all(f);
	ack(f, WIRE_ACK_DAMAGED);
	assert_ended(f);
	assert_int_equal(f->verifies, 3);
	assert_int_equal(f->damaged, -EBADMSG);
}

/* Reading it all is work; it is not done for who has not got all of it. */
static void damage_before_the_end_is_not_believed(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_to(f, PEER);
	ack(f, WIRE_ACK_DAMAGED); /* It is not copied yet. */
	assert_ended(f);
	make_large(f);
	send_to(f, PEER);
	settle(f);
	ack(f, WIRE_ACK_DAMAGED);
	assert_ended(f);
	assert_int_equal(f->verifies, 0);
}

/* ---- The end ---------------------------------------------------------- */

static void it_is_stopped_whatever_it_does(void **state)
{
	struct transfer_fixture *f = *state;
	unsigned n;

	assert_on_loop();
	send_to(f, PEER);
	n = f->n;
	transfer_fixture_stop(f);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
	assert_int_equal(f->n, n);
	assert_int_equal(f->ends, 1);
	transfer_send(&f->transfer, PEER);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
}

static void it_is_stopped_while_it_waits(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_all(f);
	transfer_fixture_stop(f);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
	assert_int_equal(f->ends, 1);
}

static void it_is_stopped_while_it_checks(void **state)
{
	struct transfer_fixture *f = *state;

	assert_on_loop();
	send_all(f);
	ack(f, WIRE_ACK_DAMAGED);
	transfer_fixture_stop(f);
	assert_int_equal(f->transfer.sending.phase, SENDING_IDLE);
	assert_int_equal(f->ends, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_is_sent_is_a_database),
		TEST(no_more_than_the_window_is_under_way),
		TEST(it_goes_no_faster_than_the_rate),
		TEST(one_is_sent_at_a_time),
		TEST(who_is_not_connected_is_sent_nothing),
		TEST(the_log_behind_it_is_held),
		TEST(the_log_is_held_until_it_has_caught_up),
		TEST(what_gets_on_can_be_told),
		TEST(each_frame_may_be_the_last),
		TEST(a_connection_that_is_lost_ends_it),
		TEST(nothing_of_it_goes_to_a_new_connection),
		TEST(a_receiver_that_says_nothing_is_given_up),
		TEST(one_that_is_not_wanted_ends_at_once),
		TEST(what_was_given_up_before_does_not_get_on),
		TEST(who_keeps_none_is_sent_one_now_and_then),
		TEST(without_a_copy_nothing_is_sent),
		TEST(who_was_removed_meanwhile_is_sent_nothing),
		TEST(a_copy_that_cannot_be_listed_leaves_nothing_open),
		TEST(a_file_that_has_no_place_in_a_frame_ends_it),
		TEST(what_was_found_damaged_is_read_here),
		TEST(damage_before_the_end_is_not_believed),
		TEST(it_is_stopped_whatever_it_does),
		TEST(it_is_stopped_while_it_waits),
		TEST(it_is_stopped_while_it_checks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
