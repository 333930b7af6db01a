/*
 * cluster/arrival: a checkpoint that arrives: whole, or not as it should be.
 * The sender is the test; the loop, its pool and the files are real.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/snapshot/transfer_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/store_fixture.h"

enum {
	PEER = 7,
	OTHER = 8,
	EPOCH = 3,
	INDEX = 50,
	ACKS_MAX = 1024,
	QUEUE_BYTES_MAX = 4 * TRANSFER_WINDOW_BYTES, /* As arrival.c has it. */
};

struct fixture {
	struct transfer transfer;
	struct loop loop;
	struct logger logger;
	struct datadir datadir;
	char dir[TEMPDIR_MAX];
	char db[DATADIR_PATH_MAX]; /* Where it is to arrive. */
	struct peer peer;
	struct peer other;
	bool connected;
	bool wanted;
	bool stopped;
	unsigned files; /* Sent. */

	/* What it said. */
	struct {
		uint64_t peer;
		uint64_t stream;
		uint64_t size;
	} acks[ACKS_MAX];
	unsigned n_acks;
	unsigned arrived;
	uint64_t asked_index;

	/* fsync(2) fails when that many have been made; 0: never. */
	atomic_uint fsyncs_left;
};

static struct fixture *now;

/* ---- The rest of the node --------------------------------------------- */

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries);
int __wrap_fsync(int fd);
int __real_fsync(int fd);

struct peer *__wrap_peers_find(struct peers *peers, uint64_t id)
{
	(void)peers;
	if (!now->connected) {
		return NULL;
	}
	return id == PEER ? &now->peer : &now->other;
}

bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries)
{
	(void)peers;
	assert_null(entries);
	assert_int_equal(m->type, WIRE_CHECKPOINT_ACK);
	assert_true(now->n_acks < ACKS_MAX);
	now->acks[now->n_acks].peer = id;
	now->acks[now->n_acks].stream = m->checkpoint.stream;
	now->acks[now->n_acks++].size = m->checkpoint.size;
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

	f->asked_index = index;
	return f->wanted;
}

static void arrived_cb(void *ctx)
{
	struct fixture *f = ctx;

	f->arrived++;
}

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));
	struct transfer_config config;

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
	config = (struct transfer_config){
		.loop = &f->loop,
		.datadir = &f->datadir,
		.logger = &f->logger,
		.ctx = f,
		.wanted_cb = wanted_cb,
		.arrived_cb = arrived_cb,
	};
	transfer_init(&f->transfer, &config);
	*state = f;
	return 0;
}

/* What the pool has in hand ends. */
static void settle(struct fixture *f)
{
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	if (!f->stopped) {
		transfer_stop(&f->transfer);
	}
	settle(f);
	assert_int_equal(uv_loop_close(&f->loop.uv), 0);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

/* ---- The sender ------------------------------------------------------- */

static int begin(struct fixture *f, uint64_t stream)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_BEGIN};

	assert_on_loop();
	m.checkpoint.stream = stream;
	m.checkpoint.index = INDEX;
	return transfer_message(&f->transfer, &f->peer, &m);
}

static int file(struct fixture *f, const char *name)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_FILE};

	assert_on_loop();
	(void)snprintf(m.checkpoint.name, sizeof(m.checkpoint.name), "%s",
		       name);
	return transfer_message(&f->transfer, &f->peer, &m);
}

static int chunk(struct fixture *f, const void *data, size_t len)
{
	struct wire_message m = {
		.type = WIRE_CHECKPOINT_CHUNK, .data = data, .data_len = len};

	assert_on_loop();
	return transfer_message(&f->transfer, &f->peer, &m);
}

static int end(struct fixture *f)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_END};

	assert_on_loop();
	return transfer_message(&f->transfer, &f->peer, &m);
}

/* What becomes of the database on its way. */
enum spoilt { NOT_SPOILT, SPOILT_BYTE, SPOILT_CUT, SPOILT_MISSING };

/* One byte in the middle of a table's first block, or its last bytes. */
static size_t spoil(uint8_t *bytes, size_t len, enum spoilt how)
{
	assert_true(len > 32);
	if (how == SPOILT_BYTE) {
		bytes[16] ^= 0x10;
	}
	return how == SPOILT_CUT ? len - 16 : len;
}

static uint64_t send_file(struct fixture *f, int dir_fd, const char *name,
			  enum spoilt how)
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
	if (how != NOT_SPOILT && strstr(name, ".sst") != NULL) {
		if (how == SPOILT_MISSING) {
			return 0;
		}
		len = spoil(bytes, len, how);
	}
	assert_int_equal(file(f, name), 0);
	f->files++;
	for (at = 0; at < len; at += part) {
		part = len - at < 1000 ? len - at : 1000;
		assert_int_equal(chunk(f, bytes + at, part), 0);
	}
	return len;
}

