/*
 * `storm model`: checks concurrent operations on several mounts against a model
 * in shared memory. It mixes four workloads:
 *
 * - Values. Each file has one writer, which records in the model when it begins
 *   and completes each version. A read must return a version no older than the
 *   last one completed before the read began, and no newer than the last one
 *   begun before the read returned. A reader never goes back in time.
 * - Lines. All processes append to the same files. At the end every line must
 *   appear exactly once, and each process's lines in order.
 * - Locks. A process takes a lock by creating a name exclusively (O_EXCL,
 *   mkdir, link, symlink or RENAME_NOREPLACE). It then increments a counter
 *   file, which must always match the counter in the model.
 * - Tokens. All processes move token files between directories. At the end each
 *   token must be in exactly one directory.
 *
 * Any error that losing a race does not explain fails the test.
 *
 * Thread: the main thread of each process.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/stress/storm.h"
#include "tests/tools/tool.h"

enum {
	FILES_N = 4,     /* Files per writer. */
	VERSIONS_N = 64, /* Recent versions kept per file. */
	VALUE_MAX = 40000,
	LOGS_N = 2,
	TOKENS_N = 8,
	DIRS_N = 3,
	PATH_SIZE = PATH_MAX,
};

/* The length and checksum of one version of a file. */
struct version {
	int64_t len; /* -1 if the file does not exist. */
	uint64_t sum;
};

struct history {
	atomic_ullong begun; /* The newest version that a read may return. */
	/* The oldest version that a new read may return. */
	atomic_ullong done;
	struct version versions[VERSIONS_N];
};

/* Ways to create a name exclusively. */
enum lock {
	LOCK_EXCL,
	LOCK_MKDIR,
	LOCK_LINK,
	LOCK_SYMLINK,
	LOCK_RENAME,
	LOCK_N
};

struct model {
	struct history histories[PROCESSES_MAX][FILES_N];
	atomic_ullong lines[PROCESSES_MAX][LOGS_N]; /* Lines appended. */
	uint64_t counters[LOCK_N]; /* Each is protected by its lock. */
};

static struct model *model;

/* The writer's copy of a file's contents. */
struct value {
	int64_t len;
	uint8_t bytes[VALUE_MAX];
};

struct worker {
	struct runner *r;
	struct value values[FILES_N];
	uint64_t seen[PROCESSES_MAX][FILES_N]; /* Last version read. */
	uint8_t buf[VALUE_MAX + 1];
};

