/*
 * Executes each kind of system call that compare uses, and formats calls and
 * their results as text. One table maps each kind to its function and
 * arguments.
 *
 * Thread: main.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "tests/tools/compare/compare.h"
#include "tests/tools/tool.h"

enum {
	NAMES_MAX = 256, /* Entries in a directory listing. */
	XATTR_NAMES_MAX = 4096,
	XATTR_VALUE_MAX = 65536,
	DEFAULT_UMASK = 022,
};

/* The fields of struct op that a call uses. */
enum {
	HAS_PATH = 1 << 0,
	HAS_PATH2 = 1 << 1,
	HAS_SLOT = 1 << 2,
	HAS_SLOT2 = 1 << 3,
	HAS_NAME = 1 << 4,
	HAS_FLAGS = 1 << 5,
	HAS_MODE = 1 << 6,
	HAS_OFFSET = 1 << 7,
	HAS_LEN = 1 << 8,
	HAS_TIMES = 1 << 9,
	HAS_OPEN_FLAGS = 1 << 10,
};

static uint8_t buffer[IO_MAX];

static void result_printf(struct result *r, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static void result_printf(struct result *r, const char *format, ...)
{
	size_t used = strlen(r->text);
	va_list args;

	va_start(args, format);
	(void)vsnprintf(r->text + used, sizeof(r->text) - used, format, args);
	va_end(args);
}

/*
 * Records errno if `value` is negative, or the value if it is positive. Returns
 * `value`.
 */
static int64_t record(struct result *r, int64_t value)
{
	r->error = value < 0 ? errno : 0;
	if (value > 0) {
		result_printf(r, "%" PRId64, value);
	}
	return value;
}

static int fd_of(const struct side *side, int slot)
{
	return side->fds[slot];
}

/*
 * Stores `fd`, which may be -1, in a slot and closes the previous descriptor.
 */
static void set_slot(struct side *side, int slot, int fd, struct result *r)
{
	int error = fd < 0 ? errno : 0;

	if (side->fds[slot] >= 0 && close(side->fds[slot]) != 0) {
		result_printf(r, " close: %s", strerrorname_np(errno));
	}
	side->fds[slot] = fd;
	r->error = error;
}

static uint64_t hash(const uint8_t *bytes, size_t len)
{
	uint64_t sum = UINT64_C(0xcbf29ce484222325); /* FNV-1a. */
	size_t i;

	for (i = 0; i < len; i++) {
		sum = (sum ^ bytes[i]) * UINT64_C(0x100000001b3);
	}
	return sum;
}

static void record_bytes(struct result *r, int64_t len)
{
	if (record(r, len) > 0) {
		result_printf(r, " bytes %016" PRIx64,
			      hash(buffer, (size_t)len));
	}
}

/* Fills the buffer with a pattern that depends on the call and the position. */
static void fill(const struct op *o)
{
	uint64_t i;

	for (i = 0; i < o->len; i++) {
		buffer[i] = (uint8_t)((uint64_t)o->mode * 31 + i * 7 + i / 251);
	}
}

/* ---- Names ----------------------------------------------------------- */

static void run_access(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, access(o->path, o->flags));
}

static void run_link(const struct op *o, struct side *, struct result *r)
{
	(void)record(r,
		     linkat(AT_FDCWD, o->path, AT_FDCWD, o->path2, o->flags));
}

static void run_mkdir(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, mkdir(o->path, o->mode));
}

static void run_mknod(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, mknod(o->path, o->mode, 0));
}

static void run_rename(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, renameat2(AT_FDCWD, o->path, AT_FDCWD, o->path2,
				  (unsigned)o->flags));
}

static void run_rmdir(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, rmdir(o->path));
}

static void run_symlink(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, symlink(o->path2, o->path));
}

static void run_unlink(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, unlink(o->path));
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Records the directory's sorted names and types, and closes it. */
static void record_listing(DIR *dir, struct result *r)
{
	char *names[NAMES_MAX];
	const struct dirent *entry;
	size_t n = 0;
	size_t i;

	if (dir == NULL) {
		(void)record(r, -1);
		return;
	}
	errno = 0;
	while (n < NAMES_MAX && (entry = readdir(dir)) != NULL) {
		if (asprintf(&names[n++], "%s:%d", entry->d_name,
			     (int)entry->d_type) < 0) {
			tool_die(ENOMEM, "readdir");
		}
	}
	r->error = errno;
	(void)closedir(dir);
	qsort(names, n, sizeof(names[0]), compare_names);
	for (i = 0; i < n; i++) {
		result_printf(r, " %s", names[i]);
		free(names[i]);
	}
}