static DIR *open_copy(struct store_fixture *source)
{
	uint64_t index;
	int dir_fd;

	(void)fixture_create(source, STORE_ROOT_INO, "file", "contents");
	assert_int_equal(store_checkpoint(source->store, &dir_fd, &index), 0);
	return fdopendir(dir_fd);
}

/* All files of a small database. Returns the bytes. */
static uint64_t send_database(struct fixture *f, enum spoilt how)
{
	struct store_fixture *source = fixture_new();
	DIR *dir = open_copy(source);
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

/* It has begun, and a file of it. */
static void begin_file(struct fixture *f, uint64_t stream)
{
	assert_on_loop();
	assert_int_equal(begin(f, stream), 0);
	assert_int_equal(file(f, "CURRENT"), 0);
}

static void send_all(struct fixture *f, uint64_t stream, enum spoilt how)
{
	assert_on_loop();
	assert_int_equal(begin(f, stream), 0);
	(void)send_database(f, how);
	assert_int_equal(end(f), 0);
}

/* ---- Looking ---------------------------------------------------------- */

static bool is_there(const struct fixture *f)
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

/* It was given up: nothing of it is left, and the next one may come. */
static void assert_given_up(struct fixture *f)
{
	assert_int_equal(f->arrived, 0);
	assert_false(is_there(f));
	assert_false(f->transfer.receiving.active);
}

/* The next one arrives. */
static void assert_arrives(struct fixture *f, uint64_t stream)
{
	unsigned arrived = f->arrived;

	assert_on_loop();
	send_all(f, stream, NOT_SPOILT);
	settle(f);
	assert_int_equal(f->arrived, arrived + 1);
	transfer_installed(&f->transfer, 0);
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

/* ---- As it should be -------------------------------------------------- */

static void a_database_arrives(void **state)
{
	struct fixture *f = *state;
	uint64_t bytes;
	unsigned i;

	assert_on_loop();
	assert_int_equal(begin(f, 5), 0);
	assert_int_equal(f->asked_index, INDEX);
	bytes = send_database(f, NOT_SPOILT);
	assert_int_equal(end(f), 0);
	settle(f);
	assert_int_equal(f->arrived, 1);
	assert_int_equal(count_acks(f, WIRE_ACK_END), 0);
	transfer_installed(&f->transfer, 0);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	for (i = 0; i < f->n_acks; i++) {
		assert_int_equal(f->acks[i].peer, PEER);
		assert_int_equal(f->acks[i].stream, 5);
		assert_true(f->acks[i].size <= bytes ||
			    f->acks[i].size == WIRE_ACK_END);
	}
	assert_has_file(f);
}

/* So that the sender can go on. */
static void what_was_written_is_acknowledged(void **state)
{
	struct fixture *f = *state;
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
	assert_int_equal(last_ack(f), 3001); /* Of all files. */
}

static void one_that_is_of_no_use_is_refused(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	f->wanted = false;
	assert_int_equal(begin(f, 9), 0);
	assert_int_equal(f->n_acks, 1);
	assert_int_equal(f->acks[0].stream, 9);
	assert_int_equal(f->acks[0].size, WIRE_ACK_END);
	/* What was under way already. */
	assert_int_equal(file(f, "CURRENT"), 0);
	assert_int_equal(chunk(f, "x", 1), 0);
	settle(f);
	assert_int_equal(f->n_acks, 1);
	assert_given_up(f);
}

/* A crash while another one arrived left it. */
static void what_was_left_there_is_removed(void **state)
{
	struct fixture *f = *state;
	char path[DATADIR_PATH_MAX + 16];
	FILE *stale;

	assert_on_loop();
	assert_int_equal(mkdir(f->db, 0700), 0);
	(void)snprintf(path, sizeof(path), "%s/stale", f->db);
	stale = fopen(path, "w");
	assert_non_null(stale);
	(void)fclose(stale);
	assert_arrives(f, 1);
	assert_int_not_equal(access(path, F_OK), 0);
}

static void one_that_cannot_be_installed_is_removed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	send_all(f, 1, NOT_SPOILT);
	settle(f);
	assert_int_equal(f->arrived, 1);
	transfer_installed(&f->transfer, -EIO);
	settle(f);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_false(is_there(f));
	assert_arrives(f, 2);
}

/* ---- Damage ----------------------------------------------------------- */

static void a_damaged_one_is_not_installed(void **state)
{
	static const enum spoilt how[] = {SPOILT_BYTE, SPOILT_CUT,
					  SPOILT_MISSING};
	struct fixture *f = *state;
	size_t i;

	assert_on_loop();
	for (i = 0; i < ARRAY_SIZE(how); i++) {
		send_all(f, i + 1, how[i]);
		settle(f);
		assert_int_equal(last_ack(f), WIRE_ACK_DAMAGED);
		assert_int_equal(count_acks(f, WIRE_ACK_DAMAGED), i + 1);
		assert_int_equal(count_acks(f, WIRE_ACK_END), 0);
		assert_given_up(f);
	}
	assert_arrives(f, 9);
}

static void nothing_is_not_a_database(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	assert_int_equal(begin(f, 1), 0);
	assert_int_equal(end(f), 0);
	settle(f);
	assert_true(last_ack(f) == WIRE_ACK_END ||
		    last_ack(f) == WIRE_ACK_DAMAGED);
	assert_given_up(f);
}

/* Each fsync(2) in turn. */
static void what_cannot_be_synced_is_not_installed(void **state)
{
	struct fixture *f = *state;
	unsigned n;

	assert_on_loop();
	for (n = 1; f->arrived == 0; n++) {
		assert_in_range(n, 1, 100);
		f->fsyncs_left = n;
		f->n_acks = 0;
		f->files = 0;
		send_all(f, n, NOT_SPOILT);
		settle(f);
		if (f->fsyncs_left == 0) {
			assert_int_equal(last_ack(f), WIRE_ACK_END);
			assert_given_up(f);
		}
	}
	/* The files, their directory, twice the one above: each failed once. */
	assert_int_equal(n - 2, f->files + 3);
	transfer_installed(&f->transfer, 0);
}

/* ---- Hostile ---------------------------------------------------------- */

static void only_names_of_rocksdb_are_files(void **state)
{
	static const char *const bad[] = {
		"",        ".",   "..",   "../up",       "/tmp/x", "a/b",
		".hidden", "a b", "a\nb", "caf\xc3\xa9", "x\\y"};
	struct fixture *f = *state;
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

static void bytes_without_a_file_end_it(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	assert_int_equal(begin(f, 1), 0);
	assert_int_equal(chunk(f, "x", 1), 0);
	settle(f);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_given_up(f);
	assert_arrives(f, 2);
}

static void the_same_file_twice_ends_it(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(file(f, "CURRENT"), 0);
	assert_int_equal(chunk(f, "x", 1), 0);
	settle(f);
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_given_up(f);
	assert_arrives(f, 2);
}

/* The sender does not wait for what it was told. */
static void too_much_at_once_is_refused(void **state)
{
	struct fixture *f = *state;
	uint8_t *bytes = check_calloc(1, WIRE_CHUNK_MAX);
	size_t taken = 0;

	assert_on_loop();
	begin_file(f, 1);
	while (chunk(f, bytes, WIRE_CHUNK_MAX) == 0) {
		taken += WIRE_CHUNK_MAX;
		assert_true(taken <= QUEUE_BYTES_MAX + WIRE_CHUNK_MAX);
	}
	/* One that keeps to the rules has twice the window in flight. */
	assert_true(taken >= (size_t)2 * TRANSFER_WINDOW_BYTES);
	assert_int_equal(chunk(f, bytes, 1), -EPROTO);
	free(bytes);
	/* The connection is closed then. */
	transfer_lost(&f->transfer, PEER);
	settle(f);
	assert_given_up(f);

	begin_file(f, 2); /* Frames without bytes are counted, too. */
	for (taken = 0; file(f, "CURRENT") == 0; taken++) {
		assert_true(taken < QUEUE_BYTES_MAX / 64);
	}
	transfer_lost(&f->transfer, PEER);
	settle(f);
	assert_given_up(f);
}

static void only_the_connection_that_began_it_goes_on(void **state)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_CHUNK,
				 .data = (const uint8_t *)"wrong",
				 .data_len = 5};
	struct fixture *f = *state;

	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(transfer_message(&f->transfer, &f->other, &m), 0);
	f->peer.epoch++;
	assert_int_equal(transfer_message(&f->transfer, &f->peer, &m), 0);
	f->peer.epoch--;
	settle(f);
	assert_int_equal(last_ack(f), 0); /* Nothing was written. */
	assert_true(is_there(f));
	transfer_lost(&f->transfer, OTHER);
	settle(f);
	assert_true(is_there(f));
}

