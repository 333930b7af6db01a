/* A list of threads; see retries.h. It is nearly always empty. */
#include "fs/syscall/retries.h"

void retries_init(struct retries *retries)
{
	mutex_init(&retries->lock);
}

void retries_fini(struct retries *retries)
{
	mutex_fini(&retries->lock);
}

/*
 * Removes the thread and returns its inode, or 0. Also removes the threads
 * whose repeated call ended unnoticed.
 */
static uint64_t forget(struct retries *retries, pid_t tid)
	REQUIRES(retries->lock)
{
	const uint64_t now_ms = clock_ms();
	uint64_t found = 0;
	unsigned kept = 0;

	for (unsigned i = 0; i < retries->n; i++) {
		const struct retry retry = retries->threads[i];

		if (retry.tid == tid) {
			found = retry.ino;
		} else if (now_ms < retry.noted_ms + RETRIES_FORGET_MS) {
			retries->threads[kept++] = retry;
		}
	}
	retries->n = kept;
	return found;
}

bool retries_begin(struct retries *retries, pid_t tid, uint64_t ino)
{
	bool fits;

	mutex_lock(&retries->lock);
	(void)forget(retries, tid);
	/* All threads outside the daemon's PID namespace have the ID 0. */
	fits = tid != 0 && retries->n < RETRIES_MAX;
	if (fits) {
		retries->threads[retries->n++] =
			(struct retry){tid, ino, clock_ms()};
	}
	mutex_unlock(&retries->lock);
	return fits;
}

void retries_found(struct retries *retries, pid_t tid, uint64_t ino)
{
	mutex_lock(&retries->lock);
	for (unsigned i = 0; i < retries->n; i++) {
		if (retries->threads[i].tid == tid) {
			retries->threads[i].ino = ino;
		}
	}
	mutex_unlock(&retries->lock);
}

uint64_t retries_end(struct retries *retries, pid_t tid)
{
	uint64_t found;

	mutex_lock(&retries->lock);
	found = forget(retries, tid);
	mutex_unlock(&retries->lock);
	return found;
}
