/* The text form of events, and the path filter. */
#include "store/format/event_line.h"

#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "store/base/check.h"
#include "store/base/subpath.h"
#include "store/base/text.h"

static const char *const op_names[] = {
	[EVENT_CREATE] = "create",         [EVENT_MODIFY] = "modify",
	[EVENT_ATTRIB] = "attrib",         [EVENT_DELETE] = "delete",
	[EVENT_MOVED_FROM] = "moved_from", [EVENT_MOVED_TO] = "moved_to",
};

static const char lock_name[] = "lock";
static const char moved_over_name[] = "moved_over";

const char *event_op_name(enum event_op op)
{
	CHECK(op >= EVENT_CREATE && op <= EVENT_MOVED_TO);
	return op_names[op];
}

const char *event_detailed_name(const struct event *event)
{
	if (event->is_lock_record) {
		return lock_name;
	}
	return event->op == EVENT_MOVED_TO && event->replaced != 0
		       ? moved_over_name
		       : event_op_name(event->op);
}

size_t event_line_format(char out[EVENT_LINE_MAX], uint64_t revision,
			 const char *op, const char *path, size_t len)
{
	size_t at;

	CHECK(strlen(op) <= EVENT_LINE_OP_MAX && len <= EVENT_PATH_MAX);
	at = (size_t)snprintf(out, EVENT_LINE_MAX, "%" PRIu64 " %s ", revision,
			      op);
	at += text_escape(out + at, EVENT_LINE_MAX - at, path, len, TEXT_NAME);
	out[at++] = '\n';
	out[at] = '\0';
	return at;
}

/* Parses `len` digits into *out. Returns false if they are not a number. */
static bool parse_number(const char *text, size_t len, unsigned base,
			 uint64_t *out)
{
	*out = 0;
	for (size_t i = 0; i < len; i++) {
		unsigned digit = (unsigned)(text[i] - '0');

		if (digit >= base || ckd_mul(out, *out, base) ||
		    ckd_add(out, *out, digit)) {
			return false;
		}
	}
	return len > 0;
}

static bool parse_op(const char *text, size_t len, struct event_line *out)
{
	if (len == 0 || len > EVENT_LINE_OP_MAX) {
		return false;
	}
	memcpy(out->op, text, len);
	out->op[len] = '\0';
	out->event.is_lock_record = strcmp(out->op, lock_name) == 0;
	out->has_replaced = strcmp(out->op, moved_over_name) == 0;
	if (out->event.is_lock_record || out->has_replaced) {
		text = op_names[out->has_replaced ? EVENT_MOVED_TO
						  : EVENT_ATTRIB];
		len = strlen(text);
		memcpy(out->op, text, len + 1);
	}
	for (enum event_op op = EVENT_CREATE; op <= EVENT_MOVED_TO; op++) {
		if (strcmp(out->op, op_names[op]) == 0) {
			out->event.op = op;
		}
	}
	return strspn(out->op, "abcdefghijklmnopqrstuvwxyz_") == len;
}

static bool parse_path(const char *text, size_t len, struct event_line *out)
{
	size_t at = 0;

	for (size_t i = 0; i < len; i++) {
		uint64_t byte = (uint8_t)text[i];

		if (byte == '\\') {
			if (len - i < TEXT_ESCAPE_LEN ||
			    !parse_number(text + i + 1, TEXT_ESCAPE_LEN - 1, 8,
					  &byte)) {
				return false;
			}
			i += TEXT_ESCAPE_LEN - 1;
		} else if (byte < ' ') {
			return false;
		}
		if (byte == 0 || byte > UINT8_MAX || at == EVENT_PATH_MAX) {
			return false;
		}
		out->path[at++] = (char)byte;
	}
	out->path[at] = '\0';
	out->event.path_len = at;
	return at > 0;
}

int event_line_parse(const char *line, size_t len, struct event_line *out)
{
	const char *end;
	const char *first;
	const char *second;

	if (len == 0 || line[len - 1] != '\n') {
		return -EINVAL;
	}
	end = line + len - 1;
	first = memchr(line, ' ', len);
	second = first == NULL ? NULL
			       : memchr(first + 1, ' ', (size_t)(end - first));
	out->event = (struct event){.path = out->path};
	if (second == NULL ||
	    !parse_number(line, (size_t)(first - line), 10,
			  &out->event.revision) ||
	    !parse_op(first + 1, (size_t)(second - first - 1), out) ||
	    !parse_path(second + 1, (size_t)(end - second - 1), out)) {
		return -EINVAL;
	}
	return 0;
}

uint64_t event_line_parse_from(const char *line, size_t len)
{
	static const char prefix[] = "from ";
	const size_t skip = sizeof(prefix) - 1;
	uint64_t from;

	if (len > 0 && line[len - 1] == '\n') {
		len--;
	}
	if (len < skip || memcmp(line, prefix, skip) != 0 ||
	    !parse_number(line + skip, len - skip, 10, &from)) {
		return 0;
	}
	return from;
}

bool event_affects(const struct event *event, const char *path, size_t len)
{
	if (len == 0 || (len == 1 && path[0] == '.') ||
	    is_subpath(event->path, event->path_len, path, len)) {
		return true;
	}
	if (event->op == EVENT_MODIFY) {
		return event->path_len == 1 && event->path[0] == '.';
	}
	return (event->op == EVENT_MOVED_FROM || event->op == EVENT_MOVED_TO) &&
	       is_subpath(path, len, event->path, event->path_len);
}

bool event_is_above(const struct event *event, const char *path, size_t len)
{
	return (event->path_len == 1 && event->path[0] == '.') ||
	       is_subpath(path, len, event->path, event->path_len);
}
