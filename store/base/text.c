/* The one list of unprintable characters; see text.h. */
#include "store/base/text.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"

/* The code points that are escaped wherever they stand. */
static const struct {
	uint32_t first;
	uint32_t last;
} escaped[] = {
	{0x00, 0x1f},           {0x7f, 0x9f}, /* DEL and the C1 controls. */
	{0x061c, 0x061c},                     /* The Arabic letter mark. */
	{0x200e, 0x200f},                     /* Direction marks. */
	{0x2028, 0x202e}, /* Line separators and direction overrides. */
	{0x2066, 0x2069}, /* Direction isolates. */
	{0xd800, 0xdfff}, /* Surrogates, which are not valid in UTF-8. */
	{0x110000, UINT32_MAX},
};

/* Returns the length of the printable character at `text`, or 0. */
static size_t printable_len(const uint8_t *text, size_t left)
{
	static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
	uint32_t code = text[0];
	size_t len = 1;

	if (code >= 0x80) {
		len = 2 + (size_t)(code >= 0xe0) + (size_t)(code >= 0xf0);
		if (code < 0xc0 || code >= 0xf8 || len > left) {
			return 0;
		}
		code &= 0x7fU >> len;
	}
	for (size_t i = 1; i < len; i++) {
		if ((text[i] & 0xc0) != 0x80) {
			return 0;
		}
		code = code << 6 | (text[i] & 0x3fU);
	}
	for (size_t i = 0; i < sizeof(escaped) / sizeof(escaped[0]); i++) {
		if (code >= escaped[i].first && code <= escaped[i].last) {
			return 0;
		}
	}
	return code >= lowest[len] ? len : 0;
}

size_t text_escape(char *out, size_t size, const char *text, size_t len,
		   enum text_kind kind)
{
	const uint8_t *bytes = (const uint8_t *)text;
	size_t at = 0;

	for (size_t i = 0; i < len;) {
		size_t n;
		bool is_special;
		bool escapes;

		/* Most text is plain ASCII, which needs no table. */
		if (bytes[i] > ' ' && bytes[i] < 0x7f && bytes[i] != '\\' &&
		    at + 1 < size) {
			out[at++] = text[i++];
			continue;
		}
		n = printable_len(bytes + i, len - i);
		is_special = text[i] == '\\' ||
			     (text[i] == ' ' && (i == 0 || i == len - 1));
		escapes = n == 0 || (kind == TEXT_NAME && is_special);
		if (at + (escapes ? TEXT_ESCAPE_LEN : n) >= size) {
			break;
		}
		if (escapes) {
			out[at++] = '\\';
			for (int shift = 9; shift >= 0; shift -= 3) {
				out[at++] =
					(char)('0' + (bytes[i] >> shift & 7));
			}
			i++;
		} else {
			memcpy(out + at, text + i, n);
			at += n;
			i += n;
		}
	}
	out[at] = '\0';
	return at;
}

void text_escape_in_place(char *message, size_t size)
{
	char *copy = check_strdup(message);

	(void)text_escape(message, size, copy, strlen(copy), TEXT_MESSAGE);
	free(copy);
}

FILE *text_open(struct text_stream *stream)
{
	stream->file = open_memstream(&stream->text, &stream->len);
	CHECK(stream->file != NULL);
	return stream->file;
}

char *text_close(struct text_stream *stream)
{
	const bool is_cut = ferror(stream->file) != 0;

	if (fclose(stream->file) != 0 || is_cut) {
		free(stream->text);
		return NULL;
	}
	return stream->text;
}
