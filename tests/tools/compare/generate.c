/*
 * Which calls are made.
 *
 * Random ones: names are few and mostly such that exist by then, as far as the
 * one who makes them can know without making the calls. Nothing depends on what
 * a call came to, so that calls may be left out of a sequence and the others
 * stay what they are.
 *
 * Not made are the calls whose results are meant to differ: compare_known.c.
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
	LIKELY_MAX = 24, /* Paths that may exist. */
	SHORT_PATH = 320,
	NAME_MAX_BYTES = 255,
	LONG_PATH_MAX = 4100,
	USER = 1000, /* Besides root. */
	LENGTH_MIN = 10,
	LENGTH_MAX = 60,
};

#define N(array) (sizeof(array) / sizeof((array)[0]))

struct maker {
	struct sequence *s;
	uint64_t random;
	unsigned likely_n;
	char likely[LIKELY_MAX][SHORT_PATH];
};

static uint64_t below(struct maker *m, uint64_t limit)
{
	return (tool_random(&m->random) >> 11) % limit;
}

static bool chance(struct maker *m, unsigned percent)
{
	return below(m, 100) < percent;
}

static int pick(struct maker *m, const int *values, size_t n)
{
	return values[below(m, n)];
}

#define PICK(m, values) pick(m, values, N(values))

/* ---- Paths ----------------------------------------------------------- */

static const char *keep_path(struct sequence *s, const char *path)
{
	size_t len = strlen(path) + 1;
	char *kept = s->paths + s->paths_used;

	if (len > sizeof(s->paths) - s->paths_used) {
		return "a"; /* Many long ones: this one is not. */
	}
	memcpy(kept, path, len);
	s->paths_used += len;
	return kept;
}

/* A name of n bytes. */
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

static const char *any_name(struct maker *m)
{
	static const char *const names[] = {"a", "b", "c", "d"};
	static const char *const odd[] = {
		".hidden",   "..two", "with space", "\xff\xfe",
		"new\nline", "*",     "a.b",        "\xc3\xa4",
	};

	if (chance(m, 92)) {
		return names[below(m, N(names))];
	}
	if (chance(m, 70)) {
		return odd[below(m, N(odd))];
	}
	return long_name(NAME_MAX_BYTES + (chance(m, 40) ? 1 : 0));
}

static void any_likely(struct maker *m, char out[SHORT_PATH])
{
	if (m->likely_n == 0) {
		(void)snprintf(out, SHORT_PATH, "%s", any_name(m));
	} else {
		(void)snprintf(out, SHORT_PATH, "%s",
			       m->likely[below(m, m->likely_n)]);
	}
}

static void make_likely(struct maker *m, const char *path)
{
	unsigned at = m->likely_n < LIKELY_MAX ? m->likely_n++
					       : (unsigned)below(m, LIKELY_MAX);

	if (strlen(path) < SHORT_PATH) {
		memcpy(m->likely[at], path, strlen(path) + 1);
	}
}

/* Another way to write a path. */
static void decorate(struct maker *m, char path[SHORT_PATH + 64])
{
	static const char *const forms[] = {
		"%s/",     "%s/.",  "%s/..",   "%s//",
		"./%s",    ".//%s", "a/../%s", "b/.././%s",
		"../w/%s", "%s/./", "%s/../a", "c//../%s",
	};
	char plain[SHORT_PATH];

	memcpy(plain, path, SHORT_PATH);
	plain[SHORT_PATH - 1] = '\0';
	/* NOLINTNEXTLINE(clang-diagnostic-format-nonliteral): of these. */
	(void)snprintf(path, SHORT_PATH + 64, forms[below(m, N(forms))], plain);
}

static const char *odd_path(struct maker *m)
{
	static const char *const paths[] = {"",    "..",   ".",    "/",
					    "./",  "../x", "/w/a", "../../w/b",
					    "//w", "/x"};

	if (chance(m, 80)) {
		return paths[below(m, N(paths))];
	}
	return long_path(4093 + below(m, 6));
}

/* A path; `is_new`: rather one that does not exist yet. */
static const char *any_path(struct maker *m, bool is_new)
{
	char path[SHORT_PATH + 64];
	char dir[SHORT_PATH];

	if (chance(m, 2)) {
		return keep_path(m->s, odd_path(m));
	}
	any_likely(m, dir);
	if (chance(m, is_new ? 20 : 75)) {
		(void)snprintf(path, sizeof(path), "%s", dir);
	} else if (chance(m, 50) || strlen(dir) > 200) {
		(void)snprintf(path, sizeof(path), "%s", any_name(m));
	} else {
		(void)snprintf(path, sizeof(path), "%s/%s", dir, any_name(m));
		path[SHORT_PATH - 1] = '\0';
	}
	if (chance(m, 7)) {
		decorate(m, path);
	}
	return keep_path(m->s, path);
}

