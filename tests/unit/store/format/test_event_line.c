/*
 * Tests the lines of .watch and the path filter.
 */
#include "store/format/event_line.h"
#include "tests/lib/test.h"

static char text[EVENT_LINE_MAX];
static struct event_line parsed;

static void assert_line(const char *path, const char *expected)
{
	size_t len = event_line_format(text, 7, "create", path, strlen(path));

	assert_memory_equal(text, "7 create ", 9);
	assert_int_equal(len, 9 + strlen(expected) + 1);
	assert_memory_equal(text + 9, expected, strlen(expected));
	assert_int_equal(event_line_parse(text, len, &parsed), 0);
	assert_string_equal(parsed.event.path, path);
	assert_int_equal(parsed.event.path_len, strlen(path));
}

TEST(printable_names_stay_readable)
{
	assert_line("etc/a b%s\"'.conf", "etc/a b%s\"'.conf");
	assert_line("\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80",
		    "\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80");
}

TEST(controls_backslashes_and_outer_spaces_are_escaped)
{
	assert_line("a\n1\t\033\177\\", "a\\00121\\0011\\0033\\0177\\0134");
	assert_line("  a  ", "\\0040 a \\0040");
	assert_line("\xc2\x9b", "\\0302\\0233");
	assert_line("\xe2\x80\xa8", "\\0342\\0200\\0250");
}

TEST(invalid_utf8_is_escaped)
{
	assert_line("\xff\x80", "\\0377\\0200");
	assert_line("\xc3x\xe2\x82", "\\0303x\\0342\\0202");
	assert_line("\xc0\xaf", "\\0300\\0257");
	assert_line("\xed\xa0\x80", "\\0355\\0240\\0200");
	assert_line("\xf4\x90\x80\x80", "\\0364\\0220\\0200\\0200");
}

TEST(the_longest_line_fits)
{
	char path[EVENT_PATH_MAX];
	size_t len;

	memset(path, '\n', sizeof(path));
	len = event_line_format(text, UINT64_MAX, "abcdefghijklmno", path,
				sizeof(path));
	assert_int_equal(len, EVENT_LINE_MAX - 1);
	assert_int_equal(event_line_parse(text, len, &parsed), 0);
	assert_int_equal(parsed.event.revision, UINT64_MAX);
	assert_memory_equal(parsed.path, path, sizeof(path));
	text[len - 1] = 'x';
	text[len] = '\n';
	assert_int_equal(event_line_parse(text, len + 1, &parsed), -EINVAL);
}

TEST(events_have_an_op_and_notices_have_none)
{
	for (enum event_op op = EVENT_CREATE; op <= EVENT_MOVED_TO; op++) {
		size_t len =
			event_line_format(text, 1, event_op_name(op), ".", 1);

		assert_int_equal(event_line_parse(text, len, &parsed), 0);
		assert_int_equal(parsed.event.op, op);
	}
	assert_int_equal(event_line_parse("0 gap too-old\n", 14, &parsed), 0);
	assert_int_equal(parsed.event.op, 0);
	assert_string_equal(parsed.op, "gap");
	assert_string_equal(parsed.path, "too-old");
}

TEST(malformed_lines_are_refused)
{
	static const char *const lines[] = {
		"",
		"\n",
		"1 x a",
		"1 x\n",
		"1 x \n",
		"1  a\n",
		" x a\n",
		"-1 x a\n",
		"1 X a\n",
		"1 x a\nb\n",
		"1 x \\01\n",
		"1 x \\0000\n",
		"1 x \\0400\n",
		"1 x \\0018\n",
		"18446744073709551616 x a\n",
		"1 abcdefghijklmnop a\n",
	};

	for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
		assert_int_equal(
			event_line_parse(lines[i], strlen(lines[i]), &parsed),
			-EINVAL);
	}
}

static bool affects(enum event_op op, const char *at, const char *path)
{
	struct event event = {.op = op, .path = at, .path_len = strlen(at)};

	return event_affects(&event, path, strlen(path));
}

TEST(the_filter_passes_a_subtree_and_moved_ancestors)
{
	assert_true(affects(EVENT_MODIFY, "a/b", "."));
	assert_true(affects(EVENT_MODIFY, "a/b", ""));
	assert_true(affects(EVENT_MODIFY, "a/b", "a"));
	assert_true(affects(EVENT_MODIFY, "a/b", "a/b"));
	assert_true(affects(EVENT_MOVED_FROM, "a", "a/b/c"));
	assert_true(affects(EVENT_MOVED_TO, "a/b", "a/b/c"));
	assert_true(affects(EVENT_MODIFY, ".", "a/b"));
	assert_false(affects(EVENT_MODIFY, "ab", "a"));
	assert_false(affects(EVENT_MOVED_TO, "a", "ab/c"));
	assert_false(affects(EVENT_ATTRIB, "a", "a/b"));
	assert_false(affects(EVENT_ATTRIB, ".", ".a"));
}

static bool is_above(const char *at, const char *path)
{
	struct event event = {.path = at, .path_len = strlen(at)};

	return event_is_above(&event, path, strlen(path));
}

TEST(an_event_is_above_its_own_path_and_those_below_it)
{
	assert_true(is_above(".", "a/b"));
	assert_true(is_above("a", "a/b"));
	assert_true(is_above("a/b", "a/b"));
	assert_false(is_above("a/b", "a"));
	assert_false(is_above("a", "ab/c"));
	assert_false(is_above(".a", "a"));
}
