/*
 * Makes the same calls on two directories, and compares what comes of them.
 *
 *   compare [-n SEQUENCES] [-S SEED] [-t SECONDS] [-m STEP] [-x CALL]... [-v]
 *           LOCAL MOUNT
 *
 * LOCAL is on a file system that is known to be right. First each STEP-th call
 * of the matrix (compare_matrix.c) is made, 0: none; then random sequences, the
 * n-th with the seed SEED + n, until there were so many or the time is over.
 * At least a tenth of both is made however long it takes. -x leaves all calls
 * of that name out.
 *
 * After each call result, errno and what it read are compared, in most
 * sequences also the attributes of what it was about; after each sequence the
 * whole tree. The first difference ends it: the seed and the shortest sequence
 * of calls that shows the difference are printed.
 *
 * Exit status: 0 no difference, 1 a difference, 2 could not be done.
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
	LEAST = 10, /* A part of what was asked for is made in any case. */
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
	uint64_t dirs_n; /* Names the directories of sequences. */
	uint64_t calls_n;
	uint64_t succeeded_n;
	char difference[DIFFERENCE_MAX];
};

static int outside; /* The root directory of this program. */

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
	if (fchdir(outside) != 0 || chroot(".") != 0) {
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
 * The second directory is for paths that begin with "..". There is always
 * something in it, so that it cannot be removed.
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

/* All that is in the directory; takes `fd`. */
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

static void differ(struct compare *c, const char *what, const char *local,
		   const char *mount)
{
	(void)snprintf(c->difference, sizeof(c->difference),
		       "%s\n  here:  %s\n  mount: %s", what, local, mount);
}

/* The first line in which they differ. */
static void differ_lines(struct compare *c, const char *what, const char *local,
			 const char *mount)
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
	differ(c, what, lines[0], lines[1]);
}

static struct times *before_call(const struct sequence *s, const struct op *op,
				 const struct side *side)
{
	if (!s->timed) {
		return NULL;
	}
	side_enter(side);
	return times_take(op, side);
}

static void make_call(const struct op *op, struct side *side,
		      struct result *out)
{
	side_enter(side);
	op_run(op, side, out);
}

static void look_at(struct look *look, const struct op *op,
		    const struct side *side, struct times *before)
{
	look->used = 0;
	side_enter(side);
	look_after(look, op, side, before);
}

/* Others than those with O_PATH are compared: see compare_known.c. */
static void drop_removed_dirs(struct compare *c)
{
	struct stat st;
	int i;

	for (i = 0; i < SLOTS_N; i++) {
		int fd = c->local.fds[i];

		if (fd >= 0 && (fcntl(fd, F_GETFL) & O_PATH) != 0 &&
		    fstat(fd, &st) == 0 && S_ISDIR(st.st_mode) &&
		    st.st_nlink == 0) {
			(void)close(fd); /* Nothing can be written to it. */
			(void)close(c->mount.fds[i]);
			c->local.fds[i] = -1;
			c->mount.fds[i] = -1;
		}
	}
}

/* Makes one call on both sides. False: they differ, see c->difference. */
static bool call(struct compare *c, const struct sequence *s,
		 const struct op *op, bool *succeeded)
{
	static struct result results[2];
	static struct look looks[2];
	struct times *before[2];

	*succeeded = false;
	if (c->excluded[op->kind] || known_to_differ(op, &c->local)) {
		return true;
	}
	if (s->timed) {
		look_wait_tick();
	}
	before[0] = before_call(s, op, &c->local);
	before[1] = before_call(s, op, &c->mount);
	make_call(op, &c->local, &results[0]);
	make_call(op, &c->mount, &results[1]);
	c->calls_n++;
	c->succeeded_n += results[0].error == 0 ? 1 : 0;
	*succeeded = results[0].error == 0 || results[1].error == 0;
	drop_removed_dirs(c);
	if (s->observe) {
		look_at(&looks[0], op, &c->local, before[0]);
		look_at(&looks[1], op, &c->mount, before[1]);
	}
	if (results[0].error != results[1].error) {
		differ(c, "another error", error_text(results[0].error),
		       error_text(results[1].error));
		return false;
	}
	if (strcmp(results[0].text, results[1].text) != 0) {
		differ(c, "another result", results[0].text, results[1].text);
		return false;
	}
	if (s->observe && strcmp(looks[0].text, looks[1].text) != 0) {
		differ_lines(c, "another look", looks[0].text, looks[1].text);
		return false;
	}
	return true;
}

