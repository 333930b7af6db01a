/*
 * Tests file contents, inline and in blocks, also against a model.
 */
#include "store/base/check.h"
#include "store/format/record.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/fixtures/store_random.h"
#include "tests/lib/test.h"

enum { MODEL_MAX = 5 * BLOCK_SIZE };

static int set_up(void **state)
{
	*state = fixture_new();
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static uint8_t *pattern(size_t len, uint8_t first)
{
	uint8_t *data = check_malloc(len > 0 ? len : 1);
	size_t i;

	for (i = 0; i < len; i++) {
		data[i] = (uint8_t)(first + i % 251);
	}
	return data;
}

/* Checks sizes around every boundary, also after a restart. */
TEST(contents_of_every_size_come_back, FIXTURE)
{
	static const size_t sizes[] = {
		0,
		1,
		INLINE_MAX - 1,
		INLINE_MAX,
		INLINE_MAX + 1,
		BLOCK_SIZE - 1,
		BLOCK_SIZE,
		BLOCK_SIZE + 1,
		(size_t)3 * BLOCK_SIZE,
		COMMAND_DATA_MAX,
	};
	uint8_t *data = pattern(COMMAND_DATA_MAX, 1);
	uint64_t inos[ARRAY_SIZE(sizes)];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(sizes); i++) {
		char name[2] = {(char)('a' + i), '\0'};

		inos[i] = fixture_create(f, STORE_ROOT_INO, name, "old");
		assert_int_equal(fixture_write(f, inos[i], 99, data, sizes[i],
					       COMMAND_REPLACE),
				 0);
		assert_int_equal(f->results[0].value, 0);
		assert_int_equal(f->results[0].inode.size, sizes[i]);
		fixture_assert_contents(f, inos[i], data, sizes[i]);
	}
	fixture_close(f);
	fixture_open(f);
	for (i = 0; i < ARRAY_SIZE(sizes); i++) {
		fixture_assert_contents(f, inos[i], data, sizes[i]);
	}
	free(data);
}

TEST(a_write_past_the_end_leaves_zeros_between, FIXTURE)
{
	static const uint64_t offsets[] = {10, INLINE_MAX + 5,
					   2 * BLOCK_SIZE + 7};
	uint8_t *want = check_calloc(1, MODEL_MAX);
	size_t i;

	for (i = 0; i < ARRAY_SIZE(offsets); i++) {
		char name[2] = {(char)('a' + i), '\0'};
		uint64_t ino = fixture_create(f, STORE_ROOT_INO, name, "ab");

		assert_int_equal(fixture_write(f, ino, offsets[i], "z", 1, 0),
				 0);
		memset(want, 0, MODEL_MAX);
		want[0] = 'a';
		want[1] = 'b';
		want[offsets[i]] = 'z';
		fixture_assert_contents(f, ino, want, offsets[i] + 1);
	}
	free(want);
}

/* So the reader of an append-only file can continue in the latest state. */
TEST(appending_does_not_count_as_rewriting, FIXTURE)
{
	static const struct {
		uint64_t offset;
		uint32_t flags;
		bool rewrites;
	} writes[] = {{0, COMMAND_APPEND, false},
		      {MODEL_MAX, 0, false},
		      {2, 0, true},
		      {0, COMMAND_REPLACE, true},
		      {0, COMMAND_NO_EXTEND, true},
		      {0, COMMAND_APPEND, false}};
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "k", "");
	uint64_t before = 0;
	struct inode now;

	for (size_t i = 0; i < ARRAY_SIZE(writes); i++) {
		assert_int_equal(fixture_write(f, ino, writes[i].offset, "abc",
					       3, writes[i].flags),
				 0);
		now = fixture_getattr(f, ino);
		assert_int_equal(now.rewritten,
				 writes[i].rewrites ? now.written : before);
		before = now.rewritten;
	}
	assert_int_equal(fixture_resize(f, ino, (uint64_t)2 * MODEL_MAX), 0);
	assert_int_equal(fixture_getattr(f, ino).rewritten, before);
	assert_int_equal(fixture_resize(f, ino, 1), 0);
	now = fixture_getattr(f, ino);
	assert_int_equal(now.rewritten, now.written);
}