static void run_readdir(const struct op *o, struct side *, struct result *r)
{
	record_listing(opendir(o->path), r);
}

static void run_readdir_slot(const struct op *o, struct side *side,
			     struct result *r)
{
	int fd = dup(fd_of(side, o->slot));
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	int error = errno;

	if (dir != NULL) {
		rewinddir(dir);
	} else if (fd >= 0) {
		(void)close(fd);
	}
	errno = error;
	record_listing(dir, r);
}

static void run_readlink(const struct op *o, struct side *, struct result *r)
{
	ssize_t n = readlink(o->path, (char *)buffer, (size_t)o->len);

	if (record(r, n) > 0) {
		result_printf(r, " '%.*s'", (int)n, (const char *)buffer);
	}
}

/* ---- Attributes ------------------------------------------------------ */

/* Returns the timestamp that a value of op.times stands for. */
static struct timespec time_of(int kind)
{
	static const struct timespec times[] = {
		{.tv_nsec = UTIME_NOW},
		{.tv_nsec = UTIME_OMIT},
		{0, 0},
		{1000000000, 123456789},
		{1234567890, 999999999},
		{-1, 500000000},
		{2000, 1000000000}, /* Invalid nanoseconds. */
	};

	return times[(size_t)kind % (sizeof(times) / sizeof(times[0]))];
}

static void run_chmod(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, chmod(o->path, o->mode));
}

/* `offset` holds the owner and `len` the group. -1 leaves either unchanged. */
static void run_chown(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, chown(o->path, (uid_t)o->offset, (gid_t)o->len));
}

static void run_lchown(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, lchown(o->path, (uid_t)o->offset, (gid_t)o->len));
}

static void run_fchmod(const struct op *o, struct side *side, struct result *r)
{
	(void)record(r, fchmod(fd_of(side, o->slot), o->mode));
}

static void run_fchown(const struct op *o, struct side *side, struct result *r)
{
	(void)record(r, fchown(fd_of(side, o->slot), (uid_t)o->offset,
			       (gid_t)o->len));
}

static void run_utimens(const struct op *o, struct side *, struct result *r)
{
	const struct timespec times[2] = {time_of(o->times[0]),
					  time_of(o->times[1])};

	(void)record(r, utimensat(AT_FDCWD, o->path, times, o->flags));
}

static void run_futimens(const struct op *o, struct side *side,
			 struct result *r)
{
	const struct timespec times[2] = {time_of(o->times[0]),
					  time_of(o->times[1])};

	(void)record(r, futimens(fd_of(side, o->slot), times));
}

static void record_stat(struct result *r, int rv, const struct stat *st)
{
	struct observation obs = {.used = 0};

	if (record(r, rv) == 0) {
		observe_stat(&obs, st);
		result_printf(r, "%s", obs.text);
	}
}

static void run_stat(const struct op *o, struct side *, struct result *r)
{
	struct stat st;

	record_stat(r, stat(o->path, &st), &st);
}

static void run_lstat(const struct op *o, struct side *, struct result *r)
{
	struct stat st;

	record_stat(r, lstat(o->path, &st), &st);
}

static void run_fstat(const struct op *o, struct side *side, struct result *r)
{
	struct stat st;

	record_stat(r, fstat(fd_of(side, o->slot), &st), &st);
}

/* The sizes differ between file systems, so only their sanity is compared. */
static void run_statvfs(const struct op *o, struct side *, struct result *r)
{
	struct statvfs v;

	if (record(r, statvfs(o->path, &v)) != 0) {
		return;
	}
	result_printf(
		r, "name %lu%s%s%s%s", v.f_namemax,
		v.f_bsize == 0 || v.f_frsize == 0 ? " no block size" : "",
		v.f_bfree > v.f_blocks || v.f_bavail > v.f_bfree ? " free space"
								 : "",
		v.f_ffree > v.f_files || v.f_favail > v.f_ffree ? " free inodes"
								: "",
		v.f_blocks == 0 ? " no blocks" : "");
}

static void run_truncate(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, truncate(o->path, o->offset));
}

static void run_umask(const struct op *o, struct side *, struct result *)
{
	(void)umask(o->mode);
}

static unsigned caller; /* The user and group ID of the calls. */

