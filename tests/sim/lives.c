/*
 * See lives.h. What a life says on stderr goes on to ours, and its last line is
 * kept: it tells what was violated.
 *
 * Thread: the only one.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/personality.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/sim/lives.h"

enum {
	CPU_LIMIT_S = 120,
	LIMIT_S = 1200, /* Others need the machine, too. */
};

static char dir[TEMPDIR_MAX];
static struct world_result *shared; /* Written by the process of a life. */

/*
 * One address in memory for each thing, in every life: what depends on them by
 * mistake is repeated, too. Where that is not allowed it is left out. Tools
 * that cannot be started anew do it before: setarch -R valgrind ...
 */
static void fix_addresses(char **argv)
{
	int before = personality(0xffffffff);

	if (before != -1 && (before & ADDR_NO_RANDOMIZE) == 0 &&
	    personality((unsigned long)before | ADDR_NO_RANDOMIZE) != -1) {
		(void)execv("/proc/self/exe", argv);
	}
}

void lives_init(char **argv)
{
	fix_addresses(argv);
	if (getenv("TMPDIR") == NULL && access("/dev/shm", W_OK) == 0) {
		/* Nothing has to last; one thread, and so far no other. */
		CHECK(setenv("TMPDIR", "/dev/shm", 1) == 0);
	}
	shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE,
		      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	CHECK(shared != MAP_FAILED);
	tempdir_create(dir);
	/* A life that ends badly does not clean up: lives_fini() does. */
	CHECK(setenv("TMPDIR", dir, 1) == 0);
}

void lives_fini(void)
{
	tempdir_remove(dir);
	CHECK(munmap(shared, sizeof(*shared)) == 0);
}

static _Noreturn void run(const struct world_config *config, int said)
{
	const struct rlimit cpu = {CPU_LIMIT_S, CPU_LIMIT_S};

	CHECK(dup2(said, STDERR_FILENO) == STDERR_FILENO);
	CHECK(setrlimit(RLIMIT_CPU, &cpu) == 0);
	(void)alarm(LIMIT_S);
	world_live(config, shared);
	_exit(0);
}

/* Lines that begin in one piece and end in another are put together. */
static void listen(int from, char said[SAID_MAX])
{
	char buf[4096];
	size_t len = 0;
	bool is_new = true;
	ssize_t n;
	ssize_t i;

	said[0] = '\0';
	while ((n = read(from, buf, sizeof(buf))) > 0 ||
	       (n < 0 && errno == EINTR)) {
		/* What cannot be passed on is lost. */
		(void)!write(STDERR_FILENO, buf, n < 0 ? 0 : (size_t)n);
		for (i = 0; i < n; i++) {
			if (buf[i] == '\n') {
				is_new = true;
				continue;
			}
			len = is_new ? 0 : len;
			is_new = false;
			if (len + 1 < SAID_MAX) {
				said[len++] = buf[i];
				said[len] = '\0';
			}
		}
	}
}

static double seconds_of(const struct rusage *usage)
{
	return (double)(usage->ru_utime.tv_sec + usage->ru_stime.tv_sec) +
	       (double)(usage->ru_utime.tv_usec + usage->ru_stime.tv_usec) /
		       1e6;
}

void lives_run(const struct world_config *config, struct life *out)
{
	struct rusage usage;
	int pipes[2];
	pid_t pid;

	memset(out, 0, sizeof(*out));
	memset(shared, 0, sizeof(*shared));
	CHECK(fflush(stdout) == 0 && pipe(pipes) == 0);
	pid = fork();
	CHECK(pid >= 0);
	if (pid == 0) {
		(void)close(pipes[0]);
		run(config, pipes[1]);
	}
	(void)close(pipes[1]);
	listen(pipes[0], out->said);
	(void)close(pipes[0]);
	while (wait4(pid, &out->status, 0, &usage) < 0) {
		CHECK(errno == EINTR);
	}
	out->cpu_s = seconds_of(&usage);
	out->result = *shared;
}
