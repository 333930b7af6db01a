/*
 * Overwrites one file COUNT times from many threads, and prints the rate.
 *
 *    overwrite [-j THREADS] [-l LEN] COUNT FILE
 *
 * Each overwrite is open(O_TRUNC), write() of LEN bytes and close(), like a
 * shell redirection.
 *
 * Exit status: 0 done, 2 error.
 * Thread: main, which starts the writers.
 */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { THREADS_MAX = 256, LEN_MAX = 65536 };

struct job {
	const char *path;
	size_t len;
	uint64_t count;
	atomic_ullong next;
};

static void *replace(void *arg)
{
	struct job *job = arg;
	char value[LEN_MAX];
	uint64_t number;
	int fd;

	memset(value, 'v', sizeof(value));
	while ((number = atomic_fetch_add(&job->next, 1)) < job->count) {
		(void)memcpy(value, &number, sizeof(number));
		fd = open(job->path, O_WRONLY | O_TRUNC | O_CLOEXEC);
		if (fd < 0) {
			tool_die(errno, "%s", job->path);
		}
		if (write(fd, value, job->len) != (ssize_t)job->len) {
			tool_die(errno, "write number %" PRIu64, number);
		}
		if (close(fd) != 0) {
			tool_die(errno, "close");
		}
	}
	return NULL;
}

int main(int argc, char **argv)
{
	static pthread_t threads[THREADS_MAX];
	struct job job = {.len = 100};
	unsigned n = 64;
	uint64_t start_ns = tool_now_ns();
	double seconds;
	int option;
	int rv;

	while ((option = getopt(argc, argv, "j:l:")) != -1) {
		if (option == 'j') {
			n = (unsigned)tool_number(optarg, 1, THREADS_MAX);
		} else if (option == 'l') {
			job.len =
				tool_number(optarg, sizeof(uint64_t), LEN_MAX);
		} else {
			return 2;
		}
	}
	if (argc - optind != 2) {
		tool_die(0, "usage: overwrite [-j THREADS] [-l LEN] "
			    "COUNT FILE");
	}
	job.count = tool_number(argv[optind], 1, UINT64_MAX);
	job.path = argv[optind + 1];
	for (unsigned i = 0; i < n; i++) {
		rv = pthread_create(&threads[i], NULL, replace, &job);
		if (rv != 0) {
			tool_die(rv, "pthread_create");
		}
	}
	for (unsigned i = 0; i < n; i++) {
		(void)pthread_join(threads[i], NULL);
	}
	seconds = (double)(tool_now_ns() - start_ns) / 1e9;
	printf("%" PRIu64 " in %.1f s: %.0f/s\n", job.count, seconds,
	       (double)job.count / seconds);
	return 0;
}
