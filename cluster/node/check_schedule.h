/*
 * Decides when the leader starts a check (tree_check.h).
 *
 * 1. A check is due CHECK_DELAY_MS after a request, and CHECK_PERIOD_MS after
 *    the previous one. A user's check counts like the leader's.
 * 2. None starts while a member is hashing, because it would cancel that.
 * 3. None starts during the rest, a pause that follows each check. It lasts
 *    CHECK_REST_FACTOR times as long as the hashing took, and at least
 *    CHECK_DELAY_MS.
 *
 * Every member keeps the schedule, so elections neither postpone a check nor
 * shorten a rest.
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

enum {
	CHECK_DELAY_MS = 60 * 1000, /* A member has this long to catch up. */
	CHECK_PERIOD_MS = 24 * 60 * 60 * 1000,
	CHECK_REST_FACTOR = 100,
	/* A hang in the hashing adds at most this much to hashed_ms. */
	CHECK_STEP_MAX_MS = 10 * 1000,
};

/* The state of this node and of the connected members. */
struct check_progress {
	uint64_t index; /* Of the last check that this node has applied. */
	uint64_t bytes; /* The total that these nodes have hashed. */
	bool is_hashing;
	bool is_unsettled; /* A member is unchecked, or differs. */
};

/* Starts zeroed. */
struct check_schedule {
	struct check_progress last;
	uint64_t progress_ms; /* When `last` changed. */
	uint64_t hashed_ms;   /* The duration of the current hashing. */
	uint64_t rest_end_ms;
	uint64_t due_ms; /* 0: never. */
};

void check_schedule_request(struct check_schedule *s, uint64_t now_ms);

/* Call it after each change of the progress, and periodically. */
void check_schedule_update(struct check_schedule *s,
			   const struct check_progress *p, uint64_t now_ms);

bool check_schedule_is_due(const struct check_schedule *s, uint64_t now_ms);