/* Writing back a mapped page changes existing bytes, but never the size. */
TEST(a_no_extend_write_keeps_the_size, FIXTURE)
{
	static const uint64_t sizes[] = {0, 10, INLINE_MAX, INLINE_MAX + 100,
					 BLOCK_SIZE + 10};
	uint8_t *data = pattern(MODEL_MAX, 1);
	uint8_t *page = pattern(4096, 100);
	size_t i;

	for (i = 0; i < ARRAY_SIZE(sizes); i++) {
		char name[2] = {(char)('a' + i), '\0'};
		uint64_t ino = fixture_create(f, STORE_ROOT_INO, name, "");
		uint64_t at = sizes[i] > 4096 ? sizes[i] - 4096 + 7 : 0;
		uint64_t n = sizes[i] - at < 4096 ? sizes[i] - at : 4096;
		uint8_t *want = pattern(MODEL_MAX, 1);

		(void)fixture_write(f, ino, 0, data, sizes[i], COMMAND_REPLACE);
		assert_int_equal(fixture_write(f, ino, at, page, 4096,
					       COMMAND_NO_EXTEND),
				 0);
		memcpy(want + at, page, n);
		fixture_assert_contents(f, ino, want, sizes[i]);
		/* One past the end, and far away. */
		assert_int_equal(fixture_write(f, ino, sizes[i], page, 4096,
					       COMMAND_NO_EXTEND),
				 0);
		assert_int_equal(fixture_write(f, ino, UINT64_MAX, page, 4096,
					       COMMAND_NO_EXTEND),
				 0);
		fixture_assert_contents(f, ino, want, sizes[i]);
		free(want);
	}
	free(page);
	free(data);
}

/* Truncated bytes must not reappear when the file grows. */
TEST(truncated_bytes_read_as_zeros, FIXTURE)
{
	static const uint64_t cuts[] = {3, INLINE_MAX + 3, BLOCK_SIZE + 3};
	uint8_t *data = pattern(MODEL_MAX, 1);
	uint8_t *want = check_calloc(1, MODEL_MAX);
	size_t i;

	for (i = 0; i < ARRAY_SIZE(cuts); i++) {
		char name[2] = {(char)('a' + i), '\0'};
		uint64_t ino = fixture_create(f, STORE_ROOT_INO, name, "");

		assert_int_equal(fixture_write(f, ino, 0, data, MODEL_MAX, 0),
				 0);
		assert_int_equal(fixture_resize(f, ino, cuts[i]), 0);
		fixture_assert_contents(f, ino, data, cuts[i]);
		assert_int_equal(fixture_resize(f, ino, MODEL_MAX), 0);
		memset(want, 0, MODEL_MAX);
		memcpy(want, data, cuts[i]);
		fixture_assert_contents(f, ino, want, MODEL_MAX);
	}
	free(data);
	free(want);
}

TEST(a_large_hole_takes_no_space, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "hole", "x");
	uint8_t buf[10];
	struct store_usage usage;
	char *dump;

	assert_int_equal(fixture_resize(f, ino, UINT64_C(1) << 30), 0);
	assert_int_equal(store_read(f->store, NULL, ino, (1 << 30) - 10, buf,
				    sizeof(buf), NULL),
			 10);
	assert_memory_equal(buf, "\0\0\0\0\0\0\0\0\0\0", 10);
	store_usage(f->store, &usage);
	assert_int_equal(usage.bytes, UINT64_C(1) << 30);
	dump = fixture_dump(f->store);
	assert_true(strlen(dump) < 4096);
	free(dump);
	assert_int_equal(fixture_resize(f, ino, 1), 0);
	fixture_assert_contents(f, ino, "x", 1);
}

TEST(a_value_above_the_limit_is_refused_and_unchanged, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "k", "0123456789");

	f->limits.value_max = 12; /* The leader's limit. */
	assert_int_equal(fixture_write(f, ino, 0, "abc", 3, COMMAND_APPEND),
			 -EFBIG);
	assert_int_equal(fixture_write(f, ino, 11, "ab", 2, 0), -EFBIG);
	assert_int_equal(fixture_write(f, ino, UINT64_MAX, "ab", 2, 0), -EFBIG);
	assert_int_equal(
		fixture_write(f, ino, 0, "0123456789abc", 13, COMMAND_REPLACE),
		-EFBIG);
	assert_int_equal(fixture_resize(f, ino, 13), -EFBIG);
	fixture_assert_contents(f, ino, "0123456789", 10);
	assert_int_equal(fixture_write(f, ino, 0, "ab", 2, COMMAND_APPEND), 0);
	fixture_assert_contents(f, ino, "0123456789ab", 12);
	f->limits.value_max = 0; /* The default limit. */
	assert_int_equal(fixture_resize(f, ino, 13), 0);
}

/* The limit may have been lowered after the file was written. */
TEST(an_oversized_file_can_change_but_not_grow, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "k", "0123456789");
	struct command cmd = {
		.type = COMMAND_CREATE,
		.parent = STORE_ROOT_INO,
		.name = "k",
		.name_len = 1,
		.data = (const uint8_t *)"0123456789a",
		.data_len = 11,
	};

	f->limits.value_max = 5;
	assert_int_equal(fixture_write(f, ino, 8, "x", 1, 0), 0);
	fixture_assert_contents(f, ino, "01234567x9", 10);
	assert_int_equal(fixture_write(f, ino, 9, "xy", 2, 0), -EFBIG);
	assert_int_equal(fixture_write(f, ino, 0, "a", 1, COMMAND_APPEND),
			 -EFBIG);
	assert_int_equal(fixture_write(f, ino, UINT64_MAX, "ab", 2, 0), -EFBIG);
	assert_int_equal(
		fixture_write(f, ino, 0, "9876543210", 10, COMMAND_REPLACE), 0);
	assert_int_equal(fixture_run(f, cmd), -EFBIG);
	fixture_assert_contents(f, ino, "9876543210", 10);
	cmd.data_len = 9;
	assert_int_equal(fixture_run(f, cmd), 0);
	fixture_assert_contents(f, ino, "012345678", 9);
}

