/*
 * What the handlers do about claims (fs/lock/claim.h).
 *
 * A request that meets another node's claim waits for its end, so that short
 * programs take turns. It then fails with -ETXTBSY, and .error names that node.
 * The error is not -EBUSY, after which Berkeley DB retries for over a minute.
 *
 * The wait lasts for the request timeout. It lasts only for a second if the
 * claim is a running program's, or if a lock must not block. That still covers
 * a claim whose program has ended, because close(2) does not wait for RELEASE.
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/context.h"

/*
 * Like request_propose(), for a command that a claim can refuse. If this node
 * has mapped the file, a change is applied only while it holds the claim.
 */
void claimed_propose(struct request *r, request_step step);

/*
 * Returns false if r's file may be opened for writing now. Otherwise waits, and
 * the step follows.
 */
bool claimed_delay_open(struct request *r, bool truncates, request_step step);

/*
 * Returns true if r's caller may store into the file's pages. `if_unknown`
 * applies to a caller that cannot be inspected, unless an earlier one has only
 * read through r->handle.
 */
bool claimed_is_mapper(struct request *r, bool if_unknown);

/* Like claims_take(), but waits for another node's claim. */
void claimed_take(struct request *r, request_step step);

/* Sets r->reason after -ETXTBSY, if the file still has a claim. */
void claimed_explain(struct request *r, uint64_t store_ino);
