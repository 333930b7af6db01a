/*
 * What several processes read of what they write, against a model.
 *
 *   values   a file has one writer, who knows what is in it. It says in shared
 *            memory which version it begins to write, and which it has written:
 *            what another one reads is a version that was written when it
 * began, or one that was begun by the time it ended; and never an older one
 *            than it has read before.
 *   lines    all append to the same files, each line once: afterwards all of
 *            them are there, once, those of a process in their order.
 *   locks    whoever makes a name that must not exist yet has a lock (open
 *            O_EXCL, mkdir, link, symlink, rename without replacing). Under it
 * a number in a file is raised, which is always the one in memory. tokens files
 * are moved between directories by all: each is in one of them, always.
 *
 * Failure modes: no call may fail that is not part of the game.
 * Thread: main, of each process.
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
	FILES_N = 4,     /* Of each writer. */
	VERSIONS_N = 64, /* That are remembered. */
	VALUE_MAX = 40000,
	LOGS_N = 2,
	TOKENS_N = 8,
	DIRS_N = 3,
	PATH_SIZE = PATH_MAX,
};

/* What a file holds in one of its versions. */
struct version {
	int64_t len; /* -1: there is no file. */
	uint64_t sum;
};

struct history {
	atomic_ullong begun; /* The newest that somebody may see. */
	atomic_ullong done;  /* The newest that everybody must see. */
	struct version versions[VERSIONS_N];
};

/* Ways to make a name that must not exist. */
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
	atomic_ullong lines[PROCESSES_MAX][LOGS_N]; /* Appended. */
	uint64_t numbers[LOCK_N]; /* Of those who have the lock. */
};

static struct model *model;

/* The value of a file, as its writer knows it. */
struct value {
	int64_t len;
	uint8_t bytes[VALUE_MAX];
};

struct player {
	struct runner *r;
	struct value values[FILES_N];
	uint64_t seen[PROCESSES_MAX][FILES_N]; /* Versions read. */
	uint8_t buf[VALUE_MAX + 1];
};