/* setfsuid() and setfsgid() report no errors, and cannot fail for root. */
static void set_fs_user(unsigned user)
{
	(void)setfsuid(0);
	(void)setfsgid(user);
	(void)setfsuid(user);
}

bool op_caller_is_root(void)
{
	return caller == 0;
}

void op_as_root(void)
{
	set_fs_user(0);
}

void op_as_caller(void)
{
	set_fs_user(caller);
}

static void run_user(const struct op *o, struct side *, struct result *)
{
	caller = o->mode;
	set_fs_user(caller);
}

void op_reset_process(void)
{
	caller = 0;
	set_fs_user(caller);
	(void)umask(DEFAULT_UMASK);
}

/* ---- Extended attributes --------------------------------------------- */

static void run_getxattr(const struct op *o, struct side *, struct result *r)
{
	record_bytes(r, lgetxattr(o->path, o->name, buffer, (size_t)o->len));
}

static void run_fgetxattr(const struct op *o, struct side *side,
			  struct result *r)
{
	record_bytes(r, fgetxattr(fd_of(side, o->slot), o->name, buffer,
				  (size_t)o->len));
}

static void run_setxattr(const struct op *o, struct side *, struct result *r)
{
	fill(o);
	(void)record(r, lsetxattr(o->path, o->name, buffer, (size_t)o->len,
				  o->flags));
}

static void run_fsetxattr(const struct op *o, struct side *side,
			  struct result *r)
{
	fill(o);
	(void)record(r, fsetxattr(fd_of(side, o->slot), o->name, buffer,
				  (size_t)o->len, o->flags));
}

static void run_removexattr(const struct op *o, struct side *, struct result *r)
{
	(void)record(r, lremovexattr(o->path, o->name));
}

static void run_listxattr(const struct op *o, struct side *, struct result *r)
{
	ssize_t n = llistxattr(o->path, (char *)buffer, (size_t)o->len);
	char *names[NAMES_MAX];
	size_t names_n = 0;
	ssize_t at;
	size_t i;

	if (record(r, n) <= 0 || o->len == 0) {
		return;
	}
	for (at = 0; at < n && names_n < NAMES_MAX;
	     at += (ssize_t)strlen((char *)buffer + at) + 1) {
		names[names_n++] = (char *)buffer + at;
	}
	qsort(names, names_n, sizeof(names[0]), compare_names);
	for (i = 0; i < names_n; i++) {
		result_printf(r, " %s", names[i]);
	}
}

/* ---- Descriptors ----------------------------------------------------- */

static void run_open(const struct op *o, struct side *side, struct result *r)
{
	set_slot(side, o->slot, open(o->path, o->flags | O_CLOEXEC, o->mode),
		 r);
}

static void run_close(const struct op *o, struct side *side, struct result *r)
{
	int fd = fd_of(side, o->slot);

	side->fds[o->slot] = -1;
	(void)record(r, close(fd));
}

static void run_dup(const struct op *o, struct side *side, struct result *r)
{
	set_slot(side, o->slot2, dup(fd_of(side, o->slot)), r);
}

static void run_read(const struct op *o, struct side *side, struct result *r)
{
	record_bytes(r, read(fd_of(side, o->slot), buffer, (size_t)o->len));
}

static void run_pread(const struct op *o, struct side *side, struct result *r)
{
	record_bytes(r, pread(fd_of(side, o->slot), buffer, (size_t)o->len,
			      o->offset));
}

static void run_write(const struct op *o, struct side *side, struct result *r)
{
	fill(o);
	(void)record(r, write(fd_of(side, o->slot), buffer, (size_t)o->len));
}

static void run_pwrite(const struct op *o, struct side *side, struct result *r)
{
	fill(o);
	(void)record(r, pwrite(fd_of(side, o->slot), buffer, (size_t)o->len,
			       o->offset));
}

static void run_lseek(const struct op *o, struct side *side, struct result *r)
{
	(void)record(r, lseek(fd_of(side, o->slot), o->offset, o->flags));
}

static void run_fsync(const struct op *o, struct side *side, struct result *r)
{
	int fd = fd_of(side, o->slot);

	(void)record(r, o->flags != 0 ? fdatasync(fd) : fsync(fd));
}

static void run_ftruncate(const struct op *o, struct side *side,
			  struct result *r)
{
	(void)record(r, ftruncate(fd_of(side, o->slot), o->offset));
}

