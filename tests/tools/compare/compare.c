/*
 * A differential test: runs the same system calls on a reference file system
 * and on the mount, and compares the results. It must run as root.
 *
 *    compare [-n SEQUENCES] [-S SEED] [-t SECONDS] [-m STEP] [-x CALL]... [-v]
 *            LOCAL MOUNT
 *
 *    LOCAL  a directory on the reference file system
 *    -m     first run every STEP-th call of matrix.c (default: 0, none)
 *    -n     number of random sequences; sequence i uses the seed SEED + i
 *    -t     time limit; a tenth of the matrix and of the sequences always runs
 *    -x     skip all calls with this name
 *    -v     print the seed of each sequence
 *
 * The return value, errno and data are compared after each call, and in most
 * sequences also the attributes of the affected files. The whole tree is
 * compared after each sequence. At the first difference, the program prints the
 * seed and a minimised sequence that reproduces it, and stops.
 *
 * Exit status: 0 no difference, 1 a difference, 2 error.
 * Thread: main.
 */
#include "tests/tools/compare/compare.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <grp.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum {
	SEQUENCES_MAX = 10 * 1000 * 1000,
	SECONDS_MAX = 7 * 24 * 3600,
	DIFFERENCE_MAX = 4 * TEXT_MAX,
	MIN_SHARE = 10, /* One part in this many runs despite the time limit. */
};

#define NS_PER_S ((uint64_t)1000000000)

struct compare {
	struct side local;
	struct side mount;
	uint64_t sequences;
	uint64_t seed;
	uint64_t step;
	uint64_t deadline_ns;
	bool verbose;
	bool excluded[OP_N];
	uint64_t dirs_n; /* Numbers the directory of each sequence. */
	uint64_t calls_n;
	uint64_t succeeded_n;
	char difference[DIFFERENCE_MAX];
};

static int original_root; /* The original root directory. */

/* ---- Directories of a sequence --------------------------------------- */

static int open_dir(int at, const char *path)
{
	int fd = openat(at, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0) {
		tool_die(errno, "%s", path);
	}
	return fd;
}

void side_leave(void)
{
	op_as_root();
	if (fchdir(original_root) != 0 || chroot(".") != 0) {
		tool_die(errno, "chroot");
	}
}

void side_enter(const struct side *side)
{
	side_leave();
	if (fchdir(side->outer) != 0 || chroot(".") != 0 ||
	    fchdir(side->dir) != 0) {
		tool_die(errno, "%s: chroot", side->name);
	}
	op_as_caller();
}

/*
 * Creates the directories for one sequence. The outer one gives ".." a target
 * inside the chroot. The inner one contains ".keep", so that no call can remove
 * it.
 */
static void side_begin(struct side *side, uint64_t number)
{
	char name[32];
	char inner[40];
	int i;

	(void)snprintf(name, sizeof(name), "s%" PRIu64, number);
	(void)snprintf(inner, sizeof(inner), "%s/w", name);
	if (mkdirat(side->root, name, 0755) != 0 ||
	    mkdirat(side->root, inner, 0777) != 0) {
		tool_die(errno, "%s: %s", side->name, inner);
	}
	side->outer = open_dir(side->root, name);
	side->dir = open_dir(side->root, inner);
	if (fchmod(side->dir, 0777) != 0 ||
	    mkdirat(side->dir, ".keep", 0700) != 0) {
		tool_die(errno, "%s: %s", side->name, inner);
	}
	for (i = 0; i < SLOTS_N; i++) {
		side->fds[i] = -1;
	}
}

/* Removes the directory's contents recursively, and closes `fd`. */
static void empty_dir(const char *where, int fd)
{
	DIR *dir = fdopendir(fd);
	const struct dirent *entry;

	if (dir == NULL) {
		tool_die(errno, "%s", where);
	}
	errno = 0;
	while ((entry = readdir(dir)) != NULL) {
		const char *name = entry->d_name;

		if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
		    unlinkat(fd, name, 0) == 0) {
			errno = 0;
			continue;
		}
		if (errno != EISDIR) {
			tool_die(errno, "%s: unlink %s", where, name);
		}
		empty_dir(where, open_dir(fd, name));
		if (unlinkat(fd, name, AT_REMOVEDIR) != 0) {
			tool_die(errno, "%s: rmdir %s", where, name);
		}
		errno = 0;
	}
	if (errno != 0) {
		tool_die(errno, "%s: readdir", where);
	}
	(void)closedir(dir);
}

