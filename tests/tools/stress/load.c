/*
 * A seeded load of changes and reads on a directory.
 *
 * Keys belong to one thread each, so that the order of their changes is known;
 * files that are appended to belong to all. Each operation is in the journal
 * before it begins and after it returned.
 *
 * Failure modes: an errno that the manual of the mount does not name, and a
 * short write, end the load with status 1.
 * Thread: load_run() starts its own.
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

/* How long a mount may still answer after its daemon was killed. */
#define GONE_NS ((uint64_t)5 * 1000000000)

struct load {
	const struct load_config *config;
	struct journal journal;
	uint64_t run; /* Names the files that this run appends to. */
	uint64_t end_ns;
	atomic_ullong next_id;
	atomic_bool gone; /* The file system has gone. */
	atomic_bool failed;
	atomic_ullong outcomes[3];
};

struct worker {
	struct load *load;
	unsigned number;
	const char *dir;
	/*
	 * The directory, open: one whose daemon has gone never turns into what
	 * lies below the mount.
	 */
	int folder;
	uint64_t random;
	char *buf; /* VALUE_MAX bytes. */
	pthread_t thread;
};

static volatile sig_atomic_t was_told_to_end;

enum outcome load_outcome(int error)
{
	switch (error) {
	case 0:
		return OUTCOME_MADE;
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

/* Mostly small; one in sixteen is longer than a block of the database. */
static size_t random_body_len(uint64_t *random)
{
	uint64_t x = tool_random(random);

	return x % 16 == 0 ? (x >> 8) % VALUE_BODY_MAX : (x >> 8) % 200;
}

static void choose(struct worker *w, struct record *start)
{
	static const struct {
		enum operation operation;
		unsigned below; /* Per cent, added up. */
	} choices[] = {
		{OPERATION_WRITE, 30},  {OPERATION_APPEND, 60},
		{OPERATION_CREATE, 70}, {OPERATION_UNLINK, 78},
		{OPERATION_RENAME, 86}, {OPERATION_READ, 100},
	};
	unsigned percent = (unsigned)(tool_random(&w->random) >> 16) % 100;
	uint64_t x = tool_random(&w->random) >> 16;
	unsigned i = 0;

	while (percent >= choices[i].below) {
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
		/* To another one. */
		x += 1 + (x >> 8) % (KEYS_PER_THREAD - 1);
		(void)snprintf(start->new_name, sizeof(start->new_name),
			       "key-%u-%u", w->number,
			       (unsigned)(x % KEYS_PER_THREAD));
	}
}

/* Returns an errno; the first that any of the three calls gave. */
static int put(const char *path, int flags, const char *buf, size_t len)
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
		error = EMSGSIZE; /* One change, or none: never a part. */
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

	(void)snprintf(path, sizeof(path), "/proc/self/fd/%d/%s", w->folder,
		       start->name);
	(void)snprintf(new_path, sizeof(new_path), "/proc/self/fd/%d/%s",
		       w->folder, start->new_name);
	switch (start->operation) {
	case OPERATION_WRITE:
		len = value_make(w->buf, start->name, start->id,
				 start->body_len);
		return put(path, O_TRUNC, w->buf, len);
	case OPERATION_APPEND:
		len = (size_t)snprintf(w->buf, VALUE_MAX, "%" PRIu64 "\n",
				       start->id);
		return put(path, O_APPEND, w->buf, len);
	case OPERATION_CREATE:
		return put(path, O_EXCL, NULL, 0);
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
 * The kernel says EIO, too, when the daemon is killed while it is just copying
 * the request. Then nothing answers any more in a moment.
 */
static bool is_gone_soon(const struct worker *w)
{
	const struct timespec pause = {.tv_nsec = 10000000};
	uint64_t deadline_ns = tool_now_ns() + GONE_NS;
	struct stat st;

	while (tool_now_ns() < deadline_ns) {
		if (fstatat(w->folder, "", &st, AT_EMPTY_PATH) != 0 &&
		    (errno == ENOTCONN || errno == ECONNABORTED)) {
			return true;
		}
		(void)nanosleep(&pause, NULL);
	}
	return false;
}

/* Opens the directory; false: it cannot be had. */
static bool open_folder(struct worker *w)
{
	struct stat st;
	int fd = open(w->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd >= 0 && fstatat(fd, "", &st, AT_EMPTY_PATH) != 0) {
		(void)close(fd); /* Nothing was written by it. */
		fd = -1;
	}
	if (fd < 0) {
		return false;
	}
	if (w->folder >= 0) {
		(void)close(w->folder); /* Nothing was written by it. */
	}
	w->folder = fd;
	return true;
}

static bool is_over(const struct load *load)
{
	return was_told_to_end != 0 || tool_now_ns() >= load->end_ns;
}

/* Until it is there again, or the time is over. */
static void wait_folder(struct worker *w)
{
	const struct timespec pause = {.tv_nsec = 20000000};

	while (!is_over(w->load) && !open_folder(w)) {
		(void)nanosleep(&pause, NULL);
	}
}

static bool is_gone(const struct worker *w, int error)
{
	return error == ENOTCONN || error == ECONNABORTED ||
	       (error == EIO && is_gone_soon(w));
}

static void *worker_run(void *arg)
{
	struct worker *w = arg;
	struct load *load = w->load;
	struct record start;
	struct record end;

	if (w->folder < 0) {
		wait_folder(w);
	}
	while (!load->gone && !load->failed && !is_over(load)) {
		choose(w, &start);
		journal_write(&load->journal, &start);
		end = (struct record){.id = start.id};
		end.error = perform(w, &start, &end.seen);
		journal_write(&load->journal, &end);
		atomic_fetch_add(&load->outcomes[load_outcome(end.error)], 1);
		if (is_gone(w, end.error)) {
			if (load->config->wait) {
				wait_folder(w);
			} else {
				load->gone = true;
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

static void note_id(void *ctx, const struct record *record)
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
		.folder = -1,
	};
	if (!open_folder(w) && !load->config->wait) {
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

static void end_cb(int number)
{
	(void)number;
	was_told_to_end = 1;
}

int load_run(const struct load_config *config)
{
	const struct sigaction action = {
		.sa_handler = end_cb,
		.sa_flags = SA_RESTART,
	};
	static struct worker workers[LOAD_THREADS_MAX];
	struct load load = {.config = config};
	uint64_t last_id = 0;

	if (sigaction(SIGTERM, &action, NULL) != 0) {
		tool_die(errno, "sigaction");
	}
	journal_open(&load.journal, config->journal, config->sync_journal);
	journal_read(config->journal, note_id, &last_id);
	load.run = last_id + 1;
	load.next_id = last_id + 1;
	load.end_ns = tool_now_ns() + (uint64_t)config->duration_ms * 1000000;
	for (unsigned i = 0; i < config->threads; i++) {
		prepare_worker(&workers[i], &load, i);
	}
	/* The file system may go as soon as the first of them has begun. */
	for (unsigned i = 0; i < config->threads; i++) {
		start_worker(&workers[i]);
	}
	for (unsigned i = 0; i < config->threads; i++) {
		(void)pthread_join(workers[i].thread, NULL);
		if (workers[i].folder >= 0) {
			(void)close(workers[i].folder); /* Nothing is lost. */
		}
		free(workers[i].buf);
	}
	journal_close(&load.journal);
	printf("made=%llu refused=%llu unknown=%llu\n",
	       (unsigned long long)load.outcomes[OUTCOME_MADE],
	       (unsigned long long)load.outcomes[OUTCOME_REFUSED],
	       (unsigned long long)load.outcomes[OUTCOME_UNKNOWN]);
	return load.failed ? 1 : 0;
}
