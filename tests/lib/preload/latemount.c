/*
 * An LD_PRELOAD library that mounts the directory $LATE_DISK over $LATE_TARGET,
 * just before step number $LATE_STEP of a process. A step is a sync or the
 * listing of a directory, once the data directory $LATE_DATA has its file LOCK.
 * Thread: any.
 */
#include <dirent.h>
#include <dlfcn.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

static const char *variable(const char *name)
{
	const char *value = getenv(name);

	if (value == NULL) {
		abort();
	}
	return value;
}

static void count_step(void)
{
	static atomic_long steps;
	const char *target = variable("LATE_TARGET");
	char lock[PATH_MAX];

	(void)snprintf(lock, sizeof(lock), "%s/LOCK", variable("LATE_DATA"));
	if (access(lock, F_OK) == 0 &&
	    ++steps == strtol(variable("LATE_STEP"), NULL, 10) &&
	    mount(variable("LATE_DISK"), target, NULL, MS_BIND, NULL) != 0) {
		abort();
	}
}

EXPORT int fsync(int fd)
{
	count_step();
	return (int)syscall(SYS_fsync, fd);
}

EXPORT int fdatasync(int fd)
{
	count_step();
	return (int)syscall(SYS_fdatasync, fd);
}

EXPORT DIR *opendir(const char *path)
{
	void *found = dlsym(RTLD_NEXT, "opendir");
	DIR *(*real)(const char *);

	memcpy(&real, &found, sizeof(found));
	count_step();
	return real(path);
}
