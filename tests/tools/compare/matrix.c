/*
 * The exhaustive part of compare: a fixture with a file of every kind, and a
 * matrix of every call on every way of naming those files.
 *
 * A cell of the matrix is one call on one path, on a pair of paths, or on one
 * of the fixture's descriptors.
 *
 * Thread: main.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/compare/compare.h"
#include "tests/tools/tool.h"

#define N(array) (sizeof(array) / sizeof((array)[0]))
#define FIVE(x)  x x x x x
#define NAME_255 FIVE(FIVE("nnnnnnnnnn")) "nnnnn"

static char path_4095[4095 + 1];
static char path_4096[4096 + 1];

/* The calls that create the fixture, in order. */
static const struct op fixture[] = {
	{.kind = OP_OPEN,
	 .slot = 0,
	 .path = "file",
	 .mode = 0644,
	 .flags = O_RDWR | O_CREAT | O_EXCL},
	{.kind = OP_WRITE, .slot = 0, .len = 100, .mode = 1},
	{.kind = OP_OPEN,
	 .slot = 3,
	 .path = "big",
	 .mode = 0600,
	 .flags = O_WRONLY | O_CREAT | O_APPEND},
	{.kind = OP_WRITE, .slot = 3, .len = 70000, .mode = 2},
	{.kind = OP_LINK, .path = "file", .path2 = "hard"},
	{.kind = OP_MKDIR, .path = "empty", .mode = 0755},
	{.kind = OP_MKDIR, .path = "full", .mode = 0755},
	{.kind = OP_MKDIR, .path = "full/sub", .mode = 0700},
	{.kind = OP_MKNOD, .path = "full/file", .mode = S_IFREG | 0640},
	{.kind = OP_SYMLINK, .path = "to_file", .path2 = "file"},
	{.kind = OP_SYMLINK, .path = "to_dir", .path2 = "full"},
	{.kind = OP_SYMLINK, .path = "to_none", .path2 = "none"},
	{.kind = OP_SYMLINK, .path = "to_link", .path2 = "to_file"},
	{.kind = OP_SYMLINK, .path = "loop", .path2 = "loop"},
	{.kind = OP_MKNOD, .path = "fifo", .mode = S_IFIFO | 0644},
	{.kind = OP_MKNOD, .path = "sock", .mode = S_IFSOCK | 0644},
	{.kind = OP_SETXATTR, .path = "file", .name = "user.a", .len = 9},
	{.kind = OP_OPEN,
	 .slot = 1,
	 .path = "full",
	 .flags = O_RDONLY | O_DIRECTORY},
};

static const char *const paths[] = {
	"file",
	"none",
	"empty",
	"full",
	"full/file",
	"full/none",
	"full/sub",
	"to_file",
	"to_dir",
	"to_none",
	"to_link",
	"loop",
	"fifo",
	"sock",
	"hard",
	"file/x",
	"to_file/x",
	"to_dir/file",
	"to_none/x",
	"loop/x",
	"none/x",
	"file/",
	"none/",
	"empty/",
	"full/",
	"to_file/",
	"to_dir/",
	"to_none/",
	"loop/",
	"fifo/",
	"",
	".",
	"..",
	"./file",
	"full/..",
	"empty/.",
	"full/../file",
	"file/..",
	"full/sub/../../empty",
	NAME_255,
	NAME_255 "n",
	"full/" NAME_255 "n",
	path_4095,
	path_4096,
};

