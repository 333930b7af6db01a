/*
 * Tests when the byte and inode quotas are reported as exhausted.
 */
#include "cluster/node/quota.h"
#include "tests/lib/test.h"

enum { LIMIT = 10 * COMMAND_DATA_MAX, INODES = 10 };

/* Applies one command with this result, and returns the status after it. */
static struct node_quota apply(struct quota *quota, uint64_t bytes_max,
			       struct store_usage usage, int code)
{
	const struct command command = {
		.type = COMMAND_SESSION_OPEN, .session = 1, .seq = 1};
	const struct command_result result = {.code = code};
	size_t size = COMMAND_HEADER + command_size(&command);
	struct entry *entry = entry_new(ENTRY_COMMAND, (uint32_t)size);
	struct command_batch batch;

	command_batch_begin(&batch, entry->data, size);
	batch.limits.bytes_max = bytes_max;
	batch.limits.inodes_max = INODES;
	command_batch_add(&batch, &command);
	(void)command_batch_end(&batch, 0);
	quota_applied(quota, entry, &result, 1, &usage);
	entry_unref(entry);
	return quota_status(quota, &usage);
}

static bool exhausted(struct quota *quota, uint64_t bytes, int code)
{
	return apply(quota, LIMIT, (struct store_usage){.bytes = bytes}, code)
		.bytes_exhausted;
}

TEST(enospc_near_the_limit_counts_until_usage_changes)
{
	struct quota quota = {0};

	assert_false(exhausted(&quota, LIMIT - 5, 0));
	assert_true(exhausted(&quota, LIMIT - 5, -ENOSPC));
	assert_true(exhausted(&quota, LIMIT - 5, 0));
	assert_false(exhausted(&quota, LIMIT - 500, 0));
	assert_false(exhausted(&quota, LIMIT - 5, 0));
	assert_true(exhausted(&quota, LIMIT, 0));
}

TEST(an_oversized_request_exhausts_nothing)
{
	struct quota quota = {0};

	assert_false(exhausted(&quota, LIMIT - COMMAND_DATA_MAX - 1, -ENOSPC));
}

TEST(a_new_limit_ends_the_exhaustion)
{
	const struct store_usage usage = {.bytes = LIMIT - 5};
	struct quota quota = {0};

	assert_true(exhausted(&quota, usage.bytes, -ENOSPC));
	assert_false(apply(&quota, LIMIT + 9000, usage, 0).bytes_exhausted);
	assert_false(apply(&quota, 0, usage, -ENOSPC).bytes_exhausted);
}

TEST(a_refused_inode_does_not_count_against_the_bytes)
{
	const struct store_usage usage = {.bytes = LIMIT - 5, .inodes = INODES};
	struct quota quota = {0};
	struct node_quota status = apply(&quota, LIMIT, usage, -ENOSPC);

	assert_true(status.inodes_exhausted);
	assert_false(status.bytes_exhausted);
}

TEST(a_new_leader_counts_before_its_first_entry)
{
	const struct wire_settings leader = {.quota_bytes = LIMIT + 9000};
	const struct store_usage usage = {.bytes = LIMIT - 5};
	struct quota quota = {0};

	assert_true(exhausted(&quota, usage.bytes, -ENOSPC));
	quota_set_leader(&quota, &leader);
	assert_int_equal(quota_status(&quota, &usage).bytes_max, LIMIT + 9000);
	assert_int_equal(quota_status(&quota, &usage).inodes_max, 0);
	assert_false(quota_status(&quota, &usage).bytes_exhausted);
	quota_set_leader(&quota, NULL);
	assert_int_equal(quota_status(&quota, &usage).bytes_max, LIMIT);
}
