/*
 * A stress test that runs many processes on several mounts of one directory.
 *
 *    storm model [-j PROCESSES] [-t SECONDS] [-S SEED] DIR...
 *    storm names [-j PROCESSES] [-t SECONDS] [-S SEED] DIR...
 *    storm tree DIR
 *
 * The DIRs are the same directory on different mounts. `model` checks every
 * read against a model. `names` creates, renames, links and removes names at
 * random. `tree` prints a tree in a form that can be compared between mounts,
 * and reports inconsistencies in it.
 *
 * Exit status: 0 passed, 1 failed, 2 error.
 * Thread: the main thread of each process.
 */
#include "tests/tools/stress/storm.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum {
	SECONDS_MAX = 24 * 3600,
	/* A process that overruns the deadline by this much has hung. */
	HANG_SECONDS = 60,
};

#define NS_PER_S ((uint64_t)1000000000)

uint64_t runner_random(struct runner *r, uint64_t limit)
{
	return (tool_random(&r->random) >> 11) % limit;
}

bool runner_should_continue(const struct runner *r)
{
	return !atomic_load(&r->storm->failed) &&
	       tool_now_ns() < r->storm->end_ns;
}

void runner_fail(const struct runner *r, const char *format, ...)
{
	char text[1024];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	(void)fprintf(stderr, "process %u on %s: %s\n", r->number, r->dir,
		      text);
	atomic_store(&r->storm->failed, true);
	_exit(1);
}

void *storm_alloc_shared(size_t size)
{
	void *shared = mmap(NULL, size, PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (shared == MAP_FAILED) {
		tool_die(errno, "mmap");
	}
	return shared;
}

static void start(struct storm *storm, unsigned number,
		  void (*run)(struct runner *r))
{
	struct runner r = {
		.storm = storm,
		.number = number,
		.dir = storm->mounts[number % storm->mounts_n],
		.random = storm->seed +
			  UINT64_C(0x9e3779b97f4a7c15) * (number + 1),
	};
	pid_t pid = fork();

	if (pid < 0) {
		tool_die(errno, "fork");
	}
	if (pid > 0) {
		return;
	}
	(void)alarm((unsigned)((storm->end_ns - tool_now_ns()) / NS_PER_S) +
		    HANG_SECONDS);
	run(&r);
	_exit(0);
}

int storm_run(struct storm *storm, void (*run)(struct runner *r))
{
	unsigned i;
	int status;

	(void)fflush(NULL);
	for (i = 0; i < storm->processes; i++) {
		start(storm, i, run);
	}
	for (i = 0; i < storm->processes; i++) {
		if (wait(&status) < 0) {
			tool_die(errno, "wait");
		}
		if (WIFSIGNALED(status)) {
			(void)fprintf(stderr, "a process hung: %s\n",
				      strsignal(WTERMSIG(status)));
			atomic_store(&storm->failed, true);
		}
	}
	printf("%llu calls succeeded, %llu were refused\n",
	       (unsigned long long)storm->calls,
	       (unsigned long long)storm->refused);
	return atomic_load(&storm->failed) ? 1 : 0;
}

[[noreturn]] static void usage(void)
{
	tool_die(0, "usage: storm model|names [-j PROCESSES] [-t SECONDS] "
		    "[-S SEED] DIR...\n       storm tree DIR");
}

static struct storm *parse(int argc, char **argv)
{
	struct storm *storm = storm_alloc_shared(sizeof(*storm));
	uint64_t seconds = 10;
	int option;

	storm->processes = 6;
	storm->seed = 1;
	while ((option = getopt(argc, argv, "j:t:S:")) != -1) {
		switch (option) {
		case 'j':
			storm->processes =
				(unsigned)tool_number(optarg, 1, PROCESSES_MAX);
			break;
		case 't':
			seconds = tool_number(optarg, 1, SECONDS_MAX);
			break;
		case 'S':
			storm->seed = tool_number(optarg, 1, UINT64_MAX);
			break;
		default:
			usage();
		}
	}
	storm->mounts_n = (unsigned)(argc - optind);
	if (storm->mounts_n < 1 || storm->mounts_n > MOUNTS_MAX) {
		usage();
	}
	memcpy(storm->mounts, argv + optind,
	       storm->mounts_n * sizeof(storm->mounts[0]));
	storm->end_ns = tool_now_ns() + seconds * NS_PER_S;
	return storm;
}

int main(int argc, char **argv)
{
	if (argc == 3 && strcmp(argv[1], "tree") == 0) {
		return storm_tree(argv[2]);
	}
	if (argc > 1 && strcmp(argv[1], "model") == 0) {
		return storm_model(parse(argc - 1, argv + 1));
	}
	if (argc > 1 && strcmp(argv[1], "names") == 0) {
		return storm_names(parse(argc - 1, argv + 1));
	}
	usage();
}
