/*
 * Sequences of calls that are made on two directories side by side.
 *
 *   compare.c       runs them, shrinks the first one that differs
 *   compare_ops.c   what a call does, as a table
 *   compare_make.c  random calls
 *   compare_matrix.c  all calls on all kinds of names
 *   compare_look.c  what is seen of files, as text that can be compared
 *   compare_known.c differences that are meant
 *
 * Thread: main; the calls change the user, side_enter() the root directory.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

enum {
	SLOTS_N = 4,         /* Descriptors that a sequence may hold open. */
	SEQUENCE_MAX = 128,  /* Calls of a sequence. */
	PATHS_BYTES = 65536, /* Of all paths of a sequence. */
	TEXT_MAX = 8192,
	IO_MAX = 256 * 1024, /* Bytes of one read or write. */
};

enum op_kind {
	OP_ACCESS,
	OP_CHMOD,
	OP_CHOWN,
	OP_CLOSE,
	OP_COPY_RANGE,
	OP_DUP,
	OP_FALLOCATE,
	OP_FCHMOD,
	OP_FCHOWN,
	OP_FGETXATTR,
	OP_FSETXATTR,
	OP_FSTAT,
	OP_FSYNC,
	OP_FTRUNCATE,
	OP_FUTIMENS,
	OP_GETXATTR,
	OP_LCHOWN,
	OP_LINK,
	OP_LISTXATTR,
	OP_LSEEK,
	OP_LSTAT,
	OP_MKDIR,
	OP_MKNOD,
	OP_OPEN,
	OP_PREAD,
	OP_PWRITE,
	OP_READ,
	OP_READDIR,
	OP_READDIR_SLOT,
	OP_READLINK,
	OP_REMOVEXATTR,
	OP_RENAME,
	OP_RMDIR,
	OP_SETXATTR,
	OP_STAT,
	OP_STATVFS,
	OP_SYMLINK,
	OP_TRUNCATE,
	OP_UMASK,
	OP_UNLINK,
	OP_USER,
	OP_UTIMENS,
	OP_WRITE,
	OP_N,
};

/* One call. Which of the fields it has says its row of the table. */
struct op {
	enum op_kind kind;
	int slot;
	int slot2;
	const char *path; /* NULL: it has none. */
	const char *path2;
	const char *name; /* Of an extended attribute. */
	int flags;
	unsigned mode;
	int64_t offset;
	uint64_t len;
	int times[2]; /* Kinds of times, see time_of(). */
};

/* How a sequence is run. */
struct sequence {
	uint64_t seed;
	bool observe; /* What a call may have changed is looked at each time. */
	bool timed;   /* So is which of its times changed; the clock ticks. */
	bool fifos;   /* There are such: no open(2) may wait. */
	size_t n;
	struct op ops[SEQUENCE_MAX];
	size_t paths_used;
	char paths[PATHS_BYTES];
};

/* One of the two directories. */
struct side {
	const char *name;
	int root;         /* Where the sequences make theirs. */
	int outer;        /* While a sequence runs: its root directory. */
	int dir;          /* And "w" in it, where its paths begin. */
	int fds[SLOTS_N]; /* -1: closed. */
};

/* What a call came to. */
struct result {
	int error; /* errno, or 0. */
	char text[TEXT_MAX];
};

/*
 * From now on paths begin in the side's directory, and none leads out of it;
 * and back to where the program began.
 */
void side_enter(const struct side *side);
void side_leave(void);

/* ---- compare_ops.c --------------------------------------------------- */

void op_run(const struct op *op, struct side *side, struct result *out);
/* The call as text; a long path is cut. */
void op_describe(const struct op *op, char *out, size_t size);
const char *op_name(enum op_kind kind);
/* The calls are made by root again, with the mask that programs begin with. */
void op_reset_process(void);
/* What is not one of the calls is done by root. */
void op_as_root(void);
void op_as_caller(void);
bool op_caller_is_root(void);

/* ---- compare_make.c -------------------------------------------------- */

/* A path of n bytes through ".", and the NUL. */
void path_fill(char *out, size_t n);

/* A random sequence; it depends on the seed alone. */
void sequence_make(struct sequence *s, uint64_t seed);

/* ---- compare_matrix.c ------------------------------------------------ */

/* The calls that make files of all kinds. */
void matrix_fixture(struct sequence *s);
/* How many calls there are to be made on them, and the n-th. */
uint64_t matrix_size(void);
void matrix_cell(uint64_t number, struct op *out);

/* ---- compare_look.c -------------------------------------------------- */

struct look {
	char text[TEXT_MAX];
	size_t used;
};

void look_add(struct look *look, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Of attributes, without times that are as new as this program. */
void look_stat(struct look *look, const struct stat *st);

/* Times of what a call may change, before it. */
struct times;

struct times *times_take(const struct op *op, const struct side *side);
/* What is to be seen of these afterwards; `before` may be NULL; frees it. */
void look_after(struct look *look, const struct op *op, const struct side *side,
		struct times *before);

/*
 * All that is in the directory, in the order of names: a line each. The caller
 * frees it.
 */
char *look_tree(const struct side *side);

/* Waits until the clock that files are stamped with has moved. */
void look_wait_tick(void);

/* ---- compare_known.c ------------------------------------------------- */

/*
 * Whether the call is one whose result is meant to differ in the state that the
 * local side is in: it is then left out.
 */
bool known_to_differ(const struct op *op, const struct side *local);
/*
 * Shows that each of the differences exists, and prints them. Both sides are in
 * an empty directory. Returns how many of them do not exist (any more).
 */
unsigned known_check(struct side *local, struct side *mount);
