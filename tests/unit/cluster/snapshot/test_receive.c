/*
 * Tests the snapshot receiver with complete, corrupt, malformed and interrupted
 * transfers. The test plays the sender. The loop, the worker threads and the
 * files are real.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "cluster/snapshot/receive.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum {
	PEER = 7,
	OTHER = 8,
	EPOCH = 3,
	INDEX = 50,
	ACKS_MAX = 1024,
	QUEUE_BYTES_MAX = 4 * WIRE_SNAPSHOT_WINDOW_BYTES, /* As in receive.c. */
};

struct fixture {
	struct snapshot_receiver receiver;
	struct loop loop;
	struct logger logger;
	struct datadir datadir;
	struct space space;
	char dir[TEMPDIR_MAX];
	char db[DATADIR_PATH_MAX]; /* The receiver's target directory. */
	struct peer peer;
	struct peer other;
	bool connected;
	bool wanted;
	bool stopped;
	unsigned files; /* Number of files sent. */

	/* What the receiver sent and reported. */
	struct {
		uint64_t peer;
		uint64_t stream;
		uint64_t size;
	} acks[ACKS_MAX];
	unsigned n_acks;
	unsigned received;
	uint64_t offered_index;

	/* The nth fsync(2) from now fails; 0 for none. */
	atomic_uint fsyncs_left;
};

static struct fixture *now;

/* ---- Mocks ------------------------------------------------------------ */

/* The linker substitutes these for the real functions (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries);
int __wrap_fsync(int fd);
int __real_fsync(int fd);

struct peer *__wrap_peers_find(struct peers *, uint64_t id)
{
	if (!now->connected) {
		return NULL;
	}
	return id == PEER ? &now->peer : &now->other;
}

bool __wrap_peers_send(struct peers *, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries)
{
	assert_null(entries);
	assert_int_equal(m->type, WIRE_SNAPSHOT_ACK);
	assert_true(now->n_acks < ACKS_MAX);
	now->acks[now->n_acks].peer = id;
	now->acks[now->n_acks].stream = m->snapshot.stream;
	now->acks[now->n_acks++].size = m->snapshot.size;
	return true;
}

int __wrap_fsync(int fd)
{
	if (now->fsyncs_left > 0 && --now->fsyncs_left == 0) {
		errno = EIO;
		return -1;
	}
	return __real_fsync(fd);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static bool wanted_cb(void *ctx, uint64_t index)
{
	struct fixture *f = ctx;

	f->offered_index = index;
	return f->wanted;
}

static void received_cb(void *ctx)
{
	struct fixture *f = ctx;

	f->received++;
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct snapshot_receiver_config config;

	assert_non_null(f);
	now = f;
	tempdir_create(f->dir);
	f->logger.fd = -1;
	f->connected = true;
	f->wanted = true;
	f->peer = (struct peer){.id = PEER, .epoch = EPOCH};
	f->other = (struct peer){.id = OTHER, .epoch = EPOCH};
	(void)snprintf(f->datadir.path, sizeof(f->datadir.path), "%s", f->dir);
	(void)snprintf(f->datadir.db, sizeof(f->datadir.db), "%s/db-1", f->dir);
	datadir_next_db(&f->datadir, f->db);
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	config = (struct snapshot_receiver_config){
		.loop = &f->loop,
		.datadir = &f->datadir,
		.space = &f->space,
		.logger = &f->logger,
		.ctx = f,
		.wanted_cb = wanted_cb,
		.received_cb = received_cb,
	};
	snapshot_receiver_init(&f->receiver, &config);
	*state = f;
	return 0;
}

/* Waits for the worker threads. */
static void settle(struct fixture *f)
{
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	if (!f->stopped) {
		snapshot_receiver_stop(&f->receiver);
	}
	settle(f);
	assert_int_equal(uv_loop_close(&f->loop.uv), 0);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* ---- The sender ------------------------------------------------------- */

static int begin(struct fixture *f, uint64_t stream)
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_BEGIN};

	assert_on_loop();
	m.snapshot.stream = stream;
	m.snapshot.index = INDEX;
	return snapshot_receiver_on_message(&f->receiver, &f->peer, &m);
}

