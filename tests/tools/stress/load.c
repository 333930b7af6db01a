/*
 * The workload of loadcheck: threads that run seeded random operations on a
 * directory and journal each one before it starts and after it returns.
 *
 * Each key file belongs to one thread, so the order of its changes is known.
 * Append-only files are shared by all threads.
 *
 * An errno that the mount does not document, or a short write, ends the
 * workload with status 1.
 *
 * Thread: load_run() starts the workers.
 */
#include "tests/tools/stress/load.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tests/tools/stress/journal.h"
#include "tests/tools/stress/value.h"
#include "tests/tools/tool.h"

enum { KEYS_PER_THREAD = 24, APPENDED_FILES = 3 };

/* How long a mount may keep responding after its daemon was killed. */
#define DISCONNECT_NS ((uint64_t)5 * 1000000000)

struct load {
	const struct load_config *config;
	struct journal journal;
	/* Makes the names of this run's append-only files unique. */
	uint64_t run;
	uint64_t end_ns;
	atomic_ullong next_id;
	atomic_bool disconnected; /* A mount lost its daemon. */
	atomic_bool failed;
	atomic_ullong outcomes[3];
};

struct worker {
	struct load *load;
	unsigned number;
	const char *dir;
	/*
	 * Operations go through this descriptor. Unlike a path, it cannot
	 * resolve to the underlying directory after an unmount.
	 */
	int dir_fd;
	uint64_t random;
	char *buf; /* VALUE_MAX bytes. */
	pthread_t thread;
};

static volatile sig_atomic_t stop_requested;

enum outcome load_outcome(int error)
{
	switch (error) {
	case 0:
		return OUTCOME_APPLIED;
	case EROFS:
	case ENOSPC:
	case EEXIST:
	case ENOENT:
		return OUTCOME_REFUSED;
	default:
		return OUTCOME_UNKNOWN;
	}
}

static bool is_expected(const struct record *start, int error)
{
	switch (error) {
	case 0:
	case EROFS:
	case ENOSPC:
	case ETIMEDOUT:
	case ENOTCONN:
	case ECONNABORTED:
		return true;
	case EEXIST:
		return start->operation == OPERATION_CREATE;
	case ENOENT:
		return start->operation == OPERATION_UNLINK ||
		       start->operation == OPERATION_RENAME;
	default:
		return false;
	}
}

/*
 * Returns a length that is usually small. One in sixteen is drawn from a range
 * that spans many database blocks.
 */
static size_t random_body_len(uint64_t *random)
{
	uint64_t x = tool_random(random);

	return x % 16 == 0 ? (x >> 8) % VALUE_BODY_MAX : (x >> 8) % 200;
}

static void choose(struct worker *w, struct record *start)
{
	static const struct {
		enum operation operation;
		unsigned limit; /* Cumulative percentage. */
	} choices[] = {
		{OPERATION_WRITE, 30},  {OPERATION_APPEND, 60},
		{OPERATION_CREATE, 70}, {OPERATION_UNLINK, 78},
		{OPERATION_RENAME, 86}, {OPERATION_READ, 100},
	};
	unsigned percent = (unsigned)(tool_random(&w->random) >> 16) % 100;
	uint64_t x = tool_random(&w->random) >> 16;
	unsigned i = 0;

	while (percent >= choices[i].limit) {
		i++;
	}
	*start = (struct record){
		.is_start = true,
		.id = atomic_fetch_add(&w->load->next_id, 1),
		.thread = w->number,
		.operation = choices[i].operation,
	};
	if (start->operation == OPERATION_APPEND) {
		(void)snprintf(start->name, sizeof(start->name),
			       "log-%" PRIu64 "-%u", w->load->run,
			       (unsigned)(x % APPENDED_FILES));
	} else {
		(void)snprintf(start->name, sizeof(start->name), "key-%u-%u",
			       w->number, (unsigned)(x % KEYS_PER_THREAD));
	}
	if (start->operation == OPERATION_WRITE) {
		start->body_len = random_body_len(&w->random);
	} else if (start->operation == OPERATION_RENAME) {
		/* Pick a different key as the target. */
		x += 1 + (x >> 8) % (KEYS_PER_THREAD - 1);
		(void)snprintf(start->new_name, sizeof(start->new_name),
			       "key-%u-%u", w->number,
			       (unsigned)(x % KEYS_PER_THREAD));
	}
}

