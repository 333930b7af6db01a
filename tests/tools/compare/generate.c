/*
 * Generates random sequences of system calls for compare.
 *
 * Paths are drawn from a few names, preferring those that earlier calls
 * probably created. Generation never depends on the result of a call, so calls
 * can be removed from a sequence without changing the others.
 *
 * Calls with intended differences (known.c) are not generated, or are skipped
 * when the sequence runs.
 *
 * Thread: main.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "tests/tools/compare/compare.h"
#include "tests/tools/tool.h"

enum {
	LIKELY_MAX = 24, /* Remembered paths that probably exist. */
	SHORT_PATH = 320,
	NAME_MAX_BYTES = 255,
	LONG_PATH_MAX = 4100,
	USER = 1000, /* A non-root user ID. */
	LENGTH_MIN = 10,
	LENGTH_MAX = 60,
};

#define N(array) (sizeof(array) / sizeof((array)[0]))

struct generator {
	struct sequence *s;
	uint64_t random;
	unsigned likely_n;
	char likely[LIKELY_MAX][SHORT_PATH];
};

static uint64_t random_below(struct generator *g, uint64_t limit)
{
	return (tool_random(&g->random) >> 11) % limit;
}

static bool chance(struct generator *g, unsigned percent)
{
	return random_below(g, 100) < percent;
}

static int pick(struct generator *g, const int *values, size_t n)
{
	return values[random_below(g, n)];
}

#define PICK(g, values) pick(g, values, N(values))

/* ---- Paths ----------------------------------------------------------- */

static const char *store_path(struct sequence *s, const char *path)
{
	size_t len = strlen(path) + 1;
	char *kept = s->paths + s->paths_used;

	if (len > sizeof(s->paths) - s->paths_used) {
		return "a"; /* Out of storage: use a short path. */
	}
	memcpy(kept, path, len);
	s->paths_used += len;
	return kept;
}

/* Returns a name of n bytes in a static buffer. */
static const char *long_name(size_t n)
{
	static char name[NAME_MAX_BYTES + 2];

	memset(name, 'n', n);
	name[n] = '\0';
	return name;
}

void path_fill(char *out, size_t n)
{
	size_t i;

	for (i = 0; i + 1 < n; i++) {
		out[i] = (n - i) % 2 == 1 ? '.' : '/';
	}
	out[0] = '.';
	out[1] = '/';
	out[i] = 'a';
	out[n] = '\0';
}

static const char *long_path(size_t n)
{
	static char path[LONG_PATH_MAX + 1];

	path_fill(path, n);
	return path;
}

static const char *random_name(struct generator *g)
{
	static const char *const names[] = {"a", "b", "c", "d"};
	static const char *const odd[] = {
		".hidden",   "..two", "with space", "\xff\xfe",
		"new\nline", "*",     "a.b",        "\xc3\xa4",
	};

	if (chance(g, 92)) {
		return names[random_below(g, N(names))];
	}
	if (chance(g, 70)) {
		return odd[random_below(g, N(odd))];
	}
	return long_name(NAME_MAX_BYTES + (chance(g, 40) ? 1 : 0));
}

static void random_likely_path(struct generator *g, char out[SHORT_PATH])
{
	if (g->likely_n == 0) {
		(void)snprintf(out, SHORT_PATH, "%s", random_name(g));
	} else {
		(void)snprintf(out, SHORT_PATH, "%s",
			       g->likely[random_below(g, g->likely_n)]);
	}
}

static void remember_path(struct generator *g, const char *path)
{
	unsigned at = g->likely_n < LIKELY_MAX
			      ? g->likely_n++
			      : (unsigned)random_below(g, LIKELY_MAX);

	if (strlen(path) < SHORT_PATH) {
		memcpy(g->likely[at], path, strlen(path) + 1);
	}
}

/* Adds components such as ".", ".." or extra slashes to the path. */
static void decorate(struct generator *g, char path[SHORT_PATH + 64])
{
	static const char *const forms[] = {
		"%s/",     "%s/.",  "%s/..",   "%s//",
		"./%s",    ".//%s", "a/../%s", "b/.././%s",
		"../w/%s", "%s/./", "%s/../a", "c//../%s",
	};
	char plain[SHORT_PATH];

	memcpy(plain, path, SHORT_PATH);
	plain[SHORT_PATH - 1] = '\0';
	/* NOLINTNEXTLINE(clang-diagnostic-format-nonliteral): from forms[]. */
	(void)snprintf(path, SHORT_PATH + 64, forms[random_below(g, N(forms))],
		       plain);
}

