/*
 * Prints tables and sentences for a width of 80 columns, and omits nothing. All
 * text must be safe for a terminal. A byte counts as a column, which is never
 * too little.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include <jansson.h>

enum { COLUMNS_MAX = 8 };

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
 * Completes a line that has `indent` columns, and indents further lines alike.
 * Lines break at a space, if possible outside quotation marks. A word that is
 * too long continues on the next line after a backslash.
 */
void columns_wrap(const struct page *page, int indent, const char *text);
