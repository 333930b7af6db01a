/*
 * Describes files as text that is identical for equivalent files on different
 * file systems.
 *
 * It omits what each file system may choose freely: directory sizes, block
 * counts, block size and device. Inode numbers are replaced by serial numbers,
 * which still show hard links. Explicitly set timestamps are printed. Those
 * taken from the clock are not, but timed sequences report whether a call
 * changed them.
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
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "tests/tools/compare/compare.h"
#include "tests/tools/tool.h"

enum {
	PLACES_N = 6, /* Two paths, their parents, two descriptors. */
	DEPTH_MAX = 64,
	NAMES_MAX = 1024,
	INODES_MAX = 1024,
	PATH_BYTES = 4096,
	/*
	 * Older timestamps were set explicitly. Newer ones are from the clock.
	 */
	OLD_SECONDS = 1500000000,
};

void observe_add(struct observation *obs, const char *format, ...)
{
	va_list args;
	int n;

	va_start(args, format);
	n = vsnprintf(obs->text + obs->used, sizeof(obs->text) - obs->used,
		      format, args);
	va_end(args);
	if (n < 0 || (size_t)n >= sizeof(obs->text) - obs->used) {
		tool_die(0, "the observation is too long");
	}
	obs->used += (size_t)n;
}

static void add_time(struct observation *obs, const char *name,
		     const struct timespec *time)
{
	if (time->tv_sec < OLD_SECONDS) {
		observe_add(obs, " %s %" PRId64 ".%09ld", name,
			    (int64_t)time->tv_sec, time->tv_nsec);
	}
}

void observe_stat(struct observation *obs, const struct stat *st)
{
	observe_add(obs, "mode %o uid %u gid %u nlink %u", st->st_mode,
		    st->st_uid, st->st_gid, (unsigned)st->st_nlink);
	if (!S_ISDIR(st->st_mode)) {
		observe_add(obs, " size %" PRId64, (int64_t)st->st_size);
	}
	add_time(obs, "atime", &st->st_atim);
	add_time(obs, "mtime", &st->st_mtim);
	if (st->st_ctim.tv_sec < OLD_SECONDS) {
		observe_add(obs, " ctime is old");
	}
}

/* ---- What a call may have changed ------------------------------------ */

struct times {
	bool seen[PLACES_N];
	struct stat at[PLACES_N];
};

/* Writes the path of the parent directory to `out`. */
static void parent_of(const char *path, char out[PATH_BYTES + 8])
{
	size_t len = strlen(path);

	while (len > 0 && path[len - 1] == '/') {
		len--;
	}
	while (len > 0 && path[len - 1] != '/') {
		len--;
	}
	if (len == 0 || len > PATH_BYTES) {
		memcpy(out, ".", sizeof("."));
		return;
	}
	memcpy(out, path, len);
	out[len] = '\0';
}

/*
 * Commits the mount's deferred creates and truncates now. A later commit would
 * change timestamps during another call (see known.c).
 */
static void commit_deferred(const struct side *side)
{
	unsigned i;

	for (i = 0; i < SLOTS_N; i++) {
		(void)fsync(side->fds[i]); /* Fails on some file types. */
	}
}

/*
 * Gets the attributes of one of the PLACES_N files, without following a final
 * symbolic link. Returns 0, or -1 with errno set.
 */
static int stat_place(const struct op *op, const struct side *side,
		      unsigned place, struct stat *st)
{
	const char *paths[2] = {op->path, op->path2};
	int slots[2] = {op->slot, op->slot2};
	char parent[PATH_BYTES + 8];

	if (place >= 4) {
		return fstat(side->fds[slots[place - 4]], st);
	}
	if (paths[place / 2] == NULL) {
		errno = EINVAL;
		return -1;
	}
	if (place % 2 == 0) {
		return lstat(paths[place / 2], st);
	}
	parent_of(paths[place / 2], parent);
	return stat(parent, st);
}

struct times *observe_times(const struct op *op, const struct side *side)
{
	struct times *times = calloc(1, sizeof(*times));
	unsigned i;

