/*
 * Gives a handler the kernel's message, which libfuse hides. A request that may
 * wait indefinitely keeps a copy, so that the next daemon can process it again
 * after a reload.
 *
 * Thread: any.
 */
#pragma once

#include "fs/saved/ledger.h"

struct message {
	uint64_t words[SAVED_REQUEST_MAX / sizeof(uint64_t)];
	size_t len;
	struct saved_request queued; /* Its LOCK, or zeros if it has none. */
};

/* Sets the message that this thread is about to pass to libfuse. */
void message_begin(const void *bytes, size_t len, struct saved_request queued);

/* Returns the opcode of that message once, and 0 after that. */
uint32_t message_take_opcode(void);

/* Returns the start of that message. Only the handler may call it. */
struct message message_copy(void);

void message_save(const struct message *message, struct ledger *state);