static void run_fallocate(const struct op *o, struct side *side,
			  struct result *r)
{
	(void)record(r, fallocate(fd_of(side, o->slot), o->flags, o->offset,
				  (off_t)o->len));
}

static void run_copy_range(const struct op *o, struct side *side,
			   struct result *r)
{
	(void)record(r, copy_file_range(fd_of(side, o->slot), NULL,
					fd_of(side, o->slot2), NULL,
					(size_t)o->len, 0));
}

/* ---- The table ------------------------------------------------------- */

static const struct {
	const char *name;
	void (*run)(const struct op *op, struct side *side, struct result *r);
	unsigned has;
} table[OP_N] = {
	[OP_ACCESS] = {"access", run_access, HAS_PATH | HAS_FLAGS},
	[OP_CHMOD] = {"chmod", run_chmod, HAS_PATH | HAS_MODE},
	[OP_CHOWN] = {"chown", run_chown, HAS_PATH | HAS_OFFSET | HAS_LEN},
	[OP_CLOSE] = {"close", run_close, HAS_SLOT},
	[OP_COPY_RANGE] = {"copy_file_range", run_copy_range,
			   HAS_SLOT | HAS_SLOT2 | HAS_LEN},
	[OP_DUP] = {"dup", run_dup, HAS_SLOT | HAS_SLOT2},
	[OP_FALLOCATE] = {"fallocate", run_fallocate,
			  HAS_SLOT | HAS_FLAGS | HAS_OFFSET | HAS_LEN},
	[OP_FCHMOD] = {"fchmod", run_fchmod, HAS_SLOT | HAS_MODE},
	[OP_FCHOWN] = {"fchown", run_fchown, HAS_SLOT | HAS_OFFSET | HAS_LEN},
	[OP_FGETXATTR] = {"fgetxattr", run_fgetxattr,
			  HAS_SLOT | HAS_NAME | HAS_LEN},
	[OP_FSETXATTR] = {"fsetxattr", run_fsetxattr,
			  HAS_SLOT | HAS_NAME | HAS_LEN | HAS_FLAGS},
	[OP_FSTAT] = {"fstat", run_fstat, HAS_SLOT},
	[OP_FSYNC] = {"fsync", run_fsync, HAS_SLOT | HAS_FLAGS},
	[OP_FTRUNCATE] = {"ftruncate", run_ftruncate, HAS_SLOT | HAS_OFFSET},
	[OP_FUTIMENS] = {"futimens", run_futimens, HAS_SLOT | HAS_TIMES},
	[OP_GETXATTR] = {"lgetxattr", run_getxattr,
			 HAS_PATH | HAS_NAME | HAS_LEN},
	[OP_LCHOWN] = {"lchown", run_lchown, HAS_PATH | HAS_OFFSET | HAS_LEN},
	[OP_LINK] = {"linkat", run_link, HAS_PATH | HAS_PATH2 | HAS_FLAGS},
	[OP_LISTXATTR] = {"llistxattr", run_listxattr, HAS_PATH | HAS_LEN},
	[OP_LSEEK] = {"lseek", run_lseek, HAS_SLOT | HAS_OFFSET | HAS_FLAGS},
	[OP_LSTAT] = {"lstat", run_lstat, HAS_PATH},
	[OP_MKDIR] = {"mkdir", run_mkdir, HAS_PATH | HAS_MODE},
	[OP_MKNOD] = {"mknod", run_mknod, HAS_PATH | HAS_MODE},
	[OP_OPEN] = {"open", run_open,
		     HAS_SLOT | HAS_PATH | HAS_OPEN_FLAGS | HAS_MODE},
	[OP_PREAD] = {"pread", run_pread, HAS_SLOT | HAS_LEN | HAS_OFFSET},
	[OP_PWRITE] = {"pwrite", run_pwrite,
		       HAS_SLOT | HAS_LEN | HAS_OFFSET | HAS_MODE},
	[OP_READ] = {"read", run_read, HAS_SLOT | HAS_LEN},
	[OP_READDIR] = {"readdir", run_readdir, HAS_PATH},
	[OP_READDIR_SLOT] = {"fdopendir", run_readdir_slot, HAS_SLOT},
	[OP_READLINK] = {"readlink", run_readlink, HAS_PATH | HAS_LEN},
	[OP_REMOVEXATTR] = {"lremovexattr", run_removexattr,
			    HAS_PATH | HAS_NAME},
	[OP_RENAME] = {"renameat2", run_rename,
		       HAS_PATH | HAS_PATH2 | HAS_FLAGS},
	[OP_RMDIR] = {"rmdir", run_rmdir, HAS_PATH},
	[OP_SETXATTR] = {"lsetxattr", run_setxattr,
			 HAS_PATH | HAS_NAME | HAS_LEN | HAS_FLAGS},
	[OP_STAT] = {"stat", run_stat, HAS_PATH},
	[OP_STATVFS] = {"statvfs", run_statvfs, HAS_PATH},
	[OP_SYMLINK] = {"symlink", run_symlink, HAS_PATH | HAS_PATH2},
	[OP_TRUNCATE] = {"truncate", run_truncate, HAS_PATH | HAS_OFFSET},
	[OP_UMASK] = {"umask", run_umask, HAS_MODE},
	[OP_UNLINK] = {"unlink", run_unlink, HAS_PATH},
	[OP_USER] = {"setfsuid", run_user, HAS_MODE},
	[OP_UTIMENS] = {"utimensat", run_utimens,
			HAS_PATH | HAS_FLAGS | HAS_TIMES},
	[OP_WRITE] = {"write", run_write, HAS_SLOT | HAS_LEN | HAS_MODE},
};

