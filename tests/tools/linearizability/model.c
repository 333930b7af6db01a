/*
 * The sequential specification: the atomic effect of each operation on a key.
 *
 * The state of a key is one word. For a file it is a content ID, or
 * CONTENT_ABSENT. For a lock it has one bit for each client that holds it, plus
 * LOCK_EXCLUSIVE.
 *
 * Thread: any, one at a time.
 */
#include "tests/tools/linearizability/history.h"

#define LOCK_EXCLUSIVE (UINT64_C(1) << 63)

static_assert(HISTORY_LOCK_CLIENTS_MAX < 63, "the top bit is LOCK_EXCLUSIVE");

bool history_is_read_only(const struct history_op *op)
{
	return op->type == HISTORY_READ ||
	       (op->result != HISTORY_OK && op->result != HISTORY_MAYBE);
}

static bool step_lock(uint64_t *word, const struct history_op *op)
{
	uint64_t self = UINT64_C(1) << op->client;
	uint64_t others = *word & ~(self | LOCK_EXCLUSIVE);
	bool is_busy = others != 0 && (op->type == HISTORY_LOCK ||
				       (*word & LOCK_EXCLUSIVE) != 0);

	if (op->type == HISTORY_UNLOCK) {
		if ((*word & self) == 0) {
			return false;
		}
		*word = others;
		return true;
	}
	if (op->result == HISTORY_BUSY) {
		/*
		 * Any other holder justifies busy, even for a shared request:
		 * it may be queued behind an exclusive waiter.
		 */
		return others != 0;
	}
	if (is_busy) {
		return false;
	}
	*word = op->type == HISTORY_LOCK ? self | LOCK_EXCLUSIVE
					 : others | self;
	return true;
}

/* Applies create, unlink or rename. `target` is the target of a rename. */
static bool step_namespace(uint64_t *word, uint64_t *target,
			   const struct history_op *op)
{
	bool exists = *word != CONTENT_ABSENT;
	uint64_t content = *word;

	if (op->result == HISTORY_NONE) {
		return !exists;
	}
	if (op->type == HISTORY_CREATE) {
		if (op->result == HISTORY_EXISTS) {
			return exists;
		}
		if (!exists) {
			*word = CONTENT_EMPTY;
		}
		return !exists;
	}
	if (!exists) {
		return false;
	}
	*word = CONTENT_ABSENT;
	if (op->type == HISTORY_RENAME) {
		*target = content;
	}
	return true;
}

bool history_step(struct contents *contents, uint64_t *state,
		  const struct history_op *op)
{
	uint64_t *word = &state[op->key];

	switch (op->type) {
	case HISTORY_SET:
		*word = contents_append(contents, CONTENT_EMPTY, op->token);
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
		*word = contents_append(contents,
					*word == CONTENT_ABSENT
						? CONTENT_EMPTY
						: (uint32_t)*word,
					op->token);
		return true;
	case HISTORY_READ:
		return *word == (op->result == HISTORY_NONE ? CONTENT_ABSENT
							    : op->content);
	case HISTORY_LOCK:
	case HISTORY_SHARE:
	case HISTORY_UNLOCK:
		return step_lock(word, op);
	default:
		return step_namespace(word, &state[op->target], op);
	}
}