/* Opens, writes and closes. Returns the first errno, or 0. */
static int write_file(const char *path, int flags, const char *buf, size_t len)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0644);
	int error = 0;
	ssize_t n;

	if (fd < 0) {
		return errno;
	}
	n = len == 0 ? 0 : write(fd, buf, len);
	if (n < 0) {
		error = errno;
	} else if ((size_t)n != len) {
		error = EMSGSIZE; /* A write must be all or nothing. */
	}
	if (close(fd) != 0 && error == 0) {
		error = errno;
	}
	return error;
}

static int perform(struct worker *w, const struct record *start, int64_t *seen)
{
	char path[PATH_MAX];
	char new_path[PATH_MAX];
	size_t len;

	(void)snprintf(path, sizeof(path), "/proc/self/fd/%d/%s", w->dir_fd,
		       start->name);
	(void)snprintf(new_path, sizeof(new_path), "/proc/self/fd/%d/%s",
		       w->dir_fd, start->new_name);
	switch (start->operation) {
	case OPERATION_WRITE:
		len = value_generate(w->buf, start->name, start->id,
				     start->body_len);
		return write_file(path, O_TRUNC, w->buf, len);
	case OPERATION_APPEND:
		len = (size_t)snprintf(w->buf, VALUE_MAX, "%" PRIu64 "\n",
				       start->id);
		return write_file(path, O_APPEND, w->buf, len);
	case OPERATION_CREATE:
		return write_file(path, O_EXCL, NULL, 0);
	case OPERATION_UNLINK:
		return unlink(path) == 0 ? 0 : errno;
	case OPERATION_READ:
		return -value_read(path, start->name, seen);
	case OPERATION_RENAME:
		return rename(path, new_path) == 0 ? 0 : errno;
	case OPERATION_N:
		break;
	}
	tool_die(0, "no such operation");
}

/*
 * Returns true if the mount disconnects within DISCONNECT_NS. The kernel
 * returns EIO instead of ENOTCONN if the daemon is killed while it copies a
 * request.
 */
static bool disconnects_soon(const struct worker *w)
{
	const struct timespec pause = {.tv_nsec = 10000000};
	uint64_t deadline_ns = tool_now_ns() + DISCONNECT_NS;
	struct stat st;

	while (tool_now_ns() < deadline_ns) {
		if (fstatat(w->dir_fd, "", &st, AT_EMPTY_PATH) != 0 &&
		    (errno == ENOTCONN || errno == ECONNABORTED)) {
			return true;
		}
		(void)nanosleep(&pause, NULL);
	}
	return false;
}

/* Opens or reopens the directory. Returns false if it is unavailable. */
static bool open_dir(struct worker *w)
{
	struct stat st;
	int fd = open(w->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd >= 0 && fstatat(fd, "", &st, AT_EMPTY_PATH) != 0) {
		(void)close(fd); /* O_PATH: nothing to flush. */
		fd = -1;
	}
	if (fd < 0) {
		return false;
	}
	if (w->dir_fd >= 0) {
		(void)close(w->dir_fd); /* O_PATH: nothing to flush. */
	}
	w->dir_fd = fd;
	return true;
}

static bool is_over(const struct load *load)
{
	return stop_requested != 0 || tool_now_ns() >= load->end_ns;
}

/* Retries until the directory is available or the run is over. */
static void wait_for_dir(struct worker *w)
{
	const struct timespec pause = {.tv_nsec = 20000000};

	while (!is_over(w->load) && !open_dir(w)) {
		(void)nanosleep(&pause, NULL);
	}
}

