/*
 * Matches FUSE replies to their requests in a hash table with open addressing.
 * A thread claims a slot by compare-and-swap. Only the thread that replies to
 * the same request reads the slot's other fields, and that happens later.
 */
#include "fs/control/op_stats.h"

#include <errno.h>
#include <stddef.h>

#include <linux/fuse.h>

enum {
	PROBES_MAX = 16,
	/*
	 * The opcode of COPY_FILE_RANGE's 64-bit variant (Linux 6.18). libfuse
	 * 3.18 passes both variants to one handler.
	 */
	COPY_FILE_RANGE_64 = 53,
};

/*
 * The operations counted by name. Those without a reply, such as FORGET, are
 * left out, because they would never free their slots.
 */
static const char *const names[OP_STATS_OPCODES] = {
	[OP_STATS_OTHER] = "other",
	[FUSE_LOOKUP] = "lookup",
	[FUSE_GETATTR] = "getattr",
	[FUSE_SETATTR] = "setattr",
	[FUSE_READLINK] = "readlink",
	[FUSE_SYMLINK] = "symlink",
	[FUSE_MKNOD] = "mknod",
	[FUSE_MKDIR] = "mkdir",
	[FUSE_UNLINK] = "unlink",
	[FUSE_RMDIR] = "rmdir",
	[FUSE_RENAME] = "rename",
	[FUSE_LINK] = "link",
	[FUSE_OPEN] = "open",
	[FUSE_READ] = "read",
	[FUSE_WRITE] = "write",
	[FUSE_STATFS] = "statfs",
	[FUSE_RELEASE] = "release",
	[FUSE_FSYNC] = "fsync",
	[FUSE_SETXATTR] = "setxattr",
	[FUSE_GETXATTR] = "getxattr",
	[FUSE_LISTXATTR] = "listxattr",
	[FUSE_REMOVEXATTR] = "removexattr",
	[FUSE_FLUSH] = "flush",
	[FUSE_OPENDIR] = "opendir",
	[FUSE_READDIR] = "readdir",
	[FUSE_RELEASEDIR] = "releasedir",
	[FUSE_FSYNCDIR] = "fsyncdir",
	[FUSE_GETLK] = "getlk",
	[FUSE_SETLK] = "setlk",
	[FUSE_SETLKW] = "setlkw",
	[FUSE_CREATE] = "create",
	[FUSE_FALLOCATE] = "fallocate",
	[FUSE_RENAME2] = "rename2",
	[FUSE_COPY_FILE_RANGE] = "copy_file_range",
};

const char *op_stats_name(uint32_t opcode)
{
	return opcode < OP_STATS_OPCODES ? names[opcode] : NULL;
}

/* The keys are addresses. Hashing them keeps the slots from clustering. */
static struct op_slot *slot_of(struct op_stats *stats, uint64_t key,
			       unsigned probe)
{
	const uint64_t hash = (key * 0x9e3779b97f4a7c15ULL) >> 52;

	static_assert(OP_STATS_SLOTS == 1 << (64 - 52), "the hash is a slot");
	return &stats->slots[(hash + probe) % OP_STATS_SLOTS];
}

void op_stats_request(struct op_stats *stats, uint64_t key, uint32_t opcode)
{
	if (opcode == COPY_FILE_RANGE_64) {
		opcode = FUSE_COPY_FILE_RANGE;
	}
	if (opcode == OP_STATS_OTHER || op_stats_name(opcode) == NULL) {
		return;
	}
	for (unsigned probe = 0; probe < PROBES_MAX; probe++) {
		struct op_slot *slot = slot_of(stats, key, probe);
		uint64_t none = 0;

		if (atomic_compare_exchange_strong(&slot->key, &none, key)) {
			slot->opcode = opcode;
			slot->began_us = histogram_clock_us();
			return;
		}
	}
}

/* Records a request's duration and frees its slot. Returns its opcode. */
static uint32_t end_request(struct op_stats *stats, uint64_t key)
{
	for (unsigned probe = 0; probe < PROBES_MAX; probe++) {
		struct op_slot *slot = slot_of(stats, key, probe);

		if (atomic_load(&slot->key) == key) {
			const uint32_t opcode = slot->opcode;

			histogram_record(&stats->durations[opcode],
					 histogram_clock_us() - slot->began_us);
			atomic_store_explicit(&slot->key, 0,
					      memory_order_release);
			return opcode;
		}
	}
	return OP_STATS_OTHER;
}

void op_stats_reply(struct op_stats *stats, uint64_t key, int status)
{
	const uint32_t opcode = end_request(stats, key);
	const uint32_t error = -(uint32_t)status;

	counter_increment(
		&stats->replies[opcode][error < OP_STATS_ERRNOS ? error : EIO]);
}