static const char *odd_path(struct generator *g)
{
	static const char *const paths[] = {"",    "..",   ".",    "/",
					    "./",  "../x", "/w/a", "../../w/b",
					    "//w", "/x"};

	if (chance(g, 80)) {
		return paths[random_below(g, N(paths))];
	}
	return long_path(4093 + random_below(g, 6));
}

/* Returns a random path, preferring one that does not exist if `is_new`. */
static const char *random_path(struct generator *g, bool is_new)
{
	char path[SHORT_PATH + 64];
	char dir[SHORT_PATH];

	if (chance(g, 2)) {
		return store_path(g->s, odd_path(g));
	}
	random_likely_path(g, dir);
	if (chance(g, is_new ? 20 : 75)) {
		(void)snprintf(path, sizeof(path), "%s", dir);
	} else if (chance(g, 50) || strlen(dir) > 200) {
		(void)snprintf(path, sizeof(path), "%s", random_name(g));
	} else {
		(void)snprintf(path, sizeof(path), "%s/%s", dir,
			       random_name(g));
		path[SHORT_PATH - 1] = '\0';
	}
	if (chance(g, 7)) {
		decorate(g, path);
	}
	return store_path(g->s, path);
}

static const char *random_target(struct generator *g)
{
	static const char *const targets[] = {
		"a", "b", "a/b",   "./c", "../w/b", "/nowhere",
		"",  ".", "b/a/c", "..",  "/w/a",   "../..",
	};

	if (chance(g, 3)) {
		return store_path(g->s, long_path(4094 + random_below(g, 4)));
	}
	return chance(g, 60) ? targets[random_below(g, N(targets))]
			     : random_path(g, false);
}

/* ---- Numbers --------------------------------------------------------- */

static const int modes[] = {0644,  0600,  0666,  0755,  0777,  0,
			    0444,  0222,  0111,  0400,  0700,  01777,
			    02755, 04755, 06777, 02654, 04644, 07777};
static const int dir_modes[] = {0755, 0777, 0700, 0, 0555, 01777, 02775, 0311};
static const int sizes[] = {0,     1,     3,     100,   2047,   2048,
			    2049,  4095,  4096,  5000,  16383,  16384,
			    16385, 32768, 40000, 70000, 131072, 131073};
static const int users[] = {0, 0, USER, USER + 1, -1, -1};

static uint64_t random_len(struct generator *g)
{
	return chance(g, 60) ? random_below(g, 300) : (uint64_t)PICK(g, sizes);
}

static int64_t random_offset(struct generator *g)
{
	if (chance(g, 97)) {
		return (int64_t)random_len(g);
	}
	/* Negative, or beyond the maximum file size of both sides. */
	return chance(g, 50) ? -1 : INT64_MAX - (int64_t)random_below(g, 3);
}

static int random_slot(struct generator *g)
{
	/*
	 * Prefer the first two slots, so that calls often share a descriptor.
	 */
	return (int)(chance(g, 80) ? random_below(g, 2)
				   : random_below(g, SLOTS_N));
}

/* ---- Calls ----------------------------------------------------------- */

static void generate_open(struct generator *g, struct op *op)
{
	static const int access_modes[] = {O_RDONLY, O_WRONLY, O_RDWR, O_RDWR};
	static const struct {
		int flag;
		unsigned percent;
	} flags[] = {
		{O_CREAT, 55},  {O_EXCL, 12},     {O_TRUNC, 25},
		{O_APPEND, 20}, {O_DIRECTORY, 4}, {O_NOFOLLOW, 10},
		{O_PATH, 3},    {O_DSYNC, 3},
	};
	size_t i;

	op->flags = PICK(g, access_modes);
	for (i = 0; i < N(flags); i++) {
		op->flags |= chance(g, flags[i].percent) ? flags[i].flag : 0;
	}
	if (g->s->fifos) {
		op->flags |= O_NONBLOCK;
	}
	op->path = random_path(g, (op->flags & O_CREAT) != 0 && chance(g, 50));
	op->mode = (unsigned)(chance(g, 60) ? 0644 : PICK(g, modes));
	if ((op->flags & O_CREAT) != 0) {
		remember_path(g, op->path);
	}
}

