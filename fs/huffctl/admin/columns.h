/*
 * Prints tables and sentences for a width of 80 columns, and omits nothing. All
 * text must be safe for a terminal. Each byte counts as one column, so text in
 * UTF-8 may wrap early, but never late.
 */
#pragma once

#include <stdio.h>

#include <jansson.h>

enum { COLUMNS_MAX = 8, COLUMNS_LINE_WIDTH = 80 };

struct page {
	FILE *f;
	/* Wrap at 80 columns. If not set, each row stays one line, for awk. */
	bool must_fit;
};

struct column {
	const char *heading; /* NULL after the last column. */
	int rank;            /* Lower ranks are given room first. */
};

/*
 * Prints the headings and `rows`, an array of arrays of strings. A column that
 * finds no room goes below each row, as an indented line "HEADING: CELL". A row
 * may end with a remark, which goes below it too.
 */
void columns_print(const struct page *page, const struct column *columns,
		   const json_t *rows);

/*
 * Prints `text` on a line that already has `indent` columns, and indents
 * further lines as far. Lines break at a space, if possible outside quotation
 * marks. A word that is too long continues on the next line after a backslash.
 */
void columns_wrap(const struct page *page, int indent, const char *text);
