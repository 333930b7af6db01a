/*
 * Fuzzes configuration_decode(), which shields libraft from malformed bytes. A
 * configuration that decodes must be valid and survive encoding again.
 *
 * Input:
 *    byte 0    bit 0: allow the role RAFT_SPARE
 *    the rest  the encoded configuration
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/raft/configuration.h"
#include "cluster/raft/consensus.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

static void check_members(const struct raft_configuration *c)
{
	unsigned i;

	CHECK(c->n > 0 && c->n <= CONSENSUS_MEMBERS_MAX);
	CHECK(configuration_voters(c) <= c->n);
	for (i = 0; i < c->n; i++) {
		CHECK(c->servers[i].id != 0);
		CHECK(strlen(c->servers[i].address) > 0);
		CHECK(strlen(c->servers[i].address) < CONSENSUS_ADDRESS_MAX);
		CHECK(configuration_find(c, c->servers[i].id) ==
		      &c->servers[i]);
	}
	CHECK(!configuration_is_single_step(c, c));
}

static void check_round_trip(const struct raft_configuration *c)
{
	struct entry *entry = configuration_entry(c);
	struct entry *second;
	struct raft_configuration again;

	CHECK(configuration_decode(entry->data, entry->len, true, &again) == 0);
	second = configuration_entry(&again);
	CHECK(second->len == entry->len);
	CHECK(memcmp(second->data, entry->data, entry->len) == 0);
	entry_unref(second);
	entry_unref(entry);
	raft_configuration_close(&again);
}

/* A misplaced mark of a learner decodes, but is refused in a new address. */
static void check_readdress(const struct raft_configuration *c)
{
	const char *addresses[CONSENSUS_MEMBERS_MAX];
	struct raft_configuration same;
	bool has_mark = false;
	int rv;

	for (unsigned i = 0; i < c->n; i++) {
		addresses[i] = configuration_address(&c->servers[i]);
		has_mark |= strstr(c->servers[i].address, "learner@") != NULL;
	}
	rv = configuration_readdress(c, addresses, &same);
	if (rv != 0) {
		CHECK(has_mark && (rv == -EINVAL || rv == -EEXIST));
		return;
	}
	CHECK(!configuration_is_single_step(c, &same));
	raft_configuration_close(&same);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	size_t len = size == 0 ? 0 : size - 1;
	uint8_t *buf = fuzz_copy(data + (size == 0 ? 0 : 1), len);
	struct raft_configuration c;
	int rv = configuration_decode(buf, len, size > 0 && (data[0] & 1) != 0,
				      &c);

	CHECK(rv == 0 || rv == -EBADMSG);
	if (rv == 0) {
		check_members(&c);
		check_round_trip(&c);
		check_readdress(&c);
		raft_configuration_close(&c);
		fuzz_accept();
	}
	free(buf);
}

static void seed(const char *name, unsigned n)
{
	static const char *const addresses[] = {"127.0.0.1:8740", "[::1]:8741",
						"host.example:8742"};
	static const int roles[] = {RAFT_VOTER, RAFT_STANDBY, RAFT_SPARE};
	struct raft_configuration c;
	struct entry *entry;
	uint8_t *input;
	unsigned i;

	raft_configuration_init(&c);
	for (i = 0; i < n; i++) {
		CHECK(raft_configuration_add(&c, i + 1, addresses[i],
					     roles[i]) == 0);
	}
	entry = configuration_entry(&c);
	input = check_malloc(entry->len + 1);
	input[0] = 1;
	memcpy(input + 1, entry->data, entry->len);
	fuzz_seed(name, input, entry->len + 1);
	free(input);
	entry_unref(entry);
	raft_configuration_close(&c);
}

void fuzz_make_seeds(void)
{
	seed("one", 1);
	seed("three", 3);
}