	if (times == NULL) {
		tool_die(ENOMEM, "times");
	}
	commit_deferred(side);
	for (i = 0; i < PLACES_N; i++) {
		times->seen[i] = stat_place(op, side, i, &times->at[i]) == 0;
	}
	return times;
}

static bool differs(const struct timespec *a, const struct timespec *b)
{
	return a->tv_sec != b->tv_sec || a->tv_nsec != b->tv_nsec;
}

static void add_changed(struct observation *obs, const struct stat *before,
			const struct stat *after)
{
	if (before->st_ino != after->st_ino) {
		observe_add(obs, " replaced");
		return;
	}
	observe_add(obs, "%s%s%s",
		    differs(&before->st_atim, &after->st_atim) ? " atime!" : "",
		    differs(&before->st_mtim, &after->st_mtim) ? " mtime!" : "",
		    differs(&before->st_ctim, &after->st_ctim) ? " ctime!"
							       : "");
}

void observe_call(struct observation *obs, const struct op *op,
		  const struct side *side, struct times *before)
{
	static const char *const names[PLACES_N] = {
		"path",          "its directory", "path 2",
		"its directory", "descriptor",    "descriptor 2",
	};
	struct stat st;
	unsigned i;

	if (before != NULL) {
		commit_deferred(side);
	}
	for (i = 0; i < PLACES_N; i++) {
		observe_add(obs, "%s: ", names[i]);
		if (stat_place(op, side, i, &st) != 0) {
			observe_add(obs, "%s\n", strerrorname_np(errno));
			continue;
		}
		observe_stat(obs, &st);
		if (before != NULL && before->seen[i]) {
			add_changed(obs, &before->at[i], &st);
		}
		observe_add(obs, "\n");
	}
	free(before);
}

/*
 * File timestamps come from a coarse clock that ticks every few milliseconds. A
 * change within the same tick would be invisible.
 */
void observe_wait_tick(void)
{
	struct timespec begin;
	struct timespec now;
	const struct timespec pause = {.tv_nsec = 200000};

	(void)clock_gettime(CLOCK_REALTIME_COARSE, &begin);
	do {
		(void)nanosleep(&pause, NULL);
		(void)clock_gettime(CLOCK_REALTIME_COARSE, &now);
	} while (!differs(&begin, &now));
}

/* ---- A whole tree ---------------------------------------------------- */

struct tree {
	FILE *out;
	size_t inodes_n;
	uint64_t inodes[INODES_MAX]; /* In order of first appearance. */
};

