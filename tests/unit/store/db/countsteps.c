/*
 * An LD_PRELOAD library that counts what FUSE requests cost in RocksDB. The
 * file named by $COUNTSTEPS must exist, and is mapped as a struct counts.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <rocksdb/c.h>

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#define EXPORT     __attribute__((visibility("default")))
#define REAL(name) (__extension__(typeof(&(name))) dlsym(RTLD_NEXT, #name))

static struct counts {
	_Atomic uint64_t searches;     /* Lookups and seeks. */
	_Atomic uint64_t worker_steps; /* To the next record. */
	_Atomic uint64_t queue_steps;  /* The same on the work queue. */
	_Atomic uint64_t tombstones;   /* Those that the seeks have passed. */
	_Atomic uint64_t delay_us; /* An input: for each seek on that queue. */
} *counts;

static thread_local bool is_worker;

__attribute__((constructor)) static void init(void)
{
	const char *path = getenv("COUNTSTEPS");
	const int fd = path == NULL ? -1 : open(path, O_RDWR);

	counts = mmap(NULL, sizeof(*counts), PROT_READ | PROT_WRITE, MAP_SHARED,
		      fd, 0);
	if (counts == MAP_FAILED) {
		abort();
	}
	(void)close(fd);
}

static bool is_work_queue(void)
{
	char name[16] = "";

	(void)prctl(PR_GET_NAME, name);
	return strstr(name, "fs-helper") != NULL;
}

EXPORT void fuse_session_process_buf(struct fuse_session *se,
				     const struct fuse_buf *buf)
{
	is_worker = true;
	REAL(fuse_session_process_buf)(se, buf);
}

EXPORT rocksdb_pinnableslice_t *
rocksdb_get_pinned(rocksdb_t *db, const rocksdb_readoptions_t *options,
		   const char *key, size_t keylen, char **errptr)
{
	counts->searches += is_worker || is_work_queue();
	return REAL(rocksdb_get_pinned)(db, options, key, keylen, errptr);
}

EXPORT void rocksdb_iter_next(rocksdb_iterator_t *it)
{
	counts->worker_steps += is_worker;
	counts->queue_steps += is_work_queue();
	REAL(rocksdb_iter_next)(it);
}

EXPORT void rocksdb_iter_seek(rocksdb_iterator_t *it, const char *k,
			      size_t klen)
{
	rocksdb_perfcontext_t *perf = rocksdb_perfcontext_create();

	rocksdb_set_perf_level(rocksdb_enable_count);
	rocksdb_perfcontext_reset(perf);
	REAL(rocksdb_iter_seek)(it, k, klen);
	if (is_worker || is_work_queue()) {
		counts->searches++;
		counts->tombstones += rocksdb_perfcontext_metric(
			perf, rocksdb_internal_delete_skipped_count);
	}
	rocksdb_perfcontext_destroy(perf);
	if (is_work_queue()) {
		(void)usleep((useconds_t)counts->delay_us);
	}
}
