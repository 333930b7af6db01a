/*
 * Opens this node's client session, and reserves inode numbers in it so that
 * the node can number new files without waiting for the cluster.
 *
 * The session identifies the node's commands and owns its locks. The state
 * machine's side of it is in store/fsm/session.c.
 */
#pragma once

#include <stdint.h>

#include "cluster/client/propose.h"
#include "cluster/client/session_state.h"
#include "cluster/loop/loop.h"
#include "store/base/logger.h"

struct session {
	/* Constant. */
	struct loop *loop;
	struct propose *propose;
	const struct logger *logger;
	void (*open_cb)(void *ctx);
	void *ctx;

	/* Owned by the loop. */
	uv_timer_t timer;
	bool closing;

	/* The one session command in flight, while `busy` is set. */
	struct proposal proposal;

	/* Shared. */
	struct loop_task wake;
	struct mutex lock;
	bool busy GUARDED_BY(lock);
	/* The last command failed; wait for the timer. */
	bool failed GUARDED_BY(lock);
	bool open GUARDED_BY(lock);
	/* Inode numbers come from `inos` while `spare` is being refilled. */
	struct session_range inos GUARDED_BY(lock);
	struct session_range spare GUARDED_BY(lock);
};

struct session_config {
	struct loop *loop;
	struct propose *propose;
	const struct logger *logger;
	uint64_t node_id;
	/*
	 * Called when the session is open and has inode numbers, and again
	 * after each session_restart(). Thread: apply or loop.
	 */
	void (*open_cb)(void *ctx);
	void *ctx;
	struct session_state inherited; /* From session_get_state(). */
};

void session_init(struct session *session,
		  const struct session_config *config) ON_LOOP;

/* Opens the session as soon as this node can propose. May be repeated. */
void session_start(struct session *session) ON_LOOP;

/* Opens a new session after the old one has expired. */
void session_restart(struct session *session) ON_LOOP;

/* Stops proposing. propose_close() completes a command that is in flight. */
void session_stop(struct session *session) ON_LOOP;

/* Returns the final state, after the loop has ended. */
struct session_state session_get_state(struct session *session);

/* Frees the session's resources after the loop has ended. */
void session_fini(struct session *session);

/* Returns a reserved inode number, or 0 if none is available right now. */
uint64_t session_take_ino(struct session *session) ANY_THREAD;
