/*
 * Where a listing has been.
 *
 * One mark after the other, in the order of their numbers: a head, and the
 * name. When there is no room every other number goes, and from then on only
 * every other one is kept; but not those that begin: a name comes after that of
 * any mark before it, back to the last one that begins.
 */
#include "fs/ops/readdir_cookie.h"

#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"

enum { MARKS_BYTES_MIN = 512 /* Any mark fits. */ };

struct mark {
	uint64_t number;
	uint16_t len;
	bool begins;
};

static struct mark mark_at(const struct marks *marks, size_t at)
{
	struct mark mark;

	memcpy(&mark, marks->bytes + at, sizeof(mark));
	return mark;
}

static size_t size_of(const struct mark *mark)
{
	return sizeof(*mark) + mark->len;
}

/* Forgets every other number; if that is not enough, the oldest. */
static void thin_out(struct marks *marks)
{
	size_t used = marks->used;
	size_t from = 0;
	size_t to = 0;
	size_t size;

	marks->skip = marks->skip * 2 + 1;
	for (size_t at = 0; at < used; at += size) {
		struct mark mark = mark_at(marks, at);

		size = size_of(&mark);
		if (mark.begins || (mark.number & marks->skip) == 0) {
			memmove(marks->bytes + to, marks->bytes + at, size);
			to += size;
		}
	}
	while (to - from > MARKS_BYTES_MAX * 3 / 4) {
		struct mark mark = mark_at(marks, from);

		from += size_of(&mark);
	}
	memmove(marks->bytes, marks->bytes + from, to - from);
	marks->used = to - from;
}

void marks_add(struct marks *marks, uint64_t number, const char *name,
	       size_t len, bool begins)
{
	const struct mark mark = {
		.number = number, .len = (uint16_t)len, .begins = begins};
	size_t size = size_of(&mark);

	if (!begins && (number & marks->skip) != 0) {
		return;
	}
	if (marks->used + size > MARKS_BYTES_MAX) {
		thin_out(marks);
	}
	if (marks->used + size > marks->room) {
		marks->room =
			marks->room == 0 ? MARKS_BYTES_MIN : marks->room * 2;
		marks->bytes = check_realloc(marks->bytes, marks->room);
	}
	memcpy(marks->bytes + marks->used, &mark, sizeof(mark));
	memcpy(marks->bytes + marks->used + sizeof(mark), name, len);
	marks->used += size;
}

void marks_find(const struct marks *marks, uint64_t number, char *name,
		size_t *len)
{
	struct mark found = {0};
	size_t from = 0;
	size_t at = 0;

	while (at < marks->used) {
		struct mark mark = mark_at(marks, at);

		if (mark.number > number) {
			break;
		}
		found = mark;
		from = at + sizeof(mark);
		at += size_of(&mark);
	}
	*len = found.len;
	if (found.len > 0) {
		memcpy(name, marks->bytes + from, found.len);
	}
}

void marks_clear(struct marks *marks)
{
	free(marks->bytes);
	*marks = (struct marks){0};
}
