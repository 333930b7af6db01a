/*
 * What the handlers do about claims (fs/lock/claim.h).
 *
 * A request that meets another node's claim waits for its end, so that short
 * programs take turns. It then fails with -ETXTBSY, and .error names that node.
 * The error is not -EBUSY, after which Berkeley DB retries for over a minute.
 *
 * The wait lasts for the request timeout. It lasts only for a second if the
 * claim is a running program's or a lost one, for a change of names, or if a
 * lock must not block. That still covers a claim whose program has ended,
 * because close(2) does not wait for RELEASE.
 *
 * While a file is mapped, every change is fenced by the claims' session, which
 * spares an inspection. Callers are told apart only while a claim is late or
 * lost. A caller then counts as a mapper if it uses a writable handle of the
 * file, or if it or an ancestor maps the file. One that cannot be inspected
 * counts if it has the first mapper's user.
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/context.h"

#define CLAIMED_GONE_REASON                                                     \
	"the node that had mapped the file is gone, and may have lost stores; " \
	"start the program again"

/*
 * Runs the step, at once or on the work queue, when this node holds the claims
 * of all files that r's caller has mapped.
 * Errors: -ESTALE, or -EIO without a handle, one of them is lost; -EROFS;
 * -ENOLCK.
 */
void claimed_admit(struct request *r, request_step step);

/*
 * Like request_propose(), for a program's change or lock. It is applied only
 * while claimed_admit() would succeed, and no other node's claim is in its way.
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

/* Errors: -ESTALE the mappers of r's file get no more pages. */
int claimed_check_page(struct request *r);

/* Like claims_take(), but waits for another node's claim. */
void claimed_take(struct request *r, request_step step);

/* Sets r->reason after -ETXTBSY, if the file still has a claim. */
void claimed_explain(struct request *r, uint64_t store_ino);
