/*
 * Checks that a write on one mount is immediately visible on another.
 *
 *    read_after_write [-n TIMES] NAME DIR DIR...
 *
 * The DIRs are the same directory on different mounts. Cycling through all
 * ordered pairs of them, the program writes a number to NAME in the first, as
 * `echo N > NAME` does, and reads it back in the second. Prints the number of
 * rounds and the median and maximum latency of writes and reads.
 *
 * Exit status: 0 passed, 1 stale read, 2 error.
 * Thread: main.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { DIRS_MAX = 16, TIMES_MAX = 10 * 1000 * 1000, TEXT_MAX = 32 };

struct times {
	uint64_t *ns;
	size_t n;
};

static uint64_t timed_write(const char *path, const char *text)
{
	uint64_t began_ns = tool_now_ns();
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

	if (fd < 0 || write(fd, text, strlen(text)) != (ssize_t)strlen(text) ||
	    close(fd) != 0) {
		tool_die(errno, "%s", path);
	}
	return tool_now_ns() - began_ns;
}

static bool reads_back(const char *path, const char *text, uint64_t *took_ns)
{
	uint64_t began_ns = tool_now_ns();
	char found[TEXT_MAX];
	ssize_t len = tool_read_file(path, found, sizeof(found));

	*took_ns = tool_now_ns() - began_ns;
	if (len < 0) {
		tool_die((int)-len, "%s", path);
	}
	if ((size_t)len == strlen(text) &&
	    memcmp(found, text, (size_t)len) == 0) {
		return true;
	}
	printf("%s: read %.*s, expected %s\n", path, (int)len, found, text);
	return false;
}

static int compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a;
	uint64_t y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

static void print(const char *what, struct times *times)
{
	qsort(times->ns, times->n, sizeof(times->ns[0]), compare);
	printf(", %s p50=%" PRIu64 "us max=%" PRIu64 "us", what,
	       times->ns[times->n / 2] / 1000, times->ns[times->n - 1] / 1000);
}

static struct times times_new(size_t n)
{
	struct times times = {.ns = calloc(n, sizeof(times.ns[0]))};

	if (times.ns == NULL) {
		tool_die(ENOMEM, "samples");
	}
	return times;
}

/* Returns 0, or 1 if a read did not return the value just written. */
static int run(const char *name, char **dirs, size_t n_dirs, size_t n)
{
	struct times writes = times_new(n);
	struct times reads = times_new(n);
	char from[PATH_MAX];
	char to[PATH_MAX];
	char text[TEXT_MAX];
	int rv = 0;

	for (size_t i = 0; i < n && rv == 0; i++) {
		size_t pair = i % (n_dirs * (n_dirs - 1));
		size_t source = pair / (n_dirs - 1);
		size_t target = (source + 1 + pair % (n_dirs - 1)) % n_dirs;

		(void)snprintf(from, sizeof(from), "%s/%s", dirs[source], name);
		(void)snprintf(to, sizeof(to), "%s/%s", dirs[target], name);
		(void)snprintf(text, sizeof(text), "%zu\n", i);
		writes.ns[writes.n++] = timed_write(from, text);
		rv = reads_back(to, text, &reads.ns[reads.n++]) ? 0 : 1;
	}
	printf("times=%zu", writes.n);
	print("write", &writes);
	print("read", &reads);
	printf("\n");
	free(writes.ns);
	free(reads.ns);
	return rv;
}

int main(int argc, char **argv)
{
	size_t n = 1000;
	size_t n_dirs;
	int option;

	while ((option = getopt(argc, argv, "n:")) != -1) {
		if (option != 'n') {
			tool_die(0, "usage: read_after_write [-n TIMES] "
				    "NAME DIR DIR...");
		}
		n = (size_t)tool_number(optarg, 1, TIMES_MAX);
	}
	n_dirs = argc - optind > 0 ? (size_t)(argc - optind - 1) : 0;
	if (n_dirs < 2 || n_dirs > DIRS_MAX) {
		tool_die(0, "usage: read_after_write [-n TIMES] "
			    "NAME DIR DIR...");
	}
	return run(argv[optind], argv + optind + 1, n_dirs, n);
}
