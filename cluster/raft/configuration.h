/*
 * Configurations of the members as bytes of a CHANGE entry: checked before
 * libraft decodes them (it trusts the bytes), and changed one member at a time.
 *
 * The encoding is libraft's: a version byte (1), a little-endian count of 8
 * bytes, then for each member an id of 8 bytes, the address with its NUL, and
 * a byte for the role; padded with zeros to 8 bytes.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <raft.h>

#include "store/format/entry.h"

/*
 * Decodes; *out is unchanged on failure. allow_spare: see guard F.
 * Errors: -EBADMSG not such bytes, too many members, an empty or too long
 * address, an id that is 0 or there twice, a role that this program never
 * gives. Owns: raft_configuration_close() it.
 */
int configuration_decode(const void *buf, size_t len, bool allow_spare,
			 struct raft_configuration *out);

/* A copy. Owns: raft_configuration_close() it. */
struct raft_configuration
configuration_copy(const struct raft_configuration *configuration);

/* A CHANGE entry that says this. Owns: the caller, one reference. */
struct entry *configuration_entry(const struct raft_configuration *c);

const struct raft_server *
configuration_find(const struct raft_configuration *configuration, uint64_t id);

/* How many members vote. */
unsigned configuration_voters(const struct raft_configuration *configuration);

/*
 * The same members with other addresses: addresses[i] is the i-th one's.
 * Errors: -EINVAL one is empty or too long; -EEXIST one is there twice.
 * Owns: raft_configuration_close() it.
 */
int configuration_readdress(const struct raft_configuration *configuration,
			    const char *const *addresses,
			    struct raft_configuration *out);

/*
 * Whether the new one differs by one member added at the end, one removed, one
 * role, or in addresses alone, and keeps the order: what libraft survives
 * (guard B). Who votes does not depend on addresses, so any number of them may
 * change at once.
 */
bool configuration_is_single_step(const struct raft_configuration *from,
				  const struct raft_configuration *to);
