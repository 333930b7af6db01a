/*
 * The apply thread: applies committed entries to the store in log order and
 * reports their results.
 *
 *   loop           applier_push()   the entry is committed and durable here
 *   apply thread   store_apply()    writes one batch
 *   apply thread   applied_cb       replies to requests, wakes readers
 *   apply thread   store_sweep()    between entries, and on a timer
 *
 * To save a thread switch, another thread can apply entries itself after
 * applier_borrow(). "The apply thread", here and elsewhere, includes such a
 * thread.
 */
#pragma once

#include "store/base/histogram.h"
#include "store/store.h"

struct applier;

enum {
	APPLIER_QUEUE_BYTES_MAX = 64 * 1024 * 1024,
	/* A borrowing thread leaves a longer queue to the apply thread. */
	APPLIER_BORROW_BYTES_MAX = 64 * 1024,
};

struct applier_config {
	struct store *store;
	struct histogram *durations; /* Of store_apply(); may be NULL. */
	void *ctx;
	/*
	 * Called on the apply thread after each entry, even if n is 0. Must not
	 * block. `results` is valid during the call.
	 */
	void (*applied_cb)(void *ctx, const struct entry *entry,
			   const struct command_result *results, uint32_t n);
	/*
	 * Called once, on the apply thread, if store_apply() or store_sweep()
	 * fails; `entry` is NULL for a sweep. Nothing more is applied.
	 */
	void (*fault_cb)(void *ctx, const struct entry *entry, int rv);
};

/* Starts the thread, which runs until applier_close(). Errors: -EAGAIN. */
int applier_open(struct applier **out, const struct applier_config *config);

/*
 * Queues an entry and takes a reference to it. Call it in index order, from one
 * thread at a time. Never blocks, so the caller limits applier_queued_bytes().
 */
void applier_push(struct applier *applier, struct entry *entry);

/*
 * Borrows the applier for the calling thread, or returns false if another
 * thread is applying. After true, the caller must call applier_run_borrowed()
 * soon and unconditionally, because applier_close() waits for it.
 */
bool applier_borrow(struct applier *applier) ANY_THREAD;
void applier_run_borrowed(struct applier *applier) OFF_LOOP;

/* Returns the size of the entries pushed and not yet applied. Thread: any. */
size_t applier_queued_bytes(const struct applier *applier);

/* Applies the queued entries and stops the thread. Accepts NULL. */
void applier_close(struct applier *applier) OFF_LOOP;