static void close_slots(struct side *side)
{
	int i;

	for (i = 0; i < SLOTS_N; i++) {
		if (side->fds[i] >= 0 && close(side->fds[i]) != 0) {
			tool_die(errno, "%s: close", side->name);
		}
		side->fds[i] = -1;
	}
}

static void side_end(struct side *side, uint64_t number)
{
	char name[32];

	(void)snprintf(name, sizeof(name), "s%" PRIu64, number);
	(void)close(side->dir);
	(void)close(side->outer);
	empty_dir(side->name, open_dir(side->root, name));
	if (unlinkat(side->root, name, AT_REMOVEDIR) != 0) {
		tool_die(errno, "%s: %s", side->name, name);
	}
}

/* ---- Calls ----------------------------------------------------------- */

static const char *error_text(int error)
{
	return error == 0 ? "success" : strerrorname_np(error);
}

static void record_difference(struct compare *c, const char *what,
			      const char *local, const char *mount)
{
	(void)snprintf(c->difference, sizeof(c->difference),
		       "%s\n  local: %s\n  mount: %s", what, local, mount);
}

/* Records the first line in which the two texts differ. */
static void record_line_difference(struct compare *c, const char *what,
				   const char *local, const char *mount)
{
	char lines[2][DIFFERENCE_MAX / 4];
	size_t a = 0;
	size_t i;

	for (i = 0; local[i] != '\0' && local[i] == mount[i]; i++) {
		a = local[i] == '\n' ? i + 1 : a;
	}
	(void)snprintf(lines[0], sizeof(lines[0]), "%.*s",
		       (int)strcspn(local + a, "\n"), local + a);
	(void)snprintf(lines[1], sizeof(lines[1]), "%.*s",
		       (int)strcspn(mount + a, "\n"), mount + a);
	record_difference(c, what, lines[0], lines[1]);
}

static struct times *before_call(const struct sequence *s, const struct op *op,
				 const struct side *side)
{
	if (!s->timed) {
		return NULL;
	}
	side_enter(side);
	return observe_times(op, side);
}

static void run_on_side(const struct op *op, struct side *side,
			struct result *out)
{
	side_enter(side);
	op_run(op, side, out);
}

static void observe_side(struct observation *obs, const struct op *op,
			 const struct side *side, struct times *before)
{
	obs->used = 0;
	side_enter(side);
	observe_call(obs, op, side, before);
}

/*
 * Closes O_PATH descriptors of removed directories, on which the two sides are
 * known to differ (see known.c).
 */
static void drop_removed_dirs(struct compare *c)
{
	struct stat st;
	int i;

	for (i = 0; i < SLOTS_N; i++) {
		int fd = c->local.fds[i];

		if (fd >= 0 && (fcntl(fd, F_GETFL) & O_PATH) != 0 &&
		    fstat(fd, &st) == 0 && S_ISDIR(st.st_mode) &&
		    st.st_nlink == 0) {
			(void)close(fd); /* O_PATH: nothing to flush. */
			(void)close(c->mount.fds[i]);
			c->local.fds[i] = -1;
			c->mount.fds[i] = -1;
		}
	}
}

/*
 * Runs one call on both sides. Returns false and sets c->difference if they
 * differ.
 */
static bool call(struct compare *c, const struct sequence *s,
		 const struct op *op, bool *succeeded)
{
	static struct result results[2];
	static struct observation observations[2];
	struct times *before[2];

	*succeeded = false;
	if (c->excluded[op->kind] || known_to_differ(op, &c->local)) {
		return true;
	}
	if (s->timed) {
		observe_wait_tick();
	}
	before[0] = before_call(s, op, &c->local);
	before[1] = before_call(s, op, &c->mount);
	run_on_side(op, &c->local, &results[0]);
	run_on_side(op, &c->mount, &results[1]);
	c->calls_n++;
	c->succeeded_n += results[0].error == 0 ? 1 : 0;
	*succeeded = results[0].error == 0 || results[1].error == 0;
	drop_removed_dirs(c);
	if (s->observe) {
		observe_side(&observations[0], op, &c->local, before[0]);
		observe_side(&observations[1], op, &c->mount, before[1]);
	}
	if (results[0].error != results[1].error) {
		record_difference(c, "different errno",
				  error_text(results[0].error),
				  error_text(results[1].error));
		return false;
	}
	if (strcmp(results[0].text, results[1].text) != 0) {
		record_difference(c, "different result", results[0].text,
				  results[1].text);
		return false;
	}
	if (s->observe &&
	    strcmp(observations[0].text, observations[1].text) != 0) {
		record_line_difference(c, "different attributes",
				       observations[0].text,
				       observations[1].text);
		return false;
	}
	return true;
}

