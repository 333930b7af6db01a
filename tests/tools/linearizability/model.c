/*
 * What each operation does to a key, all at once. A key is a file or a lock.
 *
 * A file is absent, or a sequence of tokens: its content's number. A lock is
 * the set of those who hold it, a bit for each client of the group, and a bit
 * that says that it is held by one alone.
 *
 * Thread: any one at a time.
 */
#include "tests/tools/linearizability/history.h"

#define LOCK_ALONE (UINT64_C(1) << 63)

_Static_assert(HISTORY_LOCK_CLIENTS_MAX < 63, "a bit each, and one more");

bool history_only_looks(const struct history_event *event)
{
	return event->operation == HISTORY_READ ||
	       (event->result != HISTORY_OK && event->result != HISTORY_MAYBE);
}

static bool step_lock(uint64_t *word, const struct history_event *event)
{
	uint64_t me = UINT64_C(1) << event->client;
	uint64_t others = *word & ~(me | LOCK_ALONE);
	bool is_busy = others != 0 && (event->operation == HISTORY_LOCK ||
				       (*word & LOCK_ALONE) != 0);

	if (event->operation == HISTORY_UNLOCK) {
		if ((*word & me) == 0) {
			return false;
		}
		*word = others;
		return true;
	}
	if (event->result == HISTORY_BUSY) {
		/* Who waits for it alone stands before who would share it. */
		return others != 0;
	}
	if (is_busy) {
		return false;
	}
	*word = event->operation == HISTORY_LOCK ? me | LOCK_ALONE
						 : others | me;
	return true;
}

/* What needs a file that is there; `*other` is that of a rename. */
static bool step_name(uint64_t *word, uint64_t *other,
		      const struct history_event *event)
{
	bool is_there = *word != CONTENT_ABSENT;
	uint64_t content = *word;

	if (event->result == HISTORY_NONE) {
		return !is_there;
	}
	if (event->operation == HISTORY_CREATE) {
		if (event->result == HISTORY_EXISTS) {
			return is_there;
		}
		if (!is_there) {
			*word = CONTENT_EMPTY;
		}
		return !is_there;
	}
	if (!is_there) {
		return false;
	}
	*word = CONTENT_ABSENT;
	if (event->operation == HISTORY_RENAME) {
		*other = content;
	}
	return true;
}

bool history_step(struct contents *contents, uint64_t *state,
		  const struct history_event *event)
{
	uint64_t *word = &state[event->key];

	switch (event->operation) {
	case HISTORY_SET:
		*word = contents_with(contents, CONTENT_EMPTY, event->token);
		return true;
	case HISTORY_EMPTY:
		*word = CONTENT_EMPTY;
		return true;
	case HISTORY_TOUCH:
		if (*word == CONTENT_ABSENT) {
			*word = CONTENT_EMPTY;
		}
		return true;
	case HISTORY_APPEND:
		*word = contents_with(contents,
				      *word == CONTENT_ABSENT ? CONTENT_EMPTY
							      : (uint32_t)*word,
				      event->token);
		return true;
	case HISTORY_READ:
		return *word == (event->result == HISTORY_NONE
					 ? CONTENT_ABSENT
					 : event->content);
	case HISTORY_LOCK:
	case HISTORY_SHARE:
	case HISTORY_UNLOCK:
		return step_lock(word, event);
	default:
		return step_name(word, &state[event->other], event);
	}
}
