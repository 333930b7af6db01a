/*
 * The record of a file that expires, and the limits on such files.
 * huffleraft-format(5) specifies the encoding.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

/* Ten years. */
#define EXPIRY_TTL_MAX_MS (UINT64_C(3650) * 24 * 60 * 60 * 1000)

enum {
	/* Files that have a TTL or are ephemeral. Each takes memory. */
	EXPIRY_FILES_MAX = 65536,
	/* Ephemeral files, all of which a single entry may have to remove. */
	EXPIRY_EPHEMERAL_MAX = 4096,
	/* Files in one COMMAND_EXPIRE. */
	EXPIRY_BATCH_MAX = 256,

	RECORD_EXPIRY_MAX = 28,
};

/* The result value of a SET_EXPIRY that is refused with -EDQUOT. */
enum expiry_limit {
	EXPIRY_LIMIT_CLUSTER,
	EXPIRY_LIMIT_USER,  /* A user other than root may use half of each. */
	EXPIRY_LIMIT_USERS, /* Together they may use three quarters. */
};

/* The attributes through which users set the first two fields of the record. */
#define EXPIRY_TTL_XATTR       "user.huffleraft.ttl"
#define EXPIRY_EPHEMERAL_XATTR "user.huffleraft.ephemeral"

/* A file that has neither a TTL nor a session has no record. */
struct record_expiry {
	uint64_t ttl_ms;  /* Or 0. */
	uint64_t session; /* The file is removed when it ends. Or 0. */
	uint64_t renewed; /* Index of the entry that last restarted the TTL. */
	/* Who last set either; 0 below CLUSTER_VERSION_USER_EXPIRY. */
	uint32_t uid;
};

/* A span on one node's clock that does not count against timeouts. */
struct expiry_gap {
	uint64_t from_ms;
	uint64_t to_ms;
};

/* Returns how much of the gap comes after `start_ms`. */
static inline uint64_t expiry_gap_since(struct expiry_gap gap,
					uint64_t start_ms)
{
	const uint64_t from_ms = MAX(start_ms, gap.from_ms);

	return gap.to_ms - MIN(from_ms, gap.to_ms);
}

/* Returns the length of the record. */
size_t record_expiry_encode(const struct record_expiry *expiry,
			    uint8_t out[RECORD_EXPIRY_MAX]);
/* Errors: -EBADMSG. */
int record_expiry_decode(struct record_expiry *out, const void *buf,
			 size_t len);
