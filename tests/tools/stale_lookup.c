/*
 * Checks that lookups and attributes on one mount are never stale after a
 * change on another mount.
 *
 *    stale_lookup [-n TIMES] DIR OTHER_DIR
 *
 * DIR (an absolute path) and OTHER_DIR are the same directory on two mounts.
 * The daemon may reuse a read barrier within one system call, but not for the
 * next call. Each case therefore makes a call in OTHER_DIR, a change in DIR,
 * and then a second call that must see the change. To make the two calls hard
 * to distinguish, they come from one thread and, where possible, use the same
 * arguments at the same addresses. Prints each case that was stale.
 *
 * Exit status: 0 passed, 1 stale result, 2 error.
 * Thread: main.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { TIMES_MAX = 1000 * 1000 };

/* The working directory is OTHER_DIR. `key` and `name` are paths in DIR. */
struct paths {
	char key[PATH_MAX];
	char name[PATH_MAX];
	char via_parent[PATH_MAX]; /* OTHER_DIR as "../NAME". */
	char absolute[PATH_MAX];
};

/* One buffer for all calls, so that the path argument has one address. */
static char path[PATH_MAX];

static int open_path(int flags)
{
	return open(path, flags | O_CLOEXEC, 0644);
}

static void set_path(const char *to)
{
	(void)snprintf(path, sizeof(path), "%s", to);
}

static void must(bool done, const char *what)
{
	if (!done) {
		tool_die(errno, "%s", what);
	}
}

static off_t append(const struct paths *paths)
{
	int fd = open(paths->key, O_WRONLY | O_APPEND | O_CLOEXEC);
	struct stat st;

	must(fd >= 0 && write(fd, "x", 1) == 1 && fstat(fd, &st) == 0 &&
		     close(fd) == 0,
	     paths->key);
	return st.st_size;
}

static void create(const struct paths *paths)
{
	int fd = open(paths->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
		      0644);

	must(fd >= 0 && close(fd) == 0, paths->name);
}

static bool has_size(int fd, off_t size)
{
	struct stat st;

	must(fd >= 0 && fstat(fd, &st) == 0 && close(fd) == 0, "fstat");
	return st.st_size == size;
}

/* ---- Cases: each returns false if the result was stale ----------------- */

/* Calls fstat(2) on the directory, then looks up a new name in it. */
static bool lookup_after_fstat_of_dir(const struct paths *paths)
{
	int fd = open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct stat st;
	bool found;

	must(fd >= 0 && fstat(fd, &st) == 0, ".");
	create(paths);
	found = fstatat(fd, "name", &st, 0) == 0;
	must(close(fd) == 0, ".");
	return found;
}

/* O_PATH resolves the path without requesting attributes. */
static bool fstat_after_o_path(const struct paths *paths)
{
	int fd;

	set_path("key");
	fd = open_path(O_PATH);
	return has_size(fd, append(paths));
}

static bool fstat_after_failed_create(const struct paths *paths)
{
	int held = open("key", O_RDONLY | O_CLOEXEC);

	set_path("key");
	must(held >= 0 && open_path(O_CREAT | O_EXCL) < 0 && errno == EEXIST,
	     "key");
	return has_size(held, append(paths));
}

static bool repeated_lstat(const struct paths *paths)
{
	struct stat st;
	bool is_current = true;

	set_path("key");
	for (unsigned i = 0; i < 3 && is_current; i++) {
		off_t size = append(paths);

		must(lstat(path, &st) == 0, path);
		is_current = st.st_size == size;
	}
	return is_current;
}

/*
 * Opens `first`, creates "name" on the other mount, and opens "name". Returns
 * true if the second open succeeds.
 */
static bool sees_name_after(const struct paths *paths, const char *first,
			    int flags)
{
	int fds[2];

	for (unsigned i = 0; i < 2; i++) {
		set_path(i == 0 ? first : "name");
		fds[i] = open_path(flags);
		if (i == 0) {
			create(paths);
		}
	}
	for (unsigned i = 0; i < 2; i++) {
		must(fds[i] < 0 || close(fds[i]) == 0, path);
	}
	return fds[1] >= 0;
}

static bool lookup_after_relative_dir(const struct paths *paths)
{
	return sees_name_after(paths, paths->via_parent, O_PATH);
}

static bool lookup_after_absolute_dir(const struct paths *paths)
{
	return sees_name_after(paths, paths->absolute, O_PATH);
}

static bool lookup_after_failed_dir_open(const struct paths *paths)
{
	return sees_name_after(paths, paths->absolute, O_WRONLY);
}

static bool lookup_after_negative_lookup(const struct paths *paths)
{
	return sees_name_after(paths, "name", O_RDONLY);
}

static const struct {
	const char *name;
	bool (*is_current)(const struct paths *paths);
} cases[] = {
	{"lookup after fstat of the directory", lookup_after_fstat_of_dir},
	{"fstat after open with O_PATH", fstat_after_o_path},
	{"fstat after a failed exclusive create", fstat_after_failed_create},
	{"repeated lstat", repeated_lstat},
	{"lookup after opening the directory by a relative path",
	 lookup_after_relative_dir},
	{"lookup after opening the directory by its absolute path",
	 lookup_after_absolute_dir},
	{"lookup after a failed open of the directory",
	 lookup_after_failed_dir_open},
	{"lookup after a negative lookup", lookup_after_negative_lookup},
};

static int run(const struct paths *paths, size_t times)
{
	int rv = 0;

	for (size_t i = 0; i < times; i++) {
		for (size_t j = 0; j < sizeof(cases) / sizeof(cases[0]); j++) {
			if (!cases[j].is_current(paths)) {
				printf("stale: %s\n", cases[j].name);
				(void)fflush(stdout); /* It may be killed. */
				rv = 1;
			}
			must(unlink(paths->name) == 0 || errno == ENOENT,
			     paths->name);
		}
	}
	return rv;
}

int main(int argc, char **argv)
{
	static struct paths paths;
	size_t times = 100;
	const char *last;
	int option;
	int fd;

	while ((option = getopt(argc, argv, "n:")) != -1) {
		if (option != 'n') {
			tool_die(
				0,
				"usage: stale_lookup [-n TIMES] DIR OTHER_DIR");
		}
		times = (size_t)tool_number(optarg, 1, TIMES_MAX);
	}
	if (argc - optind != 2 || argv[optind][0] != '/') {
		tool_die(0, "usage: stale_lookup [-n TIMES] DIR OTHER_DIR");
	}
	must(chdir(argv[optind + 1]) == 0 &&
		     getcwd(paths.absolute, sizeof(paths.absolute)) != NULL,
	     argv[optind + 1]);
	last = strrchr(paths.absolute, '/');
	(void)snprintf(paths.via_parent, sizeof(paths.via_parent), "..%s",
		       last);
	(void)snprintf(paths.key, sizeof(paths.key), "%s/key", argv[optind]);
	(void)snprintf(paths.name, sizeof(paths.name), "%s/name", argv[optind]);
	fd = open(paths.key, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	must(fd >= 0 && close(fd) == 0, paths.key);
	return run(&paths, times);
}
