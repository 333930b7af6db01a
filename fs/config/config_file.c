/*
 * Splits a configuration file into settings. The file is read whole, converted
 * to UTF-8 if it starts with a UTF-16 byte order mark, and parsed line by line.
 */
#include "fs/config/config_file.h"

#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "fs/config/parse.h"
#include "store/base/check.h"

enum { FILE_MAX_BYTES = 1024 * 1024, ORIGIN_MAX = PATH_MAX + 128 };

struct reader {
	const char *path;
	unsigned line; /* 0: the error concerns the whole file. */
	config_file_cb cb;
	void *ctx;
	struct err *err;
};

static int fail(const struct reader *r, const char *message)
{
	if (r->line == 0) {
		err_set(r->err, ERR_EXIT_USAGE, "%s: %s", r->path, message);
	} else {
		err_set(r->err, ERR_EXIT_USAGE, "%s:%u: %s", r->path, r->line,
			message);
	}
	return -EINVAL;
}

/* Stores the character at `out`, and returns its end. */
static char *put_utf8(char *out, uint32_t c)
{
	static const uint8_t marks[] = {0x00, 0xc0, 0xe0, 0xf0};
	int more = (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);

	*out++ = (char)(marks[more] | (c >> (6 * more)));
	while (more-- > 0) {
		*out++ = (char)(0x80 | ((c >> (6 * more)) & 0x3f));
	}
	return out;
}

/*
 * Converts *text from UTF-16 to a UTF-8 string. Returns false for invalid
 * UTF-16. iconv(3) is not used, because it would need a module, which a static
 * program cannot load.
 */
static bool convert_utf16(char **text, size_t *len)
{
	const uint8_t *in = (const uint8_t *)*text;
	const size_t high = in[0] == 0xff ? 1 : 0; /* A unit's high byte. */
	char *utf8 = check_calloc(2, *len);
	char *out = utf8;
	bool is_valid = *len % 2 == 0;
	uint32_t lead = 0; /* The first half of a surrogate pair. */

	for (size_t i = 2; is_valid && i < *len; i += 2) {
		uint32_t c = (uint32_t)in[i + high] << 8 | in[i + 1 - high];

		is_valid = (lead != 0) == ((c & 0xfc00) == 0xdc00);
		if (lead != 0) {
			c = 0x10000 + ((lead & 0x3ff) << 10) + (c & 0x3ff);
		}
		lead = c >= 0xd800 && c < 0xdc00 ? c : 0;
		if (lead == 0) {
			out = put_utf8(out, c);
		}
	}
	free(*text);
	*text = utf8;
	*len = (size_t)(out - utf8);
	return is_valid && lead == 0;
}

static int read_line(struct reader *r, char *line)
{
	char origin[ORIGIN_MAX];
	const char *message;
	char *value;
	char *key;

	/* Concatenated files have several byte order marks. */
	line += parse_bom(line, strlen(line));
	line = parse_trim(line);
	if (line[0] == '\0' || line[0] == '#' || line[0] == ';') {
		return 0;
	}
	if (line[0] == '[') {
		return fail(r, "[sections] are not supported");
	}
	value = line + strcspn(line, "=:");
	if (value == line || *value == '\0') {
		return fail(r, "expected 'key = value'");
	}
	*value++ = '\0';
	key = parse_trim(line);
	/*
	 * Refuse "==", ":=" and "=>". Their second character would otherwise
	 * become part of the value, and pass as a valid path.
	 */
	if (strpbrk(key, " \t") != NULL || *value == '=' || *value == '>') {
		return fail(r, "expected 'key = value'");
	}
	(void)snprintf(origin, sizeof(origin), "%s:%u: %s", r->path, r->line,
		       key);
	value = parse_trim(value);
	message = parse_unquote(value);
	if (message != NULL) {
		err_set(r->err, ERR_EXIT_USAGE, "%s: %s", origin, message);
		return -EINVAL;
	}
	return r->cb(r->ctx, key, value, origin, r->line);
}

/* Parses each line. A line ends with LF, CRLF or CR. text[len] must be NUL. */
static int read_lines(struct reader *r, char *text, size_t len)
{
	const char *text_end = text + len;
	int rv = 0;

	while (rv == 0 && text < text_end) {
		char *end = text + strcspn(text, "\r\n");
		char *next = end + (end[0] == '\r' && end[1] == '\n' ? 2 : 1);

		r->line++;
		if (*end == '\0' && end != text_end) {
			return fail(r, "not a text file; save it as UTF-8");
		}
		*end = '\0';
		rv = read_line(r, text);
		text = next;
	}
	return rv;
}

int config_file_read(FILE *file, const char *path, config_file_cb cb, void *ctx,
		     struct err *err)
{
	struct reader r = {.path = path, .cb = cb, .ctx = ctx, .err = err};
	char *text = check_malloc(FILE_MAX_BYTES + 2);
	size_t len = fread(text, 1, FILE_MAX_BYTES + 1, file);
	int rv;

	text[len] = '\0';
	if (ferror(file)) {
		rv = fail(&r, "cannot be read");
	} else if (len > FILE_MAX_BYTES) {
		rv = fail(&r, "larger than 1 MiB");
	} else if (parse_is_utf16(text, len) && !convert_utf16(&text, &len)) {
		rv = fail(&r, "not a text file; save it as UTF-8");
	} else {
		rv = read_lines(&r, text, len);
	}
	free(text);
	return rv;
}
