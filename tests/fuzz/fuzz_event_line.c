/*
 * Fuzzes the parsers and the formatter of .watch. The input is one line. An
 * accepted line must format to a line without control bytes that parses to the
 * same event.
 */
#include <string.h>

#include "store/base/check.h"
#include "store/format/event_line.h"
#include "tests/fuzz/fuzz.h"

void fuzz_one(const uint8_t *data, size_t size)
{
	struct event_line first;
	struct event_line second;
	char text[EVENT_LINE_MAX];
	size_t len;

	if (event_line_parse_from((const char *)data, size) != 0) {
		CHECK(memcmp(data, "from ", 5) == 0);
		CHECK(memchr(data, '\n', size - 1) == NULL);
		fuzz_accept();
	}
	if (event_line_parse((const char *)data, size, &first) != 0) {
		return;
	}
	len = event_line_format(text, first.event.revision, first.op,
				first.path, first.event.path_len);
	for (size_t i = 0; i < len - 1; i++) {
		CHECK((uint8_t)text[i] >= ' ' && text[i] != 0x7f);
	}
	CHECK(text[len - 2] != ' ');
	CHECK(event_line_parse(text, len, &second) == 0);
	CHECK(second.event.revision == first.event.revision);
	CHECK(strcmp(second.op, first.op) == 0);
	CHECK(strcmp(second.path, first.path) == 0);
	fuzz_accept();
}

void fuzz_make_seeds(void)
{
	static const char path[] = " a\n\\/\xc3\xa9\xe2\x82\xac\xff ";
	char text[EVENT_LINE_MAX];

	fuzz_seed("event", text,
		  event_line_format(text, 12, "moved_to", path,
				    sizeof(path) - 1));
	fuzz_seed("from", "from 12\n", 8);
	fuzz_seed("notice", text,
		  event_line_format(text, 0, "gap", "too-old", 7));
}