TEST(appends_of_one_entry_follow_each_other, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "log", "");
	struct command cmds[64];
	uint8_t *line = pattern(1000, 1);
	uint8_t *want = check_malloc(64000);
	int i;

	for (i = 0; i < 64; i++) {
		cmds[i] = (struct command){.type = COMMAND_WRITE,
					   .ino = ino,
					   .flags = COMMAND_APPEND,
					   .data = line,
					   .data_len = 1000};
		memcpy(want + (size_t)i * 1000, line, 1000);
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 64)), 0);
	for (i = 0; i < 64; i++) {
		assert_int_equal(f->results[i].value, i * 1000);
	}
	fixture_assert_contents(f, ino, want, 64000);
	free(line);
	free(want);
}

/* ---- Against a model ------------------------------------------------ */

struct model {
	uint8_t bytes[MODEL_MAX];
	size_t size;
};

static size_t some_size(struct store_random *r, size_t limit)
{
	static const size_t edges[] = {0, INLINE_MAX, BLOCK_SIZE,
				       (size_t)2 * BLOCK_SIZE};
	size_t size = random_below(r, 2) == 0
			      ? edges[random_below(r, 4)] + random_below(r, 5)
			      : random_below(r, limit);

	return size < limit ? size : limit;
}

static void model_resize(struct model *m, size_t size)
{
	if (size < m->size) {
		memset(m->bytes + size, 0, m->size - size);
	}
	m->size = size;
}

/* Generates a random command and applies it to the model. */
static void step(struct store_random *r, struct model *m, uint64_t ino,
		 const uint8_t *pool, struct command *cmd)
{
	size_t len = some_size(r, MODEL_MAX);
	size_t at = 0;

	*cmd = (struct command){.type = COMMAND_WRITE, .ino = ino};
	switch (random_below(r, 4)) {
	case 0:
		cmd->type = COMMAND_SETATTR;
		cmd->set = COMMAND_SET_SIZE;
		cmd->size = len;
		model_resize(m, len);
		return;
	case 1:
		cmd->flags = COMMAND_REPLACE;
		model_resize(m, 0);
		break;
	case 2:
		cmd->flags = COMMAND_APPEND;
		at = m->size;
		len /= 8;
		break;
	default:
		at = some_size(r, MODEL_MAX - 1);
		len /= 4;
		cmd->offset = at;
	}
	len = len < MODEL_MAX - at ? len : MODEL_MAX - at;
	cmd->data = pool + random_below(r, 1000);
	cmd->data_len = (uint32_t)len;
	memcpy(m->bytes + at, cmd->data, len);
	if (len > 0 && at + len > m->size) {
		m->size = at + len;
	}
}

TEST(random_changes_match_a_model, FIXTURE)
{
	struct store_random *r = check_malloc(sizeof(*r));
	struct model *m = check_calloc(1, sizeof(*m));
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "k", "");
	uint8_t *pool = pattern(MODEL_MAX + 1000, 1);
	struct command cmds[8];
	uint32_t n;
	uint32_t i;
	int round;

	random_init(r, 7);
	for (round = 0; round < 1500; round++) {
		n = (uint32_t)random_below(r, 8) + 1;
		for (i = 0; i < n; i++) {
			step(r, m, ino, pool, &cmds[i]);
		}
		assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, n)),
				 0);
		for (i = 0; i < n; i++) {
			assert_int_equal(f->results[i].code, 0);
		}
		fixture_assert_contents(f, ino, m->bytes, m->size);
		if (round % 100 == 0) {
			store_check(f->store);
		}
	}
	free(pool);
	free(m);
	free(r);
}

TEST(a_large_file_is_truncated_and_grows_again, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "big", "");
	uint8_t *mib = pattern(COMMAND_DATA_MAX, 3);
	uint8_t *buf = check_malloc(COMMAND_DATA_MAX);
	uint64_t i;

	for (i = 0; i < 4; i++) {
		assert_int_equal(fixture_write(f, ino, i << 20, mib,
					       COMMAND_DATA_MAX, 0),
				 0);
	}
	assert_int_equal(fixture_resize(f, ino, 5), 0);
	store_check(f->store);
	assert_int_equal(fixture_resize(f, ino, 4 << 20), 0);
	for (i = 0; i < 4; i++) {
		assert_int_equal(store_read(f->store, NULL, ino, i << 20, buf,
					    COMMAND_DATA_MAX, NULL),
				 COMMAND_DATA_MAX);
		if (i == 0) {
			assert_memory_equal(buf, mib, 5);
			memset(buf, 0, 5);
		}
		assert_int_equal(buf[0], 0);
		assert_memory_equal(buf, buf + 1, COMMAND_DATA_MAX - 1);
	}
	free(mib);
	free(buf);
}
