/*
 * Parsers for option values. They accept any unambiguous spelling, but reject
 * input whose meaning they would have to guess, such as a duration without a
 * unit or an IPv6 address without brackets.
 */
#include "fs/config/parse.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cluster/net/address.h"
#include "store/base/check.h"
#include "store/format/expiry.h"

/* The characters allowed in node names and host names. */
static const char name_characters[] = "abcdefghijklmnopqrstuvwxyz"
				      "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				      "0123456789._-";

struct unit {
	const char *names; /* Separated by spaces; compared ignoring case. */
	uint64_t factor;
};

/* From the largest to the smallest, as in "1m30s". */
static const struct unit duration_units[] = {
	{"d day days", UINT64_C(24) * 60 * 60 * 1000},
	{"h hr hour hours", UINT64_C(60) * 60 * 1000},
	{"m min mins minute minutes", UINT64_C(60) * 1000},
	{"s sec secs second seconds", 1000},
	{"ms msec millisecond milliseconds", 1},
};

/* KB, MB and so on are left out: they mean powers of 1000 to some people. */
static const struct unit size_units[] = {
	{"B byte bytes", 1},
	{"K Ki KiB", UINT64_C(1) << 10},
	{"M Mi MiB", UINT64_C(1) << 20},
	{"G Gi GiB", UINT64_C(1) << 30},
	{"T Ti TiB", UINT64_C(1) << 40},
};

/* ASCII quotes, and the typographic ones of text copied from a document. */
static const char *const quotes[][2] = {
	{"\"", "\""},
	{"'", "'"},
	{"\xe2\x80\x9c", "\xe2\x80\x9d"},
	{"\xe2\x80\x98", "\xe2\x80\x99"},
};

#define SPACES         " \t\f\v"
#define NO_BREAK_SPACE "\xc2\xa0"

enum { FRACTION_SCALE_MAX = 1000 * 1000 };

struct number {
	uint64_t whole;
	uint64_t fraction; /* In units of 1/scale. */
	uint64_t scale;    /* 1: there is no decimal point. */
};

static int copy(const char *text, char *out, size_t size)
{
	size_t len = strlen(text);

	if (len >= size) {
		return -ERANGE;
	}
	memcpy(out, text, len + 1);
	return 0;
}

/* Returns the number of bytes of white space at the start of `text`. */
static size_t count_spaces(const char *text)
{
	size_t n = strspn(text, SPACES);

	while (strncmp(text + n, NO_BREAK_SPACE, 2) == 0) {
		n += 2 + strspn(text + n + 2, SPACES);
	}
	return n;
}

char *parse_trim(char *text)
{
	char *start = text + count_spaces(text);
	char *end = start;

	for (char *at = start; *at != '\0'; at += count_spaces(at)) {
		end = ++at;
	}
	*end = '\0';
	return start;
}

static bool is_comment(const char *text)
{
	return text[0] == '#' || text[0] == ';';
}

/* Removes the quotes around `value`. Returns NULL or an error message. */
static const char *remove_quotes(char *value, const char *const pair[2])
{
	const char *start = value + strlen(pair[0]);
	char *end = strstr(start, pair[1]);
	const char *rest;

	if (end == NULL) {
		return "missing closing quote";
	}
	rest = end + strlen(pair[1]);
	rest += count_spaces(rest);
	if (*rest != '\0' && !is_comment(rest)) {
		return "unexpected text after the closing quote";
	}
	*end = '\0';
	memmove(value, start, (size_t)(end - start) + 1);
	return NULL;
}

/* Cuts off a comment, which starts the value or follows white space. */
static void cut_comment(char *value)
{
	char *at = value;

	while (*at != '\0') {
		size_t spaces = count_spaces(at);

		if ((spaces > 0 || at == value) && is_comment(at + spaces)) {
			*at = '\0';
			return;
		}
		at += spaces > 0 ? spaces : 1;
	}
}

const char *parse_unquote(char *text)
{
	for (size_t i = 0; i < ARRAY_SIZE(quotes); i++) {
		if (strncmp(text, quotes[i][0], strlen(quotes[i][0])) == 0) {
			return remove_quotes(text, quotes[i]);
		}
	}
	cut_comment(text);
	return NULL;
}

