/*
 * Gives a handler the raw bytes of the kernel's request (the "message"), which
 * libfuse hides. A request that may wait indefinitely keeps a copy of them, so
 * that the next daemon can process the request again after a reload.
 *
 * Thread: any.
 */
#pragma once

#include "fs/saved/ledger.h"

struct message {
	uint64_t words[SAVED_REQUEST_MAX / sizeof(uint64_t)];
	size_t len;
	/* Identifies the request's queued LOCK command; zeros if none. */
	struct saved_request queued;
};

/* Sets the message that this thread is about to pass to libfuse. */
void message_begin(const void *bytes, size_t len, struct saved_request queued);

/* Returns the message's opcode at the first call, and 0 at later calls. */
uint32_t message_take_opcode(void);

/* Copies the start of the current message. Only its handler may call this. */
struct message message_copy(void);

void message_save(const struct message *message, struct ledger *state);
