/*
 * Tests the escaping of messages. test_event_line.c covers names, and which
 * characters are printable.
 */
#include "store/base/text.h"
#include "tests/lib/test.h"

TEST(escaping_a_message_again_changes_nothing)
{
	char text[128] = " a\\b\n\x7f\xc2\x9b\xe2\x80\xae\xff\xc3\xa9 ";

	for (int i = 0; i < 2; i++) {
		text_escape_in_place(text, sizeof(text));
		assert_string_equal(text, " a\\b\\0012\\0177\\0302\\0233\\0342"
					  "\\0200\\0256\\0377\xc3\xa9 ");
	}
}

TEST(a_cut_splits_no_character_or_escape)
{
	static const char whole[] = "\xc3\xa9\\0012z";
	static const size_t lens[] = {0, 0, 2, 2, 2, 2, 2, 7, 8, 8};
	char out[sizeof(whole) + 1];

	for (size_t size = 1; size <= sizeof(out); size++) {
		const size_t len = lens[size - 1];

		assert_int_equal(
			text_escape(out, size, "\xc3\xa9\nz", 4, TEXT_MESSAGE),
			len);
		assert_int_equal(strlen(out), len);
		assert_int_equal(strncmp(out, whole, len), 0);
	}
}