static int file(struct fixture *f, const char *name)
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_FILE};

	assert_on_loop();
	(void)snprintf(m.snapshot.name, sizeof(m.snapshot.name), "%s", name);
	return snapshot_receiver_on_message(&f->receiver, &f->peer, &m);
}

static int chunk(struct fixture *f, const void *data, size_t len)
{
	struct wire_message m = {
		.type = WIRE_SNAPSHOT_CHUNK, .data = data, .data_len = len};

	assert_on_loop();
	return snapshot_receiver_on_message(&f->receiver, &f->peer, &m);
}

static int end(struct fixture *f)
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_END};

	assert_on_loop();
	return snapshot_receiver_on_message(&f->receiver, &f->peer, &m);
}

/* How to corrupt the table files. */
enum corruption { INTACT, FLIPPED_BIT, TRUNCATED, MISSING };

/* Flips a bit in a table's first block, or cuts off its last bytes. */
static size_t corrupt(uint8_t *bytes, size_t len, enum corruption how)
{
	assert_true(len > 32);
	if (how == FLIPPED_BIT) {
		bytes[16] ^= 0x10;
	}
	return how == TRUNCATED ? len - 16 : len;
}

static uint64_t send_file(struct fixture *f, int dir_fd, const char *name,
			  enum corruption how)
{
	static uint8_t bytes[1024 * 1024];
	int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
	ssize_t n = read(fd, bytes, sizeof(bytes));
	size_t len;
	size_t part;
	size_t at;

	assert_in_range(n, 0, sizeof(bytes) - 1); /* A log may be empty. */
	(void)close(fd);
	len = (size_t)n;
	if (how != INTACT && strstr(name, ".sst") != NULL) {
		if (how == MISSING) {
			return 0;
		}
		len = corrupt(bytes, len, how);
	}
	assert_int_equal(file(f, name), 0);
	f->files++;
	for (at = 0; at < len; at += part) {
		part = len - at < 1000 ? len - at : 1000;
		assert_int_equal(chunk(f, bytes + at, part), 0);
	}
	return len;
}

static DIR *open_checkpoint(struct store_fixture *source)
{
	uint64_t index;
	int dir_fd;

	(void)fixture_create(source, STORE_ROOT_INO, "file", "contents");
	assert_int_equal(store_checkpoint(source->store, &dir_fd, &index), 0);
	return fdopendir(dir_fd);
}

/* Sends all files of a small database and returns their total size. */
static uint64_t send_database(struct fixture *f, enum corruption how)
{
	struct store_fixture *source = fixture_new();
	DIR *dir = open_checkpoint(source);
	const struct dirent *entry;
	uint64_t bytes = 0;

	thread_become_loop();
	while ((entry = readdir(dir)) != NULL) {
		if (entry->d_name[0] != '.') {
			bytes += send_file(f, dirfd(dir), entry->d_name, how);
		}
	}
	(void)closedir(dir);
	fixture_free(source);
	return bytes;
}

/* Starts a transfer and its first file. */
static void begin_file(struct fixture *f, uint64_t stream)
{
	assert_on_loop();
	assert_int_equal(begin(f, stream), 0);
	assert_int_equal(file(f, "CURRENT"), 0);
}

static void send_all(struct fixture *f, uint64_t stream, enum corruption how)
{
	assert_on_loop();
	assert_int_equal(begin(f, stream), 0);
	(void)send_database(f, how);
	assert_int_equal(end(f), 0);
}

/* ---- Assertions ------------------------------------------------------- */

static bool dir_exists(const struct fixture *f)
{
	struct stat st;

	return stat(f->db, &st) == 0;
}

static unsigned count_acks(const struct fixture *f, uint64_t size)
{
	unsigned n = 0;
	unsigned i;

	for (i = 0; i < f->n_acks; i++) {
		n += f->acks[i].size == size ? 1 : 0;
	}
	return n;
}

static uint64_t last_ack(const struct fixture *f)
{
	assert_true(f->n_acks > 0);
	return f->acks[f->n_acks - 1].size;
}

/* Asserts that the transfer left no files and that the receiver is idle. */
static void assert_aborted(struct fixture *f)
{
	assert_int_equal(f->received, 0);
	assert_false(dir_exists(f));
	assert_false(f->receiver.active);
}

