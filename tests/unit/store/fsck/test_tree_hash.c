/* Tests the hash of the tree: what it covers, and what it must not. */
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "store/format/record.h"
#include "store/format/version.h"
#include "store/fsck/tree_hash.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

static uint8_t contents[3 * BLOCK_SIZE];

static int set_up(void **state)
{
	struct store_fixture *f = fixture_new();
	uint64_t ino;

	fixture_raise_version(f, CLUSTER_VERSION_CHECK);
	ino = fixture_create(f, STORE_ROOT_INO, "file", "");
	memset(contents, 'x', sizeof(contents));
	assert_int_equal(
		fixture_write(f, ino, 0, contents, sizeof(contents), 0), 0);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "b", 1, 0), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static struct tree_hash *open_hash(struct store_fixture *f)
{
	assert_on_apply();
	return tree_hash_open(f->store);
}

static struct tree_hash_result finish(struct tree_hash *h, uint64_t step)
{
	struct tree_hash_result result;
	int rv;

	do {
		rv = tree_hash_step(h, step, &result);
	} while (rv > 0);
	assert_int_equal(rv, 0);
	tree_hash_close(h);
	return result;
}

static uint64_t hash_of(struct store_fixture *f)
{
	return finish(open_hash(f), sizeof(contents)).hash;
}

TEST(the_hash_does_not_change_between_releases, FIXTURE)
{
	assert_int_equal(hash_of(f), 0xa9d2d5e394e5894c);
}

TEST(the_size_of_the_steps_does_not_matter, FIXTURE)
{
	assert_int_equal(finish(open_hash(f), 1).hash, hash_of(f));
}

TEST(a_step_reads_only_its_share, FIXTURE)
{
	struct tree_hash *h = open_hash(f);
	struct tree_hash_result result;

	assert_int_equal(tree_hash_step(h, BLOCK_SIZE, &result), 1);
	assert_in_range(result.bytes, BLOCK_SIZE, 2 * BLOCK_SIZE);
	tree_hash_close(h);
}

TEST(later_entries_do_not_count, FIXTURE)
{
	const uint64_t index = f->index;
	const uint64_t revision = store_revision(f->store);
	const uint64_t hash = hash_of(f);
	struct tree_hash *h = open_hash(f);
	struct tree_hash_result result;

	assert_int_equal(fixture_unlink(f, STORE_ROOT_INO, "file"), 0);
	fixture_sweep(f);
	result = finish(h, 1);
	assert_int_equal(result.index, index);
	assert_int_equal(result.revision, revision);
	assert_int_equal(result.hash, hash);
	assert_int_not_equal(hash_of(f), hash);
}

TEST(orphans_do_not_count, FIXTURE)
{
	struct tree_hash_result before;
	struct tree_hash_result after;
	struct store_usage usage;

	assert_int_equal(fixture_unlink(f, STORE_ROOT_INO, "file"), 0);
	before = finish(open_hash(f), 1);
	store_usage(f->store, &usage);
	assert_true(usage.orphan_bytes >= sizeof(contents));
	fixture_sweep(f);
	after = finish(open_hash(f), 1);
	assert_int_equal(before.bytes, after.bytes);
	assert_int_equal(before.hash, after.hash);
}

TEST(each_family_of_the_tree_counts, FIXTURE)
{
	static const enum family families[] = {
		FAMILY_INODE, FAMILY_DENTRY, FAMILY_XATTR,
		FAMILY_DATA,  FAMILY_NAME,   FAMILY_EXPIRY,
	};
	struct key key;

	key_inode(&key, 1000);
	for (size_t i = 0; i < 2 * ARRAY_SIZE(families); i++) {
		const uint64_t hash = hash_of(f);

		/* Adds a record, and then changes only its value. */
		records_put(records_db(f->store), families[i / 2], &key,
			    i % 2 == 0 ? "a" : "b", 1);
		assert_int_not_equal(hash_of(f), hash);
	}
}

TEST(a_check_changes_nothing_and_its_retry_begins_another, FIXTURE)
{
	const uint64_t hash = hash_of(f);
	const uint64_t revision = store_revision(f->store);
	struct command check = {.type = COMMAND_CHECK};

	assert_false(f->results[0].begins_check);
	assert_int_equal(fixture_run(f, check), 0);
	assert_true(f->results[0].begins_check);
	check.session = f->session;
	check.seq = check.floor = f->seq;
	assert_int_equal(fixture_run(f, check), 0);
	assert_true(f->results[0].duplicate && f->results[0].begins_check);
	assert_int_equal(hash_of(f), hash);
	assert_int_equal(store_revision(f->store), revision);
}

TEST(the_hash_covers_the_stored_settings, FIXTURE)
{
	const uint64_t hash = hash_of(f);
	struct command set = {.type = COMMAND_CONFIGURE};

	assert_int_equal(fixture_run(f, set), -EOPNOTSUPP);
	fixture_raise_version(f, CLUSTER_VERSION_CONFIGURE);
	assert_int_equal(fixture_run(f, set), 0);
	assert_int_not_equal(hash_of(f), hash);
	set.target = SETTING_UNSET;
	assert_int_equal(fixture_run(f, set), 0);
	assert_int_equal(hash_of(f), hash);
}

TEST(the_hash_covers_a_mode_from_its_cluster_version, FIXTURE)
{
	const uint64_t hash = hash_of(f);
	const struct command set = {.type = COMMAND_CONFIGURE,
				    .count = SETTING_WITHOUT_QUORUM};

	fixture_raise_version(f, CLUSTER_VERSION_CONFIGURE);
	assert_int_equal(fixture_run(f, set), -EINVAL);
	fixture_raise_version(f, CLUSTER_VERSION_MODES);
	assert_int_equal(fixture_run(f, set), 0);
	assert_int_not_equal(hash_of(f), hash);
}
