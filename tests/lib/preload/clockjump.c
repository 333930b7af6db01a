/*
 * An LD_PRELOAD library that shifts a process's wall clock by the number of
 * seconds in the target of the symbolic link $CLOCKJUMP, if that exists.
 * $MONOTONIC_JUMP does the same for the monotonic clock.
 *
 * Thread: any.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

EXPORT int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	const char *path = getenv(clock_id == CLOCK_MONOTONIC ? "MONOTONIC_JUMP"
							      : "CLOCKJUMP");
	const int rv = (int)syscall(SYS_clock_gettime, clock_id, tp);
	const int saved_errno = errno;
	char seconds[16] = "";

	if (rv == 0 &&
	    (clock_id == CLOCK_REALTIME || clock_id == CLOCK_MONOTONIC) &&
	    path != NULL && readlink(path, seconds, sizeof(seconds) - 1) > 0) {
		tp->tv_sec += strtol(seconds, NULL, 10);
	}
	errno = saved_errno;
	return rv;
}
