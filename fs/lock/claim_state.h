/*
 * The life of a claim (claim.h), without a lock, a clock or a store.
 * claim_state.c has the transitions.
 *
 * The claim of a file that is mapped for writing:
 *
 *           USE           GRANT
 *    NONE -------> WANTED ------> HELD -------------------.
 *      |             |            ^  |                    |
 *      | PAGES       | PAGES      |  | EXPIRY, OLD_PAGE   | FAILURE
 *      |             v     GRANT  |  v           EXPIRY   v
 *      '----------> LATE ---------' LOST <------------ FAILED
 *                    |               ^                    | CLOSE
 *                    '---------------'       DUE, EXPIRY  v
 *                     CHANGED, REFUSAL  NONE <-------- ENDING
 *
 * FAILURE also leads from NONE, WANTED and LATE to FAILED. CLOSE leads from all
 * other states to NONE.
 *
 *   state   the file's mappers        the cluster's claim
 *   WANTED  have no page yet          is asked for
 *   LATE    wait before each change   is asked for
 *   HELD    may do anything           keeps other nodes out
 *   LOST    are cut off               is gone
 *   FAILED  are cut off               stays, because their locks do
 *   ENDING  are gone                  outlasts their locks
 *
 * The claim of a running program:
 *
 *           START             GRANT
 *    NONE -------> STARTED <--------> RUNNING
 *                    ^  |     EXPIRY
 *              START |  | CHANGED
 *                    |  v
 *                  OUTDATED
 *
 * An OUTDATED program has no claim, which would stop the writer halfway.
 *
 * Thread: any.
 */
#pragma once

enum claim_state {
	CLAIM_NONE,
	CLAIM_WANTED,
	CLAIM_LATE,
	CLAIM_HELD,
	CLAIM_LOST,
	CLAIM_FAILED,
	CLAIM_ENDING,
	CLAIM_STARTED,
	CLAIM_RUNNING,
	CLAIM_OUTDATED,
	CLAIM_STATES,
};

enum claim_event {
	ON_USE,      /* A mapper needs a page, or changes the mount. */
	ON_PAGES,    /* A mapper has pages that it has got without asking. */
	ON_OLD_PAGE, /* It writes back a page from before a remote change. */
	ON_START,    /* A program starts. */
	ON_TICK,     /* It is time to ask again. */
	ON_GRANT,    /* The cluster grants the claim. */
	ON_CHANGED,  /* Like ON_GRANT, but the pages or program are outdated. */
	ON_REFUSAL,  /* Another node has a claim. */
	ON_EXPIRY,   /* The session has ended. */
	ON_FAILURE,  /* A write-back has failed. */
	ON_CLOSE,    /* No handle needs the claim any more. */
	ON_DUE,      /* The mappers' locks have been gone for long enough. */
	CLAIM_EVENTS,
};

/*
 * A request that neither passes nor asks is refused. One that has asked passes
 * if the claim is HELD after the answer.
 */
enum claim_action {
	DO_PASS = 1 << 0,   /* Serve the request that has caused the event. */
	DO_ASK = 1 << 1,    /* Ask for the claim. The request waits. */
	DO_DROP = 1 << 2,   /* Drop the cached pages. */
	DO_UNLOCK = 1 << 3, /* Give up any claim in the cluster. */
};

struct claim_step {
	enum claim_state state;
	unsigned actions;
};

struct claim_step claim_after(enum claim_state state, enum claim_event event);

/* Returns true if nobody on this node may open the file for writing. */
static inline bool claim_is_lost(enum claim_state state)
{
	return state == CLAIM_LOST || state == CLAIM_FAILED ||
	       state == CLAIM_ENDING;
}

/* Returns true if the file has mappers whose changes cannot simply pass. */
static inline bool claim_is_in_doubt(enum claim_state state)
{
	return state == CLAIM_LATE || state == CLAIM_LOST ||
	       state == CLAIM_FAILED;
}

/* Returns true if a writable mapping of the file may have pages. */
static inline bool claim_has_pages(enum claim_state state)
{
	return state == CLAIM_HELD || claim_is_in_doubt(state);
}
