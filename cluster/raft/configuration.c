/*
 * Validation, encoding and comparison of Raft configurations. An allocation
 * failure inside libraft aborts the process, as it does elsewhere.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/raft/configuration.h"
#include "cluster/raft/consensus.h"
#include "store/base/bytes.h"
#include "store/base/check.h"

enum { ENCODING_VERSION = 1 };

#define LEARNER_MARK "learner@"

static bool has_mark(const char *address)
{
	return strncmp(address, LEARNER_MARK, strlen(LEARNER_MARK)) == 0;
}

/* Checks the bounds and values that raft_configuration_decode() trusts. */
static bool is_well_formed(const void *buf, size_t len, bool allow_spare)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	const uint8_t *end;
	uint64_t n;
	uint8_t role;

	if (bytes_get_u8(&r) != ENCODING_VERSION) {
		return false;
	}
	n = bytes_get_u64(&r);
	if (n == 0 || n > CONSENSUS_MEMBERS_MAX) {
		return false;
	}
	for (uint64_t i = 0; i < n; i++) {
		if (bytes_get_u64(&r) == 0 || r.failed) {
			return false;
		}
		end = memchr(r.at, '\0', r.left);
		if (end == NULL || end == r.at ||
		    end - r.at >= CONSENSUS_ADDRESS_MAX) {
			return false;
		}
		(void)bytes_get(&r, (size_t)(end - r.at) + 1);
		role = bytes_get_u8(&r);
		if (role != RAFT_VOTER && role != RAFT_STANDBY &&
		    !(allow_spare && role == RAFT_SPARE)) {
			return false;
		}
	}
	return !r.failed;
}

int configuration_decode(const void *buf, size_t len, bool allow_spare,
			 struct raft_configuration *out)
{
	struct raft_buffer bytes = {.base = (void *)buf, .len = len};
	struct raft_configuration decoded;
	int rv;

	if (!is_well_formed(buf, len, allow_spare)) {
		return -EBADMSG;
	}
	rv = raft_configuration_decode(&bytes, &decoded);
	CHECK(rv != RAFT_NOMEM);
	if (rv != 0) {
		return -EBADMSG; /* A duplicate id or address. */
	}
	*out = decoded;
	return 0;
}

struct raft_configuration
configuration_copy(const struct raft_configuration *configuration)
{
	return configuration_without(configuration, 0); /* No id is 0. */
}

struct raft_configuration
configuration_without(const struct raft_configuration *configuration,
		      uint64_t id)
{
	struct raft_configuration copy;

	raft_configuration_init(&copy);
	for (unsigned i = 0; i < configuration->n; i++) {
		const struct raft_server *s = &configuration->servers[i];

		if (s->id != id) {
			CHECK(raft_configuration_add(&copy, s->id, s->address,
						     s->role) == 0);
		}
	}
	return copy;
}

struct entry *configuration_entry(const struct raft_configuration *c)
{
	struct raft_buffer bytes;
	struct entry *entry;

	CHECK(raft_configuration_encode(c, &bytes) == 0);
	entry = entry_new(ENTRY_CHANGE, (uint32_t)bytes.len);
	memcpy(entry->data, bytes.base, bytes.len);
	raft_free(bytes.base);
	return entry;
}

const struct raft_server *
configuration_find(const struct raft_configuration *configuration, uint64_t id)
{
	for (unsigned i = 0; i < configuration->n; i++) {
		if (configuration->servers[i].id == id) {
			return &configuration->servers[i];
		}
	}
	return NULL;
}

unsigned configuration_voters(const struct raft_configuration *configuration)
{
	unsigned voters = 0;

	for (unsigned i = 0; i < configuration->n; i++) {
		if (configuration->servers[i].role == RAFT_VOTER) {
			voters++;
		}
	}
	return voters;
}

bool configuration_is_learner(const struct raft_server *server)
{
	return server->role == RAFT_STANDBY && has_mark(server->address);
}

