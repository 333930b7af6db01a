/* Holds each thread's current message; see message.h. */
#include "fs/request/message.h"

#include <string.h>
#include <sys/param.h>

#include <linux/fuse.h>

static thread_local struct {
	const void *bytes;
	size_t len;
	struct saved_request queued;
	uint32_t opcode; /* 0 after message_take_opcode(). */
} current;

void message_begin(const void *bytes, size_t len, struct saved_request queued)
{
	struct fuse_in_header header = {0};

	memcpy(&header, bytes, MIN(len, sizeof(header)));
	current.opcode = header.opcode;
	current.bytes = bytes;
	current.len = len;
	current.queued = queued;
}

uint32_t message_take_opcode(void)
{
	const uint32_t opcode = current.opcode;

	current.opcode = 0;
	return opcode;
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
