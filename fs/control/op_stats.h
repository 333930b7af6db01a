/*
 * Counts and times the FUSE operations of a mount. It watches the raw messages
 * on the FUSE device, so the handlers need not report anything. It takes no
 * lock. A zeroed struct is ready for use.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>

#include "store/base/histogram.h"

enum {
	OP_STATS_OPCODES = 48,
	OP_STATS_OTHER = 0, /* The opcode of all operations without a name. */
	OP_STATS_ERRNOS = 134,
	OP_STATS_SLOTS = 4096,
};

/* A request that awaits its reply. */
struct op_slot {
	_Atomic uint64_t unique; /* The kernel's ID; 0: a free slot. */
	uint64_t began_us;
	uint32_t opcode;
};

struct op_stats {
	_Atomic uint64_t replies[OP_STATS_OPCODES][OP_STATS_ERRNOS];
	struct histogram durations[OP_STATS_OPCODES];
	struct op_slot slots[OP_STATS_SLOTS];
};

/* Notes a message that was read from the kernel. */
void op_stats_request(struct op_stats *stats, const void *bytes, size_t len);

/*
 * Notes a message that is about to be written to the kernel. `bytes` must hold
 * at least its header. A reply is counted as OP_STATS_OTHER, without a
 * duration, if its operation has no name or its request found no free slot.
 */
void op_stats_reply(struct op_stats *stats, const void *bytes, size_t len);

/* Returns "lookup", "other"... or NULL if the opcode is not counted by name. */
const char *op_stats_name(uint32_t opcode);