static void path_of(const struct worker *w, char out[PATH_SIZE],
		    const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void path_of(const struct worker *w, char out[PATH_SIZE],
		    const char *format, ...)
{
	va_list args;
	int n = snprintf(out, PATH_SIZE, "%s/", w->r->dir);

	va_start(args, format);
	(void)vsnprintf(out + n, (size_t)(PATH_SIZE - n), format, args);
	va_end(args);
}

/* Returns `rv`, or fails the test if it is negative. */
static int64_t must(const struct worker *w, int64_t rv, const char *call,
		    const char *path)
{
	if (rv < 0) {
		runner_fail(w->r, "%s %s: %s", call, path, strerror(errno));
	}
	atomic_fetch_add(&w->r->storm->calls, 1);
	return rv;
}

static uint64_t checksum(const uint8_t *bytes, int64_t len)
{
	uint64_t sum = UINT64_C(0xcbf29ce484222325); /* FNV-1a. */
	int64_t i;

	for (i = 0; i < len; i++) {
		sum = (sum ^ bytes[i]) * UINT64_C(0x100000001b3);
	}
	return sum;
}

/* ---- Values ---------------------------------------------------------- */

static struct history *history_of(unsigned process, unsigned file)
{
	return &model->histories[process][file];
}

/* Records the writer's copy as the next version, before it is written. */
static void begin_version(const struct worker *w, unsigned file)
{
	struct history *h = history_of(w->r->number, file);
	const struct value *v = &w->values[file];
	uint64_t next = atomic_load(&h->begun) + 1;

	h->versions[next % VERSIONS_N] = (struct version){
		.len = v->len,
		.sum = v->len < 0 ? 0 : checksum(v->bytes, v->len),
	};
	atomic_store(&h->begun, next);
}

static void end_version(const struct worker *w, unsigned file)
{
	struct history *h = history_of(w->r->number, file);

	atomic_store(&h->done, atomic_load(&h->begun));
}

static int64_t random_len(struct worker *w)
{
	/* Sizes at which the database changes how it stores a value. */
	static const int64_t sizes[] = {1, 2048, 2049, 16384, 16385, 32768};

	if (runner_random(w->r, 3) > 0) {
		return (int64_t)runner_random(w->r, 300) + 1;
	}
	return sizes[runner_random(w->r, sizeof(sizes) / sizeof(sizes[0]))];
}

static void fill(struct worker *w, uint8_t *bytes, int64_t len)
{
	uint64_t x = tool_random(&w->r->random);
	int64_t i;

	for (i = 0; i < len; i++) {
		bytes[i] = (uint8_t)(x >> (i % 8 * 8)) ^ (uint8_t)(i / 8);
	}
}

static void put(const struct worker *w, const char *path, int flags,
		const uint8_t *bytes, int64_t len, int64_t offset)
{
	int fd = (int)must(w, open(path, O_WRONLY | O_CLOEXEC | flags, 0644),
			   "open", path);
	int64_t n = offset < 0 ? write(fd, bytes, (size_t)len)
			       : pwrite(fd, bytes, (size_t)len, offset);

	if (must(w, n, "write", path) != len) {
		runner_fail(w->r, "%s: wrote %" PRId64 " of %" PRId64, path, n,
			    len);
	}
	(void)must(w, close(fd), "close", path);
}

/* Replaces the whole file atomically, by O_TRUNC or by rename. */
static void write_all(struct worker *w, unsigned file, const char *path)
{
	struct value *v = &w->values[file];
	char temporary[PATH_SIZE];

	v->len = random_len(w);
	fill(w, v->bytes, v->len);
	if (runner_random(w->r, 2) == 0) {
		begin_version(w, file);
		put(w, path, O_CREAT | O_TRUNC, v->bytes, v->len, -1);
		return;
	}
	path_of(w, temporary, "new-%u", w->r->number);
	put(w, temporary, O_CREAT | O_TRUNC, v->bytes, v->len, -1);
	begin_version(w, file);
	(void)must(w, rename(temporary, path), "rename", path);
}

static void write_part(struct worker *w, unsigned file, const char *path)
{
	struct value *v = &w->values[file];
	int64_t len = random_len(w);
	int64_t offset = (int64_t)runner_random(w->r, (uint64_t)v->len + 100);
	bool append = runner_random(w->r, 2) == 0;

	offset = append ? v->len : offset;
	if (offset + len > VALUE_MAX) {
		write_all(w, file, path);
		return;
	}
	if (offset > v->len) {
		memset(v->bytes + v->len, 0, (size_t)(offset - v->len));
	}
	fill(w, v->bytes + offset, len);
	v->len = offset + len > v->len ? offset + len : v->len;
	begin_version(w, file);
	put(w, path, append ? O_APPEND : 0, v->bytes + offset, len,
	    append ? -1 : offset);
}

static void truncate_value(struct worker *w, unsigned file, const char *path)
{
	struct value *v = &w->values[file];
	int64_t len = (int64_t)runner_random(w->r, VALUE_MAX);

	if (len > v->len) {
		memset(v->bytes + v->len, 0, (size_t)(len - v->len));
	}
	v->len = len;
	begin_version(w, file);
	(void)must(w, truncate(path, len), "truncate", path);
}

static void write_value(struct worker *w)
{
	unsigned file = (unsigned)runner_random(w->r, FILES_N);
	struct value *v = &w->values[file];
	uint64_t choice = runner_random(w->r, 10);
	char path[PATH_SIZE];

	path_of(w, path, "value-%u-%u", w->r->number, file);
	if (v->len < 0 || choice < 4) {
		write_all(w, file, path);
	} else if (choice < 7) {
		write_part(w, file, path);
	} else if (choice < 9) {
		truncate_value(w, file, path);
	} else {
		v->len = -1;
		begin_version(w, file);
		(void)must(w, unlink(path), "unlink", path);
	}
	end_version(w, file);
}

/* Reads the file into w->buf. Returns its length, or -1 if it is absent. */
static int64_t read_value(struct worker *w, const char *path)
{
	ssize_t n = tool_read_file(path, w->buf, sizeof(w->buf));

	if (n == -ENOENT) {
		return -1;
	}
	errno = n < 0 ? (int)-n : 0;
	return must(w, n, "read", path);
}

/* Returns the first version in [from, to] that matches `found`, or 0. */
static uint64_t find_version(const struct history *h, uint64_t from,
			     uint64_t to, struct version found)
{
	uint64_t i;

	for (i = from; i <= to; i++) {
		const struct version *v = &h->versions[i % VERSIONS_N];

		if (v->len == found.len && v->sum == found.sum) {
			return i;
		}
	}
	return 0;
}

static void check_value(struct worker *w, unsigned process, unsigned file)
{
	struct history *h = history_of(process, file);
	uint64_t from = atomic_load(&h->done);
	struct version found;
	char path[PATH_SIZE];
	uint64_t to;
	uint64_t at;

	if (w->seen[process][file] > from) {
		from = w->seen[process][file];
	}
	path_of(w, path, "value-%u-%u", process, file);
	found.len = read_value(w, path);
	found.sum = found.len < 0 ? 0 : checksum(w->buf, found.len);
	to = atomic_load(&h->begun);
	if (to - from >= VERSIONS_N - 1) {
		return; /* The versions have been overwritten. */
	}
	at = find_version(h, from, to, found);
	if (at == 0) {
		runner_fail(w->r,
			    "%s: %" PRId64
			    " bytes, none of the versions %" PRIu64 " (%" PRId64
			    " bytes) to %" PRIu64 " (%" PRId64 " bytes)",
			    path, found.len, from,
			    h->versions[from % VERSIONS_N].len, to,
			    h->versions[to % VERSIONS_N].len);
	}
	w->seen[process][file] = at;
}

/* ---- Lines ----------------------------------------------------------- */

static void append_line(struct worker *w)
{
	unsigned file = (unsigned)runner_random(w->r, LOGS_N);
	atomic_ullong *lines = &model->lines[w->r->number][file];
	char path[PATH_SIZE];
	char line[64];
	int n = snprintf(line, sizeof(line), "%u %llu\n", w->r->number,
			 (unsigned long long)*lines);

	path_of(w, path, "log-%u", file);
	put(w, path, O_APPEND, (const uint8_t *)line, n, -1);
	atomic_fetch_add(lines, 1);
}

static void check_log(struct worker *w, unsigned file)
{
	uint64_t next[PROCESSES_MAX] = {0};
	char path[PATH_SIZE];
	char line[64];
	unsigned i;
	FILE *f;

	path_of(w, path, "log-%u", file);
	f = fopen(path, "re");
	if (f == NULL) {
		runner_fail(w->r, "%s: %s", path, strerror(errno));
	}
	while (fgets(line, sizeof(line), f) != NULL) {
		char *words[2];
		uint64_t process;
		uint64_t number;

		if (tool_split(line, words, 2) != 2 ||
		    !tool_parse(words[0], &process) ||
		    !tool_parse(words[1], &number) ||
		    process >= w->r->storm->processes ||
		    number != next[process]++) {
			runner_fail(w->r, "%s: not the next line: %s %s", path,
				    words[0], words[1]);
		}
	}
	(void)fclose(f); /* Only read. */
	for (i = 0; i < w->r->storm->processes; i++) {
		if (next[i] != model->lines[i][file]) {
			runner_fail(w->r,
				    "%s: %" PRIu64 " lines of process %u, it "
				    "wrote %llu",
				    path, next[i], i,
				    (unsigned long long)model->lines[i][file]);
		}
	}
}

/* ---- Locks ----------------------------------------------------------- */

/* Returns 0, or -1 if another process holds the lock. */
static int take_lock(struct worker *w, enum lock lock, const char *path)
{
	char own[PATH_SIZE];
	int rv = -1;

	path_of(w, own, "own-%u", w->r->number);
	switch (lock) {
	case LOCK_EXCL:
		rv = open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644);
		if (rv >= 0) {
			(void)must(w, close(rv), "close", path);
		}
		break;
	case LOCK_MKDIR:
		rv = mkdir(path, 0755);
		break;
	case LOCK_LINK:
		rv = link(own, path);
		break;
	case LOCK_SYMLINK:
		rv = symlink("whoever", path);
		break;
	case LOCK_RENAME:
	case LOCK_N:
	default:
		path_of(w, own, "token-%u", w->r->number);
		rv = renameat2(AT_FDCWD, own, AT_FDCWD, path, RENAME_NOREPLACE);
		break;
	}
	if (rv < 0 && errno != EEXIST) {
		runner_fail(w->r, "lock %s: %s", path, strerror(errno));
	}
	return rv < 0 ? -1 : 0;
}

