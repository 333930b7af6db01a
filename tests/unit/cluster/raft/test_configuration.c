/*
 * Tests encoding, decoding and comparing configurations. They come from the
 * disk and the network, and malformed ones must not reach libraft.
 */
#include "cluster/raft/configuration.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

struct member {
	uint64_t id;
	int role;
};

static struct raft_configuration create(const struct member *members,
					unsigned n)
{
	struct raft_configuration original;
	unsigned i;

	raft_configuration_init(&original);
	for (i = 0; i < n; i++) {
		char address[16] = "127.0.0.1:0";

		address[10] = (char)('0' + members[i].id);
		assert_int_equal(raft_configuration_add(&original,
							members[i].id, address,
							members[i].role),
				 0);
	}
	return original;
}

static const struct member three[] = {
	{1, RAFT_VOTER}, {2, RAFT_VOTER}, {3, RAFT_STANDBY}};

/* Decodes an exact-size copy, so that a sanitizer detects an over-read. */
static int decode(const uint8_t *bytes, size_t len)
{
	struct raft_configuration decoded;
	uint8_t *copy = check_malloc(len == 0 ? 1 : len);
	int rv;

	if (len > 0) {
		memcpy(copy, bytes, len);
	}
	rv = configuration_decode(copy, len, false, &decoded);
	if (rv == 0) {
		assert_in_range(decoded.n, 1, 15);
		raft_configuration_close(&decoded);
	}
	free(copy);
	return rv;
}

TEST(a_configuration_survives_encoding)
{
	struct raft_configuration original = create(three, 3);
	struct raft_configuration again;
	struct entry *entry = configuration_entry(&original);

	assert_int_equal(entry->type, ENTRY_CHANGE);
	assert_int_equal(
		configuration_decode(entry->data, entry->len, false, &again),
		0);
	assert_int_equal(again.n, 3);
	assert_int_equal(configuration_find(&again, 3)->role, RAFT_STANDBY);
	assert_null(configuration_find(&again, 4));
	assert_int_equal(configuration_voters(&again), 2);
	raft_configuration_close(&again);
	raft_configuration_close(&original);
	entry_unref(entry);
}

/* Pins libraft's encoding, which the log and wire formats depend on. */
TEST(the_encoding_is_stable)
{
	static const uint8_t expected[] = {
		1,                                    /* Version. */
		2,   0,   0,   0,   0,   0,   0,   0, /* Count. */
		2,   0,   0,   0,   0,   0,   0,   0, /* Id, address, */
		'1', '2', '7', '.', '0', '.', '0', '.',
		'1', ':', '2', 0,   1,                /* voter. */
		3,   0,   0,   0,   0,   0,   0,   0, /* Id, address, */
		'1', '2', '7', '.', '0', '.', '0', '.',
		'1', ':', '3', 0,   0,  /* standby. */
		0,   0,   0,   0,   0}; /* Padding. */
	struct raft_configuration original = create(three + 1, 2);
	struct entry *entry = configuration_entry(&original);

	assert_int_equal(entry->len, sizeof(expected));
	assert_memory_equal(entry->data, expected, sizeof(expected));
	raft_configuration_close(&original);
	entry_unref(entry);
}

TEST(truncated_input_is_refused)
{
	struct raft_configuration original = create(three, 3);
	struct entry *entry = configuration_entry(&original);
	size_t used = 1 + 8 + 3 * (8 + sizeof("127.0.0.1:1") + 1);
	size_t len;

	for (len = 0; len < used; len++) {
		assert_int_equal(decode(entry->data, len), -EBADMSG);
	}
	assert_int_equal(decode(entry->data, used), 0);
	raft_configuration_close(&original);
	entry_unref(entry);
}

TEST(flipped_bits_are_handled_safely)
{
	struct raft_configuration original = create(three, 3);
	struct entry *entry = configuration_entry(&original);
	size_t at;
	unsigned bit;

	for (at = 0; at < entry->len; at++) {
		for (bit = 0; bit < 8; bit++) {
			int rv;

			entry->data[at] ^= (uint8_t)(1U << bit);
			rv = decode(entry->data, entry->len);
			assert_true(rv == 0 || rv == -EBADMSG);
			assert_true(rv != 0 || at != 0);
			entry->data[at] ^= (uint8_t)(1U << bit);
		}
	}
	raft_configuration_close(&original);
	entry_unref(entry);
}

static bool is_step(const struct member *from, unsigned from_n,
		    const struct member *to, unsigned to_n)
{
	struct raft_configuration a = create(from, from_n);
	struct raft_configuration b = create(to, to_n);
	bool step = configuration_is_single_step(&a, &b);

	raft_configuration_close(&a);
	raft_configuration_close(&b);
	return step;
}

