/*
 * Updates the cluster's configuration when a member restarts at a new address.
 *
 *   open  address_change_detect()  the data directory has another address
 *   loop  address_change_update()  asks the leader for the change until the
 *                                  committed configuration has the new address
 *   pool  save_work()              saves it in the data directory
 *
 * The node compares with the saved address and not with the configuration,
 * because it may have been added under another name of the same machine. Until
 * the change is committed, peers learn the address from its HELLO.
 *
 * If a disconnected member has the address, the node logs that and tries again.
 * If saving fails, the next start repeats the request.
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/membership/change.h"
#include "cluster/replica/replica.h"

struct address_change {
	/* Constant; the caller sets them. */
	struct replica *replica; /* Its config has the new address. */
	struct membership *membership;

	/*
	 * Set if a member starts at its saved address. If that address does not
	 * work now, the cause is no typing error.
	 */
	bool is_unchanged;

	/* Owned by the loop. */
	bool pending; /* The new address is not committed yet. */
	bool in_flight;
	struct membership_request request;
	int error; /* Of the last request. */
	uv_timer_t retry_timer;
	struct job save_job;
	struct datadir datadir; /* A copy that save_job may change. */
};

/* Refuses a new address that is a wildcard. Errors: -EINVAL, with `err`. */
int address_change_check(const struct datadir *datadir, const char *address,
			 struct err *err);

/*
 * Sets the flags, and saves the address of a node that is in no cluster yet.
 * Errors, with `err` filled: -EINVAL a wildcard; those of
 * datadir_set_address().
 */
int address_change_detect(struct address_change *c, struct err *err) OFF_LOOP;

void address_change_start(struct address_change *c) ON_LOOP;

/* Call it when the members or the leader have changed. */
void address_change_update(struct address_change *c,
			   const struct consensus_view *view) ON_LOOP;

/* Call it after membership_stop(), which completes a request in flight. */
void address_change_stop(struct address_change *c) ON_LOOP;
