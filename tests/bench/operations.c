/*
 * The file operations that bench_mount measures.
 *
 * Thread: any. Each thread uses its own struct operand.
 */
#include "tests/bench/operations.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { VALUE_LEN = OPERATION_VALUE_LEN, BIG_LEN = 1024 * 1024 };

void operation_format_value(char value[OPERATION_VALUE_LEN + 1], uint64_t count)
{
	(void)snprintf(value, VALUE_LEN + 1, "%0*" PRIu64, VALUE_LEN, count);
}

static void put(const char *path, int flags, const char *data, size_t len)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0644);

	if (fd < 0 || write(fd, data, len) != (ssize_t)len || close(fd) != 0) {
		tool_die(errno, "%s", path);
	}
}

static void put_value(const char *path, int flags, uint64_t count)
{
	char value[VALUE_LEN + 1];

	operation_format_value(value, count);
	put(path, flags, value, VALUE_LEN);
}

static void get_value(const char *path, char value[VALUE_LEN + 1])
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t len = fd < 0 ? -1 : read(fd, value, VALUE_LEN + 1);

	if (len < 0 || close(fd) != 0) {
		tool_die(errno, "%s", path);
	}
	if (len != VALUE_LEN) {
		tool_die(0, "%s: read %zd bytes, not %d", path, len, VALUE_LEN);
	}
}

static int open_once(struct operand *o)
{
	if (o->fd < 0) {
		o->fd = open(o->path, O_WRONLY | O_CLOEXEC);
	}
	if (o->fd < 0) {
		tool_die(errno, "%s", o->path);
	}
	return o->fd;
}

/* ---- The operations ------------------------------------------------- */

static void read_file(struct operand *o)
{
	char value[VALUE_LEN + 1];

	get_value(o->path, value);
}

static void stat_file(struct operand *o)
{
	struct stat st;

	if (stat(o->path, &st) != 0) {
		tool_die(errno, "%s", o->path);
	}
}

static void overwrite(struct operand *o)
{
	put_value(o->path, O_TRUNC, o->count);
}

static void write_open(struct operand *o)
{
	char value[VALUE_LEN + 1];

	operation_format_value(value, o->count);
	if (pwrite(open_once(o), value, VALUE_LEN, 0) != VALUE_LEN) {
		tool_die(errno, "%s", o->path);
	}
}

static void create(struct operand *o)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof(path), "%s-%" PRIu64, o->path, o->count);
	put_value(path, O_TRUNC, o->count);
}

static void append(struct operand *o)
{
	put_value(o->path, O_APPEND, o->count);
}

static void replace(struct operand *o)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof(path), "%s.new", o->path);
	put_value(path, O_EXCL, o->count);
	if (rename(path, o->path) != 0) {
		tool_die(errno, "%s", path);
	}
}

static void replace_synced(struct operand *o)
{
	char value[VALUE_LEN + 1];
	char path[PATH_MAX];
	int fd;

	operation_format_value(value, o->count);
	(void)snprintf(path, sizeof(path), "%s.new", o->path);
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	if (fd < 0 || write(fd, value, VALUE_LEN) != VALUE_LEN ||
	    fsync(fd) != 0 || close(fd) != 0 || rename(path, o->path) != 0) {
		tool_die(errno, "%s", path);
	}
}

static void mix(struct operand *o)
{
	char expected[VALUE_LEN + 1];
	char value[VALUE_LEN + 1];

	if (o->count % OPERATION_MIX_PERIOD == 0) {
		overwrite(o);
		return;
	}
	operation_format_value(expected,
			       o->count - o->count % OPERATION_MIX_PERIOD);
	get_value(o->path, value);
	if (memcmp(value, expected, VALUE_LEN) != 0) {
		tool_die(0, "%s: read an old value", o->path);
	}
}

static void lock(struct operand *o)
{
	int fd = open_once(o);

	if (flock(fd, LOCK_EX) != 0 || flock(fd, LOCK_UN) != 0) {
		tool_die(errno, "%s: flock", o->path);
	}
}

static void overwrite_big(struct operand *o)
{
	static const char zeros[BIG_LEN];

	put(o->path, O_TRUNC, zeros, sizeof(zeros));
}

static const struct {
	const char *name;
	operation_fn perform;
} operations[] = {
	{"read", read_file},      /* Open, read, close. */
	{"stat", stat_file},      /* By path. */
	{"overwrite", overwrite}, /* `echo v > PATH` */
	{"write", write_open},    /* At offset 0 of an open file. */
	{"create", create},       /* `echo v > PATH-COUNT` */
	{"append", append},       /* `echo v >> PATH` */
	{"replace", replace},     /* Create PATH.new and rename it to PATH. */
	{"save", replace_synced}, /* The same, with fsync() before close(). */
	{"mix", mix},             /* One overwrite, then nine reads. */
	{"lock", lock},           /* Lock and unlock an open file. */
	{"big", overwrite_big},   /* Overwrite with 1 MiB. */
};

operation_fn operation_find(const char *name)
{
	for (size_t i = 0; i < sizeof(operations) / sizeof(operations[0]);
	     i++) {
		if (strcmp(name, operations[i].name) == 0) {
			return operations[i].perform;
		}
	}
	tool_die(0, "%s: no such operation", name);
}