/* Compares the trees that a sequence left. Returns true if they are equal. */
static bool compare_trees(struct compare *c)
{
	char *texts[2];
	bool same;

	op_reset_process();
	side_leave();
	close_slots(&c->local);
	close_slots(&c->mount);
	texts[0] = observe_tree(&c->local);
	texts[1] = observe_tree(&c->mount);
	same = strcmp(texts[0], texts[1]) == 0;
	if (!same) {
		record_line_difference(c, "different final tree", texts[0],
				       texts[1]);
	}
	free(texts[0]);
	free(texts[1]);
	return same;
}

static void begin(struct compare *c)
{
	op_reset_process();
	side_leave();
	side_begin(&c->local, c->dirs_n);
	side_begin(&c->mount, c->dirs_n);
}

static void end(struct compare *c)
{
	op_reset_process();
	side_leave();
	close_slots(&c->local);
	close_slots(&c->mount);
	side_end(&c->local, c->dirs_n);
	side_end(&c->mount, c->dirs_n);
	c->dirs_n++;
}

/*
 * Runs a sequence. Returns the number of calls up to the first difference, s->n
 * if only the final trees differ, or -1 if nothing differs.
 */
static long run(struct compare *c, const struct sequence *s)
{
	bool succeeded;
	bool same = true;
	size_t i;

	begin(c);
	for (i = 0; same && i < s->n; i++) {
		same = call(c, s, &s->ops[i], &succeeded);
	}
	if (same && !compare_trees(c)) {
		same = false;
	}
	end(c);
	return same ? -1 : (long)i;
}

/* ---- Reporting a difference ------------------------------------------ */

static void drop(struct sequence *s, size_t at)
{
	memmove(&s->ops[at], &s->ops[at + 1],
		(s->n - at - 1) * sizeof(s->ops[0]));
	s->n--;
}

/*
 * Removes calls one at a time while some difference remains, until a whole pass
 * removes none.
 */
static void shrink(struct compare *c, struct sequence *s)
{
	static struct sequence shorter;
	bool again = true;

	while (again) {
		size_t at = s->n;

		again = false;
		while (at > 0) {
			long calls_n;

			shorter = *s;
			drop(&shorter, --at);
			calls_n = run(c, &shorter);
			if (calls_n >= 0) {
				shorter.n = (size_t)calls_n;
				*s = shorter;
				again = true;
				at = at < s->n ? at : s->n;
			}
		}
	}
}

static void print_calls(const struct sequence *s)
{
	char text[512];
	size_t i;

	printf("calls%s%s:\n", s->observe ? ", observed" : "",
	       s->timed ? ", timed" : "");
	for (i = 0; i < s->n; i++) {
		op_describe(&s->ops[i], text, sizeof(text));
		printf("  %s\n", text);
	}
}

/* Shrinks and prints a sequence that differed after `calls_n` calls. */
static void report(struct compare *c, struct sequence *s, long calls_n)
{
	long again;

	printf("seed %" PRIu64 ": after %ld calls: %s\n", s->seed, calls_n,
	       c->difference);
	s->n = (size_t)calls_n;
	again = run(c, s);
	if (again < 0) {
		printf("not reproducible: the calls alone do not cause it\n");
	} else {
		s->n = (size_t)again;
		shrink(c, s);
		printf("minimised: %s\n", c->difference);
	}
	print_calls(s);
}

/* ---- Main ------------------------------------------------------------ */

/* Returns true if time is up and the minimum share of `of` items has run. */
static bool is_late(const struct compare *c, uint64_t n, uint64_t of)
{
	return n >= of / MIN_SHARE && tool_now_ns() > c->deadline_ns;
}

/*
 * Creates the fixture and runs matrix calls from *next until one succeeds,
 * because that call may have changed the fixture.
 */