/* Maps an inode number to a serial number that is equal in equal trees. */
static size_t serial_number(struct tree *t, uint64_t ino)
{
	size_t i;

	for (i = 0; i < t->inodes_n; i++) {
		if (t->inodes[i] == ino) {
			return i;
		}
	}
	if (t->inodes_n == INODES_MAX) {
		tool_die(0, "more inodes than expected");
	}
	t->inodes[t->inodes_n++] = ino;
	return i;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static void print_contents(struct tree *t, int dir, const char *name)
{
	static uint8_t bytes[IO_MAX];
	uint64_t sum = 0;
	ssize_t n;
	int fd = openat(dir, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0) {
		(void)fprintf(t->out, " open: %s", strerrorname_np(errno));
		return;
	}
	while ((n = read(fd, bytes, sizeof(bytes))) > 0) {
		ssize_t i;

		for (i = 0; i < n; i++) {
			sum = sum * UINT64_C(0x100000001b3) + bytes[i];
		}
	}
	if (n < 0) {
		(void)fprintf(t->out, " read: %s", strerrorname_np(errno));
	} else {
		(void)fprintf(t->out, " contents %016" PRIx64, sum);
	}
	(void)close(fd); /* Only read. */
}

static void print_target(struct tree *t, int dir, const char *name)
{
	char target[PATH_BYTES + 1];
	ssize_t n = readlinkat(dir, name, target, sizeof(target));

	if (n < 0) {
		(void)fprintf(t->out, " readlink: %s", strerrorname_np(errno));
	} else {
		(void)fprintf(t->out, " to '%.*s'", (int)n, target);
	}
}

/* Prints the sorted extended attributes: name, length and last byte. */
static void print_xattrs(struct tree *t, int dir, const char *name)
{
	char path[PATH_BYTES + 64];
	char list[PATH_BYTES];
	char *names[NAMES_MAX];
	uint8_t value[PATH_BYTES];
	size_t names_n = 0;
	ssize_t len;
	ssize_t n;
	ssize_t at;
	size_t i;

	(void)snprintf(path, sizeof(path), "/proc/self/fd/%d/%s", dir, name);
	len = llistxattr(path, list, sizeof(list));
	for (at = 0; at < len && names_n < NAMES_MAX;
	     at += (ssize_t)strlen(list + at) + 1) {
		names[names_n++] = list + at;
	}
	qsort(names, names_n, sizeof(names[0]), compare_names);
	for (i = 0; i < names_n; i++) {
		n = lgetxattr(path, names[i], value, sizeof(value));
		(void)fprintf(t->out, " %.40s=%zd:%d", names[i], n,
			      n > 0 ? value[n - 1] : 0);
	}
}

static void print_one(struct tree *t, int dir, const char *path,
		      const char *name, const struct stat *st)
{
	struct observation obs = {.used = 0};

	observe_stat(&obs, st);
	(void)fprintf(t->out, "%s/%s: inode %zu %s", path, name,
		      serial_number(t, st->st_ino), obs.text);
	if (S_ISREG(st->st_mode)) {
		print_contents(t, dir, name);
	} else if (S_ISLNK(st->st_mode)) {
		print_target(t, dir, name);
	}
	print_xattrs(t, dir, name);
	(void)fprintf(t->out, "\n");
}

static size_t read_names(DIR *dir, char *names[NAMES_MAX])
{
	const struct dirent *entry;
	size_t n = 0;

	while ((entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") == 0 ||
		    strcmp(entry->d_name, "..") == 0) {
			continue;
		}
		names[n] = strdup(entry->d_name);
		if (names[n] == NULL || ++n == NAMES_MAX) {
			tool_die(ENOMEM, "names");
		}
	}
	qsort(names, n, sizeof(names[0]), compare_names);
	return n;
}

/* Prints the directory recursively, and closes `fd`. */
static void print_dir(struct tree *t, int fd, const char *path, uint64_t parent)
{
	char *names[NAMES_MAX];
	char child[PATH_BYTES];
	struct stat up;
	struct stat st;
	DIR *dir = fdopendir(fd);
	size_t n;
	size_t i;
	int rv;

	if (dir == NULL) {
		tool_die(errno, "%s", path);
	}
	if (fstatat(fd, "..", &up, 0) != 0 || up.st_ino != parent) {
		(void)fprintf(t->out, "%s: .. is another directory\n", path);
	}
	if (fstat(fd, &up) != 0) {
		tool_die(errno, "%s", path);
	}
	n = read_names(dir, names);
	for (i = 0; i < n; i++) {
		rv = fstatat(fd, names[i], &st, AT_SYMLINK_NOFOLLOW);
		if (rv != 0) {
			(void)fprintf(t->out, "%s/%s: %s\n", path, names[i],
				      strerrorname_np(errno));
		} else {
			print_one(t, fd, path, names[i], &st);
		}
		if (rv == 0 && S_ISDIR(st.st_mode)) {
			if (snprintf(child, sizeof(child), "%s/%s", path,
				     names[i]) >= (int)sizeof(child)) {
				tool_die(0, "a tree deeper than expected");
			}
			print_dir(t,
				  openat(fd, names[i],
					 O_RDONLY | O_DIRECTORY | O_CLOEXEC),
				  child, up.st_ino);
		}
		free(names[i]);
	}
	(void)closedir(dir);
}

char *observe_tree(const struct side *side)
{
	struct tree t = {.inodes_n = 0};
	struct stat up;
	char *text = NULL;
	size_t size;

	t.out = open_memstream(&text, &size);
	if (t.out == NULL || fstat(side->root, &up) != 0) {
		tool_die(errno, "tree");
	}
	print_dir(&t, openat(side->outer, ".", O_RDONLY | O_CLOEXEC), "",
		  up.st_ino);
	if (fclose(t.out) != 0) {
		tool_die(errno, "tree");
	}
	return text;
}
