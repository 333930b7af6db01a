/* Lays out tables and sentences; see columns.h. */
#include "cluster/huffctl/online/columns.h"

#include <stdbool.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/check.h"

enum { LINE_WIDTH = 80, GAP = 2 };

/* Returns the position of the best space up to text[room], or 0. */
static int find_break(const char *text, int room)
{
	bool is_quoted = false;
	int unquoted = 0;
	int any = 0;

	for (int i = 0; i <= room; i++) {
		is_quoted ^= text[i] == '"';
		if (text[i] == ' ') {
			any = i;
			unquoted = is_quoted ? unquoted : i;
		}
	}
	return unquoted > 0 ? unquoted : any;
}

void columns_wrap(FILE *f, int indent, const char *text)
{
	const int room = LINE_WIDTH - indent;

	while (strlen(text) > (size_t)room) {
		int len = find_break(text, room);

		if (len > 0) {
			(void)fprintf(f, "%.*s\n%*s", len, text, indent, "");
			text += len + 1;
			continue;
		}
		len = room - 1;
		while ((text[len] & 0xc0) == 0x80) { /* Inside a character. */
			len--;
		}
		(void)fprintf(f, "%.*s\\\n%*s", len, text, indent, "");
		text += len;
	}
	(void)fprintf(f, "%s\n", text);
}

static const char *cell(const json_t *row, size_t column)
{
	return json_string_value(json_array_get(row, column));
}

/* Sets the width of each column that has room. Returns the number of all. */
static size_t lay_out(const struct column *columns, const json_t *rows,
		      int widths[COLUMNS_MAX])
{
	size_t by_rank[COLUMNS_MAX] = {0};
	size_t room = LINE_WIDTH + GAP;
	size_t n;

	for (n = 0; columns[n].heading != NULL; n++) {
		CHECK(n < COLUMNS_MAX);
		by_rank[columns[n].rank] = n;
	}
	for (size_t rank = 0; rank < n; rank++) {
		const size_t c = by_rank[rank];
		size_t width = strlen(columns[c].heading);

		for (size_t i = 0; i < json_array_size(rows); i++) {
			width = MAX(width,
				    strlen(cell(json_array_get(rows, i), c)));
		}
		if (width + GAP <= room) {
			widths[c] = (int)width;
			room -= width + GAP;
		}
	}
	return n;
}

/* Prints the cells that have room, or their headings if `row` is NULL. */
static void print_line(FILE *f, const struct column *columns, const int *widths,
		       const json_t *row)
{
	int padding = 0;

	for (size_t c = 0; columns[c].heading != NULL; c++) {
		const char *text =
			row == NULL ? columns[c].heading : cell(row, c);

		if (widths[c] > 0) {
			(void)fprintf(f, "%*s%s", padding, "", text);
			padding = widths[c] - (int)strlen(text) + GAP;
		}
	}
	(void)fputc('\n', f);
}

static void print_below(FILE *f, const char *heading, const char *text)
{
	(void)fprintf(f, "  %s: ", heading);
	columns_wrap(f, (int)(strlen(heading) + strlen("  : ")), text);
}

void columns_print(FILE *f, const struct column *columns, const json_t *rows)
{
	int widths[COLUMNS_MAX] = {0};
	const size_t n = lay_out(columns, rows, widths);

	print_line(f, columns, widths, NULL);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const json_t *row = json_array_get(rows, i);

		print_line(f, columns, widths, row);
		for (size_t c = 0; c < n; c++) {
			if (widths[c] == 0) {
				print_below(f, columns[c].heading,
					    cell(row, c));
			}
		}
		if (cell(row, n) != NULL) {
			(void)fputs("  ", f);
			columns_wrap(f, 2, cell(row, n));
		}
	}
}