static bool run_cells(struct compare *c, struct sequence *s, uint64_t *next)
{
	bool succeeded = false;
	bool same = true;
	size_t i;

	begin(c);
	for (i = 0; same && i < s->n; i++) {
		same = call(c, s, &s->ops[i], &succeeded);
	}
	succeeded = false;
	while (same && !succeeded && *next < matrix_size() &&
	       s->n < SEQUENCE_MAX) {
		matrix_cell(*next, &s->ops[s->n]);
		same = call(c, s, &s->ops[s->n], &succeeded);
		s->n++;
		*next += c->step;
	}
	same = same && compare_trees(c);
	end(c);
	return same;
}

static int run_matrix(struct compare *c)
{
	static struct sequence s;
	uint64_t next = 0;

	while (next < matrix_size() && !is_late(c, next, matrix_size())) {
		matrix_fixture(&s);
		if (!run_cells(c, &s, &next)) {
			report(c, &s, (long)s.n);
			return 1;
		}
	}
	printf("%" PRIu64 " of %" PRIu64 " matrix calls\n", next / c->step,
	       (matrix_size() + c->step - 1) / c->step);
	return 0;
}

static int run_random(struct compare *c)
{
	static struct sequence s;
	uint64_t n;
	long calls_n;

	for (n = 0; n < c->sequences && !is_late(c, n, c->sequences); n++) {
		sequence_generate(&s, c->seed + n);
		if (c->verbose) {
			printf("seed %" PRIu64 "\n", s.seed);
			(void)fflush(stdout);
		}
		calls_n = run(c, &s);
		if (calls_n >= 0) {
			report(c, &s, calls_n);
			return 1;
		}
	}
	printf("%" PRIu64 " random sequences from seed %" PRIu64 "\n", n,
	       c->seed);
	return 0;
}

static int run_known(struct compare *c)
{
	unsigned failures;

	begin(c);
	failures = known_check(&c->local, &c->mount);
	end(c);
	return failures == 0 ? 0 : 1;
}

static int run_all(struct compare *c)
{
	int rv = run_known(c);

	if (rv == 0 && c->step != 0) {
		rv = run_matrix(c);
	}
	if (rv == 0) {
		rv = run_random(c);
	}
	printf("%" PRIu64 " calls on each side, %" PRIu64 " succeeded\n",
	       c->calls_n, c->succeeded_n);
	return rv;
}

static void exclude(struct compare *c, const char *name)
{
	int i;

	for (i = 0; i < OP_N; i++) {
		if (strcmp(op_name((enum op_kind)i), name) == 0) {
			c->excluded[i] = true;
			return;
		}
	}
	tool_die(0, "unknown call '%s'", name);
}

[[noreturn]] static void usage(void)
{
	tool_die(0, "usage: compare [-n SEQUENCES] [-S SEED] [-t SECONDS] "
		    "[-m STEP] [-x CALL]... [-v] LOCAL MOUNT");
}

int main(int argc, char **argv)
{
	static struct compare c = {
		.local = {.name = "local"},
		.mount = {.name = "mount"},
		.sequences = 100,
		.seed = 1,
	};
	uint64_t seconds = SECONDS_MAX;
	int option;

	while ((option = getopt(argc, argv, "n:S:t:m:x:v")) != -1) {
		switch (option) {
		case 'n':
			c.sequences = tool_number(optarg, 0, SEQUENCES_MAX);
			break;
		case 'S':
			c.seed = tool_number(optarg, 0, UINT64_MAX / 2);
			break;
		case 't':
			seconds = tool_number(optarg, 1, SECONDS_MAX);
			break;
		case 'm':
			c.step = tool_number(optarg, 0, UINT32_MAX);
			break;
		case 'x':
			exclude(&c, optarg);
			break;
		case 'v':
			c.verbose = true;
			break;
		default:
			usage();
		}
	}
	if (argc - optind != 2) {
		usage();
	}
	if (setgroups(0, NULL) != 0) {
		tool_die(errno, "compare must run as root");
	}
	c.deadline_ns = tool_now_ns() + seconds * NS_PER_S;
	original_root = open_dir(AT_FDCWD, "/");
	c.local.root = open_dir(AT_FDCWD, argv[optind]);
	c.mount.root = open_dir(AT_FDCWD, argv[optind + 1]);
	return run_all(&c);
}