static const char *any_target(struct maker *m)
{
	static const char *const targets[] = {
		"a", "b", "a/b",   "./c", "../w/b", "/nowhere",
		"",  ".", "b/a/c", "..",  "/w/a",   "../..",
	};

	if (chance(m, 3)) {
		return keep_path(m->s, long_path(4094 + below(m, 4)));
	}
	return chance(m, 60) ? targets[below(m, N(targets))]
			     : any_path(m, false);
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

static uint64_t any_len(struct maker *m)
{
	return chance(m, 60) ? below(m, 300) : (uint64_t)PICK(m, sizes);
}

static int64_t any_offset(struct maker *m)
{
	if (chance(m, 97)) {
		return (int64_t)any_len(m);
	}
	/* Beyond what a file may have on either side, or none at all. */
	return chance(m, 50) ? -1 : INT64_MAX - (int64_t)below(m, 3);
}

static int any_slot(struct maker *m)
{
	/* Mostly the first two. */
	return (int)(chance(m, 80) ? below(m, 2) : below(m, SLOTS_N));
}

/* ---- Calls ----------------------------------------------------------- */

static void make_open(struct maker *m, struct op *op)
{
	static const int ways[] = {O_RDONLY, O_WRONLY, O_RDWR, O_RDWR};
	static const struct {
		int flag;
		unsigned percent;
	} flags[] = {
		{O_CREAT, 55},  {O_EXCL, 12},     {O_TRUNC, 25},
		{O_APPEND, 20}, {O_DIRECTORY, 4}, {O_NOFOLLOW, 10},
		{O_PATH, 3},    {O_DSYNC, 3},
	};
	size_t i;

	op->flags = PICK(m, ways);
	for (i = 0; i < N(flags); i++) {
		op->flags |= chance(m, flags[i].percent) ? flags[i].flag : 0;
	}
	if (m->s->fifos) {
		op->flags |= O_NONBLOCK;
	}
	op->path = any_path(m, (op->flags & O_CREAT) != 0 && chance(m, 50));
	op->mode = (unsigned)(chance(m, 60) ? 0644 : PICK(m, modes));
	if ((op->flags & O_CREAT) != 0) {
		make_likely(m, op->path);
	}
}

static void make_new(struct maker *m, struct op *op)
{
	static const int types[] = {S_IFIFO, S_IFSOCK, S_IFREG, 0};

	op->path = any_path(m, true);
	op->mode = (unsigned)(chance(m, 70) ? 0755 : PICK(m, dir_modes));
	if (op->kind == OP_MKNOD) {
		op->mode = (unsigned)PICK(m, modes) |
			   (unsigned)(m->s->fifos ? PICK(m, types) : S_IFREG);
	}
	if (op->kind == OP_SYMLINK) {
		op->path2 = any_target(m);
	}
	make_likely(m, op->path);
}

static void make_two(struct maker *m, struct op *op)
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

	op->path = any_path(m, false);
	op->path2 = any_path(m, chance(m, 70));
	op->flags = op->kind == OP_RENAME ? PICK(m, renames) : PICK(m, links);
	make_likely(m, op->path2);
}

static void make_path(struct maker *m, struct op *op)
{
	static const int accesses[] = {F_OK, R_OK, W_OK, X_OK, R_OK | W_OK, 99};

	op->path = any_path(m, false);
	op->mode = (unsigned)PICK(m, modes);
	op->len = any_len(m);
	op->offset = any_offset(m);
	op->flags = op->kind == OP_ACCESS ? PICK(m, accesses) : 0;
	if (op->kind == OP_READLINK) {
		op->len = chance(m, 80) ? 4096 : below(m, 4);
	}
}

static void make_owner(struct maker *m, struct op *op)
{
	op->slot = any_slot(m);
	op->path = op->kind == OP_FCHOWN ? NULL : any_path(m, false);
	op->offset = PICK(m, users);
	op->len = (uint64_t)PICK(m, users);
}

static void make_times(struct maker *m, struct op *op)
{
	op->slot = any_slot(m);
	op->path = op->kind == OP_FUTIMENS ? NULL : any_path(m, false);
	op->flags = op->kind == OP_UTIMENS && chance(m, 40)
			    ? AT_SYMLINK_NOFOLLOW
			    : 0;
	op->times[0] = (int)below(m, 7);
	op->times[1] = (int)below(m, 7);
}

static void make_xattr(struct maker *m, struct op *op)
{
	static const char *const names[] = {
		"user.a", "user.b", "user.a", "user.c.d", "trusted.t",
	};
	static const char *const odd[] = {"user.", "user", "", "nothing.x"};
	static const int flags[] = {0, 0, XATTR_CREATE, XATTR_REPLACE, 3, 4};
	bool is_slot = op->kind == OP_FGETXATTR || op->kind == OP_FSETXATTR;

	op->slot = any_slot(m);
	op->path = is_slot ? NULL : any_path(m, false);
	op->name = chance(m, 90) ? names[below(m, N(names))]
				 : odd[below(m, N(odd))];
	if (chance(m, 3)) {
		op->name = keep_path(m->s, long_name(NAME_MAX_BYTES + 1));
	}
	op->flags = PICK(m, flags);
	op->mode = (unsigned)below(m, 256);
	/* More would not fit into an inode of ext4, and more never does. */
	op->len = chance(m, 95) ? below(m, 500) : 65537;
	if (op->kind == OP_GETXATTR || op->kind == OP_FGETXATTR ||
	    op->kind == OP_LISTXATTR) {
		op->len = chance(m, 80) ? 4096 : below(m, 20);
	}
}