/* Calls that run on every path. */
static const struct op on_path[] = {
	{.kind = OP_ACCESS, .flags = F_OK},
	{.kind = OP_ACCESS, .flags = X_OK},
	{.kind = OP_CHMOD, .mode = 0600},
	{.kind = OP_CHOWN, .offset = 1000, .len = 1000},
	{.kind = OP_GETXATTR, .name = "user.a", .len = 100},
	{.kind = OP_GETXATTR, .name = "user.a", .len = 8},
	{.kind = OP_GETXATTR, .name = "user.a", .len = 0},
	{.kind = OP_LCHOWN, .offset = 1000, .len = UINT64_MAX},
	{.kind = OP_LISTXATTR, .len = 4096},
	{.kind = OP_LSTAT},
	{.kind = OP_MKDIR, .mode = 0755},
	{.kind = OP_MKNOD, .mode = S_IFREG | 0644},
	{.kind = OP_MKNOD, .mode = S_IFIFO | 0644},
	{.kind = OP_MKNOD, .mode = S_IFDIR | 0644},
	{.kind = OP_OPEN, .slot = 2, .flags = O_RDONLY | O_NONBLOCK},
	{.kind = OP_OPEN, .slot = 2, .flags = O_WRONLY | O_NONBLOCK},
	{.kind = OP_OPEN,
	 .slot = 2,
	 .flags = O_RDWR | O_CREAT | O_NONBLOCK,
	 .mode = 0644},
	{.kind = OP_OPEN,
	 .slot = 2,
	 .mode = 0644,
	 .flags = O_WRONLY | O_CREAT | O_EXCL},
	{.kind = OP_OPEN, .slot = 2, .flags = O_WRONLY | O_TRUNC | O_NONBLOCK},
	{.kind = OP_OPEN, .slot = 2, .flags = O_RDONLY | O_TRUNC | O_NONBLOCK},
	{.kind = OP_OPEN, .slot = 2, .flags = O_RDONLY | O_DIRECTORY},
	{.kind = OP_OPEN,
	 .slot = 2,
	 .mode = 0644,
	 .flags = O_RDONLY | O_CREAT | O_DIRECTORY | O_NONBLOCK},
	{.kind = OP_OPEN,
	 .slot = 2,
	 .flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK},
	{.kind = OP_OPEN,
	 .slot = 2,
	 .mode = 0644,
	 .flags = O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK},
	{.kind = OP_OPEN, .slot = 2, .flags = O_PATH},
	{.kind = OP_OPEN, .slot = 2, .flags = O_PATH | O_NOFOLLOW},
	{.kind = OP_OPEN,
	 .slot = 2,
	 .mode = 0600,
	 .flags = O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_NONBLOCK},
	{.kind = OP_READDIR},
	{.kind = OP_READLINK, .len = 4096},
	{.kind = OP_READLINK, .len = 1},
	{.kind = OP_READLINK, .len = 0},
	{.kind = OP_REMOVEXATTR, .name = "user.a"},
	{.kind = OP_RMDIR},
	{.kind = OP_SETXATTR, .name = "user.a", .len = 5},
	{.kind = OP_SETXATTR, .name = "user.b", .len = 5, .flags = 2},
	{.kind = OP_SETXATTR, .name = "trusted.t", .len = 5, .flags = 1},
	{.kind = OP_STAT},
	{.kind = OP_STATVFS},
	{.kind = OP_SYMLINK, .path2 = "file"},
	{.kind = OP_SYMLINK, .path2 = ""},
	{.kind = OP_SYMLINK, .path2 = path_4095},
	{.kind = OP_SYMLINK, .path2 = path_4096},
	{.kind = OP_TRUNCATE, .offset = 0},
	{.kind = OP_TRUNCATE, .offset = 5000},
	{.kind = OP_TRUNCATE, .offset = -1},
	{.kind = OP_TRUNCATE, .offset = INT64_MAX},
	{.kind = OP_UNLINK},
	{.kind = OP_UTIMENS, .times = {0, 0}},
	{.kind = OP_UTIMENS, .times = {1, 1}},
	{.kind = OP_UTIMENS, .times = {3, 4}, .flags = AT_SYMLINK_NOFOLLOW},
};

/* Calls that run on every pair of paths. */
static const struct op on_two[] = {
	{.kind = OP_RENAME},
	{.kind = OP_RENAME, .flags = RENAME_NOREPLACE},
	{.kind = OP_RENAME, .flags = RENAME_EXCHANGE},
	{.kind = OP_LINK},
	{.kind = OP_LINK, .flags = AT_SYMLINK_FOLLOW},
};