/* Asserts that a further snapshot is received. */
static void assert_receives(struct fixture *f, uint64_t stream)
{
	unsigned received = f->received;

	assert_on_loop();
	send_all(f, stream, INTACT);
	settle(f);
	assert_int_equal(f->received, received + 1);
	snapshot_receiver_installed(&f->receiver, 0);
}

static void assert_has_file(struct fixture *f)
{
	struct store_config config = {.dir = f->db};
	struct store *store;
	struct inode inode;

	assert_int_equal(store_open(&store, &config, NULL), 0);
	assert_int_equal(
		store_lookup(store, NULL, STORE_ROOT_INO, "file", 4, &inode),
		0);
	assert_int_equal(inode.size, 8);
	store_close(store);
}

/* ---- Normal operation ------------------------------------------------- */

TEST(a_database_is_received, FIXTURE)
{
	uint64_t bytes;
	unsigned i;

	assert_on_loop();
	assert_int_equal(begin(f, 5), 0);
	assert_int_equal(f->offered_index, INDEX);
	bytes = send_database(f, INTACT);
	assert_int_equal(end(f), 0);
	settle(f);
	assert_int_equal(f->received, 1);
	assert_int_equal(count_acks(f, WIRE_ACK_END), 0);
	snapshot_receiver_installed(&f->receiver, 0);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	for (i = 0; i < f->n_acks; i++) {
		assert_int_equal(f->acks[i].peer, PEER);
		assert_int_equal(f->acks[i].stream, 5);
		assert_true(f->acks[i].size <= bytes ||
			    f->acks[i].size == WIRE_ACK_END);
	}
	assert_has_file(f);
}

/* The acknowledgements open the sender's window. */
TEST(written_bytes_are_acknowledged, FIXTURE)
{
	static const uint8_t bytes[3000];

	assert_on_loop();
	begin_file(f, 1);
	settle(f);
	assert_int_equal(last_ack(f), 0);
	assert_int_equal(chunk(f, bytes, sizeof(bytes)), 0);
	settle(f);
	assert_int_equal(last_ack(f), 3000);
	assert_int_equal(file(f, "000001.sst"), 0);
	assert_int_equal(chunk(f, bytes, 1), 0);
	settle(f);
	assert_int_equal(last_ack(f), 3001); /* The total of all files. */
}

TEST(an_unwanted_snapshot_is_declined, FIXTURE)
{
	assert_on_loop();
	f->wanted = false;
	assert_int_equal(begin(f, 9), 0);
	assert_int_equal(f->n_acks, 1);
	assert_int_equal(f->acks[0].stream, 9);
	assert_int_equal(f->acks[0].size, WIRE_ACK_END);
	/* Frames that were already in flight. */
	assert_int_equal(file(f, "CURRENT"), 0);
	assert_int_equal(chunk(f, "x", 1), 0);
	settle(f);
	assert_int_equal(f->n_acks, 1);
	assert_aborted(f);
}

/* A crash during an earlier transfer left the directory behind. */
TEST(a_stale_directory_is_removed, FIXTURE)
{
	char path[DATADIR_PATH_MAX + 16];
	FILE *stale;

	assert_on_loop();
	assert_int_equal(mkdir(f->db, 0700), 0);
	(void)snprintf(path, sizeof(path), "%s/stale", f->db);
	stale = fopen(path, "w");
	assert_non_null(stale);
	(void)fclose(stale);
	assert_receives(f, 1);
	assert_int_not_equal(access(path, F_OK), 0);
}

TEST(a_failed_installation_removes_the_snapshot, FIXTURE)
{
	assert_on_loop();
	send_all(f, 1, INTACT);
	settle(f);
	assert_int_equal(f->received, 1);
	snapshot_receiver_installed(&f->receiver, -EIO);
	settle(f);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_false(dir_exists(f));
	assert_receives(f, 2);
}

/* ---- Corruption ------------------------------------------------------- */

