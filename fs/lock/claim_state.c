/* The transitions between the states of claim_state.h. */
#include "fs/lock/claim_state.h"

#include "store/base/check.h"

/*
 * An event without a row leaves the state as it is. Several requests can ask at
 * once, so an answer can arrive in any state.
 */
static const struct {
	enum claim_state from;
	enum claim_event event;
	struct claim_step step;
} transitions[] = {
	{CLAIM_NONE, ON_USE, {CLAIM_WANTED, DO_ASK}},
	{CLAIM_NONE, ON_PAGES, {CLAIM_LATE, 0}},
	{CLAIM_NONE, ON_FAILURE, {CLAIM_FAILED, DO_DROP}},
	{CLAIM_NONE, ON_START, {CLAIM_STARTED, 0}},

	{CLAIM_WANTED, ON_USE, {CLAIM_WANTED, DO_ASK}},
	{CLAIM_WANTED, ON_PAGES, {CLAIM_LATE, 0}},
	{CLAIM_WANTED, ON_GRANT, {CLAIM_HELD, DO_PASS}},
	{CLAIM_WANTED, ON_CHANGED, {CLAIM_HELD, DO_PASS}},
	{CLAIM_WANTED, ON_FAILURE, {CLAIM_FAILED, DO_DROP}},
	{CLAIM_WANTED, ON_CLOSE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_LATE, ON_USE, {CLAIM_LATE, DO_ASK}},
	{CLAIM_LATE, ON_TICK, {CLAIM_LATE, DO_ASK}},
	{CLAIM_LATE, ON_GRANT, {CLAIM_HELD, DO_PASS}},
	{CLAIM_LATE, ON_CHANGED, {CLAIM_LOST, DO_DROP | DO_UNLOCK}},
	{CLAIM_LATE, ON_REFUSAL, {CLAIM_LOST, DO_DROP}},
	{CLAIM_LATE, ON_FAILURE, {CLAIM_FAILED, DO_DROP}},
	{CLAIM_LATE, ON_CLOSE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_HELD, ON_USE, {CLAIM_HELD, DO_PASS}},
	{CLAIM_HELD, ON_OLD_PAGE, {CLAIM_LOST, DO_DROP | DO_UNLOCK}},
	{CLAIM_HELD, ON_EXPIRY, {CLAIM_LOST, DO_DROP}},
	{CLAIM_HELD, ON_FAILURE, {CLAIM_FAILED, DO_DROP}},
	{CLAIM_HELD, ON_CLOSE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_LOST, ON_GRANT, {CLAIM_LOST, DO_UNLOCK}},
	{CLAIM_LOST, ON_CHANGED, {CLAIM_LOST, DO_UNLOCK}},
	{CLAIM_LOST, ON_FAILURE, {CLAIM_LOST, DO_DROP}},
	{CLAIM_LOST, ON_CLOSE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_FAILED, ON_EXPIRY, {CLAIM_LOST, 0}},
	{CLAIM_FAILED, ON_FAILURE, {CLAIM_FAILED, DO_DROP}},
	{CLAIM_FAILED, ON_CLOSE, {CLAIM_ENDING, 0}},

	{CLAIM_ENDING, ON_EXPIRY, {CLAIM_NONE, DO_UNLOCK}},
	{CLAIM_ENDING, ON_DUE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_STARTED, ON_TICK, {CLAIM_STARTED, DO_ASK}},
	{CLAIM_STARTED, ON_GRANT, {CLAIM_RUNNING, 0}},
	{CLAIM_STARTED, ON_CHANGED, {CLAIM_OUTDATED, DO_UNLOCK}},
	{CLAIM_STARTED, ON_CLOSE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_RUNNING, ON_EXPIRY, {CLAIM_STARTED, 0}},
	{CLAIM_RUNNING, ON_CLOSE, {CLAIM_NONE, DO_UNLOCK}},

	{CLAIM_OUTDATED, ON_START, {CLAIM_STARTED, 0}},
	{CLAIM_OUTDATED, ON_CLOSE, {CLAIM_NONE, 0}},
};

struct claim_step claim_after(enum claim_state state, enum claim_event event)
{
	for (size_t i = 0; i < ARRAY_SIZE(transitions); i++) {
		if (transitions[i].from == state &&
		    transitions[i].event == event) {
			return transitions[i].step;
		}
	}
	return (struct claim_step){state, 0};
}
