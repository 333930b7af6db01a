/*
 * Internal interface of compare, a differential test that runs the same system
 * calls on a local file system and on the mount.
 *
 *    compare.c     runs sequences and shrinks the first one that differs
 *    operations.c  executes and prints each kind of call
 *    generate.c    generates random sequences
 *    matrix.c      enumerates every call on every kind of name
 *    observe.c     describes files as text that can be compared
 *    known.c       lists and verifies the intended differences
 *
 * Thread: main. Calls change the process's file system user ID, and
 * side_enter() changes its root directory.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

enum {
	SLOTS_N = 4,         /* Descriptors that a sequence can hold open. */
	SEQUENCE_MAX = 128,  /* Calls in a sequence. */
	PATHS_BYTES = 65536, /* Storage for the paths of a sequence. */
	TEXT_MAX = 8192,
	IO_MAX = 256 * 1024, /* Bytes in one read or write. */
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

/*
 * One system call. The table in operations.c lists the fields that each kind
 * uses.
 */
struct op {
	enum op_kind kind;
	int slot;
	int slot2;
	const char *path; /* NULL if the call takes no path. */
	const char *path2;
	const char *name; /* The name of an extended attribute. */
	int flags;
	unsigned mode;
	int64_t offset;
	uint64_t len;
	int times[2]; /* Indices into the table in time_of(). */
};

/* A sequence of calls and the options for running it. */
struct sequence {
	uint64_t seed;
	bool observe; /* Compare the affected files after each call. */
	bool timed;   /* Also compare which timestamps each call changed. */
	bool fifos;   /* FIFOs may exist, so open(2) must use O_NONBLOCK. */
	size_t n;
	struct op ops[SEQUENCE_MAX];
	size_t paths_used;
	char paths[PATHS_BYTES];
};

/* One of the two file systems being compared. */
struct side {
	const char *name;
	int root;         /* The directory given on the command line. */
	int outer;        /* The chroot of the current sequence. */
	int dir;          /* Its working directory, "w" in `outer`. */
	int fds[SLOTS_N]; /* -1 if closed. */
};

/* The result of a call. */
struct result {
	int error; /* errno, or 0. */
	char text[TEXT_MAX];
};

/*
 * side_enter() changes the root and working directories to the side's, so that
 * no path can escape. side_leave() restores the original root.
 */
void side_enter(const struct side *side);
void side_leave(void);

/* ---- operations.c ---------------------------------------------------- */

void op_run(const struct op *op, struct side *side, struct result *out);
/* Formats the call as text, abbreviating long paths. */
void op_describe(const struct op *op, char *out, size_t size);
const char *op_name(enum op_kind kind);
/* Makes root the calling user again, and restores the default umask. */
void op_reset_process(void);
/* Switch between root, for setup, and the user that the sequence selected. */
void op_as_root(void);
void op_as_caller(void);
bool op_caller_is_root(void);

/* ---- generate.c ------------------------------------------------------ */

/* Writes a path of n bytes, padded with "./" components, and a NUL. */
void path_fill(char *out, size_t n);

/* Generates a random sequence that depends only on the seed. */
void sequence_generate(struct sequence *s, uint64_t seed);

/* ---- matrix.c -------------------------------------------------------- */

/* Sets `s` to the calls that create a file of every kind. */
void matrix_fixture(struct sequence *s);
/* Return the number of calls in the matrix, and the call with this number. */
uint64_t matrix_size(void);
void matrix_cell(uint64_t number, struct op *out);

/* ---- observe.c ------------------------------------------------------- */

struct observation {
	char text[TEXT_MAX];
	size_t used;
};

void observe_add(struct observation *obs, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Appends the attributes, omitting timestamps taken from the current clock. */
void observe_stat(struct observation *obs, const struct stat *st);

/* The timestamps of the files that a call may change, taken before it. */
struct times;

struct times *observe_times(const struct op *op, const struct side *side);
/*
 * Appends the state of the files that the call may have changed. If `before` is
 * not NULL, also appends which timestamps changed, and frees `before`.
 */
void observe_call(struct observation *obs, const struct op *op,
		  const struct side *side, struct times *before);

/*
 * Returns a description of the side's whole tree, one line per name in sorted
 * order. The caller frees it.
 */
char *observe_tree(const struct side *side);

/* Waits until the clock used for file timestamps has advanced. */
void observe_wait_tick(void);

/* ---- known.c --------------------------------------------------------- */

/*
 * Returns true if the call would hit an intended difference, given the state of
 * the local side. Such calls are skipped.
 */
bool known_to_differ(const struct op *op, const struct side *local);
/*
 * Reproduces and prints each intended difference. Both sides must be in an
 * empty directory. Returns the number that could not be reproduced.
 */
unsigned known_check(struct side *local, struct side *mount);
