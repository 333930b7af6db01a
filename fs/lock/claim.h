/*
 * Lets only one node at a time use a file as shared memory.
 *
 * Two machines cannot share memory, and the kernel reports neither mmap(2) nor
 * a store. So before a program gets the first page of a shared, writable
 * mapping, its node takes an exclusive "claim" on the file. The store then
 * refuses the changes and locks of other nodes (store/fsm/lock.c). The claim
 * ends with the last writable handle, when all stores have been written back.
 *
 * A running program has a shared claim. The second tick takes it, so a start
 * never waits, and a short run costs no commit.
 *
 * A node can have a mapping without its claim: below CLUSTER_VERSION_CLAIMS,
 * after a read without a quorum, after its session has expired, or if it learns
 * of the mapping only from a write-back. It then asks at the next tick, page
 * READ or change. The claim is "lost" if another node has one, or has changed
 * the file since the session expired or the page was read. The cached pages are
 * then dropped, and all further pages fail until the claim ends.
 *
 * Inode numbers are the kernel's. Thread: any.
 */
#pragma once

#include "fs/cache/page_cache.h"
#include "fs/lock/cleanup.h"

struct claims {
	/* Constant. */
	struct page_cache *page_cache;
	struct cleanups *cleanups;
	const struct shares *shares;

	/* May be held while page_cache.lock or files.lock is taken. */
	struct mutex lock;
	struct claim *by_key GUARDED_BY(lock);
};

void claims_init(struct claims *claims, struct page_cache *page_cache,
		 struct cleanups *cleanups, const struct shares *shares);
void claims_fini(struct claims *claims);

/* Records that r->handle belongs to a program that has started. */
void claims_note_program(struct claims *claims, const struct request *r);

/*
 * Records that r's file is mapped, although it may have no claim. The claim is
 * lost if another node changes the file's contents after the log index `since`.
 */
void claims_note_mapping(struct claims *claims, const struct request *r,
			 uint64_t since);

/* Returns true if a writable mapping of the file may have pages. */
bool claims_is_mapped(struct claims *claims, uint64_t ino);

/*
 * Gets the claim for a mapping of r's file, and runs the step, at once or on
 * the work queue. r->claim.session is then the claim's session, or 0.
 * Errors: -ETXTBSY another node has a claim; -ESTALE the claim is lost; -EROFS;
 * -ENOLCK; -ENOMEM.
 */
void claims_take(struct claims *claims, struct request *r, request_step step);

/* Ends the file's claims if no handle needs them. Call it after a close. */
void claims_release(struct claims *claims, uint64_t ino);
/*
 * Ends all claims, for the unmount. Call it before the locks are released. If a
 * shared lock waits for a mapping, that claim lasts until the session ends, so
 * that the waiter learns of the lost stores (fs/ops/lock.c).
 */
void claims_release_all(struct claims *claims);

/* Asks for the claims that are missing. Thread: the work queue's tick. */
void claims_tick(struct claims *claims);

void claims_save(struct claims *claims, struct ledger *state);
void claims_restore(struct claims *claims, const struct saved_claim *saved);
