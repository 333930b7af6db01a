/*
 * Checks the resource limits of the process at start-up. The thresholds are
 * based on what a member of a three-node cluster uses:
 *
 *   descriptors    40 when idle, and 90 more for snapshots and /proc; 256 table
 *                  files, and during a snapshot transfer as many again for a
 *                  second database or for log segments; 70 connections of
 *                  peers; 64 each of other callers, of refused ones and of HTTP
 *                  clients
 *   threads        about 20
 *   memory         170 MiB of stacks and heap when idle, 300 MiB with large
 *                  writes; malloc reserves another 64 MiB of address space for
 *                  each arena
 *   file size      32 MiB for a log segment, about as much for a table file
 */
#include "fs/daemon/rlimits.h"

#include <errno.h>
#include <inttypes.h>
#include <stdint.h>
#include <sys/resource.h>

#include "store/base/check.h"
#include "store/base/thread.h"

#define KIB (UINT64_C(1) << 10)
#define MIB (UINT64_C(1) << 20)

enum { THREADS_NEEDED = 32 };

struct requirement {
	int resource;
	const char *name; /* The directive in a systemd unit. */
	const char *text;
	const char *unit;
	uint64_t unit_size;
	uint64_t required; /* In multiples of unit_size, like `recommended`. */
	uint64_t recommended;
};

static const struct requirement requirements[] = {
	{RLIMIT_NOFILE, "LimitNOFILE", "open files (ulimit -n)", "", 1, 1024,
	 4096},
	{RLIMIT_FSIZE, "LimitFSIZE", "file size (ulimit -f)", " MiB", MIB, 64,
	 1024},
	{RLIMIT_AS, "LimitAS", "address space (ulimit -v)", " MiB", MIB, 512,
	 1024},
	{RLIMIT_DATA, "LimitDATA", "data size (ulimit -d)", " MiB", MIB, 512,
	 1024},
	{RLIMIT_STACK, "LimitSTACK", "stack size (ulimit -s)", " KiB", KIB, 256,
	 1024},
};

static rlim_t get_limit(int resource)
{
	struct rlimit limit;

	return getrlimit((unsigned)resource, &limit) == 0 ? limit.rlim_cur
							  : RLIM_INFINITY;
}

static void *wait_for_mutex(void *arg)
{
	struct mutex *mutex = arg;

	mutex_lock(mutex);
	mutex_unlock(mutex);
	return NULL;
}

/*
 * Checks that enough threads can be started by starting them. RLIMIT_NPROC and
 * a cgroup's pids.max also count other processes, so their values alone do not
 * show how many threads are left.
 */
static int check_threads(struct err *err)
{
	pthread_t threads[THREADS_NEEDED];
	struct mutex mutex;
	unsigned n = 0;
	int rv = 0;

	mutex_init(&mutex);
	mutex_lock(&mutex);
	while (rv == 0 && n < THREADS_NEEDED) {
		rv = thread_start(&threads[n], "probe", wait_for_mutex, &mutex);
		n += rv == 0 ? 1 : 0;
	}
	mutex_unlock(&mutex);
	for (unsigned i = 0; i < n; i++) {
		(void)pthread_join(threads[i], NULL);
	}
	mutex_fini(&mutex);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE,
			"only %u of %d threads can be started: raise the limit "
			"on processes (ulimit -u, LimitNPROC=, TasksMax=), or "
			"on memory for their stacks (ulimit -v)",
			n, THREADS_NEEDED);
	}
	return rv;
}

int rlimits_check(struct err *err)
{
	for (size_t i = 0; i < ARRAY_SIZE(requirements); i++) {
		const struct requirement *req = &requirements[i];
		uint64_t limit = get_limit(req->resource) / req->unit_size;

		if (limit < req->required) {
			err_set(err, ERR_EXIT_FAILURE,
				"the limit on %s is %" PRIu64
				"%s, but at least %" PRIu64
				"%s are needed (%s= in a systemd unit)",
				req->text, limit, req->unit, req->required,
				req->unit, req->name);
			return -ENOMEM;
		}
	}
	return check_threads(err);
}

void rlimits_warn(const struct logger *logger)
{
	for (size_t i = 0; i < ARRAY_SIZE(requirements); i++) {
		const struct requirement *req = &requirements[i];
		uint64_t limit = get_limit(req->resource);
		uint64_t recommended = req->recommended * req->unit_size;

		if (limit < recommended) {
			logger_event(logger, LOGGER_WARNING,
				     "low-resource-limit",
				     "limit=%s value=%" PRIu64
				     " recommended=%" PRIu64,
				     req->name, limit, recommended);
		}
	}
}
