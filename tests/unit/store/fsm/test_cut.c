/* store/fsm/cut: a truncation removes what the file held at its open. */
#include <stdlib.h>

#include "store/format/record.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

static uint64_t ino; /* The file of each test. It begins as "old". */

static int set_up_old(void **state)
{
	*state = fixture_new();
	fixture_raise_version(*state, CLUSTER_VERSION_CUT - 1);
	ino = fixture_create(*state, STORE_ROOT_INO, "log", "old");
	return 0;
}

static int set_up(void **state)
{
	(void)set_up_old(state);
	fixture_raise_version(*state, CLUSTER_VERSION_CUT);
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* Returns the command that commits an open with O_TRUNC of this moment. */
static struct command open_now(struct store_fixture *f)
{
	const struct inode now = fixture_getattr(f, ino);

	return (struct command){
		.type = COMMAND_CUT,
		.ino = ino,
		.seen = {now.written, now.size, now.appended_total},
	};
}

static struct command with(struct command cut, uint32_t flags, const char *text)
{
	cut.flags = flags;
	cut.data = (const uint8_t *)text;
	cut.data_len = (uint32_t)strlen(text);
	return cut;
}

static void put(struct store_fixture *f, uint64_t offset, const char *text,
		uint32_t flags)
{
	assert_int_equal(
		fixture_write(f, ino, offset, text, strlen(text), flags), 0);
}

static void append(struct store_fixture *f, const char *text)
{
	put(f, 0, text, COMMAND_APPEND);
}

static void leaves(struct store_fixture *f, struct command cut,
		   const char *text)
{
	assert_int_equal(fixture_run(f, cut), 0);
	fixture_assert_contents(f, ino, text, strlen(text));
}

TEST(a_cut_empties_a_file_that_nobody_has_written, FIXTURE)
{
	append(f, "1");
	leaves(f, open_now(f), "");
}

TEST(a_cut_keeps_the_bytes_that_were_added_since_the_open, FIXTURE)
{
	const struct command cut = open_now(f);

	put(f, 3, "1", 0);
	append(f, "2");
	leaves(f, cut, "12");
	leaves(f, cut, "12");
}

TEST(a_first_write_goes_before_the_appended_bytes, FIXTURE)
{
	struct command cut;

	append(f, "1");
	cut = open_now(f);
	append(f, "2");
	leaves(f, with(cut, COMMAND_REPLACE, "long"), "long2");
	leaves(f, with(cut, COMMAND_REPLACE, "v"), "v2");
}

TEST(a_first_write_with_o_append_is_still_a_value, FIXTURE)
{
	const struct command cut = open_now(f);
	const uint32_t flags = COMMAND_REPLACE | COMMAND_APPEND;

	append(f, "1");
	leaves(f, with(cut, flags, "a"), "1a");
	leaves(f, with(cut, flags, "b"), "b");
}

TEST(a_line_between_two_opens_goes_with_the_second, FIXTURE)
{
	const struct command first = open_now(f);
	struct command second;

	append(f, "1");
	second = open_now(f);
	append(f, "2");
	leaves(f, first, "12");
	leaves(f, second, "2");
}

TEST(such_a_line_also_goes_from_behind_a_later_value, FIXTURE)
{
	const struct command first = open_now(f);
	struct command second;

	append(f, "1");
	second = open_now(f);
	append(f, "2");
	leaves(f, with(first, COMMAND_REPLACE, "new"), "new12");
	leaves(f, second, "new2");
	assert_int_equal(f->results[0].value, 3);
}

TEST(a_value_that_was_written_over_all_old_bytes_stays, FIXTURE)
{
	const struct command cut = open_now(f);

	put(f, 0, "new", 0);
	leaves(f, with(cut, COMMAND_FORCE, ""), "new");
}

TEST(only_force_removes_a_value_that_was_changed_in_place, FIXTURE)
{
	const struct command cut = open_now(f);

	put(f, 0, "OL", 0);
	append(f, "1");
	assert_int_equal(fixture_run(f, cut), -EBUSY);
	fixture_assert_contents(f, ino, "OLd1", 4);
	leaves(f, with(cut, COMMAND_FORCE, ""), "1");
}

TEST(a_cut_moves_blocks_and_holes, FIXTURE)
{
	enum { SIZE = 3 * BLOCK_SIZE };
	const struct command cut = open_now(f);
	char *want = calloc(1, SIZE);

	put(f, 3, "a", 0);
	put(f, SIZE + 2, "z", 0);
	assert_int_equal(fixture_run(f, cut), 0);
	want[0] = 'a';
	want[SIZE - 1] = 'z';
	fixture_assert_contents(f, ino, want, SIZE);
	free(want);
}

TEST(a_cut_keeps_at_most_16_mib, FIXTURE)
{
	const struct command cut = open_now(f);

	assert_int_equal(fixture_resize(f, ino, 3 + COMMAND_KEEP_MAX), 0);
	append(f, "1");
	assert_int_equal(fixture_run(f, cut), -EBUSY);
	assert_int_equal(fixture_getattr(f, ino).size, 4 + COMMAND_KEEP_MAX);
}

TEST(a_cut_on_a_full_disk_keeps_at_most_a_block, FIXTURE)
{
	const struct command cut = with(open_now(f), COMMAND_DISK_FULL, "");

	assert_int_equal(fixture_resize(f, ino, 3 + BLOCK_SIZE), 0);
	assert_int_equal(fixture_run(f, cut), 0);
	assert_int_equal(fixture_getattr(f, ino).size, BLOCK_SIZE);
}

TEST(a_cut_on_a_full_disk_copies_no_more_but_can_empty_the_file, FIXTURE)
{
	const struct command cut = with(open_now(f), COMMAND_DISK_FULL, "");

	assert_int_equal(fixture_resize(f, ino, 4 + BLOCK_SIZE), 0);
	assert_int_equal(fixture_run(f, cut), -EBUSY);
	leaves(f, with(open_now(f), COMMAND_DISK_FULL, ""), "");
}

TEST(the_cuts_of_one_entry_share_that_limit, FIXTURE)
{
	struct command cuts[2] = {open_now(f)};

	assert_int_equal(fixture_resize(f, ino, 3 + COMMAND_KEEP_MAX), 0);
	ino = fixture_create(f, STORE_ROOT_INO, "other", "old");
	cuts[1] = open_now(f);
	append(f, "1");
	assert_int_equal(fixture_apply(f, fixture_entry(f, cuts, 2)), 0);
	assert_int_equal(f->results[0].code, 0);
	assert_int_equal(f->results[1].code, -EBUSY);
	leaves(f, with(open_now(f), COMMAND_REPLACE, "v"), "v");
}

TEST(a_first_write_before_too_many_bytes_goes_in_place, FIXTURE)
{
	char *block = calloc(1, COMMAND_DATA_MAX);
	const struct command cut = open_now(f);

	leaves(f, cut, "");
	for (size_t n = 0; n <= COMMAND_KEEP_MAX; n += COMMAND_DATA_MAX) {
		assert_int_equal(fixture_write(f, ino, 0, block,
					       COMMAND_DATA_MAX,
					       COMMAND_APPEND),
				 0);
	}
	assert_int_equal(fixture_run(f, with(cut, COMMAND_REPLACE, "v")), 0);
	assert_int_equal(fixture_getattr(f, ino).size,
			 COMMAND_KEEP_MAX + COMMAND_DATA_MAX);
	assert_int_equal(store_read(f->store, NULL, ino, 0, block, 1, NULL), 1);
	assert_int_equal(block[0], 'v');
	free(block);
}

TEST(version_7_refuses_a_cut_and_stores_nothing_for_it, struct store_fixture *f,
     set_up_old, tear_down)
{
	put(f, 1, "x", 0);
	append(f, "1");
	assert_int_equal(fixture_getattr(f, ino).in_place, 0);
	assert_int_equal(fixture_getattr(f, ino).appended_total, 0);
	assert_int_equal(fixture_run(f, open_now(f)), -EOPNOTSUPP);
	fixture_raise_version(f, CLUSTER_VERSION_CUT);
	leaves(f, open_now(f), "");
}