TEST(a_corrupt_snapshot_is_not_installed, FIXTURE)
{
	static const enum corruption how[] = {FLIPPED_BIT, TRUNCATED, MISSING};
	size_t i;

	assert_on_loop();
	for (i = 0; i < ARRAY_SIZE(how); i++) {
		send_all(f, i + 1, how[i]);
		settle(f);
		assert_int_equal(last_ack(f), WIRE_ACK_CORRUPT);
		assert_int_equal(count_acks(f, WIRE_ACK_CORRUPT), i + 1);
		assert_int_equal(count_acks(f, WIRE_ACK_END), 0);
		assert_aborted(f);
	}
	assert_receives(f, 9);
}

static struct problem explain(struct fixture *f)
{
	struct problem problem;

	assert_on_loop();
	settle(f);
	snapshot_receiver_explain(&f->receiver, &problem);
	return problem;
}

TEST(repeated_rejections_are_a_problem, FIXTURE)
{
	struct problem problem;

	assert_on_loop();
	send_all(f, 1, FLIPPED_BIT);
	assert_int_equal(explain(f).kind, PROBLEM_NONE);
	assert_int_equal(begin(f, 2), 0);
	snapshot_receiver_peer_lost(&f->receiver, PEER);
	assert_int_equal(explain(f).kind, PROBLEM_NONE);
	send_all(f, 3, FLIPPED_BIT);
	problem = explain(f);
	assert_int_equal(problem.kind, PROBLEM_SNAPSHOT_REJECTED);
	assert_non_null(strstr(problem.detail, "2 snapshots"));
	assert_non_null(strstr(problem.detail, ".sst"));
	assert_non_null(strstr(problem.advice, "huffctl verify"));
	f->wanted = false; /* The node has caught up. */
	assert_int_equal(explain(f).kind, PROBLEM_NONE);
}

TEST(an_empty_snapshot_is_not_installed, FIXTURE)
{
	assert_on_loop();
	assert_int_equal(begin(f, 1), 0);
	assert_int_equal(end(f), 0);
	settle(f);
	assert_true(last_ack(f) == WIRE_ACK_END ||
		    last_ack(f) == WIRE_ACK_CORRUPT);
	assert_aborted(f);
}

/* Fails each fsync(2) in turn. */
TEST(an_fsync_failure_aborts_the_transfer, FIXTURE)
{
	unsigned n;

	assert_on_loop();
	for (n = 1; f->received == 0; n++) {
		assert_in_range(n, 1, 100);
		f->fsyncs_left = n;
		f->n_acks = 0;
		f->files = 0;
		send_all(f, n, INTACT);
		settle(f);
		if (f->fsyncs_left == 0) {
			assert_int_equal(last_ack(f), WIRE_ACK_END);
			assert_aborted(f);
		}
	}
	/*
	 * One fsync for each file, one for the directory, two for its parent.
	 */
	assert_int_equal(n - 2, f->files + 3);
	snapshot_receiver_installed(&f->receiver, 0);
}

/* ---- Protocol violations ---------------------------------------------- */

TEST(invalid_file_names_are_refused, FIXTURE)
{
	static const char *const bad[] = {
		"",        ".",   "..",   "../up",       "/tmp/x", "a/b",
		".hidden", "a b", "a\nb", "caf\xc3\xa9", "x\\y"};
	char name[WIRE_TEXT];
	size_t i;

	assert_on_loop();
	assert_int_equal(begin(f, 1), 0);
	for (i = 0; i < ARRAY_SIZE(bad); i++) {
		assert_int_equal(file(f, bad[i]), -EPROTO);
	}
	memset(name, 'a', sizeof(name) - 1);
	name[sizeof(name) - 1] = '\0';
	assert_int_equal(file(f, name), -EPROTO);
	name[64] = '\0';
	assert_int_equal(file(f, name), -EPROTO);
	name[63] = '\0';
	assert_int_equal(file(f, name), 0);
	assert_int_equal(file(f, "OPTIONS-000007_a.sst"), 0);
	settle(f);
	assert_int_equal(count_acks(f, WIRE_ACK_END), 0);
}

TEST(a_chunk_without_a_file_aborts_the_transfer, FIXTURE)
{
	assert_on_loop();
	assert_int_equal(begin(f, 1), 0);
	assert_int_equal(chunk(f, "x", 1), 0);
	settle(f);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_aborted(f);
	assert_receives(f, 2);
}

