/*
 * Serves a lone, busy caller on the caller's own processor.
 *
 * The kernel wakes a thread on an idle processor if there is one. A caller and
 * a worker therefore use two processors, and each request wakes both from their
 * sleep. In a virtual machine, that takes several times as long as the request.
 *
 * So one worker becomes the caller's "companion". It moves to the caller's
 * processor and takes the policy SCHED_IDLE, which makes that processor count
 * as idle. A reply then wakes the caller in the same place. That helps only if
 * the worker answers by itself. A caller that waits for read barriers gets no
 * companion, because one made it up to a third slower.
 *
 * Any other thread can starve the companion, even while the companion holds a
 * mutex or runs the event loop. A second worker, the "guard", therefore watches
 * it. These rules limit the harm:
 *
 *   1. A companion exists only while another worker is its guard. The guard
 *      handles no request, takes no lock and reads no file meanwhile.
 *   2. The guard dismisses the companion after one pause (surplus.h) with fewer
 *      than COMPANION_BUSY_MIN requests, or with a second caller. The worker is
 *      then scheduled like the main thread again.
 *   3. After a few stalls of the companion, a new companion is allowed only
 *      once in each COMPANION_STALL_MS.
 *   4. There is no companion unless a worker may leave SCHED_IDLE, which needs
 *      CAP_SYS_NICE or an RLIMIT_NICE of 20.
 *   5. There is none before Linux 6.12. Older schedulers charge the time under
 *      SCHED_IDLE 341-fold, and the worker would still owe it after rule 2.
 *
 * A worker does not become the companion if an administrator has changed its
 * policy or nice value, and it stays on the processors of the main thread.
 *
 * Thread: FUSE workers.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include <linux/fuse.h>

#include "cluster/node/node.h"
#include "fs/mount/surplus.h"
#include "store/base/logger.h"

enum {
	COMPANION_BUSY_MIN = 8, /* Requests during one pause. */
	COMPANION_STALL_MS = 200,
	COMPANION_STALLS_MAX = 10, /* In quick succession. */
};

struct companion {
	/* Constant; set before companion_enable(). */
	struct node *node;
	struct surplus *surplus;
	const struct logger *logger;
	int fuse_fd;

	atomic_bool is_enabled;
	atomic_bool has_guard;
	_Atomic pid_t state;  /* See companion.c. */
	_Atomic pid_t stuck;  /* A worker that cannot leave SCHED_IDLE, or 0. */
	atomic_uint requests; /* Requests of lone callers. It wraps around. */
	atomic_bool is_receiving; /* The companion waits for a request. */

	/* Owned by the guard. */
	/* Each stall adds COMPANION_STALL_MS to this time; see rule 3 above. */
	uint64_t stalls_end_ms;
};

/*
 * Has no effect unless rules 4 and 5 above are met.
 * Thread: main, before the workers start.
 */
void companion_enable(struct companion *c);

/*
 * A worker calls this in place of surplus_receive_begin(). Returns false if the
 * worker must end instead, because the daemon has lost the privilege of rule 4
 * above.
 */
bool companion_receive_begin(struct companion *c);

/* Call it for each request, after surplus_note_caller(). */
void companion_follow(struct companion *c, const struct fuse_in_header *in);

/*
 * Call it before a worker ends, so that the guard cannot use the worker's
 * thread ID after it has been reassigned.
 */
void companion_leave(struct companion *c);
