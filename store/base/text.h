/*
 * Escapes text that may contain any bytes, so that it stays on one line and
 * cannot drive a terminal. Each byte that is not part of a printable UTF-8
 * character becomes \0 and three octal digits. The result is valid UTF-8.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdio.h>

enum { TEXT_ESCAPE_LEN = 5 }; /* The most that one byte grows to. */

enum text_kind {
	/* A message may quote escaped names. Escaping it again is a no-op. */
	TEXT_MESSAGE,
	/*
	 * Backslashes are escaped too, so that printf(1)'s %b restores the
	 * name, and so are spaces at either end, which the shell's `read` would
	 * strip.
	 */
	TEXT_NAME,
};

/*
 * Writes as many whole characters and escapes as fit into `size` bytes, with a
 * NUL. Returns their length.
 */
size_t text_escape(char *out, size_t size, const char *text, size_t len,
		   enum text_kind kind);

/* Escapes a TEXT_MESSAGE within its own buffer of `size` bytes. */
void text_escape_in_place(char *message, size_t size);

/* Collects what is printed to a stream in a string. */
struct text_stream {
	FILE *file;
	char *text;
	size_t len; /* Valid after text_close(). */
};

/* Returns stream->file. */
FILE *text_open(struct text_stream *stream);

/* Returns the text, or NULL if memory ran out. Owns: the caller frees it. */
char *text_close(struct text_stream *stream);