TEST(a_duplicate_file_aborts_the_transfer, FIXTURE)
{
	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(file(f, "CURRENT"), 0);
	assert_int_equal(chunk(f, "x", 1), 0);
	settle(f);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_aborted(f);
	assert_receives(f, 2);
}

/* The sender ignores the window. */
TEST(exceeding_the_queue_limit_is_refused, FIXTURE)
{
	uint8_t *bytes = check_calloc(1, WIRE_CHUNK_MAX);
	size_t taken = 0;

	assert_on_loop();
	begin_file(f, 1);
	while (chunk(f, bytes, WIRE_CHUNK_MAX) == 0) {
		taken += WIRE_CHUNK_MAX;
		assert_true(taken <= QUEUE_BYTES_MAX + WIRE_CHUNK_MAX);
	}
	/* The queue must have space for twice the window. */
	assert_true(taken >= (size_t)2 * WIRE_SNAPSHOT_WINDOW_BYTES);
	assert_int_equal(chunk(f, bytes, 1), -EPROTO);
	free(bytes);
	/* The caller then closes the connection. */
	snapshot_receiver_peer_lost(&f->receiver, PEER);
	settle(f);
	assert_aborted(f);

	begin_file(f, 2); /* Frames without data count too. */
	for (taken = 0; file(f, "CURRENT") == 0; taken++) {
		assert_true(taken < QUEUE_BYTES_MAX / 64);
	}
	snapshot_receiver_peer_lost(&f->receiver, PEER);
	settle(f);
	assert_aborted(f);
}

TEST(frames_from_other_connections_are_ignored, FIXTURE)
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_CHUNK,
				 .data = (const uint8_t *)"wrong",
				 .data_len = 5};

	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(
		snapshot_receiver_on_message(&f->receiver, &f->other, &m), 0);
	f->peer.epoch++;
	assert_int_equal(
		snapshot_receiver_on_message(&f->receiver, &f->peer, &m), 0);
	f->peer.epoch--;
	settle(f);
	assert_int_equal(last_ack(f), 0); /* Nothing was written. */
	assert_true(dir_exists(f));
	snapshot_receiver_peer_lost(&f->receiver, OTHER);
	settle(f);
	assert_true(dir_exists(f));
}

/* ---- Interrupted transfers -------------------------------------------- */

TEST(a_sender_that_dies_leaves_nothing, FIXTURE)
{
	bool settled;

	assert_on_loop();
	for (unsigned i = 0; i < 2; i++) {
		settled = i == 1;
		f->connected = true;
		f->n_acks = 0;
		begin_file(f, i + 1);
		assert_int_equal(chunk(f, "x", 1), 0);
		if (settled) { /* Otherwise the worker is still writing. */
			settle(f);
			f->n_acks = 0;
		}
		f->connected = false;
		snapshot_receiver_peer_lost(&f->receiver, PEER);
		/* Repeating is harmless. */
		snapshot_receiver_peer_lost(&f->receiver, PEER);
		assert_int_equal(chunk(f, "x", 1), 0);
		settle(f);
		assert_int_equal(f->n_acks, 0); /* There is no connection. */
		assert_aborted(f);
	}
	f->connected = true;
	f->peer.epoch++;
	assert_receives(f, 3);
}

/* The snapshot is complete, although no ACK can be delivered. */
TEST(a_disconnect_after_end_does_not_abort, FIXTURE)
{
	assert_on_loop();
	send_all(f, 1, INTACT);
	f->connected = false;
	snapshot_receiver_peer_lost(&f->receiver, PEER);
	settle(f);
	assert_int_equal(f->n_acks, 0);
	assert_int_equal(f->received, 1);
	snapshot_receiver_peer_lost(&f->receiver, PEER);
	snapshot_receiver_installed(&f->receiver, 0);
	assert_true(dir_exists(f));
}

/* An ACK must not go to a new connection of the same peer. */
TEST(acks_do_not_go_to_a_new_connection, FIXTURE)
{
	assert_on_loop();
	begin_file(f, 1);
	f->peer.epoch++;
	settle(f);
	assert_int_equal(f->n_acks, 0);
}