static void generate_create(struct generator *g, struct op *op)
{
	static const int types[] = {S_IFIFO, S_IFSOCK, S_IFREG, 0};

	op->path = random_path(g, true);
	op->mode = (unsigned)(chance(g, 70) ? 0755 : PICK(g, dir_modes));
	if (op->kind == OP_MKNOD) {
		op->mode = (unsigned)PICK(g, modes) |
			   (unsigned)(g->s->fifos ? PICK(g, types) : S_IFREG);
	}
	if (op->kind == OP_SYMLINK) {
		op->path2 = random_target(g);
	}
	remember_path(g, op->path);
}

static void generate_two_paths(struct generator *g, struct op *op)
{
	static const int renames[] = {0,
				      0,
				      0,
				      0,
				      RENAME_NOREPLACE,
				      RENAME_EXCHANGE,
				      RENAME_NOREPLACE | RENAME_EXCHANGE,
				      8};
	static const int links[] = {0, 0, AT_SYMLINK_FOLLOW, 1};

	op->path = random_path(g, false);
	op->path2 = random_path(g, chance(g, 70));
	op->flags = op->kind == OP_RENAME ? PICK(g, renames) : PICK(g, links);
	remember_path(g, op->path2);
}

static void generate_path_call(struct generator *g, struct op *op)
{
	static const int accesses[] = {F_OK, R_OK, W_OK, X_OK, R_OK | W_OK, 99};

	op->path = random_path(g, false);
	op->mode = (unsigned)PICK(g, modes);
	op->len = random_len(g);
	op->offset = random_offset(g);
	op->flags = op->kind == OP_ACCESS ? PICK(g, accesses) : 0;
	if (op->kind == OP_READLINK) {
		op->len = chance(g, 80) ? 4096 : random_below(g, 4);
	}
}

static void generate_chown(struct generator *g, struct op *op)
{
	op->slot = random_slot(g);
	op->path = op->kind == OP_FCHOWN ? NULL : random_path(g, false);
	op->offset = PICK(g, users);
	op->len = (uint64_t)PICK(g, users);
}

static void generate_utimens(struct generator *g, struct op *op)
{
	op->slot = random_slot(g);
	op->path = op->kind == OP_FUTIMENS ? NULL : random_path(g, false);
	op->flags = op->kind == OP_UTIMENS && chance(g, 40)
			    ? AT_SYMLINK_NOFOLLOW
			    : 0;
	op->times[0] = (int)random_below(g, 7);
	op->times[1] = (int)random_below(g, 7);
}

static void generate_xattr(struct generator *g, struct op *op)
{
	static const char *const names[] = {
		"user.a", "user.b", "user.a", "user.c.d", "trusted.t",
	};
	static const char *const odd[] = {"user.", "user", "", "nothing.x"};
	static const int flags[] = {0, 0, XATTR_CREATE, XATTR_REPLACE, 3, 4};
	bool is_slot = op->kind == OP_FGETXATTR || op->kind == OP_FSETXATTR;

	op->slot = random_slot(g);
	op->path = is_slot ? NULL : random_path(g, false);
	op->name = chance(g, 90) ? names[random_below(g, N(names))]
				 : odd[random_below(g, N(odd))];
	if (chance(g, 3)) {
		op->name = store_path(g->s, long_name(NAME_MAX_BYTES + 1));
	}
	op->flags = PICK(g, flags);
	op->mode = (unsigned)random_below(g, 256);
	/*
	 * Either small enough for ext4 to store, or over the limit of every
	 * file system.
	 */
	op->len = chance(g, 95) ? random_below(g, 500) : 65537;
	if (op->kind == OP_GETXATTR || op->kind == OP_FGETXATTR ||
	    op->kind == OP_LISTXATTR) {
		op->len = chance(g, 80) ? 4096 : random_below(g, 20);
	}
}

static void generate_io(struct generator *g, struct op *op)
{
	static const int whences[] = {SEEK_SET, SEEK_CUR, SEEK_END, 9};

	op->slot = random_slot(g);
	op->slot2 = random_slot(g);
	op->mode = (unsigned)random_below(g, 256);
	op->len = random_len(g);
	op->offset = random_offset(g);
	if (op->kind == OP_LSEEK) {
		op->flags = PICK(g, whences);
		/* The maximum offset depends on the file system. */
		op->offset = (int64_t)random_len(g);
		op->offset -= chance(g, 20) ? 200 : 0;
	} else if (op->kind == OP_FSYNC) {
		op->flags = (int)random_below(g, 2);
	} else if (op->kind == OP_FCHMOD) {
		op->mode = (unsigned)PICK(g, modes);
	}
}

