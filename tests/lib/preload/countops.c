/*
 * An LD_PRELOAD library that counts the FUSE requests the daemon receives.
 *
 * The file named by $COUNTOPS is mapped as an array of 64-bit counters in host
 * byte order, indexed by the opcodes of <linux/fuse.h>.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <linux/fuse.h>

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#define EXPORT __attribute__((visibility("default")))

enum { OPS = 128 };

typedef void (*process_function)(struct fuse_session *se,
				 const struct fuse_buf *buf);

static pthread_once_t once = PTHREAD_ONCE_INIT;
static process_function process;
static atomic_uint_fast64_t *counts; /* NULL if counting is off. */

static void init(void)
{
	const char *path = getenv("COUNTOPS");
	void *found = dlsym(RTLD_NEXT, "fuse_session_process_buf");
	void *map = MAP_FAILED;
	int fd;

	/* ISO C forbids casting void * to a function pointer. */
	memcpy(&process, &found, sizeof(found));
	fd = path == NULL ? -1 : open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0) {
		return;
	}
	if (ftruncate(fd, OPS * sizeof(*counts)) == 0) {
		map = mmap(NULL, OPS * sizeof(*counts), PROT_READ | PROT_WRITE,
			   MAP_SHARED, fd, 0);
	}
	(void)close(fd); /* The mapping stays valid. */
	counts = map == MAP_FAILED ? NULL : map;
}

EXPORT void fuse_session_process_buf(struct fuse_session *se,
				     const struct fuse_buf *buf)
{
	struct fuse_in_header header;

	(void)pthread_once(&once, init);
	if (counts != NULL && buf->size >= sizeof(header)) {
		memcpy(&header, buf->mem, sizeof(header));
		if (header.opcode < OPS) {
			atomic_fetch_add(&counts[header.opcode], 1);
		}
	}
	process(se, buf);
}
