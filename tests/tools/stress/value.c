/*
 * Generates and recognises the self-describing file contents that loadcheck
 * writes. value.h describes the format.
 *
 * Thread: any.
 */
#include "tests/tools/stress/value.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/stress/journal.h"
#include "tests/tools/tool.h"

static char body_byte(uint64_t *state)
{
	return (char)(tool_random(state) >> 32);
}

/* Returns the length of `name` up to its last dash. */
static int owner_len(const char *name)
{
	const char *dash = strrchr(name, '-');

	return (int)(dash == NULL ? strlen(name) : (size_t)(dash - name));
}

size_t value_generate(char *buf, const char *name, uint64_t id, size_t body_len)
{
	uint64_t state = id;
	int n = snprintf(buf, VALUE_HEADER_MAX, "%.*s %" PRIu64 " %zu\n",
			 owner_len(name), name, id, body_len);

	for (size_t i = 0; i < body_len; i++) {
		buf[(size_t)n + i] = body_byte(&state);
	}
	return (size_t)n + body_len;
}

int64_t value_identify(const char *buf, size_t len, const char *name)
{
	char header[VALUE_HEADER_MAX];
	char *words[3];
	const char *end = memchr(buf, '\n', len);
	uint64_t id;
	uint64_t state;
	uint64_t body_len;

	if (len == 0) {
		return SEEN_EMPTY;
	}
	if (end == NULL || end - buf >= VALUE_HEADER_MAX) {
		return SEEN_BAD;
	}
	memcpy(header, buf, (size_t)(end - buf));
	header[end - buf] = '\0';
	if (tool_split(header, words, 3) != 3 ||
	    strlen(words[0]) != (size_t)owner_len(name) ||
	    strncmp(words[0], name, strlen(words[0])) != 0 ||
	    !tool_parse(words[1], &id) || id == 0 || id > INT64_MAX ||
	    !tool_parse(words[2], &body_len) ||
	    body_len != len - (size_t)(end - buf) - 1) {
		return SEEN_BAD;
	}
	state = id;
	for (size_t i = 0; i < body_len; i++) {
		if (end[1 + i] != body_byte(&state)) {
			return SEEN_BAD;
		}
	}
	return (int64_t)id;
}

int value_read(const char *path, const char *name, int64_t *seen)
{
	char *buf = malloc(VALUE_MAX);
	ssize_t n;

	if (buf == NULL) {
		tool_die(ENOMEM, "value");
	}
	n = tool_read_file(path, buf, VALUE_MAX);
	if (n == -ENOENT) {
		*seen = SEEN_ABSENT;
		n = 0;
	} else if (n == -EFBIG) {
		*seen = SEEN_BAD;
		n = 0;
	} else if (n >= 0) {
		*seen = value_identify(buf, (size_t)n, name);
		n = 0;
	}
	free(buf);
	return (int)n;
}
