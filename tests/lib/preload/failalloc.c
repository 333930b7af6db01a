/*
 * An LD_PRELOAD library that makes one malloc() of $FAILALLOC_SIZE bytes fail.
 *
 * While the file named by $FAILALLOC exists, each such call shortens it by one
 * byte. The call that finds it empty removes it and fails. The count therefore
 * spans a program's child processes.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl*,readability-*) */
void *__libc_malloc(size_t size);

static const char *path;
static size_t failing_size;

/* This runs after RocksDB's constructors, so their calls do not count. */
__attribute__((constructor)) static void set_up(void)
{
	const char *size = getenv("FAILALLOC_SIZE");

	if (size != NULL) {
		failing_size = strtoul(size, NULL, 10);
		path = getenv("FAILALLOC");
	}
}

static bool count_down(void)
{
	const int saved_errno = errno;
	bool has_ended = false;
	struct stat st;

	if (stat(path, &st) == 0) {
		if (st.st_size > 0) {
			(void)!truncate(path, st.st_size - 1);
		} else {
			has_ended = unlink(path) == 0;
		}
	}
	errno = saved_errno;
	return has_ended;
}

__attribute__((visibility("default"))) void *malloc(size_t size)
{
	if (path != NULL && size == failing_size && count_down()) {
		errno = ENOMEM;
		return NULL;
	}
	return __libc_malloc(size);
}