static void generate_process_call(struct generator *g, struct op *op)
{
	static const int masks[] = {022, 0, 077, 0777, 02};
	static const int ids[] = {0, 0, USER, USER + 1};

	op->mode = (unsigned)(op->kind == OP_UMASK ? PICK(g, masks)
						   : PICK(g, ids));
}

static const struct {
	void (*generate)(struct generator *g, struct op *op);
	unsigned weight;
} generators[OP_N] = {
	[OP_ACCESS] = {generate_path_call, 1},
	[OP_CHMOD] = {generate_path_call, 3},
	[OP_CHOWN] = {generate_chown, 2},
	[OP_CLOSE] = {generate_io, 6},
	[OP_COPY_RANGE] = {generate_io, 1},
	[OP_DUP] = {generate_io, 2},
	[OP_FALLOCATE] = {generate_io, 2},
	[OP_FCHMOD] = {generate_io, 1},
	[OP_FCHOWN] = {generate_chown, 1},
	[OP_FGETXATTR] = {generate_xattr, 1},
	[OP_FSETXATTR] = {generate_xattr, 1},
	[OP_FSTAT] = {generate_io, 3},
	[OP_FSYNC] = {generate_io, 1},
	[OP_FTRUNCATE] = {generate_io, 4},
	[OP_FUTIMENS] = {generate_utimens, 1},
	[OP_GETXATTR] = {generate_xattr, 2},
	[OP_LCHOWN] = {generate_chown, 1},
	[OP_LINK] = {generate_two_paths, 6},
	[OP_LISTXATTR] = {generate_xattr, 1},
	[OP_LSEEK] = {generate_io, 3},
	[OP_LSTAT] = {generate_path_call, 2},
	[OP_MKDIR] = {generate_create, 8},
	[OP_MKNOD] = {generate_create, 2},
	[OP_OPEN] = {generate_open, 20},
	[OP_PREAD] = {generate_io, 4},
	[OP_PWRITE] = {generate_io, 6},
	[OP_READ] = {generate_io, 4},
	[OP_READDIR] = {generate_path_call, 2},
	[OP_READDIR_SLOT] = {generate_io, 1},
	[OP_READLINK] = {generate_path_call, 2},
	[OP_REMOVEXATTR] = {generate_xattr, 1},
	[OP_RENAME] = {generate_two_paths, 12},
	[OP_RMDIR] = {generate_path_call, 5},
	[OP_SETXATTR] = {generate_xattr, 3},
	[OP_STAT] = {generate_path_call, 3},
	[OP_STATVFS] = {generate_path_call, 1},
	[OP_SYMLINK] = {generate_create, 6},
	[OP_TRUNCATE] = {generate_path_call, 3},
	[OP_UMASK] = {generate_process_call, 1},
	[OP_UNLINK] = {generate_path_call, 8},
	[OP_USER] = {generate_process_call, 2},
	[OP_UTIMENS] = {generate_utimens, 3},
	[OP_WRITE] = {generate_io, 8},
};

static enum op_kind random_kind(struct generator *g)
{
	unsigned sum = 0;
	unsigned at;
	int i;

	for (i = 0; i < OP_N; i++) {
		sum += generators[i].weight;
	}
	at = (unsigned)random_below(g, sum);
	for (i = 0; at >= generators[i].weight; i++) {
		at -= generators[i].weight;
	}
	return (enum op_kind)i;
}

/* Initialises an empty sequence. */
static void sequence_init(struct sequence *s, uint64_t seed)
{
	s->seed = seed;
	s->observe = true;
	s->timed = false;
	s->fifos = true;
	s->n = 0;
	s->paths_used = 0;
}

static struct op *add_op(struct sequence *s, enum op_kind kind)
{
	struct op *op = &s->ops[s->n++];

	*op = (struct op){.kind = kind};
	return op;
}

void sequence_generate(struct sequence *s, uint64_t seed)
{
	struct generator g = {
		.s = s,
		.random = seed * UINT64_C(0x9e3779b97f4a7c15) + 1,
	};
	size_t length;

	sequence_init(s, seed);
	if (g.random == 0) {
		g.random = 1;
	}
	s->observe = chance(&g, 60);
	s->timed = s->observe && chance(&g, 30);
	s->fifos = chance(&g, 30);
	length = LENGTH_MIN + random_below(&g, LENGTH_MAX - LENGTH_MIN);
	while (s->n < length) {
		enum op_kind kind = random_kind(&g);
		struct op *op = add_op(s, kind);

		generators[kind].generate(&g, op);
	}
}