/* Calls that run on every descriptor. */
static const struct op on_slot[] = {
	{.kind = OP_READ, .len = 50},
	{.kind = OP_READ, .len = 0},
	{.kind = OP_PREAD, .len = 50, .offset = 60},
	{.kind = OP_PREAD, .len = 50, .offset = 100000},
	{.kind = OP_PREAD, .len = 50, .offset = -1},
	{.kind = OP_WRITE, .len = 50, .mode = 3},
	{.kind = OP_WRITE, .len = 0},
	{.kind = OP_PWRITE, .len = 50, .offset = 80, .mode = 4},
	{.kind = OP_PWRITE, .len = 1, .offset = 200000, .mode = 5},
	{.kind = OP_PWRITE, .len = 1, .offset = -1},
	{.kind = OP_PWRITE, .len = 1, .offset = INT64_MAX},
	{.kind = OP_PWRITE, .len = 0, .offset = 200000},
	{.kind = OP_LSEEK, .offset = 10, .flags = SEEK_END},
	{.kind = OP_LSEEK, .offset = -10, .flags = SEEK_SET},
	{.kind = OP_FTRUNCATE, .offset = 0},
	{.kind = OP_FTRUNCATE, .offset = 40000},
	{.kind = OP_FTRUNCATE, .offset = -1},
	{.kind = OP_FSYNC},
	{.kind = OP_FSYNC, .flags = 1},
	{.kind = OP_FALLOCATE, .offset = 50, .len = 5000},
	{.kind = OP_FALLOCATE, .offset = 0, .len = 10},
	{.kind = OP_FALLOCATE, .offset = 0, .len = 0},
	{.kind = OP_FALLOCATE, .offset = -1, .len = 10},
	{.kind = OP_FSTAT},
	{.kind = OP_FCHMOD, .mode = 0640},
	{.kind = OP_FCHOWN, .offset = 1000, .len = 1000},
	{.kind = OP_FUTIMENS, .times = {3, 0}},
	{.kind = OP_FUTIMENS, .times = {6, 0}},
	{.kind = OP_READDIR_SLOT},
	{.kind = OP_FGETXATTR, .name = "user.a", .len = 100},
	{.kind = OP_FSETXATTR, .name = "user.a", .len = 7},
	{.kind = OP_COPY_RANGE, .slot2 = 0, .len = 30},
	{.kind = OP_COPY_RANGE, .slot2 = 1, .len = 30},
	{.kind = OP_COPY_RANGE, .slot2 = 3, .len = 30},
	{.kind = OP_DUP, .slot2 = 2},
	{.kind = OP_CLOSE},
};

void matrix_fixture(struct sequence *s)
{
	path_fill(path_4095, sizeof(path_4095) - 1);
	path_fill(path_4096, sizeof(path_4096) - 1);
	*s = (struct sequence){.observe = true, .fifos = true};
	s->n = N(fixture);
	memcpy(s->ops, fixture, sizeof(fixture));
}

uint64_t matrix_size(void)
{
	return N(on_path) * N(paths) + N(on_two) * N(paths) * N(paths) +
	       N(on_slot) * SLOTS_N;
}

void matrix_cell(uint64_t number, struct op *out)
{
	uint64_t size = N(on_path) * N(paths);

	if (number < size) {
		*out = on_path[number / N(paths)];
		out->path = paths[number % N(paths)];
		return;
	}
	number -= size;
	size = N(on_slot) * SLOTS_N;
	if (number < size) {
		*out = on_slot[number / SLOTS_N];
		out->slot = (int)(number % SLOTS_N);
		return;
	}
	number -= size;
	*out = on_two[number / (N(paths) * N(paths))];
	out->path = paths[number / N(paths) % N(paths)];
	out->path2 = paths[number % N(paths)];
}