static void release_lock(struct worker *w, enum lock lock, const char *path)
{
	char own[PATH_SIZE];

	switch (lock) {
	case LOCK_MKDIR:
		(void)must(w, rmdir(path), "rmdir", path);
		break;
	case LOCK_RENAME:
		path_of(w, own, "token-%u", w->r->number);
		(void)must(w, rename(path, own), "rename", path);
		break;
	case LOCK_EXCL:
	case LOCK_LINK:
	case LOCK_SYMLINK:
	case LOCK_N:
	default:
		(void)must(w, unlink(path), "unlink", path);
		break;
	}
}

static uint64_t read_number(struct worker *w, const char *path)
{
	int64_t len = read_value(w, path);
	uint64_t number;

	w->buf[len < 0 ? 0 : len] = '\0';
	if (len <= 0 || !tool_parse((char *)w->buf, &number)) {
		runner_fail(w->r, "%s: %" PRId64 " bytes: '%s'", path, len,
			    (char *)w->buf);
	}
	return number;
}

static void increment_counter(struct worker *w, enum lock lock)
{
	char path[PATH_SIZE];
	char text[32];
	uint64_t number;
	int n;

	path_of(w, path, "number-%d", (int)lock);
	number = read_number(w, path);
	if (number != model->counters[lock]) {
		runner_fail(w->r, "%s is %" PRIu64 ", should be %" PRIu64, path,
			    number, model->counters[lock]);
	}
	n = snprintf(text, sizeof(text), "%" PRIu64, number + 1);
	put(w, path, O_TRUNC, (const uint8_t *)text, n, -1);
	model->counters[lock] = number + 1;
}

