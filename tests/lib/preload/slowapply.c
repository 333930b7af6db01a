/*
 * An LD_PRELOAD library that blocks each write to the database while the file
 * $SLOWAPPLY exists, as if applying the log took long.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum { POLL_MS = 10 };

EXPORT void rocksdb_write(void *db, const void *options, void *batch,
			  char **message);

void rocksdb_write(void *db, const void *options, void *batch, char **message)
{
	const char *path = getenv("SLOWAPPLY");
	typeof(rocksdb_write) *next;

	*(void **)&next = dlsym(RTLD_NEXT, "rocksdb_write");
	while (path != NULL && access(path, F_OK) == 0) {
		(void)poll(NULL, 0, POLL_MS);
	}
	next(db, options, batch, message);
}
