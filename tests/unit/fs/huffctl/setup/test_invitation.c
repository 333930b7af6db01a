/* Tests the text of an invitation. */
#include "fs/huffctl/setup/invitation.h"
#include "tests/lib/test.h"

static const struct invitation example = {
	.addresses = {"10.0.0.1:8740", "[fd00::2]:8740"},
	.addresses_n = 2,
	.token = {.bytes = "0123456789\0\n\xff bcdef", .len = 19},
};

static void assert_parses_to(const char *text, const struct invitation *wanted)
{
	struct invitation found;

	assert_int_equal(invitation_parse(text, &found, NULL), 0);
	assert_int_equal(found.addresses_n, wanted->addresses_n);
	for (unsigned i = 0; i < found.addresses_n; i++) {
		assert_string_equal(found.addresses[i], wanted->addresses[i]);
	}
	assert_int_equal(found.token.len, wanted->token.len);
	assert_memory_equal(found.token.bytes, wanted->token.bytes,
			    found.token.len);
}

static void assert_refused(const char *text)
{
	struct invitation found;
	struct err err;

	assert_int_equal(invitation_parse(text, &found, &err), -EINVAL);
	assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
}

/* A later release must read what this one prints. */
TEST(the_text_is_stable)
{
	static const char golden[] =
		"huffleraft1.MTAuMC4wLjE6ODc0MCxbZmQwMDo6Ml06ODc0MAowMTIzNDU2Nz"
		"g5AAr_IGJjZGVm3xQlGQ";
	char text[INVITATION_TEXT_MAX];

	invitation_format(&example, text);
	assert_string_equal(text, golden);
	assert_parses_to(golden, &example);
}

TEST(every_length_of_token_survives)
{
	struct invitation big = {.addresses_n = INVITATION_ADDRESSES_MAX};
	char text[INVITATION_TEXT_MAX];

	for (unsigned i = 0; i < big.addresses_n; i++) {
		(void)snprintf(big.addresses[i], ADDRESS_MAX, "h%0*u:1",
			       ADDRESS_MAX - 4, i);
	}
	for (size_t len = 1; len <= TOKEN_MAX; len++) {
		big.token.bytes[len - 1] = (uint8_t)(len * 7);
		big.token.len = len;
		invitation_format(&big, text);
		if (len < TOKEN_MIN) {
			assert_refused(text);
		} else {
			assert_parses_to(text, &big);
		}
	}
}

TEST(the_pasted_command_is_accepted)
{
	char line[2 * INVITATION_TEXT_MAX];
	char text[INVITATION_TEXT_MAX];

	invitation_format(&example, text);
	(void)snprintf(line, sizeof(line),
		       "\xef\xbb\xbf# echo '%s' | huffctl join\r\n", text);
	assert_parses_to(line, &example);
}

TEST(every_cut_and_every_wrong_character_is_refused)
{
	char text[INVITATION_TEXT_MAX];

	invitation_format(&example, text);
	for (char *c = text; *c != '\0'; c++) {
		const char right = *c;

		*c = '\0';
		assert_refused(text);
		/* These differ in the first bit, which is never padding. */
		*c = right < 'g' && right >= 'A' && right != '_' ? 'z' : 'A';
		assert_refused(text);
		*c = right;
	}
}

TEST(an_overlong_text_is_refused)
{
	char text[2 * INVITATION_TEXT_MAX] = "";

	memset(text, 'A', sizeof(text) - 1);
	memcpy(text, "huffleraft1.", sizeof("huffleraft1.") - 1);
	assert_refused(text);
}

TEST(addresses_cannot_add_settings_or_exceed_the_limit)
{
	static const char *const wrong[] = {
		"a:1\rinsecure = true",
		"a:1 b:1",
		"",
		"a:1,b:1,c:1,d:1,e:1",
	};
	struct invitation invitation = example;
	char text[INVITATION_TEXT_MAX];

	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		(void)snprintf(invitation.addresses[0], ADDRESS_MAX, "%s",
			       wrong[i]);
		invitation_format(&invitation, text);
		assert_refused(text);
	}
}