TEST(a_second_begin_aborts_both_transfers, FIXTURE)
{
	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(begin(f, 2), 0);
	assert_int_equal(f->acks[0].stream, 2);
	assert_int_equal(f->acks[0].size, WIRE_ACK_END);
	assert_int_equal(chunk(f, "of 2", 4), 0);
	settle(f);
	assert_aborted(f);
	assert_receives(f, 3);
}

/*
 * The sender times out, starts again, and sends more frames before it learns
 * that this node is still busy with the first snapshot.
 */
TEST(frames_after_end_are_ignored, FIXTURE)
{
	assert_on_loop();
	send_all(f, 1, INTACT);
	assert_int_equal(begin(f, 2), 0); /* The first is being written. */
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_int_equal(f->acks[f->n_acks - 1].stream, 2);
	assert_int_equal(file(f, "of-2"), 0);
	assert_int_equal(chunk(f, "of 2", 4), 0);
	settle(f);
	assert_int_equal(f->received, 1);
	assert_int_equal(begin(f, 3), 0); /* The first is being installed. */
	assert_int_equal(file(f, "of-3"), 0);
	assert_int_equal(chunk(f, "of 3", 4), 0);
	snapshot_receiver_installed(&f->receiver, 0);
	assert_receives(f, 4);
}

/* ---- Stopping --------------------------------------------------------- */

static void stop(struct fixture *f) ON_LOOP
{
	snapshot_receiver_stop(&f->receiver);
	f->stopped = true;
	begin_file(f, 99);
	settle(f);
}

TEST(stopping_during_a_transfer_leaves_nothing, FIXTURE)
{
	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(chunk(f, "x", 1), 0);
	stop(f);
	assert_aborted(f);
}

TEST(stopping_after_end_leaves_nothing, FIXTURE)
{
	assert_on_loop();
	send_all(f, 1, INTACT);
	stop(f);
	assert_aborted(f);
}

/* The installer owns the directory by then. */
TEST(stopping_during_installation_keeps_the_files, FIXTURE)
{
	assert_on_loop();
	send_all(f, 1, INTACT);
	settle(f);
	assert_int_equal(f->received, 1);
	stop(f);
	assert_true(dir_exists(f));
	snapshot_receiver_installed(&f->receiver, 0);
	assert_true(dir_exists(f));
}

/* ---- A small disk ----------------------------------------------------- */

/* Sends an OFFER or a BEGIN, and returns the size in the last ACK. */
static uint64_t announce(struct fixture *f, enum wire_type type, uint64_t size)
{
	const struct wire_message m = {.type = type,
				       .snapshot = {1, INDEX, size, ""}};

	assert_on_loop();
	assert_int_equal(
		snapshot_receiver_on_message(&f->receiver, &f->peer, &m), 0);
	settle(f);
	return f->acks[f->n_acks - 1].size;
}

TEST(an_offer_is_answered_with_the_room, FIXTURE)
{
	f->space.config.reserve_bytes = 64 << 20;
	f->space.free_bytes = 1024 << 20;
	assert_int_equal(announce(f, WIRE_SNAPSHOT_OFFER, 0), 600 << 20);
	f->space.free_bytes = 200 << 20;
	assert_int_equal(announce(f, WIRE_SNAPSHOT_OFFER, 0), 0);
	f->wanted = false;
	assert_int_equal(announce(f, WIRE_SNAPSHOT_OFFER, 0), WIRE_ACK_END);
}

TEST(a_snapshot_that_cannot_fit_is_declined_and_asks_for_room, FIXTURE)
{
	assert_on_loop();
	f->space.config.reserve_bytes = 100;
	f->space.free_bytes = 1000;
	assert_int_equal(announce(f, WIRE_SNAPSHOT_BEGIN, UINT64_MAX),
			 WIRE_ACK_END);
	assert_true(snapshot_receiver_wanted_bytes(&f->receiver) > INT64_MAX);
	assert_int_equal(announce(f, WIRE_SNAPSHOT_BEGIN, 1101), WIRE_ACK_END);
	assert_true(snapshot_receiver_lacks_space(&f->receiver));
	assert_true(snapshot_receiver_wanted_bytes(&f->receiver) > 1101);
	assert_int_equal(announce(f, WIRE_SNAPSHOT_BEGIN, 1100), 0);
	assert_int_equal(snapshot_receiver_wanted_bytes(&f->receiver), 0);
}
