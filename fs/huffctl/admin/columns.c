/* Lays out tables and sentences; see columns.h. */
#include "fs/huffctl/admin/columns.h"

#include <string.h>
#include <sys/param.h>

#include "store/base/check.h"

struct layout {
	size_t n;
	int widths[COLUMNS_MAX]; /* 0 for a column that goes below its row. */
	int gap;
};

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
			if (!is_quoted) {
				unquoted = i;
			}
		}
	}
	return unquoted > 0 ? unquoted : any;
}

void columns_wrap(const struct page *page, int indent, const char *text)
{
	const int room = COLUMNS_LINE_WIDTH - indent;
	FILE *f = page->f;

	while (page->must_fit && strlen(text) > (size_t)room) {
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

/* Gives each column its full width, and narrows the gaps if they do not fit. */
static struct layout measure(const struct column *columns, const json_t *rows)
{
	struct layout layout = {0};
	size_t total = 0;

	for (size_t c = 0; columns[c].heading != NULL; c++) {
		size_t width = strlen(columns[c].heading);

		CHECK(c < COLUMNS_MAX);
		for (size_t i = 0; i < json_array_size(rows); i++) {
			width = MAX(width,
				    strlen(cell(json_array_get(rows, i), c)));
		}
		layout.widths[layout.n++] = (int)width;
		total += width;
	}
	layout.gap = total + 2 * (layout.n - 1) <= COLUMNS_LINE_WIDTH ? 2 : 1;
	return layout;
}

/* Takes the columns that find no room out of the rows. */
static void fit(struct layout *layout, const struct column *columns)
{
	size_t by_rank[COLUMNS_MAX] = {0};
	int room = COLUMNS_LINE_WIDTH + layout->gap;

	for (size_t c = 0; c < layout->n; c++) {
		by_rank[columns[c].rank] = c;
	}
	for (size_t rank = 0; rank < layout->n; rank++) {
		int *width = &layout->widths[by_rank[rank]];

		if (*width + layout->gap <= room) {
			room -= *width + layout->gap;
		} else {
			*width = 0;
		}
	}
}

/* Prints the cells that have room, or their headings if `row` is NULL. */
static void print_line(FILE *f, const struct column *columns,
		       const struct layout *layout, const json_t *row)
{
	int padding = 0;

	for (size_t c = 0; c < layout->n; c++) {
		const char *text =
			row == NULL ? columns[c].heading : cell(row, c);

		if (layout->widths[c] > 0) {
			(void)fprintf(f, "%*s%s", padding, "", text);
			padding = layout->widths[c] - (int)strlen(text) +
				  layout->gap;
		}
	}
	(void)fputc('\n', f);
}

static void print_below(const struct page *page, const char *heading,
			const char *text)
{
	(void)fprintf(page->f, "  %s: ", heading);
	columns_wrap(page, (int)(strlen(heading) + strlen("  : ")), text);
}

void columns_print(const struct page *page, const struct column *columns,
		   const json_t *rows)
{
	struct layout layout = measure(columns, rows);

	if (page->must_fit) {
		fit(&layout, columns);
	}
	print_line(page->f, columns, &layout, NULL);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const json_t *row = json_array_get(rows, i);

		print_line(page->f, columns, &layout, row);
		for (size_t c = 0; c < layout.n; c++) {
			if (layout.widths[c] == 0) {
				print_below(page, columns[c].heading,
					    cell(row, c));
			}
		}
		if (cell(row, layout.n) != NULL) {
			(void)fputs("  ", page->f);
			columns_wrap(page, 2, cell(row, layout.n));
		}
	}
}