void op_run(const struct op *op, struct side *side, struct result *out)
{
	out->error = 0;
	out->text[0] = '\0';
	errno = 0;
	table[op->kind].run(op, side, out);
}

const char *op_name(enum op_kind kind)
{
	return table[kind].name;
}

/* ---- Formatting calls ------------------------------------------------ */

static void add(char *out, size_t size, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void add(char *out, size_t size, const char *format, ...)
{
	size_t used = strlen(out);
	va_list args;

	va_start(args, format);
	(void)vsnprintf(out + used, size - used, format, args);
	va_end(args);
}

static void add_path(char *out, size_t size, const char *path)
{
	enum { SHOWN = 60 };
	size_t len = strlen(path);

	if (len <= SHOWN) {
		add(out, size, " \"%s\"", path);
	} else {
		add(out, size, " \"%.20s...%s\" (%zu bytes)", path,
		    path + len - 10, len);
	}
}

static void add_open_flags(char *out, size_t size, int flags)
{
	static const struct {
		int flag;
		const char *name;
	} names[] = {
		{O_CREAT, "CREAT"},         {O_EXCL, "EXCL"},
		{O_TRUNC, "TRUNC"},         {O_APPEND, "APPEND"},
		{O_DIRECTORY, "DIRECTORY"}, {O_NOFOLLOW, "NOFOLLOW"},
		{O_PATH, "PATH"},           {O_NONBLOCK, "NONBLOCK"},
		{O_DSYNC, "DSYNC"},
	};
	size_t i;

	add(out, size, " %s",
	    (flags & O_ACCMODE) == O_RDONLY   ? "RDONLY"
	    : (flags & O_ACCMODE) == O_WRONLY ? "WRONLY"
					      : "RDWR");
	for (i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		if ((flags & names[i].flag) == names[i].flag) {
			add(out, size, "|%s", names[i].name);
		}
	}
}

void op_describe(const struct op *op, char *out, size_t size)
{
	unsigned has = table[op->kind].has;

	(void)snprintf(out, size, "%s", table[op->kind].name);
	if ((has & HAS_SLOT) != 0) {
		add(out, size, " #%d", op->slot);
	}
	if ((has & HAS_SLOT2) != 0) {
		add(out, size, " #%d", op->slot2);
	}
	if ((has & HAS_PATH) != 0) {
		add_path(out, size, op->path);
	}
	if ((has & HAS_PATH2) != 0) {
		add_path(out, size, op->path2);
	}
	if ((has & HAS_NAME) != 0) {
		add_path(out, size, op->name);
	}
	if ((has & HAS_OPEN_FLAGS) != 0) {
		add_open_flags(out, size, op->flags);
	}
	if ((has & HAS_FLAGS) != 0 && op->flags != 0) {
		add(out, size, " flags %#x", (unsigned)op->flags);
	}
	if ((has & HAS_MODE) != 0) {
		add(out, size, " 0%o", op->mode);
	}
	if ((has & HAS_OFFSET) != 0) {
		add(out, size, " at %" PRId64, op->offset);
	}
	if ((has & HAS_LEN) != 0) {
		add(out, size, " len %" PRId64, (int64_t)op->len);
	}
	if ((has & HAS_TIMES) != 0) {
		add(out, size, " times %d %d", op->times[0], op->times[1]);
	}
}
