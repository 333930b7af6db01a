/*
 * Fuzzes the option value parsers (fs/config/parse.c) and address_split(). The
 * input is the text of one value. An accepted value must fit its buffer, and an
 * accepted address must also be valid for the network layer.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/address.h"
#include "fs/config/parse.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum { SIZE = ADDRESS_MAX };

static void check_copy(int rv, const char *text, const char *out)
{
	CHECK(rv == 0 || rv == -EINVAL || rv == -ERANGE);
	if (rv == 0) {
		CHECK(strlen(out) < SIZE && strcmp(text, out) == 0);
		fuzz_accept();
	}
}

static void check_address(const char *text)
{
	char *out = check_malloc(SIZE);
	char *host = check_malloc(ADDRESS_MAX);
	char *port = check_malloc(ADDRESS_PORT_MAX);
	int rv = parse_address(text, NULL, out, SIZE);
	int split = address_split(text, host, port);

	check_copy(rv, text, out);
	CHECK(split == 0 || split == -EINVAL);
	if (rv == 0) {
		CHECK(address_complete(text, "1", out) == 0);
		CHECK(split != 0 || strcmp(text, out) == 0);
		CHECK(address_is_valid(out));
	}
	if (split == 0) {
		CHECK(strlen(host) > 0 && strlen(host) < ADDRESS_MAX);
		CHECK(strtol(port, NULL, 10) >= 1);
		CHECK(strtol(port, NULL, 10) <= UINT16_MAX);
		CHECK(strchr(host, ':') == NULL || text[0] == '[');
	}
	CHECK(!address_is_loopback(text) || split == 0);
	CHECK(!(address_is_wildcard(text) && address_is_loopback(text)));
	free(port);
	free(host);
	free(out);
}

/* Checks that parsing an already normalised list does not change it. */
static void check_addresses(const char *text)
{
	char *out = check_malloc(SIZE);
	char *again = check_malloc(SIZE);
	int rv = parse_addresses(text, out, SIZE);

	CHECK(rv == 0 || rv == -EINVAL || rv == -ERANGE);
	if (rv == 0) {
		CHECK(strpbrk(out, " \t") == NULL && strstr(out, ",,") == NULL);
		CHECK(parse_addresses(out, again, SIZE) == 0);
		check_copy(rv, out, again);
	}
	free(again);
	free(out);
}

static void check_path(const char *text)
{
	char *out = check_malloc(SIZE);
	char *again = check_malloc(SIZE);
	int rv = parse_path(text, out, SIZE);

	CHECK(rv == 0 || rv == -EINVAL || rv == -ERANGE);
	if (rv == 0) {
		CHECK(out[0] == '/' && strlen(out) < SIZE);
		CHECK(parse_path(out, again, SIZE) == 0);
		CHECK(strcmp(out, again) == 0);
		CHECK(parse_path_is_within(out, "/"));
		CHECK(parse_path_is_within(out, out));
	}
	free(again);
	free(out);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	char *text = fuzz_text(&in);
	char *out = check_malloc(SIZE);
	uint64_t number = 7;
	bool is_on = true;
	int rv;

	check_address(text);
	check_path(text);
	check_addresses(text);
	check_copy(parse_name(text, out, SIZE), text, out);
	rv = parse_bool(text, &is_on);
	CHECK(rv == 0 || rv == -EINVAL);
	rv = parse_duration(text, (size & 1) != 0, &number);
	CHECK(rv == 0 || number == 7);
	number = 7;
	rv = parse_size(text, &number);
	CHECK(rv == 0 || number == 7);
	free(out);
	free(text);
}

void fuzz_make_seeds(void)
{
	static const char *const texts[] = {
		"127.0.0.1:8740",
		"[::1]:8741,[fe80::1]:1,host-1.example:65535",
		"0.0.0.0:1",
		"512MiB",
		"3s",
		"/var/lib/../x",
		"localhost:80",
	};
	char name[] = "0";
	size_t i;

	for (i = 0; i < ARRAY_SIZE(texts); i++) {
		/* A seed must be accepted, so only addresses are seeds. */
		if (strchr(texts[i], ':') != NULL) {
			fuzz_seed(name, texts[i], strlen(texts[i]));
			name[0]++;
		}
	}
}