/* Looks for text[0..len) in the space-separated `words`, ignoring case. */
static bool is_one_of(const char *text, size_t len, const char *words)
{
	while (*words != '\0') {
		size_t n = strcspn(words, " ");

		if (n == len && strncasecmp(text, words, len) == 0) {
			return true;
		}
		words += n + strspn(words + n, " ");
	}
	return false;
}

int parse_bool(const char *text, bool *out)
{
	bool is_on = is_one_of(text, strlen(text), "true yes y on enabled 1");

	if (!is_on &&
	    !is_one_of(text, strlen(text), "false no n off disabled 0")) {
		return -EINVAL;
	}
	*out = is_on;
	return 0;
}

int parse_log_level(const char *text, enum logger_level *out)
{
	char lower[16] = "";

	for (size_t i = 0; text[i] != '\0' && i < sizeof(lower) - 1; i++) {
		lower[i] = (char)tolower((unsigned char)text[i]);
	}
	return logger_level_parse(
		strcmp(lower, "warn") == 0 ? "warning" : lower, out);
}

/*
 * Reads a decimal number and advances *text past it. Checks the first digit
 * itself, because strtoull() would accept " -1".
 */
static int read_number(const char **text, struct number *out)
{
	char *at;

	if (!isdigit((unsigned char)**text)) {
		return -EINVAL;
	}
	errno = 0;
	*out = (struct number){.whole = strtoull(*text, &at, 10), .scale = 1};
	if (errno != 0) {
		return -ERANGE;
	}
	if (at[0] == '.' && isdigit((unsigned char)at[1])) {
		for (at++; isdigit((unsigned char)*at); at++) {
			if (out->scale == FRACTION_SCALE_MAX) {
				return -EINVAL;
			}
			out->fraction =
				out->fraction * 10 + (uint64_t)(*at - '0');
			out->scale *= 10;
		}
	}
	*text = at;
	return 0;
}

/*
 * Adds one "NUMBER UNIT" to *sum, rounded up, and advances *text past it.
 * Returns the index of the unit, or an error.
 */
static int add_term(const char **text, const struct unit *units, size_t n,
		    uint64_t *sum)
{
	struct number number;
	uint64_t fraction;
	uint64_t whole;
	size_t len = 0;
	size_t i = 0;
	int rv = read_number(text, &number);

	if (rv != 0) {
		return rv;
	}
	*text += count_spaces(*text);
	while (isalpha((unsigned char)(*text)[len])) {
		len++;
	}
	while (i < n && !is_one_of(*text, len, units[i].names)) {
		i++;
	}
	/* In "1.000 bytes" the point may separate thousands. */
	if (i == n || (units[i].factor == 1 && number.scale != 1)) {
		return -EINVAL;
	}
	*text += len;
	fraction = (number.fraction * units[i].factor + number.scale - 1) /
		   number.scale;
	if (__builtin_mul_overflow(number.whole, units[i].factor, &whole) ||
	    __builtin_add_overflow(*sum, whole, sum) ||
	    __builtin_add_overflow(*sum, fraction, sum)) {
		return -ERANGE;
	}
	return (int)i;
}

static bool is_integer(const char *text)
{
	return text[strspn(text, "0123456789")] == '\0';
}

static int read_integer(const char *text, uint64_t *out)
{
	struct number number;
	int rv = read_number(&text, &number);

	if (rv == 0) {
		*out = number.whole;
	}
	return rv;
}

int parse_duration(const char *text, bool plain_ms, uint64_t *out_ms)
{
	uint64_t sum = 0;
	int previous = -1;

	if (plain_ms && is_integer(text)) {
		return read_integer(text, out_ms);
	}
	for (;;) {
		int unit = add_term(&text, duration_units,
				    ARRAY_SIZE(duration_units), &sum);

		if (unit <= previous) {
			return unit < 0 ? unit : -EINVAL;
		}
		if (*text == '\0') {
			*out_ms = sum;
			return 0;
		}
		previous = unit;
		text += count_spaces(text);
	}
}

int parse_ttl(const char *text, uint64_t *out_ms)
{
	const uint64_t unit_ms = is_integer(text) ? 1000 : 1;
	uint64_t n = 0;
	int rv = parse_duration(text, true, &n);

	if (rv != 0) {
		return rv;
	}
	if (n == 0 || n > EXPIRY_TTL_MAX_MS / unit_ms) {
		return -ERANGE;
	}
	*out_ms = n * unit_ms;
	return 0;
}

