/* Reads a token and derives keys from it; see token.h. */
#include "cluster/net/token.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "cluster/net/credential_file.h"
#include "store/base/check.h"

/* Leaves room for the longest token in UTF-16, with white space. */
enum { FILE_MAX = 4 * TOKEN_MAX };

/*
 * Converts UTF-16 with a byte order mark to ASCII in place, unless it has other
 * characters. Returns the new length.
 */
static size_t narrow(uint8_t *bytes, size_t len)
{
	size_t high; /* The position of a character's high byte. */

	if (len < 2 || (memcmp(bytes, "\xfe\xff", 2) != 0 &&
			memcmp(bytes, "\xff\xfe", 2) != 0)) {
		return len;
	}
	high = bytes[0] == 0xff ? 1 : 0;
	for (size_t i = 2; i < len; i++) {
		if (bytes[i] > (i % 2 == high ? 0 : 0x7f)) {
			return len;
		}
	}
	for (size_t i = 1; i < len / 2; i++) {
		bytes[i - 1] = bytes[2 * i + 1 - high];
	}
	return len / 2 - 1;
}

/* Returns the length of the invisible character at `bytes`, or 0. */
static size_t blank_len(const uint8_t *bytes, size_t len)
{
	static const char *const blanks[] = {
		" ",
		"\t",
		"\v",
		"\f",
		"\x1a",         /* The end of a DOS file. */
		"\xc2\xa0",     /* No-break space. */
		"\xe2\x80\x8b", /* Zero-width space. */
		"\xef\xbb\xbf", /* Byte order mark. */
	};

	for (size_t i = 0; i < ARRAY_SIZE(blanks); i++) {
		const size_t n = strlen(blanks[i]);

		if (n <= len && memcmp(bytes, blanks[i], n) == 0) {
			return n;
		}
	}
	return 0;
}

/* Does the work of token_trim() in place, and returns the new length. */
static size_t trim(uint8_t *bytes, size_t len)
{
	bool in_line = false; /* This line has had a visible character. */
	size_t visible = 0;   /* The output up to its last visible character. */
	size_t out = 0;
	size_t n;

	len = narrow(bytes, len);
	for (size_t at = 0; at < len; at += MAX(n, 1)) {
		n = blank_len(bytes + at, len - at);
		if (bytes[at] == '\n' || bytes[at] == '\r') {
			if (in_line) {
				bytes[visible] = '\n';
				out = visible + 1;
			}
			in_line = false;
		} else if (n == 0) {
			bytes[out++] = bytes[at];
			visible = out;
			in_line = true;
		} else if (in_line) {
			memmove(bytes + out, bytes + at, n);
			out += n;
		}
	}
	return visible;
}

bool token_trim(struct token *token)
{
	const struct token before = *token;

	token->len = trim(token->bytes, token->len);
	return token->len != before.len ||
	       memcmp(token->bytes, before.bytes, before.len) != 0;
}

int token_read(const char *path, struct token *out, struct err *err)
{
	const struct credential_file file = {"token file", path, true};
	uint8_t buf[FILE_MAX];
	struct token token = {0};
	size_t n = 0;
	int rv = credential_file_read(&file, buf, sizeof(buf), &n, err);

	if (rv != 0) {
		return rv;
	}
	if (n < sizeof(buf)) {
		n -= n > 0 && buf[n - 1] == '\n' ? 1 : 0;
		if (n > TOKEN_MAX) {
			n = trim(buf, n);
		}
	}
	if (n <= TOKEN_MAX) {
		memcpy(token.bytes, buf, n);
		token.len = n;
		rv = trim(buf, n) == 0 ? -ENODATA : 0;
	}
	if (rv != 0 || token.len < TOKEN_MIN) {
		return credential_file_fail(
			&file, rv != 0 ? rv : -EINVAL,
			"the token must be 16 to 4096 bytes long", err);
	}
	*out = token;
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

void token_fingerprint(const struct token *token, char out[TOKEN_FINGERPRINT])
{
	static const uint8_t no_context[TOKEN_DERIVED];
	uint8_t hash[TOKEN_DERIVED];

	token_derive(token, 'f', no_context, hash);
	(void)snprintf(out, TOKEN_FINGERPRINT, "%02x%02x%02x%02x", hash[0],
		       hash[1], hash[2], hash[3]);
}