/* ---- One that ends before it is whole --------------------------------- */

static void a_sender_that_dies_leaves_nothing(void **state)
{
	struct fixture *f = *state;
	bool settled;

	assert_on_loop();
	for (unsigned i = 0; i < 2; i++) {
		settled = i == 1;
		f->connected = true;
		f->n_acks = 0;
		begin_file(f, i + 1);
		assert_int_equal(chunk(f, "x", 1), 0);
		if (settled) { /* Else while the pool writes. */
			settle(f);
			f->n_acks = 0;
		}
		f->connected = false;
		transfer_lost(&f->transfer, PEER);
		transfer_lost(&f->transfer, PEER); /* Once is enough. */
		assert_int_equal(chunk(f, "x", 1), 0);
		settle(f);
		assert_int_equal(f->n_acks, 0); /* There is nobody. */
		assert_given_up(f);
	}
	f->connected = true;
	f->peer.epoch++;
	assert_arrives(f, 3);
}

/* Nobody hears the acknowledgements; all of it is there, though. */
static void a_sender_that_dies_after_the_end_is_not_missed(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	send_all(f, 1, NOT_SPOILT);
	f->connected = false;
	transfer_lost(&f->transfer, PEER);
	settle(f);
	assert_int_equal(f->n_acks, 0);
	assert_int_equal(f->arrived, 1);
	transfer_lost(&f->transfer, PEER);
	transfer_installed(&f->transfer, 0);
	assert_true(is_there(f));
}