/* What is left of a sequence. */
static bool compare_trees(struct compare *c)
{
	char *texts[2];
	bool same;

	op_reset_process();
	side_leave();
	close_slots(&c->local);
	close_slots(&c->mount);
	texts[0] = look_tree(&c->local);
	texts[1] = look_tree(&c->mount);
	same = strcmp(texts[0], texts[1]) == 0;
	if (!same) {
		differ_lines(c, "another tree in the end", texts[0], texts[1]);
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
 * Runs a sequence. Returns how many of its calls were made before a difference
 * showed, s->n if it showed in the tree, or -1: there was none.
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

/* ---- A difference ---------------------------------------------------- */

static void drop(struct sequence *s, size_t at)
{
	memmove(&s->ops[at], &s->ops[at + 1],
		(s->n - at - 1) * sizeof(s->ops[0]));
	s->n--;
}

/*
 * Leaves out what is not needed to see a difference, whichever. Each round
 * makes it shorter, or is the last.
 */
static void shrink(struct compare *c, struct sequence *s)
{
	static struct sequence shorter;
	bool again = true;

	while (again) {
		size_t at = s->n;

		again = false;
		while (at > 0) {
			long made;

			shorter = *s;
			drop(&shorter, --at);
			made = run(c, &shorter);
			if (made >= 0) {
				shorter.n = (size_t)made;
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

	printf("calls%s%s:\n", s->observe ? ", looked at" : "",
	       s->timed ? ", timed" : "");
	for (i = 0; i < s->n; i++) {
		op_describe(&s->ops[i], text, sizeof(text));
		printf("  %s\n", text);
	}
}

/* s differed after so many calls. */
static void report(struct compare *c, struct sequence *s, long made)
{
	long again;

	printf("seed %" PRIu64 ": after %ld calls: %s\n", s->seed, made,
	       c->difference);
	s->n = (size_t)made;
	again = run(c, s);
	if (again < 0) {
		printf("not again: it does not depend on the calls alone\n");
	} else {
		s->n = (size_t)again;
		shrink(c, s);
		printf("in short: %s\n", c->difference);
	}
	print_calls(s);
}

/* ---- All ------------------------------------------------------------- */

/* Whether the n-th of so many may be left out because time is over. */
static bool is_late(const struct compare *c, uint64_t n, uint64_t of)
{
	return n >= of / LEAST && tool_now_ns() > c->deadline_ns;
}

/* Calls of the matrix from *next on, until one has changed something. */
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
	printf("%" PRIu64 " of %" PRIu64 " calls on all kinds of names\n",
	       next / c->step, (matrix_size() + c->step - 1) / c->step);
	return 0;
}

static int run_random(struct compare *c)
{
	static struct sequence s;
	uint64_t n;
	long made;

	for (n = 0; n < c->sequences && !is_late(c, n, c->sequences); n++) {
		sequence_make(&s, c->seed + n);
		if (c->verbose) {
			printf("seed %" PRIu64 "\n", s.seed);
			(void)fflush(stdout);
		}
		made = run(c, &s);
		if (made >= 0) {
			report(c, &s, made);
			return 1;
		}
	}
	printf("%" PRIu64 " random sequences from seed %" PRIu64 "\n", n,
	       c->seed);
	return 0;
}

static int run_known(struct compare *c)
{
	unsigned wrong;

	begin(c);
	wrong = known_check(&c->local, &c->mount);
	end(c);
	return wrong == 0 ? 0 : 1;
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
	printf("%" PRIu64 " calls on each, %" PRIu64 " succeeded\n", c->calls_n,
	       c->succeeded_n);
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
	tool_die(0, "there is no call '%s'", name);
}

static _Noreturn void usage(void)
{
	tool_die(0, "usage: compare [-n SEQUENCES] [-S SEED] [-t SECONDS] "
		    "[-m STEP] [-x CALL]... [-v] LOCAL MOUNT");
}

int main(int argc, char **argv)
{
	static struct compare c = {
		.local = {.name = "here"},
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
		tool_die(errno, "only root can be several users");
	}
	c.deadline_ns = tool_now_ns() + seconds * NS_PER_S;
	outside = open_dir(AT_FDCWD, "/");
	c.local.root = open_dir(AT_FDCWD, argv[optind]);
	c.mount.root = open_dir(AT_FDCWD, argv[optind + 1]);
	return run_all(&c);
}