static bool is_disconnected(const struct worker *w, int error)
{
	return error == ENOTCONN || error == ECONNABORTED ||
	       (error == EIO && disconnects_soon(w));
}

static void *worker_run(void *arg)
{
	struct worker *w = arg;
	struct load *load = w->load;
	struct record start;
	struct record end;

	if (w->dir_fd < 0) {
		wait_for_dir(w);
	}
	while (!load->disconnected && !load->failed && !is_over(load)) {
		choose(w, &start);
		journal_write(&load->journal, &start);
		end = (struct record){.id = start.id};
		end.error = perform(w, &start, &end.seen);
		journal_write(&load->journal, &end);
		atomic_fetch_add(&load->outcomes[load_outcome(end.error)], 1);
		if (is_disconnected(w, end.error)) {
			if (load->config->wait) {
				wait_for_dir(w);
			} else {
				load->disconnected = true;
			}
		} else if (!is_expected(&start, end.error)) {
			(void)fprintf(stderr, "%s %s: %s\n",
				      operation_name(start.operation),
				      start.name, strerror(end.error));
			load->failed = true;
		}
	}
	return NULL;
}

static void track_last_id(void *ctx, const struct record *record)
{
	uint64_t *last_id = ctx;

	if (record->id > *last_id) {
		*last_id = record->id;
	}
}

static void prepare_worker(struct worker *w, struct load *load, unsigned number)
{
	*w = (struct worker){
		.load = load,
		.number = number,
		.dir = load->config->dirs[number % load->config->dirs_n],
		.dir_fd = -1,
	};
	if (!open_dir(w) && !load->config->wait) {
		tool_die(errno, "%s", w->dir);
	}
	w->random = load->config->seed +
		    UINT64_C(0x9e3779b97f4a7c15) * (load->run + number + 1);
	if (w->random == 0) {
		w->random = 1;
	}
	w->buf = malloc(VALUE_MAX);
	if (w->buf == NULL) {
		tool_die(ENOMEM, "worker");
	}
}

static void start_worker(struct worker *w)
{
	int rv = pthread_create(&w->thread, NULL, worker_run, w);

	if (rv != 0) {
		tool_die(rv, "pthread_create");
	}
}

static void stop_cb(int)
{
	stop_requested = 1;
}

int load_run(const struct load_config *config)
{
	const struct sigaction action = {
		.sa_handler = stop_cb,
		.sa_flags = SA_RESTART,
	};
	static struct worker workers[LOAD_THREADS_MAX];
	struct load load = {.config = config};
	uint64_t last_id = 0;

	if (sigaction(SIGTERM, &action, NULL) != 0) {
		tool_die(errno, "sigaction");
	}
	journal_open(&load.journal, config->journal, config->sync_journal);
	journal_read(config->journal, track_last_id, &last_id);
	load.run = last_id + 1;
	load.next_id = last_id + 1;
	load.end_ns = tool_now_ns() + (uint64_t)config->duration_ms * 1000000;
	for (unsigned i = 0; i < config->threads; i++) {
		prepare_worker(&workers[i], &load, i);
	}
	/*
	 * Start only after all workers have opened their directories: a test
	 * may kill the daemon as soon as the first operation appears.
	 */
	for (unsigned i = 0; i < config->threads; i++) {
		start_worker(&workers[i]);
	}
	for (unsigned i = 0; i < config->threads; i++) {
		(void)pthread_join(workers[i].thread, NULL);
		if (workers[i].dir_fd >= 0) {
			(void)close(workers[i].dir_fd); /* O_PATH. */
		}
		free(workers[i].buf);
	}
	journal_close(&load.journal);
	printf("applied=%llu refused=%llu unknown=%llu\n",
	       (unsigned long long)load.outcomes[OUTCOME_APPLIED],
	       (unsigned long long)load.outcomes[OUTCOME_REFUSED],
	       (unsigned long long)load.outcomes[OUTCOME_UNKNOWN]);
	return load.failed ? 1 : 0;
}
