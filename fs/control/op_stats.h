/*
 * Counts and times the FUSE operations of a mount. It takes no lock. A zeroed
 * struct is ready for use.
 *
 * Thread: any.
 */
#pragma once

#include "store/base/histogram.h"

enum {
	OP_STATS_OPCODES = 48,
	OP_STATS_OTHER = 0, /* The opcode of all operations without a name. */
	OP_STATS_ERRNOS = 134,
	OP_STATS_SLOTS = 4096,
};

/* A request that awaits its reply. */
struct op_slot {
	_Atomic uint64_t key; /* 0: a free slot. */
	uint64_t began_us;
	uint32_t opcode;
};

struct op_stats {
	_Atomic uint64_t replies[OP_STATS_OPCODES][OP_STATS_ERRNOS];
	struct histogram durations[OP_STATS_OPCODES];
	struct op_slot slots[OP_STATS_SLOTS];
};

/*
 * Starts to time a request, if its operation has a name. `key` must not be 0,
 * and must differ from those of all unanswered requests.
 */
void op_stats_request(struct op_stats *stats, uint64_t key, uint32_t opcode);

/*
 * Counts a reply that is about to be sent, with 0 or a negative errno. It is
 * counted as OP_STATS_OTHER, without a duration, if its request was not noted
 * or found no free slot.
 */
void op_stats_reply(struct op_stats *stats, uint64_t key, int status);

/* Returns "lookup", "other"... or NULL if the opcode is not counted by name. */
const char *op_stats_name(uint32_t opcode);
