/*
 * Encodes, decodes and compares Raft configurations (lists of members), which
 * are the payload of CHANGE entries. libraft's decoder checks no bounds, so the
 * bytes are validated first.
 *
 * The encoding is libraft's: a version byte (1) and an 8-byte little-endian
 * count, then for each member an 8-byte id, a NUL-terminated address and a role
 * byte. Zeros pad it to a multiple of 8 bytes.
 *
 * libraft has no role for a learner. A learner is a standby whose address has
 * the prefix "learner@", so the mark goes wherever the configuration goes.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <raft.h>

#include "store/format/entry.h"

/*
 * Decodes a configuration. *out is unchanged on failure. `allow_spare` accepts
 * the role RAFT_SPARE, which GUARD_NO_TIMER_SPIN forbids.
 * Errors: -EBADMSG if the bytes are malformed, there are no or too many
 * members, an address is empty or too long, an id is 0, an id or address occurs
 * twice, or a role is not allowed.
 * Owns: the caller, until raft_configuration_close().
 */
int configuration_decode(const void *buf, size_t len, bool allow_spare,
			 struct raft_configuration *out);

/*
 * These return a copy, the second one without member `id`.
 * Owns: the caller, until raft_configuration_close().
 */
struct raft_configuration
configuration_copy(const struct raft_configuration *configuration);
struct raft_configuration
configuration_without(const struct raft_configuration *configuration,
		      uint64_t id);

/* Encodes a configuration as a CHANGE. Owns: the caller, one reference. */
struct entry *configuration_entry(const struct raft_configuration *c);

/* Returns the member with this id, or NULL. */
const struct raft_server *
configuration_find(const struct raft_configuration *configuration, uint64_t id);

unsigned configuration_voters(const struct raft_configuration *configuration);

bool configuration_is_learner(const struct raft_server *server);
/* Returns the member's address without the mark of a learner. */
const char *configuration_address(const struct raft_server *server);

/*
 * Appends a member. Errors: -EINVAL if the id is 0, or the address is empty,
 * too long or has the mark of a learner; -EEXIST if either is in use.
 */
int configuration_add(struct raft_configuration *configuration, uint64_t id,
		      const char *address, int role, bool learner);

/*
 * Returns a copy in which member `id` is a voter.
 * Owns: the caller, until raft_configuration_close().
 */
struct raft_configuration
configuration_promote(const struct raft_configuration *configuration,
		      uint64_t id);

/*
 * Copies a configuration, giving member i the address addresses[i].
 * Errors: those of configuration_add().
 * Owns: the caller, until raft_configuration_close().
 */
int configuration_readdress(const struct raft_configuration *configuration,
			    const char *const *addresses,
			    struct raft_configuration *out);

/*
 * Returns whether libraft can safely go from one configuration to the other
 * (GUARD_SINGLE_CHANGE). The members must keep their order, and the change must
 * add one member at the end, remove one, change one role, or change only
 * addresses. The quorum does not depend on addresses, so any number of them may
 * change at once.
 */
bool configuration_is_single_step(const struct raft_configuration *from,
				  const struct raft_configuration *to);
