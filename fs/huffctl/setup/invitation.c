/* Encodes and decodes an invitation; see invitation.h. */
#include "fs/huffctl/setup/invitation.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <xxhash.h>

#include "fs/huffctl/output.h"
#include "store/base/check.h"

#define PREFIX "huffleraft1."

enum {
	CHECKSUM_BYTES = sizeof(XXH32_canonical_t),
	BYTES_MAX = INVITATION_LIST_MAX + TOKEN_MAX + CHECKSUM_BYTES,
};

static_assert(sizeof(PREFIX) + BYTES_MAX * 4 / 3 + 1 < INVITATION_TEXT_MAX,
	      "the longest invitation fits");

static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
			     "abcdefghijklmnopqrstuvwxyz0123456789-_";

static void encode(const uint8_t *bytes, size_t len, char *out)
{
	for (size_t bit = 0; bit < 8 * len; bit += 6) {
		const size_t i = bit / 8;
		const unsigned pair = (unsigned)bytes[i] << 8 |
				      (i + 1 < len ? bytes[i + 1] : 0U);

		*out++ = digits[pair >> (10 - bit % 8) & 63];
	}
	*out = '\0';
}

/* Decodes base64url up to the first other character. Returns the length. */
static size_t decode(const char *text, uint8_t out[BYTES_MAX])
{
	const size_t digits_n = strspn(text, digits);
	unsigned bits_n = 0;
	unsigned bits = 0;
	size_t len = 0;

	for (size_t i = 0; i < digits_n && len < BYTES_MAX; i++) {
		bits = bits << 6 | (unsigned)(strchr(digits, text[i]) - digits);
		bits_n += 6;
		if (bits_n >= 8) {
			bits_n -= 8;
			out[len++] = (uint8_t)(bits >> bits_n);
		}
	}
	return len;
}

void invitation_list(const struct invitation *invitation,
		     char out[INVITATION_LIST_MAX])
{
	CHECK(invitation->addresses_n > 0);
	for (unsigned i = 0; i < invitation->addresses_n; i++) {
		out = stpcpy(stpcpy(out, i == 0 ? "" : ","),
			     invitation->addresses[i]);
	}
}

void invitation_format(const struct invitation *invitation,
		       char out[INVITATION_TEXT_MAX])
{
	uint8_t bytes[BYTES_MAX];
	XXH32_canonical_t checksum;
	uint8_t *end;

	invitation_list(invitation, (char *)bytes);
	end = bytes + strlen((char *)bytes);
	*end++ = '\n';
	end = mempcpy(end, invitation->token.bytes, invitation->token.len);
	XXH32_canonicalFromHash(&checksum,
				XXH32(bytes, (size_t)(end - bytes), 0));
	end = mempcpy(end, &checksum, CHECKSUM_BYTES);
	encode(bytes, (size_t)(end - bytes), stpcpy(out, PREFIX));
}

/* The addresses go into a configuration file, so each must be one word. */
static bool parse_addresses(char *list, struct invitation *out)
{
	out->addresses_n = 0;
	while (list != NULL) {
		const char *address = strsep(&list, ",");

		if (out->addresses_n == INVITATION_ADDRESSES_MAX ||
		    !address_is_valid(address)) {
			return false;
		}
		(void)snprintf(out->addresses[out->addresses_n++], ADDRESS_MAX,
			       "%s", address);
	}
	return true;
}

static bool parse_bytes(uint8_t *bytes, size_t len, struct invitation *out)
{
	XXH32_canonical_t checksum;
	uint8_t *newline;

	if (len < CHECKSUM_BYTES) {
		return false;
	}
	len -= CHECKSUM_BYTES;
	memcpy(&checksum, bytes + len, CHECKSUM_BYTES);
	newline = memchr(bytes, '\n', len);
	if (XXH32_hashFromCanonical(&checksum) != XXH32(bytes, len, 0) ||
	    newline == NULL) {
		return false;
	}
	*newline = '\0';
	out->token.len = len - (size_t)(newline + 1 - bytes);
	if (out->token.len < TOKEN_MIN || out->token.len > TOKEN_MAX) {
		return false;
	}
	memcpy(out->token.bytes, newline + 1, out->token.len);
	return parse_addresses((char *)bytes, out);
}

int invitation_parse(const char *text, struct invitation *out, struct err *err)
{
	const char *start = strstr(text, PREFIX);
	uint8_t bytes[BYTES_MAX];

	if (start == NULL) {
		err_set(err, ERR_EXIT_USAGE,
			"the input is no invitation; run huffctl invite on a "
			"member, and paste the line that it prints");
		return -EINVAL;
	}
	if (!parse_bytes(bytes, decode(start + strlen(PREFIX), bytes), out)) {
		err_set(err, ERR_EXIT_USAGE,
			"the invitation is incomplete or damaged; copy it "
			"again, as one line");
		return -EINVAL;
	}
	return 0;
}

void invitation_print(const struct invitation *invitation)
{
	char text[INVITATION_TEXT_MAX];

	invitation_format(invitation, text);
	if (address_is_loopback(invitation->addresses[0])) {
		output_note("Other machines cannot reach the loopback address "
			    "%s.",
			    invitation->addresses[0]);
	}
	output_note("Run this line as root on each machine to add. Keep it "
		    "secret: it holds the");
	output_note("cluster's token, which gives access to all files.");
	(void)printf("echo %s | huffctl join\n", text);
}
