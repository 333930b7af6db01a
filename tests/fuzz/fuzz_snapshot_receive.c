/*
 * Fuzzes the snapshot receiver. It may only write regular files in the next
 * database directory, and no more bytes than were sent.
 *
 * The input is a sequence of steps: a byte for enum step, then its arguments.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/snapshot/receive.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum step {
	STEP_BEGIN,
	STEP_FILE,
	STEP_CHUNK,
	STEP_END,
	STEP_POOL,      /* Runs the queued work. */
	STEP_INSTALLED, /* Reports the result of the installation. */
	STEP_LOST,
	STEP_PEER, /* Switches to another sender. */
	STEP_N,
};

enum { PEERS = 2, STEPS_MAX = 64 };

static struct {
	struct snapshot_receiver receiver;
	struct loop loop;
	bool has_loop;
	struct datadir datadir;
	struct peer peers[PEERS];
	uint8_t peer; /* Index of the current sender. */
	uv_work_t *work;
	uv_work_cb work_cb;
	uv_after_work_cb done_cb;
	uint64_t sent;
	unsigned received;
	uint8_t verify_result; /* Selects the result of verification. */
} now;

/* ---- Mocks ------------------------------------------------------------ */

/* The linker substitutes these for the real functions (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries);
int __wrap_fsync(int fd);
int __wrap_uv_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb work_cb,
			 uv_after_work_cb done_cb);
int __wrap_store_verify_open(struct store_verify **out, const char *dir,
			     struct err *err);
int __wrap_store_verify_step(struct store_verify *verify, size_t bytes,
			     struct err *err);
void __wrap_store_verify_close(struct store_verify *verify);

struct peer *__wrap_peers_find(struct peers *, uint64_t id)
{
	return &now.peers[id - 1];
}

bool __wrap_peers_send(struct peers *, uint64_t id,
		       const struct wire_message *m, struct entry *const *)
{
	CHECK(id >= 1 && id <= PEERS && m->type == WIRE_SNAPSHOT_ACK);
	return true;
}

int __wrap_fsync(int)
{
	return 0;
}

int __wrap_uv_queue_work(uv_loop_t *, uv_work_t *work, uv_work_cb work_cb,
			 uv_after_work_cb done_cb)
{
	CHECK(now.work == NULL); /* One at a time. */
	now.work = work;
	now.work_cb = work_cb;
	now.done_cb = done_cb;
	return 0;
}

int __wrap_store_verify_open(struct store_verify **out, const char *dir,
			     struct err *)
{
	CHECK(strcmp(dir, now.receiver.dir) == 0);
	*out = (struct store_verify *)(void *)&now;
	return 0;
}

int __wrap_store_verify_step(struct store_verify *, size_t, struct err *err)
{
	static const int results[] = {0, -EBADMSG, 1, -EIO};
	int rv = results[now.verify_result % ARRAY_SIZE(results)];

	now.verify_result = 0; /* The next call finishes. */
	if (rv < 0) {
		err_set(err, ERR_EXIT_CORRUPT, "x: corrupt");
	}
	return rv;
}

void __wrap_store_verify_close(struct store_verify *)
{
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static bool wanted_cb(void *, uint64_t index)
{
	return index != 0;
}

static void received_cb(void *)
{
	now.received++;
	fuzz_accept();
}

static bool run_pool(void)
{
	uv_work_t *work = now.work;

	if (work == NULL) {
		return false;
	}
	now.work_cb(work);
	now.work = NULL;
	now.done_cb(work, 0);
	return true;
}

/* ---- Checking the files ----------------------------------------------- */

static uint64_t check_files(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;
	struct stat st;
	uint64_t bytes = 0;

	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		if (entry->d_name[0] != '.') {
			CHECK(fstatat(dirfd(dir), entry->d_name, &st,
				      AT_SYMLINK_NOFOLLOW) == 0);
			CHECK(S_ISREG(st.st_mode));
			bytes += (uint64_t)st.st_size;
		}
	}
	if (dir != NULL) {
		(void)closedir(dir);
	}
	return bytes;
}

static void check_written(void)
{
	char path[DATADIR_PATH_MAX];
	DIR *dir = opendir(fuzz_dir());
	const struct dirent *entry;

	CHECK(dir != NULL);
	while ((entry = readdir(dir)) != NULL) {
		CHECK(entry->d_name[0] == '.' ||
		      strcmp(entry->d_name, "db-2") == 0);
	}
	(void)closedir(dir);
	datadir_next_db(&now.datadir, path);
	CHECK(check_files(path) <= now.sent);
}