/* The same peer by a new connection: the acknowledgement is not for it. */
static void a_new_connection_hears_nothing_of_the_old_one(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	begin_file(f, 1);
	f->peer.epoch++;
	settle(f);
	assert_int_equal(f->n_acks, 0);
}

static void another_one_takes_its_place_later(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(begin(f, 2), 0);
	assert_int_equal(f->acks[0].stream, 2);
	assert_int_equal(f->acks[0].size, WIRE_ACK_END);
	assert_int_equal(chunk(f, "of 2", 4), 0);
	settle(f);
	assert_given_up(f);
	assert_arrives(f, 3);
}

/*
 * The sender gave up waiting, began again, and has sent more before it hears
 * that this node is still busy with the one before.
 */
static void what_follows_the_end_is_of_another_one(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	send_all(f, 1, NOT_SPOILT);
	assert_int_equal(begin(f, 2), 0); /* It is being written. */
	assert_int_equal(last_ack(f), WIRE_ACK_END);
	assert_int_equal(f->acks[f->n_acks - 1].stream, 2);
	assert_int_equal(file(f, "of-2"), 0);
	assert_int_equal(chunk(f, "of 2", 4), 0);
	settle(f);
	assert_int_equal(f->arrived, 1);
	assert_int_equal(begin(f, 3), 0); /* It is being installed. */
	assert_int_equal(file(f, "of-3"), 0);
	assert_int_equal(chunk(f, "of 3", 4), 0);
	transfer_installed(&f->transfer, 0);
	assert_arrives(f, 4);
}

/* ---- The end ---------------------------------------------------------- */

static void stop(struct fixture *f) ON_LOOP;

static void stop(struct fixture *f)
{
	transfer_stop(&f->transfer);
	f->stopped = true;
	begin_file(f, 99);
	settle(f);
}

static void stopped_in_the_middle_it_leaves_nothing(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	begin_file(f, 1);
	assert_int_equal(chunk(f, "x", 1), 0);
	stop(f);
	assert_given_up(f);
}

static void stopped_after_the_end_it_leaves_nothing(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	send_all(f, 1, NOT_SPOILT);
	stop(f);
	assert_given_up(f);
}

/* Whoever installs it has it in hand. */
static void stopped_while_it_is_installed_it_stays(void **state)
{
	struct fixture *f = *state;

	assert_on_loop();
	send_all(f, 1, NOT_SPOILT);
	settle(f);
	assert_int_equal(f->arrived, 1);
	stop(f);
	assert_true(is_there(f));
	transfer_installed(&f->transfer, 0);
	assert_true(is_there(f));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_database_arrives),
		TEST(what_was_written_is_acknowledged),
		TEST(one_that_is_of_no_use_is_refused),
		TEST(what_was_left_there_is_removed),
		TEST(one_that_cannot_be_installed_is_removed),
		TEST(a_damaged_one_is_not_installed),
		TEST(nothing_is_not_a_database),
		TEST(what_cannot_be_synced_is_not_installed),
		TEST(only_names_of_rocksdb_are_files),
		TEST(bytes_without_a_file_end_it),
		TEST(the_same_file_twice_ends_it),
		TEST(too_much_at_once_is_refused),
		TEST(only_the_connection_that_began_it_goes_on),
		TEST(a_sender_that_dies_leaves_nothing),
		TEST(a_sender_that_dies_after_the_end_is_not_missed),
		TEST(a_new_connection_hears_nothing_of_the_old_one),
		TEST(another_one_takes_its_place_later),
		TEST(what_follows_the_end_is_of_another_one),
		TEST(stopped_in_the_middle_it_leaves_nothing),
		TEST(stopped_after_the_end_it_leaves_nothing),
		TEST(stopped_while_it_is_installed_it_stays),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