const char *configuration_address(const struct raft_server *server)
{
	return server->address +
	       (configuration_is_learner(server) ? strlen(LEARNER_MARK) : 0);
}

int configuration_add(struct raft_configuration *configuration, uint64_t id,
		      const char *address, int role, bool learner)
{
	char marked[CONSENSUS_ADDRESS_MAX];
	int len = snprintf(marked, sizeof(marked), "%s%s",
			   learner ? LEARNER_MARK : "", address);

	if (id == 0 || address[0] == '\0' || has_mark(address) ||
	    (size_t)len >= sizeof(marked)) {
		return -EINVAL;
	}
	for (unsigned i = 0; i < configuration->n; i++) {
		const struct raft_server *s = &configuration->servers[i];

		if (s->id == id ||
		    strcmp(configuration_address(s), address) == 0) {
			return -EEXIST;
		}
	}
	CHECK(raft_configuration_add(configuration, id, marked, role) == 0);
	return 0;
}

struct raft_configuration
configuration_promote(const struct raft_configuration *configuration,
		      uint64_t id)
{
	struct raft_configuration copy;

	raft_configuration_init(&copy);
	for (unsigned i = 0; i < configuration->n; i++) {
		const struct raft_server *s = &configuration->servers[i];
		const bool is_target = s->id == id;

		CHECK(raft_configuration_add(
			      &copy, s->id,
			      is_target ? configuration_address(s) : s->address,
			      is_target ? RAFT_VOTER : s->role) == 0);
	}
	return copy;
}

int configuration_readdress(const struct raft_configuration *configuration,
			    const char *const *addresses,
			    struct raft_configuration *out)
{
	struct raft_configuration changed;
	int rv;

	raft_configuration_init(&changed);
	for (unsigned i = 0; i < configuration->n; i++) {
		const struct raft_server *server = &configuration->servers[i];

		rv = configuration_add(&changed, server->id, addresses[i],
				       server->role,
				       configuration_is_learner(server));
		if (rv != 0) {
			raft_configuration_close(&changed);
			return rv;
		}
	}
	*out = changed;
	return 0;
}

static bool is_prefix(const struct raft_configuration *shorter,
		      const struct raft_configuration *longer)
{
	for (unsigned i = 0; i < shorter->n; i++) {
		if (shorter->servers[i].id != longer->servers[i].id ||
		    shorter->servers[i].role != longer->servers[i].role) {
			return false;
		}
	}
	return true;
}

/* Returns whether `to` is `from` without one of its members. */
static bool is_removal(const struct raft_configuration *from,
		       const struct raft_configuration *to)
{
	unsigned skipped = 0;

	for (unsigned i = 0; i < from->n; i++) {
		unsigned at = i - skipped;

		if (at >= to->n || from->servers[i].id != to->servers[at].id) {
			skipped++;
		} else if (from->servers[i].role != to->servers[at].role) {
			return false;
		}
	}
	return skipped == 1;
}

/* Returns whether exactly one role differs, or no role but some address. */
static bool is_role_or_address_change(const struct raft_configuration *from,
				      const struct raft_configuration *to)
{
	unsigned moved = 0;
	unsigned changed = 0;

	for (unsigned i = 0; i < from->n; i++) {
		const struct raft_server *before = &from->servers[i];
		const struct raft_server *after = &to->servers[i];

		if (before->id != after->id) {
			return false;
		}
		if (before->role != after->role) {
			changed++;
		}
		if (strcmp(before->address, after->address) != 0) {
			moved++;
		}
	}
	return changed == 1 || (changed == 0 && moved > 0);
}

bool configuration_is_single_step(const struct raft_configuration *from,
				  const struct raft_configuration *to)
{
	if (to->n == from->n + 1) {
		return is_prefix(from, to);
	}
	if (to->n + 1 == from->n) {
		return is_removal(from, to);
	}
	return to->n == from->n && is_role_or_address_change(from, to);
}