static void use_lock(struct worker *w)
{
	enum lock lock = (enum lock)runner_random(w->r, LOCK_N);
	char path[PATH_SIZE];

	path_of(w, path, "lock-%d", (int)lock);
	if (take_lock(w, lock, path) != 0) {
		atomic_fetch_add(&w->r->storm->refused, 1);
		return;
	}
	increment_counter(w, lock);
	release_lock(w, lock, path);
}

/* ---- Tokens ---------------------------------------------------------- */

static void move_token(struct worker *w)
{
	unsigned token = (unsigned)runner_random(w->r, TOKENS_N);
	char from[PATH_SIZE];
	char to[PATH_SIZE];

	path_of(w, from, "dir-%u/%u", (unsigned)runner_random(w->r, DIRS_N),
		token);
	path_of(w, to, "dir-%u/%u", (unsigned)runner_random(w->r, DIRS_N),
		token);
	if (rename(from, to) == 0) {
		atomic_fetch_add(&w->r->storm->calls, 1);
	} else if (errno == ENOENT) {
		atomic_fetch_add(&w->r->storm->refused, 1);
	} else {
		runner_fail(w->r, "rename %s: %s", from, strerror(errno));
	}
}

static void check_tokens(struct worker *w)
{
	char path[PATH_SIZE];
	unsigned token;
	unsigned dir;

	for (token = 0; token < TOKENS_N; token++) {
		unsigned found = 0;

		for (dir = 0; dir < DIRS_N; dir++) {
			path_of(w, path, "dir-%u/%u", dir, token);
			if (access(path, F_OK) == 0) {
				found++;
				if (read_number(w, path) != token) {
					runner_fail(w->r,
						    "%s holds the wrong token",
						    path);
				}
			}
		}
		if (found != 1) {
			runner_fail(w->r, "token %u is there %u times", token,
				    found);
		}
	}
}