static void make_io(struct maker *m, struct op *op)
{
	static const int whences[] = {SEEK_SET, SEEK_CUR, SEEK_END, 9};

	op->slot = any_slot(m);
	op->slot2 = any_slot(m);
	op->mode = (unsigned)below(m, 256);
	op->len = any_len(m);
	op->offset = any_offset(m);
	if (op->kind == OP_LSEEK) {
		op->flags = PICK(m, whences);
		/* How far one may go is the file system's business. */
		op->offset = (int64_t)any_len(m);
		op->offset -= chance(m, 20) ? 200 : 0;
	} else if (op->kind == OP_FSYNC) {
		op->flags = (int)below(m, 2);
	} else if (op->kind == OP_FCHMOD) {
		op->mode = (unsigned)PICK(m, modes);
	}
}

static void make_process(struct maker *m, struct op *op)
{
	static const int masks[] = {022, 0, 077, 0777, 02};
	static const int ids[] = {0, 0, USER, USER + 1};

	op->mode = (unsigned)(op->kind == OP_UMASK ? PICK(m, masks)
						   : PICK(m, ids));
}

static const struct {
	void (*make)(struct maker *m, struct op *op);
	unsigned weight;
} makers[OP_N] = {
	[OP_ACCESS] = {make_path, 1},       [OP_CHMOD] = {make_path, 3},
	[OP_CHOWN] = {make_owner, 2},       [OP_CLOSE] = {make_io, 6},
	[OP_COPY_RANGE] = {make_io, 1},     [OP_DUP] = {make_io, 2},
	[OP_FALLOCATE] = {make_io, 2},      [OP_FCHMOD] = {make_io, 1},
	[OP_FCHOWN] = {make_owner, 1},      [OP_FGETXATTR] = {make_xattr, 1},
	[OP_FSETXATTR] = {make_xattr, 1},   [OP_FSTAT] = {make_io, 3},
	[OP_FSYNC] = {make_io, 1},          [OP_FTRUNCATE] = {make_io, 4},
	[OP_FUTIMENS] = {make_times, 1},    [OP_GETXATTR] = {make_xattr, 2},
	[OP_LCHOWN] = {make_owner, 1},      [OP_LINK] = {make_two, 6},
	[OP_LISTXATTR] = {make_xattr, 1},   [OP_LSEEK] = {make_io, 3},
	[OP_LSTAT] = {make_path, 2},        [OP_MKDIR] = {make_new, 8},
	[OP_MKNOD] = {make_new, 2},         [OP_OPEN] = {make_open, 20},
	[OP_PREAD] = {make_io, 4},          [OP_PWRITE] = {make_io, 6},
	[OP_READ] = {make_io, 4},           [OP_READDIR] = {make_path, 2},
	[OP_READDIR_SLOT] = {make_io, 1},   [OP_READLINK] = {make_path, 2},
	[OP_REMOVEXATTR] = {make_xattr, 1}, [OP_RENAME] = {make_two, 12},
	[OP_RMDIR] = {make_path, 5},        [OP_SETXATTR] = {make_xattr, 3},
	[OP_STAT] = {make_path, 3},         [OP_STATVFS] = {make_path, 1},
	[OP_SYMLINK] = {make_new, 6},       [OP_TRUNCATE] = {make_path, 3},
	[OP_UMASK] = {make_process, 1},     [OP_UNLINK] = {make_path, 8},
	[OP_USER] = {make_process, 2},      [OP_UTIMENS] = {make_times, 3},
	[OP_WRITE] = {make_io, 8},
};

static enum op_kind any_kind(struct maker *m)
{
	unsigned sum = 0;
	unsigned at;
	int i;

	for (i = 0; i < OP_N; i++) {
		sum += makers[i].weight;
	}
	at = (unsigned)below(m, sum);
	for (i = 0; at >= makers[i].weight; i++) {
		at -= makers[i].weight;
	}
	return (enum op_kind)i;
}

/* An empty sequence of that seed. */
static void begin(struct sequence *s, uint64_t seed)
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

void sequence_make(struct sequence *s, uint64_t seed)
{
	struct maker m = {
		.s = s,
		.random = seed * UINT64_C(0x9e3779b97f4a7c15) + 1,
	};
	size_t length;

	begin(s, seed);
	if (m.random == 0) {
		m.random = 1;
	}
	s->observe = chance(&m, 60);
	s->timed = s->observe && chance(&m, 30);
	s->fifos = chance(&m, 30);
	length = LENGTH_MIN + below(&m, LENGTH_MAX - LENGTH_MIN);
	while (s->n < length) {
		enum op_kind kind = any_kind(&m);
		struct op *op = add_op(s, kind);

		makers[kind].make(&m, op);
	}
}