/* ---- Steps ------------------------------------------------------------ */

static void send_message(struct fuzz_input *in, enum step step) ON_LOOP
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_BEGIN +
					 (enum wire_type)step};
	const uint8_t *bytes;
	size_t len;
	int rv;

	if (step == STEP_BEGIN) {
		m.snapshot.stream = fuzz_u8(in);
		m.snapshot.index = fuzz_u8(in);
	} else if (step == STEP_CHUNK) {
		m.data = fuzz_bytes(in, fuzz_u8(in), &m.data_len);
		now.sent += m.data_len;
	} else if (step == STEP_FILE) {
		bytes = fuzz_bytes(in, fuzz_u8(in), &len);
		memcpy(m.snapshot.name, bytes, len);
	}
	rv = snapshot_receiver_on_message(&now.receiver, &now.peers[now.peer],
					  &m);
	CHECK(rv == 0 || rv == -EPROTO);
}

static void do_step(struct fuzz_input *in, enum step step) ON_LOOP
{
	switch (step) {
	case STEP_BEGIN:
	case STEP_FILE:
	case STEP_CHUNK:
	case STEP_END:
		send_message(in, step);
		break;
	case STEP_POOL:
		now.verify_result = fuzz_u8(in);
		(void)run_pool();
		break;
	case STEP_INSTALLED:
		if (now.received > 0) {
			now.received--;
			snapshot_receiver_installed(
				&now.receiver, fuzz_u8(in) % 2 == 0 ? 0 : -EIO);
		}
		break;
	case STEP_LOST:
		now.peers[now.peer].epoch++;
		snapshot_receiver_peer_lost(&now.receiver, now.peer + 1U);
		break;
	case STEP_PEER:
		now.peer = fuzz_u8(in) % PEERS;
		break;
	case STEP_N:
		break;
	}
}

static void begin(void) ON_LOOP
{
	static const struct logger logger = {.fd = -1};
	static const struct space space;
	const struct snapshot_receiver_config config = {
		.loop = &now.loop,
		.datadir = &now.datadir,
		.space = &space,
		.logger = &logger,
		.wanted_cb = wanted_cb,
		.received_cb = received_cb,
	};

	if (!now.has_loop) {
		CHECK(uv_loop_init(&now.loop.uv) == 0);
		now.has_loop = true;
	}
	fuzz_empty_dir(fuzz_dir());
	(void)snprintf(now.datadir.path, sizeof(now.datadir.path), "%s",
		       fuzz_dir());
	(void)snprintf(now.datadir.db, sizeof(now.datadir.db), "%s/db-1",
		       fuzz_dir());
	now.peers[0] = (struct peer){.id = 1, .epoch = 1};
	now.peers[1] = (struct peer){.id = 2, .epoch = 1};
	now.peer = 0;
	now.sent = 0;
	now.received = 0;
	memset(&now.receiver, 0, sizeof(now.receiver));
	snapshot_receiver_init(&now.receiver, &config);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	unsigned i;

	thread_become_loop();
	begin();
	for (i = 0; i < STEPS_MAX && in.left > 0; i++) {
		do_step(&in, (enum step)(fuzz_u8(&in) % STEP_N));
	}
	while (run_pool()) {
	}
	check_written();
	if (now.received > 0) {
		snapshot_receiver_installed(&now.receiver, 0);
	}
	snapshot_receiver_stop(&now.receiver);
	while (run_pool()) {
	}
	CHECK(uv_run(&now.loop.uv, UV_RUN_DEFAULT) == 0);
	CHECK(!now.receiver.active);
}

void fuzz_make_seeds(void)
{
	static const uint8_t whole[] = {STEP_BEGIN, 1,         9,
					STEP_FILE,  7,         'C',
					'U',        'R',       'R',
					'E',        'N',       'T',
					STEP_CHUNK, 3,         'a',
					'b',        'c',       STEP_POOL,
					0,          STEP_END,  STEP_POOL,
					0,          STEP_POOL, 2,
					STEP_POOL,  0,         STEP_INSTALLED,
					0};
	static const uint8_t again[] = {
		STEP_BEGIN, 1,         9,         STEP_FILE,  1, 'x', STEP_POOL,
		0,          STEP_PEER, 1,         STEP_BEGIN, 2, 9,   STEP_POOL,
		0,          STEP_POOL, 0,         STEP_BEGIN, 3, 9,   STEP_END,
		STEP_POOL,  0,         STEP_POOL, 0};

	fuzz_seed("whole", whole, sizeof(whole));
	fuzz_seed("again", again, sizeof(again));
}
