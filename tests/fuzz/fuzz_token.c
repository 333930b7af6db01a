/*
 * Fuzzes token_read(). The input is the token file. An accepted token must have
 * a valid length, and equal the file without its final newline if that fits.
 * Trimming must leave some of it.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/token.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

void fuzz_one(const uint8_t *data, size_t size)
{
	struct token *token = check_calloc(1, sizeof(*token));
	char path[FUZZ_PATH_MAX];
	struct err err = {0};
	size_t len;
	int rv;

	fuzz_path(path, "token");
	fuzz_write(path, data, size);
	rv = token_read(path, token, &err);
	len = token->len;
	CHECK(rv == 0 || rv == -EINVAL || rv == -ENODATA);
	if (rv == 0) {
		CHECK(len >= TOKEN_MIN && len <= TOKEN_MAX);
		size -= data[size - 1] == '\n' ? 1 : 0;
		CHECK(size > TOKEN_MAX ||
		      (len == size && memcmp(token->bytes, data, len) == 0));
		(void)token_trim(token);
		CHECK(token->len > 0 && token->len <= len);
		fuzz_accept();
	} else {
		CHECK(err.text[0] != '\0' && len == 0);
	}
	free(token);
}

void fuzz_make_seeds(void)
{
	static const char line[] = "0123456789abcdef\n";

	fuzz_seed("line", line, sizeof(line) - 1);
	fuzz_seed("bytes", line, sizeof(line) - 2);
}
