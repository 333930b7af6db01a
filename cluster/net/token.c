/* Reads a token and derives keys from it; see token.h. */
#include "cluster/net/token.h"

#include <errno.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "cluster/net/credential_file.h"
#include "store/base/check.h"

int token_read(const char *path, struct token *out, struct err *err)
{
	const struct credential_file file = {"token file", path, true};
	uint8_t buf[TOKEN_MAX + 2];
	size_t n = 0;
	int rv = credential_file_read(&file, buf, sizeof(buf), &n, err);

	if (rv != 0) {
		return rv;
	}
	n -= n > 0 && buf[n - 1] == '\n' ? 1 : 0;
	if (n < TOKEN_MIN || n > TOKEN_MAX) {
		return credential_file_fail(
			&file, n == 0 ? -ENODATA : -EINVAL,
			"the token must be 16 to 4096 bytes long", err);
	}
	memcpy(out->bytes, buf, n);
	out->len = n;
	return 0;
}

void token_derive(const struct token *token, char label,
		  const uint8_t context[TOKEN_DERIVED],
		  uint8_t out[TOKEN_DERIVED])
{
	uint8_t text[1 + TOKEN_DERIVED] = {(uint8_t)label};
	size_t len = token->len;

	while (len > 0 && token->bytes[len - 1] == '\r') {
		len--;
	}
	memcpy(text + 1, context, TOKEN_DERIVED);
	CHECK(HMAC(EVP_sha256(), token->bytes, (int)len, text, sizeof(text),
		   out, NULL) != NULL);
}