TEST(a_step_is_one_member_or_one_role)
{
	const struct member added[] = {{1, RAFT_VOTER},
				       {2, RAFT_VOTER},
				       {3, RAFT_STANDBY},
				       {4, RAFT_STANDBY}};
	const struct member removed[] = {{1, RAFT_VOTER}, {3, RAFT_STANDBY}};
	const struct member promoted[] = {
		{1, RAFT_VOTER}, {2, RAFT_VOTER}, {3, RAFT_VOTER}};
	const struct member swapped[] = {
		{1, RAFT_VOTER}, {4, RAFT_VOTER}, {3, RAFT_STANDBY}};
	const struct member turned[] = {
		{2, RAFT_VOTER}, {1, RAFT_VOTER}, {3, RAFT_STANDBY}};
	const struct member both[] = {{1, RAFT_VOTER}, {3, RAFT_VOTER}};

	assert_true(is_step(three, 3, added, 4));
	assert_true(is_step(three, 3, removed, 2));
	assert_true(is_step(three, 3, promoted, 3));
	assert_false(is_step(three, 3, three, 3));
	assert_false(is_step(three, 3, swapped, 3));
	assert_false(is_step(three, 3, turned, 3));
	assert_false(is_step(three, 3, both, 2)); /* Removed and promoted. */
	assert_false(is_step(added, 4, removed, 2));
	assert_false(is_step(removed, 2, added, 4));
}

TEST(addresses_change_alone)
{
	struct raft_configuration original = create(three, 3);
	struct raft_configuration moved;
	struct raft_configuration both;
	const char *swapped[] = {"127.0.0.1:2", "127.0.0.1:1", "h:3"};
	const char *twice[] = {"127.0.0.1:2", "127.0.0.1:2", "h:3"};
	const char *empty[] = {"127.0.0.1:1", "", "h:3"};
	const char *old[] = {"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"};

	assert_int_equal(configuration_readdress(&original, twice, &moved),
			 -EEXIST);
	assert_int_equal(configuration_readdress(&original, empty, &moved),
			 -EINVAL);
	assert_int_equal(configuration_readdress(&original, swapped, &moved),
			 0);
	assert_string_equal(moved.servers[0].address, "127.0.0.1:2");
	assert_int_equal(moved.servers[2].role, RAFT_STANDBY);
	assert_true(configuration_is_single_step(&original, &moved));
	assert_int_equal(configuration_readdress(&original, old, &both), 0);
	assert_false(configuration_is_single_step(&original, &both));
	both.servers[0].role = RAFT_STANDBY;
	both.servers[2].role = RAFT_VOTER;
	assert_false(configuration_is_single_step(&moved, &both));
	raft_configuration_close(&both);
	raft_configuration_close(&moved);
	raft_configuration_close(&original);
}

TEST(a_learner_keeps_its_mark_until_it_is_promoted)
{
	static const char *const moved[] = {"a:1", "b:1", "c:1"};
	static const char *const clashing[] = {"a:1", "c:1", "c:1"};
	struct raft_configuration added = create(three, 2);
	struct raft_configuration changed;
	struct raft_configuration promoted;

	assert_int_equal(
		configuration_add(&added, 3, "127.0.0.1:2", RAFT_STANDBY, true),
		-EEXIST);
	assert_int_equal(configuration_add(&added, 3, "learner@h:1",
					   RAFT_STANDBY, false),
			 -EINVAL);
	assert_int_equal(
		configuration_add(&added, 3, "h:1", RAFT_STANDBY, true), 0);
	assert_string_equal(added.servers[2].address, "learner@h:1");
	assert_int_equal(
		configuration_add(&added, 4, "h:1", RAFT_STANDBY, false),
		-EEXIST);
	assert_int_equal(configuration_readdress(&added, clashing, &changed),
			 -EEXIST);

	assert_int_equal(configuration_readdress(&added, moved, &changed), 0);
	assert_true(configuration_is_learner(&changed.servers[2]));
	assert_string_equal(configuration_address(&changed.servers[2]), "c:1");

	promoted = configuration_promote(&changed, 3);
	assert_true(configuration_is_single_step(&changed, &promoted));
	assert_int_equal(configuration_voters(&promoted), 3);
	assert_string_equal(promoted.servers[2].address, "c:1");
	raft_configuration_close(&promoted);
	raft_configuration_close(&changed);
	raft_configuration_close(&added);
}
