/*
 * Tests the format of the saved state. SAMPLE is tests/compat/saved_state_1,
 * which has one record of each kind of version 1, with the numbers 1, 2, 3...
 * Never regenerate it.
 */
#include "fs/saved/record.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

#define BYTES(text) .bytes = (const uint8_t *)(text), .len = sizeof(text) - 1

static const struct saved sample[] = {
	{SAVED_HEADER, .header = {.magic = SAVED_MAGIC, .version = 1}},
	{SAVED_REF, .ref = {.ino = 1,
			    .lookups = 2,
			    .keeps_file = 3,
			    .keeps_open = 4,
			    .is_wal_index = 5,
			    .type = 6}},
	{SAVED_PAGES, .pages = {.ino = 1, .handles = 2, .writers = 3}},
	{SAVED_CACHED,
	 .cached = {.ino = 1, .target = 2, .is_ambiguous = 3, .until_ms = 4},
	 BYTES("name")},
	{SAVED_GENERATION, .generation = {.ino = 1, .generation = 2}},
	{SAVED_POLL, .poll_handle = 1},
	{SAVED_INOTIFY, .inotify = {.replayed = 1}},
	{SAVED_NODE, .node = {.session = 1,
			      .next_seq = 2,
			      .inos_next = 3,
			      .inos_end = 4,
			      .spare_next = 5,
			      .spare_end = 6,
			      .quorum_lost_ms = 7,
			      .had_unknown_outcome = 8}},
	{SAVED_EXPIRED, .expired_ino = 1},
	{SAVED_PROVISIONAL,
	 .provisional = {.ino = 1,
			 .parent = 2,
			 .mode = 3,
			 .uid = 4,
			 .gid = 5,
			 .creator_gid = 6,
			 .time_ns = 7,
			 .created_ms = 8},
	 BYTES("new")},
	{SAVED_ALIAS, .alias = {.ino = 1, .real = 2}},
	{SAVED_HANDLE, .handle = {.id = 1,
				  .ino = 2,
				  .uid = 3,
				  .tid = 4,
				  .process = 5,
				  .keeps_view = 6,
				  .unreadable = 7,
				  .for_exec = 8,
				  .pending = 9,
				  .truncate = 10,
				  .truncated_ns = 11,
				  .seen_written = 12,
				  .truncated_by = 13,
				  .unreported_errno = 14,
				  .reported_size = 15,
				  .seeked_end = 16,
				  .due_ms = 17,
				  .view_read_start = 18,
				  .view_ended = 19,
				  .view_released = 20,
				  .view_end = 21,
				  .view_rewritten = 22,
				  .last_from = 23,
				  .last_to = 24}},
	{SAVED_OWNER, .owner = {.handle = 1,
				.kernel_id = 2,
				.kind = 3,
				.id = 4,
				.session = 5,
				.granted = 6}},
	{SAVED_CLEANUP, .cleanup = {.ino = 1,
				    .session = 2,
				    .seq = 3,
				    .owner = 4,
				    .kind = 5,
				    .is_gone = 6}},
	{SAVED_LISTING,
	 .listing = {.id = 1,
		     .ino = 2,
		     .opener = 3,
		     .highest = 4,
		     .last_number = 5,
		     .mode = 6,
		     .uid = 7,
		     .gid = 8,
		     .atime_ns = 9,
		     .mtime_ns = 10},
	 BYTES("last")},
	{SAVED_COOKIE, .cookie = {.listing = 1, .number = 2, .restarts = 3},
	 BYTES("cookie")},
	{SAVED_CONTROL,
	 .control = {.id = 1,
		     .ino = 2,
		     .uid = 3,
		     .revision = 4,
		     .was_read = 5,
		     .is_offline = 6,
		     .has_ended = 7,
		     .result_errno = 8},
	 BYTES("text\n")},
	{SAVED_REQUEST, .request = {.session = 1, .seq = 2}, BYTES("message")},
	{SAVED_PAST, .past = {.number = 1, .revision = 2, .name = 3}},
};

static void assert_decodes_to(const void *buf, size_t len,
			      const struct saved *expected, struct saved *out)
{
	assert_int_equal(saved_decode(out, buf, len), 1);
	assert_int_equal(out->kind, expected->kind);
	assert_memory_equal(out->numbers, expected->numbers,
			    sizeof(out->numbers));
	assert_int_equal(out->len, expected->len);
	assert_memory_equal(out->bytes, expected->bytes, out->len);
}

TEST(the_sample_of_version_1_is_read)
{
	FILE *file = fopen(SAMPLE, "re");
	uint8_t buf[4096];
	struct saved record;
	size_t at = 0;
	size_t len;

	assert_non_null(file);
	len = fread(buf, 1, sizeof(buf), file);
	assert_int_equal(fclose(file), 0);
	for (size_t i = 0; i < ARRAY_SIZE(sample); i++) {
		assert_decodes_to(buf + at, len - at, &sample[i], &record);
		at += record.size;
	}
	assert_int_equal(saved_decode(&record, buf + at, len - at), 0);
	assert_int_equal(at, len);
}

TEST(every_kind_is_read_as_it_was_written)
{
	for (size_t i = 0; i < ARRAY_SIZE(sample); i++) {
		uint64_t buf[64];
		struct saved record;

		saved_encode(&sample[i], (uint8_t *)buf);
		assert_decodes_to(buf, saved_size(&sample[i]), &sample[i],
				  &record);
	}
}

TEST(another_release_may_have_more_or_fewer_fields)
{
	const uint8_t more[64] = {64,       [4] = SAVED_ALIAS, [8] = 3,
				  [16] = 7, [24] = 8,          [32] = 9};
	const uint8_t fewer[32] = {32,       [4] = SAVED_COOKIE, [8] = 1,
				   [12] = 1, [16] = 7,           [24] = 'x'};
	struct saved record;

	assert_decodes_to(more, sizeof(more),
			  &(struct saved){SAVED_ALIAS, .alias = {7, 8}},
			  &record);
	assert_decodes_to(
		fewer, sizeof(fewer),
		&(struct saved){SAVED_COOKIE, .numbers = {7}, BYTES("x")},
		&record);
}

TEST(a_record_stays_within_its_limits)
{
	const uint8_t refused[][512] = {
		{0, 4, [4] = SAVED_ALIAS},            /* Beyond the file. */
		{33, [4] = SAVED_ALIAS},              /* Not aligned. */
		{32, [4] = SAVED_ALIAS, [8] = 3},     /* Too many numbers. */
		{32, [4] = SAVED_COOKIE, [12] = 17},  /* Too many bytes. */
		{0, 2, [4] = SAVED_COOKIE, [13] = 1}, /* A name of 256. */
	};
	struct saved record;

	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		assert_int_equal(
			saved_decode(&record, refused[i], sizeof(refused[i])),
			-EBADMSG);
	}
}