int parse_size(const char *text, uint64_t *out_bytes)
{
	uint64_t sum = 0;
	int rv;

	if (is_integer(text)) {
		return read_integer(text, out_bytes);
	}
	rv = add_term(&text, size_units, ARRAY_SIZE(size_units), &sum);
	if (rv < 0 || *text != '\0') {
		return rv < 0 ? rv : -EINVAL;
	}
	*out_bytes = sum;
	return 0;
}

int parse_name(const char *text, char *out, size_t size)
{
	if (text[0] == '\0' || text[strspn(text, name_characters)] != '\0') {
		return -EINVAL;
	}
	return copy(text, out, size);
}

/*
 * Checks a host more strictly than address_split() does, so that a typo is
 * reported at start-up and not as a failed name lookup.
 */
static bool is_host(const char *host, bool in_brackets)
{
	struct in6_addr ipv6;

	if (in_brackets) {
		return inet_pton(AF_INET6, host, &ipv6) == 1;
	}
	return host[0] != '-' && host[0] != '.' &&
	       host[strspn(host, name_characters)] == '\0';
}

int parse_address(const char *text, char *out, size_t size)
{
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];

	if (strlen(text) >= ADDRESS_MAX) {
		return -ERANGE;
	}
	if (address_split(text, host, port) != 0 ||
	    !is_host(host, text[0] == '[')) {
		return -EINVAL;
	}
	return copy(text, out, size);
}

int parse_addresses(const char *text, char *out, size_t size)
{
	char *items = check_strdup(text);
	char *list = check_calloc(1, strlen(text) + 1);
	char address[ADDRESS_MAX];
	char *rest = items;
	char *end = list;
	int rv = 0;

	while (rv == 0 && rest != NULL) {
		const char *item = parse_trim(strsep(&rest, ", \t"));

		if (item[0] == '\0') {
			continue;
		}
		rv = parse_address(item, address, sizeof(address));
		if (end != list) {
			*end++ = ',';
		}
		end = stpcpy(end, item);
	}
	if (rv == 0) {
		rv = end == list ? -EINVAL : copy(list, out, size);
	}
	free(list);
	free(items);
	return rv;
}

/*
 * Resolves the longest prefix of `text` that exists into `real`, and points
 * *rest at the remainder.
 * Errors: -EINVAL if not even the working directory exists.
 */
static int resolve_existing(const char *text, char real[PATH_MAX],
			    const char **rest)
{
	char prefix[PATH_MAX];
	size_t len = strlen(text);

	memcpy(prefix, text, len + 1);
	while (realpath(prefix, real) == NULL) {
		while (len > 0 && prefix[len - 1] == '/') {
			len--;
		}
		while (len > 0 && prefix[len - 1] != '/') {
			len--;
		}
		prefix[len] = '\0';
		if (len == 0) {
			if (realpath(".", real) == NULL) {
				return -EINVAL;
			}
			break;
		}
	}
	*rest = text + len;
	return 0;
}

int parse_path(const char *text, char *out, size_t size)
{
	char path[PATH_MAX];
	const char *rest;
	size_t path_len;
	size_t len;
	int rv;

	if (text[0] == '\0' || strchr("~$\"'", text[0]) != NULL) {
		return -EINVAL;
	}
	if (strlen(text) >= sizeof(path)) {
		return -ERANGE;
	}
	rv = resolve_existing(text, path, &rest);
	if (rv != 0) {
		return rv;
	}
	path_len = strcmp(path, "/") == 0 ? 0 : strlen(path);
	for (rest += strspn(rest, "/"); rest[0] != '\0';
	     rest += len, rest += strspn(rest, "/")) {
		len = strcspn(rest, "/");
		/* "." and ".." cannot be resolved in a missing directory. */
		if ((len == 1 && rest[0] == '.') ||
		    (len == 2 && rest[0] == '.' && rest[1] == '.')) {
			return -EINVAL;
		}
		if (path_len + 1 + len >= sizeof(path)) {
			return -ERANGE;
		}
		path[path_len++] = '/';
		memcpy(path + path_len, rest, len);
		path_len += len;
		path[path_len] = '\0';
	}
	return copy(path, out, size);
}

bool parse_path_is_within(const char *path, const char *directory)
{
	size_t len = strlen(directory);

	if (strcmp(directory, "/") == 0) {
		return true;
	}
	return strncmp(path, directory, len) == 0 &&
	       (path[len] == '\0' || path[len] == '/');
}
