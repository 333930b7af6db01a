/*
 * Tests the escaping of messages. test_event_line.c covers names, and which
 * characters are printable.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "store/base/text.h"

static void escaping_a_message_again_changes_nothing(void **state)
{
	char text[128] = " a\\b\n\x7f\xc2\x9b\xe2\x80\xae\xff\xc3\xa9 ";

	(void)state;
	for (int i = 0; i < 2; i++) {
		text_escape_in_place(text, sizeof(text));
		assert_string_equal(text, " a\\b\\0012\\0177\\0302\\0233\\0342"
					  "\\0200\\0256\\0377\xc3\xa9 ");
	}
}

static void a_cut_splits_no_character_or_escape(void **state)
{
	static const char whole[] = "\xc3\xa9\\0012z";
	static const size_t lens[] = {0, 0, 2, 2, 2, 2, 2, 7, 8, 8};
	char out[sizeof(whole) + 1];

	(void)state;
	for (size_t size = 1; size <= sizeof(out); size++) {
		const size_t len = lens[size - 1];

		assert_int_equal(
			text_escape(out, size, "\xc3\xa9\nz", 4, TEXT_MESSAGE),
			len);
		assert_int_equal(strlen(out), len);
		assert_int_equal(strncmp(out, whole, len), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(escaping_a_message_again_changes_nothing),
		cmocka_unit_test(a_cut_splits_no_character_or_escape),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
