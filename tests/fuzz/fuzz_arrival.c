/*
 * cluster/arrival: messages that carry a checkpoint. Nothing is written but
 * files in the directory of the next database, and no more than was sent.
 *
 *   0     steps: a frame of the fields below, or what the pool and the node do
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/snapshot/transfer_i.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum step {
	STEP_BEGIN,
	STEP_FILE,
	STEP_CHUNK,
	STEP_END,
	STEP_POOL,      /* It does its work. */
	STEP_INSTALLED, /* So the node says. */
	STEP_LOST,
	STEP_PEER, /* Another one goes on. */
	STEP_N,
};

enum { PEERS = 2, STEPS_MAX = 64 };

static struct {
	struct transfer transfer;
	struct loop loop;
	bool has_loop;
	struct datadir datadir;
	struct peer peers[PEERS];
	uint8_t peer; /* That speaks. */
	uv_work_t *work;
	uv_work_cb work_cb;
	uv_after_work_cb done_cb;
	uint64_t sent;
	unsigned arrived;
	uint8_t verdict; /* What is found when it is verified. */
} now;

/* ---- The rest of the node --------------------------------------------- */

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries);
int __wrap_fsync(int fd);
void __wrap_transfer_queue_work(struct transfer *t, uv_work_t *work,
				uv_work_cb work_cb, uv_after_work_cb done_cb);
int __wrap_store_verify_open(struct store_verify **out, const char *dir,
			     struct err *err);
int __wrap_store_verify_step(struct store_verify *verify, size_t bytes,
			     struct err *err);
void __wrap_store_verify_close(struct store_verify *verify);

struct peer *__wrap_peers_find(struct peers *peers, uint64_t id)
{
	(void)peers;
	return &now.peers[id - 1];
}

bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries)
{
	(void)peers;
	(void)entries;
	CHECK(id >= 1 && id <= PEERS && m->type == WIRE_CHECKPOINT_ACK);
	return true;
}

int __wrap_fsync(int fd)
{
	(void)fd;
	return 0;
}

void __wrap_transfer_queue_work(struct transfer *t, uv_work_t *work,
				uv_work_cb work_cb, uv_after_work_cb done_cb)
{
	CHECK(now.work == NULL); /* One at a time. */
	work->data = t;
	now.work = work;
	now.work_cb = work_cb;
	now.done_cb = done_cb;
}

int __wrap_store_verify_open(struct store_verify **out, const char *dir,
			     struct err *err)
{
	(void)err;
	CHECK(strcmp(dir, now.transfer.receiving.dir) == 0);
	*out = (struct store_verify *)(void *)&now;
	return 0;
}

int __wrap_store_verify_step(struct store_verify *verify, size_t bytes,
			     struct err *err)
{
	static const int verdicts[] = {0, -EBADMSG, 1, -EIO};
	int rv = verdicts[now.verdict % ARRAY_SIZE(verdicts)];

	(void)verify;
	(void)bytes;
	now.verdict = 0; /* It ends. */
	if (rv < 0) {
		err_set(err, ERR_EXIT_CORRUPT, "x: damaged");
	}
	return rv;
}

void __wrap_store_verify_close(struct store_verify *verify)
{
	(void)verify;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static bool wanted_cb(void *ctx, uint64_t index)
{
	(void)ctx;
	return index != 0;
}

static void arrived_cb(void *ctx)
{
	(void)ctx;
	now.arrived++;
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

/* ---- What was written ------------------------------------------------- */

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

static void send_message(struct fuzz_input *in, enum step step) ON_LOOP;

static void send_message(struct fuzz_input *in, enum step step)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_BEGIN +
					 (enum wire_type)step};
	const uint8_t *bytes;
	size_t len;
	int rv;

	if (step == STEP_BEGIN) {
		m.checkpoint.stream = fuzz_u8(in);
		m.checkpoint.index = fuzz_u8(in);
	} else if (step == STEP_CHUNK) {
		m.data = fuzz_bytes(in, fuzz_u8(in), &m.data_len);
		now.sent += m.data_len;
	} else if (step == STEP_FILE) {
		bytes = fuzz_bytes(in, fuzz_u8(in), &len);
		memcpy(m.checkpoint.name, bytes, len);
	}
	rv = transfer_message(&now.transfer, &now.peers[now.peer], &m);
	CHECK(rv == 0 || rv == -EPROTO);
}

static void do_step(struct fuzz_input *in, enum step step) ON_LOOP;

static void do_step(struct fuzz_input *in, enum step step)
{
	switch (step) {
	case STEP_BEGIN:
	case STEP_FILE:
	case STEP_CHUNK:
	case STEP_END:
		send_message(in, step);
		break;
	case STEP_POOL:
		now.verdict = fuzz_u8(in);
		(void)run_pool();
		break;
	case STEP_INSTALLED:
		if (now.arrived > 0) {
			now.arrived--;
			transfer_installed(&now.transfer,
					   fuzz_u8(in) % 2 == 0 ? 0 : -EIO);
		}
		break;
	case STEP_LOST:
		now.peers[now.peer].epoch++;
		transfer_lost(&now.transfer, now.peer + 1U);
		break;
	case STEP_PEER:
		now.peer = fuzz_u8(in) % PEERS;
		break;
	case STEP_N:
		break;
	}
}

static void begin(void) ON_LOOP;

static void begin(void)
{
	static const struct logger logger = {.fd = -1};
	const struct transfer_config config = {
		.loop = &now.loop,
		.datadir = &now.datadir,
		.logger = &logger,
		.wanted_cb = wanted_cb,
		.arrived_cb = arrived_cb,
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
	now.arrived = 0;
	memset(&now.transfer, 0, sizeof(now.transfer));
	transfer_init(&now.transfer, &config);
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
	if (now.arrived > 0) {
		transfer_installed(&now.transfer, 0);
	}
	transfer_stop(&now.transfer);
	while (run_pool()) {
	}
	CHECK(uv_run(&now.loop.uv, UV_RUN_DEFAULT) == 0);
	CHECK(!now.transfer.receiving.active);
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
