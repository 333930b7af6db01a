/* Holds each thread's current message; see message.h. */
#include "fs/request/message.h"

#include <string.h>
#include <sys/param.h>

static _Thread_local struct {
	const void *bytes;
	size_t len;
	struct saved_request queued;
} current;

void message_begin(const void *bytes, size_t len, struct saved_request queued)
{
	current.bytes = bytes;
	current.len = len;
	current.queued = queued;
}

struct message message_copy(void)
{
	struct message copy = {.len = MIN(current.len, sizeof(copy.words)),
			       .queued = current.queued};

	if (copy.len > 0) {
		memcpy(copy.words, current.bytes, copy.len);
	}
	return copy;
}

void message_save(const struct message *message, struct ledger *state)
{
	ledger_add(state,
		   &(struct saved){.kind = SAVED_REQUEST,
				   .request = message->queued,
				   .bytes = (const uint8_t *)message->words,
				   .len = message->len});
}
