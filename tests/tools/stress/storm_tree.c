/*
 * `storm tree`: prints a directory tree and checks its consistency.
 *
 * Each name gets a line with its path, inode number, mode, owner, link count,
 * size, times and content checksum. The output must be identical on all mounts.
 * These inconsistencies are reported on stderr:
 *
 * - a file's link count differs from its number of names
 * - a directory's link count does not match its subdirectories
 * - readdir and lstat disagree about a name, or a size is wrong
 * - ".." is not the parent
 *
 * Thread: main.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <uthash.h>

#include "tests/tools/stress/storm.h"
#include "tests/tools/tool.h"

/* The link count of a non-directory inode, and the names found for it. */
struct seen {
	uint64_t ino;
	uint64_t links;
	uint64_t names;
	UT_hash_handle hh;
};

struct tree {
	struct seen *seen;
	unsigned errors;
	uint64_t inodes; /* Including the root. */
};

static void report(struct tree *t, const char *path, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static void report(struct tree *t, const char *path, const char *format, ...)
{
	va_list args;

	t->errors++;
	(void)fprintf(stderr, "%s: ", path);
	va_start(args, format);
	(void)vfprintf(stderr, format, args);
	va_end(args);
	(void)fprintf(stderr, "\n");
}

static void count_name(struct tree *t, const struct stat *st)
{
	struct seen *seen;
	uint64_t ino = st->st_ino;

	HASH_FIND(hh, t->seen, &ino, sizeof(ino), seen);
	if (seen == NULL) {
		seen = calloc(1, sizeof(*seen));
		if (seen == NULL) {
			tool_die(ENOMEM, "tree");
		}
		seen->ino = ino;
		seen->links = st->st_nlink;
		HASH_ADD(hh, t->seen, ino, sizeof(ino), seen);
		t->inodes++;
	}
	seen->names++;
}

/* Checks each inode's link count against its names, and frees the table. */
static void check_link_counts(struct tree *t)
{
	struct seen *seen;
	struct seen *next;
	char name[32];

	for (seen = t->seen; seen != NULL; seen = seen->hh.next) {
		if (seen->links != seen->names) {
			(void)snprintf(name, sizeof(name), "inode %" PRIu64,
				       seen->ino);
			report(t, name, "%" PRIu64 " links, %" PRIu64 " names",
			       seen->links, seen->names);
		}
	}
	seen = t->seen;
	HASH_CLEAR(hh, t->seen);
	for (; seen != NULL; seen = next) {
		next = seen->hh.next;
		free(seen);
	}
}

static uint64_t file_checksum(struct tree *t, const char *path, int64_t size)
{
	static uint8_t bytes[128 * 1024];
	uint64_t sum = UINT64_C(0xcbf29ce484222325); /* FNV-1a. */
	int64_t len = 0;
	ssize_t n;
	ssize_t i;
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0) {
		report(t, path, "open: %s", strerror(errno));
		return 0;
	}
	while ((n = read(fd, bytes, sizeof(bytes))) > 0) {
		for (i = 0; i < n; i++) {
			sum = (sum ^ bytes[i]) * UINT64_C(0x100000001b3);
		}
		len += n;
	}
	(void)close(fd); /* Only read. */
	if (n < 0) {
		report(t, path, "read: %s", strerror(errno));
	} else if (len != size) {
		report(t, path, "%" PRId64 " bytes, its size is %" PRId64, len,
		       size);
	}
	return sum;
}

static void print_one(struct tree *t, const char *path, const struct stat *st)
{
	char target[PATH_MAX + 1];
	ssize_t n;

	printf("%s %" PRIu64 " %o %u:%u %u %" PRId64 " %" PRId64 ".%09ld "
	       "%" PRId64 ".%09ld %" PRId64 ".%09ld",
	       path, (uint64_t)st->st_ino, st->st_mode, st->st_uid, st->st_gid,
	       (unsigned)st->st_nlink, (int64_t)st->st_size,
	       (int64_t)st->st_atim.tv_sec, st->st_atim.tv_nsec,
	       (int64_t)st->st_mtim.tv_sec, st->st_mtim.tv_nsec,
	       (int64_t)st->st_ctim.tv_sec, st->st_ctim.tv_nsec);
	if (S_ISREG(st->st_mode)) {
		printf(" %016" PRIx64, file_checksum(t, path, st->st_size));
	} else if (S_ISLNK(st->st_mode)) {
		n = readlink(path, target, sizeof(target));
		if (n < 0 || n != st->st_size) {
			report(t, path, "readlink: %zd", n);
		}
		printf(" %.*s", n < 0 ? 0 : (int)n, target);
	}
	printf("\n");
}

static void print_dir(struct tree *t, const char *path, uint64_t parent);

/*
 * Prints one entry of the directory `path`, recursively. Returns 1 if the entry
 * is a directory, otherwise 0.
 */
static unsigned print_entry(struct tree *t, const char *path, uint64_t ino,
			    const struct dirent *entry)
{
	char child[PATH_MAX];
	struct stat st;

	if (snprintf(child, sizeof(child), "%s/%s", path, entry->d_name) >=
	    (int)sizeof(child)) {
		tool_die(ENAMETOOLONG, "%s", path);
	}
	if (lstat(child, &st) != 0) {
		report(t, child, "is listed, but: %s", strerror(errno));
		return 0;
	}
	if (entry->d_ino != st.st_ino || entry->d_type != IFTODT(st.st_mode)) {
		report(t, child, "is listed as inode %" PRIu64 ", type %d",
		       (uint64_t)entry->d_ino, (int)entry->d_type);
	}
	print_one(t, child, &st);
	if (!S_ISDIR(st.st_mode)) {
		count_name(t, &st);
		return 0;
	}
	t->inodes++;
	print_dir(t, child, ino);
	return 1;
}

static int no_dots(const struct dirent *entry)
{
	return strcmp(entry->d_name, ".") != 0 &&
	       strcmp(entry->d_name, "..") != 0;
}

static void print_dir(struct tree *t, const char *path, uint64_t parent)
{
	struct dirent **entries;
	char up[PATH_MAX];
	unsigned dirs = 0;
	struct stat st;
	int n;
	int i;

	if (stat(path, &st) != 0) {
		tool_die(errno, "%s", path);
	}
	n = scandir(path, &entries, no_dots, alphasort);
	if (n < 0) {
		tool_die(errno, "%s", path);
	}
	for (i = 0; i < n; i++) {
		dirs += print_entry(t, path, st.st_ino, entries[i]);
		free(entries[i]);
	}
	free(entries);
	if (st.st_nlink != 2 + dirs) {
		report(t, path, "%u links, %u directories",
		       (unsigned)st.st_nlink, dirs);
	}
	if (snprintf(up, sizeof(up), "%s/..", path) < (int)sizeof(up) &&
	    parent != 0 && stat(up, &st) == 0 && st.st_ino != parent) {
		report(t, path, ".. is inode %" PRIu64, (uint64_t)st.st_ino);
	}
}

int storm_tree(const char *dir)
{
	struct tree t = {.inodes = 1};

	if (chdir(dir) != 0) {
		tool_die(errno, "%s", dir);
	}
	print_dir(&t, ".", 0);
	check_link_counts(&t);
	printf("%" PRIu64 " inodes\n", t.inodes);
	return t.errors == 0 ? 0 : 1;
}
