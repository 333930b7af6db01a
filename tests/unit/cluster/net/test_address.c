/*
 * Tests the parsing and classification of HOST:PORT addresses.
 */
#include "cluster/net/address.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

TEST(addresses_are_split)
{
	static const char *const bad[] = {
		"",      "host",   ":1",   "host:",   "host:0", "host:65536",
		"a:b:1", "[::1:1", "[]:1", "host:1x", "h h:1",  "host:123456",
	};
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	size_t i;

	assert_int_equal(address_split("[fe80::1]:8740", host, port), 0);
	assert_string_equal(host, "fe80::1");
	assert_string_equal(port, "8740");
	assert_int_equal(address_split("n1.example:1", host, port), 0);
	assert_string_equal(host, "n1.example");
	for (i = 0; i < ARRAY_SIZE(bad); i++) {
		assert_int_equal(address_split(bad[i], host, port), -EINVAL);
	}
}

TEST(a_missing_port_is_added)
{
	static const char *const good[][2] = {
		{"n1", "n1:9"},
		{"n1:1", "n1:1"},
		{"10.0.0.5", "10.0.0.5:9"},
		{"::", "[::]:9"},
		{"::1", "[::1]:9"},
		{"fd00::8740", "[fd00::8740]:9"},
		{"fd00::1:25", "[fd00::1:25]:9"},
		{"1:2:3:4:5:6:7:8740", "[1:2:3:4:5:6:7:8740]:9"},
		{"[::1]", "[::1]:9"},
		{"[::1:8740]", "[::1:8740]:9"},
		{"[::1]:1", "[::1]:1"},
	};
	static const char *const bad[] = {
		"",     "8740",  ":8740",    "n1:",          "n1:0",
		"n1:x", "a:b:1", "[::1",     "[::1]:",       "[]",
		"a b",  "a/b",   "::1:8740", "fd00::5:8741",
	};
	char text[ADDRESS_MAX] = "";
	char out[ADDRESS_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
		assert_int_equal(address_complete(good[i][0], "9", out), 0);
		assert_string_equal(out, good[i][1]);
	}
	for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
		assert_int_equal(address_complete(bad[i], "9", out), -EINVAL);
	}
	memset(text, 'n', ADDRESS_MAX - sizeof(":9"));
	assert_int_equal(address_complete(text, "9", out), 0);
	assert_int_equal(address_complete(text, "99", out), -EINVAL);
}

TEST(wildcards_are_recognised)
{
	assert_true(address_is_wildcard("0.0.0.0:8740"));
	assert_true(address_is_wildcard("[::]:8740"));
	assert_true(address_is_wildcard("[0::0]:8740"));
	assert_false(address_is_wildcard("127.0.0.1:8740"));
	assert_false(address_is_wildcard("[::1]:8740"));
	assert_false(address_is_wildcard("n1:8740"));
}

TEST(loopback_is_recognised)
{
	assert_true(address_is_loopback("127.0.0.1:8740"));
	assert_true(address_is_loopback("127.8.0.1:8740"));
	assert_true(address_is_loopback("[::1]:8740"));
	assert_true(address_is_loopback("localhost:8740"));
	assert_false(address_is_loopback("0.0.0.0:8740"));
	assert_false(address_is_loopback("[::]:8740"));
	assert_false(address_is_loopback("[::ffff:127.0.0.1]:8740"));
	assert_false(address_is_loopback("localhost.example:8740"));
	assert_false(address_is_loopback("127.1:8740"));
	assert_false(address_is_loopback("10.0.0.1:8740"));
	assert_false(address_is_loopback("127.0.0.1"));
}

TEST(resolved_addresses_are_classified)
{
	static const struct {
		const char *text;
		bool loopback;
		bool wildcard;
	} cases[] = {
		{"0:1", false, true},
		{"0x0.0:1", false, true},
		{"[::]:1", false, true},
		{"[::ffff:0.0.0.0]:1", false, true},
		{"127.1:1", true, false},
		{"127.0.1.1:1", true, false},
		{"[::1]:1", true, false},
		{"[::ffff:127.0.0.1]:1", true, false},
		{"10.0.0.1:1", false, false},
		{"[2001:db8::]:1", false, false},
	};
	struct sockaddr_storage storage;
	const struct sockaddr *address = (struct sockaddr *)&storage;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_true(address_parse(cases[i].text, &storage));
		assert_int_equal(address_resolved_is_loopback(address),
				 cases[i].loopback);
		assert_int_equal(address_resolved_is_wildcard(address),
				 cases[i].wildcard);
	}
	assert_false(address_parse("localhost:1", &storage));
	assert_false(address_parse("10.0.0.1", &storage));
}