static void path_of(const struct player *p, char out[PATH_SIZE],
		    const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void path_of(const struct player *p, char out[PATH_SIZE],
		    const char *format, ...)
{
	va_list args;
	int n = snprintf(out, PATH_SIZE, "%s/", p->r->dir);

	va_start(args, format);
	(void)vsnprintf(out + n, (size_t)(PATH_SIZE - n), format, args);
	va_end(args);
}

/* Ends the process if a call that must succeed did not. */
static int64_t must(const struct player *p, int64_t rv, const char *call,
		    const char *path)
{
	if (rv < 0) {
		runner_fail(p->r, "%s %s: %s", call, path, strerror(errno));
	}
	atomic_fetch_add(&p->r->storm->calls, 1);
	return rv;
}

static uint64_t sum_of(const uint8_t *bytes, int64_t len)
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

/* The next version is what `value` holds now. */
static void begin_version(const struct player *p, unsigned file)
{
	struct history *h = history_of(p->r->number, file);
	const struct value *v = &p->values[file];
	uint64_t next = atomic_load(&h->begun) + 1;

	h->versions[next % VERSIONS_N] = (struct version){
		.len = v->len,
		.sum = v->len < 0 ? 0 : sum_of(v->bytes, v->len),
	};
	atomic_store(&h->begun, next);
}

static void end_version(const struct player *p, unsigned file)
{
	struct history *h = history_of(p->r->number, file);

	atomic_store(&h->done, atomic_load(&h->begun));
}

static int64_t any_len(struct player *p)
{
	/* Around the sizes at which the database stores them otherwise. */
	static const int64_t sizes[] = {1, 2048, 2049, 16384, 16385, 32768};

	if (runner_below(p->r, 3) > 0) {
		return (int64_t)runner_below(p->r, 300) + 1;
	}
	return sizes[runner_below(p->r, sizeof(sizes) / sizeof(sizes[0]))];
}

static void fill(struct player *p, uint8_t *bytes, int64_t len)
{
	uint64_t x = tool_random(&p->r->random);
	int64_t i;

	for (i = 0; i < len; i++) {
		bytes[i] = (uint8_t)(x >> (i % 8 * 8)) ^ (uint8_t)(i / 8);
	}
}

static void put(const struct player *p, const char *path, int flags,
		const uint8_t *bytes, int64_t len, int64_t offset)
{
	int fd = (int)must(p, open(path, O_WRONLY | O_CLOEXEC | flags, 0644),
			   "open", path);
	int64_t n = offset < 0 ? write(fd, bytes, (size_t)len)
			       : pwrite(fd, bytes, (size_t)len, offset);

	if (must(p, n, "write", path) != len) {
		runner_fail(p->r, "%s: wrote %" PRId64 " of %" PRId64, path, n,
			    len);
	}
	(void)must(p, close(fd), "close", path);
}

/* Another value, in one change: written over, or renamed over. */
static void write_all(struct player *p, unsigned file, const char *path)
{
	struct value *v = &p->values[file];
	char temporary[PATH_SIZE];

	v->len = any_len(p);
	fill(p, v->bytes, v->len);
	if (runner_below(p->r, 2) == 0) {
		begin_version(p, file);
		put(p, path, O_CREAT | O_TRUNC, v->bytes, v->len, -1);
		return;
	}
	path_of(p, temporary, "new-%u", p->r->number);
	put(p, temporary, O_CREAT | O_TRUNC, v->bytes, v->len, -1);
	begin_version(p, file);
	(void)must(p, rename(temporary, path), "rename", path);
}

static void write_part(struct player *p, unsigned file, const char *path)
{
	struct value *v = &p->values[file];
	int64_t len = any_len(p);
	int64_t offset = (int64_t)runner_below(p->r, (uint64_t)v->len + 100);
	bool append = runner_below(p->r, 2) == 0;

	offset = append ? v->len : offset;
	if (offset + len > VALUE_MAX) {
		write_all(p, file, path);
		return;
	}
	if (offset > v->len) {
		memset(v->bytes + v->len, 0, (size_t)(offset - v->len));
	}
	fill(p, v->bytes + offset, len);
	v->len = offset + len > v->len ? offset + len : v->len;
	begin_version(p, file);
	put(p, path, append ? O_APPEND : 0, v->bytes + offset, len,
	    append ? -1 : offset);
}

static void cut(struct player *p, unsigned file, const char *path)
{
	struct value *v = &p->values[file];
	int64_t len = (int64_t)runner_below(p->r, VALUE_MAX);

	if (len > v->len) {
		memset(v->bytes + v->len, 0, (size_t)(len - v->len));
	}
	v->len = len;
	begin_version(p, file);
	(void)must(p, truncate(path, len), "truncate", path);
}

static void write_value(struct player *p)
{
	unsigned file = (unsigned)runner_below(p->r, FILES_N);
	struct value *v = &p->values[file];
	uint64_t what = runner_below(p->r, 10);
	char path[PATH_SIZE];

	path_of(p, path, "value-%u-%u", p->r->number, file);
	if (v->len < 0 || what < 4) {
		write_all(p, file, path);
	} else if (what < 7) {
		write_part(p, file, path);
	} else if (what < 9) {
		cut(p, file, path);
	} else {
		v->len = -1;
		begin_version(p, file);
		(void)must(p, unlink(path), "unlink", path);
	}
	end_version(p, file);
}

/* The length of the file, -1: there is none; its bytes are in p->buf. */
static int64_t read_value(struct player *p, const char *path)
{
	ssize_t n = tool_read_file(path, p->buf, sizeof(p->buf));

	if (n == -ENOENT) {
		return -1;
	}
	errno = n < 0 ? (int)-n : 0;
	return must(p, n, "read", path);
}

/* Which version from `from` on this is, or 0. */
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

static void check_value(struct player *p, unsigned process, unsigned file)
{
	struct history *h = history_of(process, file);
	uint64_t from = atomic_load(&h->done);
	struct version found;
	char path[PATH_SIZE];
	uint64_t to;
	uint64_t at;

	if (p->seen[process][file] > from) {
		from = p->seen[process][file];
	}
	path_of(p, path, "value-%u-%u", process, file);
	found.len = read_value(p, path);
	found.sum = found.len < 0 ? 0 : sum_of(p->buf, found.len);
	to = atomic_load(&h->begun);
	if (to - from >= VERSIONS_N - 1) {
		return; /* The writer was too fast. */
	}
	at = find_version(h, from, to, found);
	if (at == 0) {
		runner_fail(p->r,
			    "%s: %" PRId64
			    " bytes, none of the versions %" PRIu64 " (%" PRId64
			    " bytes) to %" PRIu64 " (%" PRId64 " bytes)",
			    path, found.len, from,
			    h->versions[from % VERSIONS_N].len, to,
			    h->versions[to % VERSIONS_N].len);
	}
	p->seen[process][file] = at;
}

/* ---- Lines ----------------------------------------------------------- */

static void append_line(struct player *p)
{
	unsigned file = (unsigned)runner_below(p->r, LOGS_N);
	atomic_ullong *lines = &model->lines[p->r->number][file];
	char path[PATH_SIZE];
	char line[64];
	int n = snprintf(line, sizeof(line), "%u %llu\n", p->r->number,
			 (unsigned long long)*lines);

	path_of(p, path, "log-%u", file);
	put(p, path, O_APPEND, (const uint8_t *)line, n, -1);
	atomic_fetch_add(lines, 1);
}

static void check_log(struct player *p, unsigned file)
{
	uint64_t next[PROCESSES_MAX] = {0};
	char path[PATH_SIZE];
	char line[64];
	unsigned i;
	FILE *f;

	path_of(p, path, "log-%u", file);
	f = fopen(path, "re");
	if (f == NULL) {
		runner_fail(p->r, "%s: %s", path, strerror(errno));
	}
	while (fgets(line, sizeof(line), f) != NULL) {
		char *words[2];
		uint64_t process;
		uint64_t number;

		if (tool_split(line, words, 2) != 2 ||
		    !tool_parse(words[0], &process) ||
		    !tool_parse(words[1], &number) ||
		    process >= p->r->storm->processes ||
		    number != next[process]++) {
			runner_fail(p->r, "%s: not the next line: %s %s", path,
				    words[0], words[1]);
		}
	}
	(void)fclose(f); /* Only read. */
	for (i = 0; i < p->r->storm->processes; i++) {
		if (next[i] != model->lines[i][file]) {
			runner_fail(p->r,
				    "%s: %" PRIu64 " lines of process %u, it "
				    "wrote %llu",
				    path, next[i], i,
				    (unsigned long long)model->lines[i][file]);
		}
	}
}

/* ---- Locks ----------------------------------------------------------- */

/* 0, or -1: somebody else has it. */
static int take_lock(struct player *p, enum lock lock, const char *path)
{
	char own[PATH_SIZE];
	int rv = -1;

	path_of(p, own, "own-%u", p->r->number);
	switch (lock) {
	case LOCK_EXCL:
		rv = open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0644);
		if (rv >= 0) {
			(void)must(p, close(rv), "close", path);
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
		path_of(p, own, "token-%u", p->r->number);
		rv = renameat2(AT_FDCWD, own, AT_FDCWD, path, RENAME_NOREPLACE);
		break;
	}
	if (rv < 0 && errno != EEXIST) {
		runner_fail(p->r, "lock %s: %s", path, strerror(errno));
	}
	return rv < 0 ? -1 : 0;
}

static void give_lock(struct player *p, enum lock lock, const char *path)
{
	char own[PATH_SIZE];

	switch (lock) {
	case LOCK_MKDIR:
		(void)must(p, rmdir(path), "rmdir", path);
		break;
	case LOCK_RENAME:
		path_of(p, own, "token-%u", p->r->number);
		(void)must(p, rename(path, own), "rename", path);
		break;
	case LOCK_EXCL:
	case LOCK_LINK:
	case LOCK_SYMLINK:
	case LOCK_N:
	default:
		(void)must(p, unlink(path), "unlink", path);
		break;
	}
}

static uint64_t read_number(struct player *p, const char *path)
{
	int64_t len = read_value(p, path);
	uint64_t number;

	p->buf[len < 0 ? 0 : len] = '\0';
	if (len <= 0 || !tool_parse((char *)p->buf, &number)) {
		runner_fail(p->r, "%s: %" PRId64 " bytes: '%s'", path, len,
			    (char *)p->buf);
	}
	return number;
}

static void raise_number(struct player *p, enum lock lock)
{
	char path[PATH_SIZE];
	char text[32];
	uint64_t number;
	int n;

	path_of(p, path, "number-%d", (int)lock);
	number = read_number(p, path);
	if (number != model->numbers[lock]) {
		runner_fail(p->r, "%s is %" PRIu64 ", should be %" PRIu64, path,
			    number, model->numbers[lock]);
	}
	n = snprintf(text, sizeof(text), "%" PRIu64, number + 1);
	put(p, path, O_TRUNC, (const uint8_t *)text, n, -1);
	model->numbers[lock] = number + 1;
}

static void use_lock(struct player *p)
{
	enum lock lock = (enum lock)runner_below(p->r, LOCK_N);
	char path[PATH_SIZE];

	path_of(p, path, "lock-%d", (int)lock);
	if (take_lock(p, lock, path) != 0) {
		atomic_fetch_add(&p->r->storm->refused, 1);
		return;
	}
	raise_number(p, lock);
	give_lock(p, lock, path);
}

/* ---- Tokens ---------------------------------------------------------- */

static void move_token(struct player *p)
{
	unsigned token = (unsigned)runner_below(p->r, TOKENS_N);
	char from[PATH_SIZE];
	char to[PATH_SIZE];

	path_of(p, from, "dir-%u/%u", (unsigned)runner_below(p->r, DIRS_N),
		token);
	path_of(p, to, "dir-%u/%u", (unsigned)runner_below(p->r, DIRS_N),
		token);
	if (rename(from, to) == 0) {
		atomic_fetch_add(&p->r->storm->calls, 1);
	} else if (errno == ENOENT) {
		atomic_fetch_add(&p->r->storm->refused, 1);
	} else {
		runner_fail(p->r, "rename %s: %s", from, strerror(errno));
	}
}

static void check_tokens(struct player *p)
{
	char path[PATH_SIZE];
	unsigned token;
	unsigned dir;

	for (token = 0; token < TOKENS_N; token++) {
		unsigned found = 0;

		for (dir = 0; dir < DIRS_N; dir++) {
			path_of(p, path, "dir-%u/%u", dir, token);
			if (access(path, F_OK) == 0) {
				found++;
				if (read_number(p, path) != token) {
					runner_fail(p->r, "%s is another one",
						    path);
				}
			}
		}
		if (found != 1) {
			runner_fail(p->r, "token %u is there %u times", token,
				    found);
		}
	}
}

/* ---- All ------------------------------------------------------------- */

static struct player *player_new(struct runner *r)
{
	struct player *p = calloc(1, sizeof(*p));
	unsigned i;

	if (p == NULL) {
		tool_die(ENOMEM, "player");
	}
	p->r = r;
	for (i = 0; i < FILES_N; i++) {
		p->values[i].len = -1;
	}
	return p;
}

static void play(struct runner *r)
{
	struct player *p = player_new(r);

	while (runner_goes_on(r)) {
		uint64_t what = runner_below(r, 100);

		if (what < 25) {
			write_value(p);
		} else if (what < 65) {
			check_value(
				p,
				(unsigned)runner_below(r, r->storm->processes),
				(unsigned)runner_below(r, FILES_N));
		} else if (what < 75) {
			append_line(p);
		} else if (what < 90) {
			use_lock(p);
		} else {
			move_token(p);
		}
	}
	free(p);
}

/* On each mount: nothing changes any more, so all is exact. */
static void check_all(struct runner *r)
{
	struct player *p = player_new(r);
	char path[PATH_SIZE];
	unsigned i;
	unsigned k;

	for (i = 0; i < r->storm->processes; i++) {
		for (k = 0; k < FILES_N; k++) {
			check_value(p, i, k);
		}
	}
	for (k = 0; k < LOGS_N; k++) {
		check_log(p, k);
	}
	for (k = 0; k < LOCK_N; k++) {
		path_of(p, path, "number-%u", k);
		if (read_number(p, path) != model->numbers[k]) {
			runner_fail(r, "%s is not %" PRIu64, path,
				    model->numbers[k]);
		}
		path_of(p, path, "lock-%u", k);
		if (access(path, F_OK) == 0 || errno != ENOENT) {
			runner_fail(r, "%s is still there", path);
		}
	}
	check_tokens(p);
	free(p);
}

static void put_number(const struct player *p, const char *path,
		       uint64_t number)
{
	char text[32];
	int n = snprintf(text, sizeof(text), "%" PRIu64, number);

	put(p, path, O_CREAT | O_EXCL, (const uint8_t *)text, n, -1);
}

static void prepare(struct storm *storm)
{
	struct runner r = {.storm = storm, .dir = storm->mounts[0]};
	struct player *p = player_new(&r);
	char path[PATH_SIZE];
	unsigned i;

	for (i = 0; i < PROCESSES_MAX * FILES_N; i++) {
		struct history *h = history_of(i / FILES_N, i % FILES_N);

		h->versions[1] = (struct version){.len = -1};
		h->begun = 1;
		h->done = 1;
	}
	for (i = 0; i < LOGS_N; i++) {
		path_of(p, path, "log-%u", i);
		put(p, path, O_CREAT, (const uint8_t *)"", 0, -1);
	}
	for (i = 0; i < LOCK_N; i++) {
		path_of(p, path, "number-%u", i);
		put_number(p, path, 0);
	}
	for (i = 0; i < DIRS_N; i++) {
		path_of(p, path, "dir-%u", i);
		(void)must(p, mkdir(path, 0755), "mkdir", path);
	}
	for (i = 0; i < TOKENS_N; i++) {
		path_of(p, path, "dir-%u/%u", i % DIRS_N, i);
		put_number(p, path, i);
	}
	for (i = 0; i < storm->processes; i++) {
		path_of(p, path, "own-%u", i);
		put_number(p, path, i);
		path_of(p, path, "token-%u", i);
		put_number(p, path, i);
	}
	free(p);
}

int storm_model(struct storm *storm)
{
	int rv;

	model = storm_share(sizeof(*model));
	prepare(storm);
	rv = storm_run(storm, play);
	if (rv != 0) {
		return rv;
	}
	storm->processes = storm->processes > storm->mounts_n ? storm->processes
							      : storm->mounts_n;
	return storm_run(storm, check_all);
}
