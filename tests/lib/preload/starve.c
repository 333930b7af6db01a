/*
 * An LD_PRELOAD library that starves the companion (fs/mount/companion.h) at
 * the worst moment.
 *
 * A test writes "WHERE SKIP GROUP" to the file named by $STARVE. WHERE is:
 *
 *    loop    just after a thread has taken over the loop
 *    mutex   just after it has locked a mutex that a loop or apply thread uses
 *
 * A thread under SCHED_IDLE passes SKIP such places. At the next one it removes
 * the file, continues the stopped process group GROUP, and computes for
 * WORK_MS. It then writes to $STARVE.done how many milliseconds that has taken.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum { WORK_MS = 20, MUTEXES_MAX = 1021, PATH_LEN = 4096 };

EXPORT void uv_update_time(void *loop);

static pthread_mutex_t *_Atomic needed[MUTEXES_MAX];
static atomic_long passed;

static long read_ms(clockid_t clock)
{
	struct timespec now;

	(void)clock_gettime(clock, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void compute(const char *path)
{
	const long began_ms = read_ms(CLOCK_MONOTONIC);
	const long end_ms = read_ms(CLOCK_THREAD_CPUTIME_ID) + WORK_MS;
	char done[PATH_LEN];
	int fd;

	while (read_ms(CLOCK_THREAD_CPUTIME_ID) < end_ms) {
	}
	(void)snprintf(done, sizeof(done), "%s.done", path);
	fd = open(done, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	(void)dprintf(fd, "%ld\n", read_ms(CLOCK_MONOTONIC) - began_ms);
	(void)close(fd);
}

static void starve_at(const char *where)
{
	const char *path = getenv("STARVE");
	char text[64] = "";
	char *group;
	int fd;

	if (path == NULL || sched_getscheduler(0) != SCHED_IDLE ||
	    (fd = open(path, O_RDONLY | O_CLOEXEC)) < 0) {
		return;
	}
	(void)!read(fd, text, sizeof(text) - 1);
	(void)close(fd);
	if (strncmp(text, where, strlen(where)) == 0 &&
	    passed++ >= strtol(text + strlen(where), &group, 10) &&
	    unlink(path) == 0) {
		passed = 0;
		(void)killpg((pid_t)strtol(group, NULL, 10), SIGCONT);
		compute(path);
	}
}

static bool is_loop_or_apply(void)
{
	static thread_local char name[16];

	/* A thread has the name of its creator at first. */
	if (strcmp(name, "fs-worker") != 0) {
		(void)prctl(PR_GET_NAME, name);
	}
	return strcmp(name, "loop") == 0 || strcmp(name, "apply") == 0;
}

EXPORT int pthread_mutex_lock(pthread_mutex_t *mutex)
{
	static int (*_Atomic real)(pthread_mutex_t *);
	const size_t slot = (uintptr_t)mutex % MUTEXES_MAX;
	const int saved_errno = errno;
	int rv;

	if (real == NULL) {
		void *found = dlsym(RTLD_NEXT, "pthread_mutex_lock");
		int (*function)(pthread_mutex_t *);

		memcpy(&function, &found, sizeof(function));
		real = function;
	}
	rv = real(mutex);
	if (is_loop_or_apply()) {
		needed[slot] = mutex;
	} else if (needed[slot] == mutex) {
		starve_at("mutex");
	}
	errno = saved_errno;
	return rv;
}

/* loop.c calls this whenever a thread takes over the loop. */
EXPORT void uv_update_time(void *loop)
{
	void *found = dlsym(RTLD_NEXT, "uv_update_time");
	void (*real)(void *);

	memcpy(&real, &found, sizeof(real));
	starve_at("loop");
	real(loop);
}