/* ---- Main loop and final check --------------------------------------- */

static struct worker *worker_new(struct runner *r)
{
	struct worker *w = calloc(1, sizeof(*w));
	unsigned i;

	if (w == NULL) {
		tool_die(ENOMEM, "worker");
	}
	w->r = r;
	for (i = 0; i < FILES_N; i++) {
		w->values[i].len = -1;
	}
	return w;
}

static void run_worker(struct runner *r)
{
	struct worker *w = worker_new(r);

	while (runner_should_continue(r)) {
		uint64_t choice = runner_random(r, 100);

		if (choice < 25) {
			write_value(w);
		} else if (choice < 65) {
			check_value(
				w,
				(unsigned)runner_random(r, r->storm->processes),
				(unsigned)runner_random(r, FILES_N));
		} else if (choice < 75) {
			append_line(w);
		} else if (choice < 90) {
			use_lock(w);
		} else {
			move_token(w);
		}
	}
	free(w);
}

/*
 * Runs on every mount after the writers have stopped, so the files must match
 * the model exactly.
 */
static void check_all(struct runner *r)
{
	struct worker *w = worker_new(r);
	char path[PATH_SIZE];
	unsigned i;
	unsigned k;

	for (i = 0; i < r->storm->processes; i++) {
		for (k = 0; k < FILES_N; k++) {
			check_value(w, i, k);
		}
	}
	for (k = 0; k < LOGS_N; k++) {
		check_log(w, k);
	}
	for (k = 0; k < LOCK_N; k++) {
		path_of(w, path, "number-%u", k);
		if (read_number(w, path) != model->counters[k]) {
			runner_fail(r, "%s is not %" PRIu64, path,
				    model->counters[k]);
		}
		path_of(w, path, "lock-%u", k);
		if (access(path, F_OK) == 0 || errno != ENOENT) {
			runner_fail(r, "%s is still there", path);
		}
	}
	check_tokens(w);
	free(w);
}

static void put_number(const struct worker *w, const char *path,
		       uint64_t number)
{
	char text[32];
	int n = snprintf(text, sizeof(text), "%" PRIu64, number);

	put(w, path, O_CREAT | O_EXCL, (const uint8_t *)text, n, -1);
}

static void prepare(struct storm *storm)
{
	struct runner r = {.storm = storm, .dir = storm->mounts[0]};
	struct worker *w = worker_new(&r);
	char path[PATH_SIZE];
	unsigned i;

	for (i = 0; i < PROCESSES_MAX * FILES_N; i++) {
		struct history *h = history_of(i / FILES_N, i % FILES_N);

		h->versions[1] = (struct version){.len = -1};
		h->begun = 1;
		h->done = 1;
	}
	for (i = 0; i < LOGS_N; i++) {
		path_of(w, path, "log-%u", i);
		put(w, path, O_CREAT, (const uint8_t *)"", 0, -1);
	}
	for (i = 0; i < LOCK_N; i++) {
		path_of(w, path, "number-%u", i);
		put_number(w, path, 0);
	}
	for (i = 0; i < DIRS_N; i++) {
		path_of(w, path, "dir-%u", i);
		(void)must(w, mkdir(path, 0755), "mkdir", path);
	}
	for (i = 0; i < TOKENS_N; i++) {
		path_of(w, path, "dir-%u/%u", i % DIRS_N, i);
		put_number(w, path, i);
	}
	for (i = 0; i < storm->processes; i++) {
		path_of(w, path, "own-%u", i);
		put_number(w, path, i);
		path_of(w, path, "token-%u", i);
		put_number(w, path, i);
	}
	free(w);
}

int storm_model(struct storm *storm)
{
	int rv;

	model = storm_alloc_shared(sizeof(*model));
	prepare(storm);
	rv = storm_run(storm, run_worker);
	if (rv != 0) {
		return rv;
	}
	storm->processes = storm->processes > storm->mounts_n ? storm->processes
							      : storm->mounts_n;
	return storm_run(storm, check_all);
}
