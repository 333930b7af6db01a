/*
 * Takes surplus FUSE workers out of service while one thread makes all calls.
 *
 * The kernel gives each request to the worker that has waited longest. A lone
 * caller therefore wakes a different worker every time, whose caches are cold.
 * A single worker is faster, and often finds the next request without sleeping.
 *
 * So after a run of requests from one thread, a worker pauses if another one is
 * ready to receive. The pause ends by itself: if the remaining worker blocks,
 * other requests wait for at most SURPLUS_PAUSE_MS. An idle mount has all
 * workers ready, and no timer.
 *
 * Thread: FUSE workers. A zeroed struct is ready for use.
 */
#pragma once

#include <stdatomic.h>
#include <sys/types.h>

enum {
	SURPLUS_RUN_MIN = 16, /* Requests from one thread. */
	SURPLUS_RUN_MAX = 2 * SURPLUS_RUN_MIN,
	SURPLUS_PAUSE_MS = 4,
};

struct surplus {
	atomic_uint receiving_n; /* Workers that wait for a request. */
	_Atomic pid_t caller;    /* The thread that sent the last requests. */
	atomic_int run;          /* Their number, up to SURPLUS_RUN_MAX. */
};

/* Sleeps for SURPLUS_PAUSE_MS, or until a signal arrives. */
void surplus_pause(void);

/* Bracket a worker's wait for a request. The first function may pause. */
void surplus_receive_begin(struct surplus *surplus);
void surplus_receive_end(struct surplus *surplus);

/*
 * Notes the caller of a request, and so extends or restarts the run of requests
 * from one thread. `tid` 0 only shortens the run by one: it stands for the
 * kernel's own few requests, but also for all threads outside the daemon's PID
 * namespace.
 */
void surplus_note_caller(struct surplus *surplus, pid_t tid);
