/*
 * Parsers for option values. They reject input whose meaning they would have to
 * guess, such as an IPv6 address with a port but without brackets.
 */
#include "fs/config/parse.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/address.h"
#include "store/base/check.h"
#include "store/base/subpath.h"

/* The characters allowed in node names and host names. */
static const char name_characters[] = "abcdefghijklmnopqrstuvwxyz"
				      "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				      "0123456789._-";

static int copy(const char *text, char *out, size_t size)
{
	size_t len = strlen(text);

	if (len >= size) {
		return -ERANGE;
	}
	memcpy(out, text, len + 1);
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

int parse_address(const char *text, const char *default_port, char *out,
		  size_t size)
{
	char address[ADDRESS_MAX];
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];

	if (strlen(text) >= ADDRESS_MAX) {
		return -ERANGE;
	}
	if (address_complete(text,
			     default_port == NULL ? ADDRESS_DEFAULT_PORT
						  : default_port,
			     address) != 0 ||
	    address_split(address, host, port) != 0 ||
	    !is_host(host, address[0] == '[')) {
		return -EINVAL;
	}
	return copy(default_port == NULL ? text : address, out, size);
}

int parse_addresses(const char *text, char *out, size_t size)
{
	char *items = check_strdup(text);
	char *list = check_calloc(1, size + 1);
	char *rest = items;
	size_t len = 0;
	int rv = 0;

	while (rv == 0 && rest != NULL) {
		const char *item = parse_trim(strsep(&rest, ", \t"));

		if (item[0] == '\0') {
			continue;
		}
		if (len > 0) {
			list[len++] = ',';
		}
		rv = parse_address(item, ADDRESS_DEFAULT_PORT, list + len,
				   size - len);
		len += strlen(list + len);
	}
	if (rv == 0) {
		rv = len == 0 ? -EINVAL : copy(list, out, size);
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

	/*
	 * Strip trailing slashes, with which realpath(3) would send a request
	 * to a file system that is mounted there.
	 */
	while (len > 1 && text[len - 1] == '/') {
		len--;
	}
	memcpy(prefix, text, len);
	prefix[len] = '\0';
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
	return strcmp(directory, "/") == 0 ||
	       is_subpath(path, strlen(path), directory, strlen(directory));
}

bool parse_path_is_same(const char *a, const char *b)
{
	char real_a[PATH_MAX];
	char real_b[PATH_MAX];

	return parse_path(a, real_a, PATH_MAX) == 0 &&
	       parse_path(b, real_b, PATH_MAX) == 0 &&
	       strcmp(real_a, real_b) == 0;
}
