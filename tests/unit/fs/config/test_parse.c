/*
 * Tests the parsers of option values with valid and invalid durations, sizes,
 * names, addresses and paths.
 */
#include <sys/stat.h>

#include "fs/config/parse.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

static uint64_t duration(const char *text)
{
	uint64_t ms = 0;

	assert_int_equal(parse_duration(text, false, &ms), 0);
	return ms;
}

static uint64_t size_of(const char *text)
{
	uint64_t bytes = 0;

	assert_int_equal(parse_size(text, &bytes), 0);
	return bytes;
}

TEST(durations_have_units)
{
	assert_int_equal(duration("100ms"), 100);
	assert_int_equal(duration("3s"), 3000);
	assert_int_equal(duration("2m"), 120 * 1000);
	assert_int_equal(duration("24h"), 24 * 3600 * 1000);
	assert_int_equal(duration("7d"), 7 * 24 * 3600 * 1000);
	assert_int_equal(duration("2w1d"), 15 * 24 * 3600 * 1000);
	assert_int_equal(duration("1m30s"), 90 * 1000);
	assert_int_equal(duration("1 min 30 Seconds"), 90 * 1000);
	assert_int_equal(duration("1.5s"), 1500);
	assert_int_equal(duration("0.05 S"), 50);
}

TEST(only_a_leading_capital_m_may_mean_months)
{
	assert_true(parse_may_mean_months("1M"));
	assert_true(parse_may_mean_months("1.5 M"));
	assert_false(parse_may_mean_months("1m"));
	assert_false(parse_may_mean_months("1MIN"));
	assert_false(parse_may_mean_months("1H30M"));
}

TEST(a_number_alone_is_a_duration_only_if_allowed)
{
	uint64_t ms = 7;

	assert_int_equal(parse_duration("250", true, &ms), 0);
	assert_int_equal(ms, 250);
	assert_int_equal(parse_duration("300", false, &ms), -EINVAL);
	assert_int_equal(ms, 250);
}

TEST(invalid_durations_are_rejected)
{
	static const char *const texts[] = {
		"",     "s",   "-1s",    "+1s",     " 1s",
		"1,5s", "1.5", "1.s",    "1s2m",    "1s1s",
		"1m30", "1y",  "0x10ms", "1.000ms", "1.0000001s",
	};
	uint64_t ms = 7;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(parse_duration(texts[i], true, &ms), -EINVAL);
	}
	assert_int_equal(parse_duration("99999999999999999999s", true, &ms),
			 -ERANGE);
	assert_int_equal(parse_duration("18446744073709551615d", true, &ms),
			 -ERANGE);
	assert_int_equal(ms, 7);
}

TEST(a_ttl_is_a_duration_or_seconds_within_limits)
{
	uint64_t ms = 0;

	assert_int_equal(parse_ttl("30", &ms), 0);
	assert_int_equal(ms, 30000);
	assert_int_equal(parse_ttl("3650d", &ms), 0);
	assert_int_equal(parse_ttl("1H30M", &ms), 0);
	assert_int_equal(parse_ttl("6m", &ms), 0);
	assert_int_equal(parse_ttl("1.5s", &ms), 0);
	assert_int_equal(parse_ttl("6M", &ms), -EINVAL);
	assert_int_equal(parse_ttl("0", &ms), -ERANGE);
	assert_int_equal(parse_ttl("0s", &ms), -ERANGE);
	assert_int_equal(parse_ttl("3650d1ms", &ms), -ERANGE);
	assert_int_equal(parse_ttl("18446744073709552", &ms), -ERANGE);
	assert_int_equal(parse_ttl("", &ms), -EINVAL);
	assert_int_equal(parse_ttl("-1", &ms), -EINVAL);
	assert_int_equal(ms, 1500);
}

TEST(sizes_count_in_powers_of_1024)
{
	assert_int_equal(size_of("0"), 0);
	assert_int_equal(size_of("1048576"), 1048576);
	assert_int_equal(size_of("512K"), 512 * 1024);
	assert_int_equal(size_of("512k"), 512 * 1024);
	assert_int_equal(size_of("1MiB"), 1024 * 1024);
	assert_int_equal(size_of("1G"), 1024 * 1024 * 1024);
	assert_int_equal(size_of("2TiB"), UINT64_C(2) << 40);
	assert_int_equal(size_of("1.5G"), 1536 * 1024 * 1024);
	assert_int_equal(size_of("64 Mi"), 64 * 1024 * 1024);
	assert_int_equal(size_of("100 bytes"), 100);
	assert_int_equal(size_of("0.999999T"), UINT64_C(1099510528265));
	/* Rounding down would give 0, which means no limit. */
	assert_int_equal(size_of("0.0001K"), 1);
}

TEST(values_are_formatted_in_the_largest_exact_unit)
{
	static const char *const times[] = {"0s", "1500ms", "90s", "1m",
					    "1h", "36h",    "14d"};
	static const char *const sizes[] = {"0", "1025", "1536MiB", "1024TiB"};
	char text[32];

	for (size_t i = 0; i < ARRAY_SIZE(times); i++) {
		format_duration(duration(times[i]), text, sizeof(text));
		assert_string_equal(text, times[i]);
	}
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		format_size(size_of(sizes[i]), text, sizeof(text));
		assert_string_equal(text, sizes[i]);
	}
}

TEST(invalid_sizes_are_rejected)
{
	static const char *const texts[] = {
		"", "K", "-1", "1KB", "1.000", "1.5B", "1,5G", "1G1M", "1E"};
	uint64_t bytes = 7;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(parse_size(texts[i], &bytes), -EINVAL);
	}
	assert_int_equal(parse_size("99999999T", &bytes), -ERANGE);
	assert_int_equal(bytes, 7);
}

TEST(booleans_have_several_spellings)
{
	bool on = false;

	assert_int_equal(parse_bool("true", &on), 0);
	assert_true(on);
	assert_int_equal(parse_bool("no", &on), 0);
	assert_false(on);
	assert_int_equal(parse_bool("True", &on), 0);
	assert_true(on);
	assert_int_equal(parse_bool("OFF", &on), 0);
	assert_false(on);
	assert_int_equal(parse_bool("1", &on), 0);
	assert_true(on);
	assert_int_equal(parse_bool("maybe", &on), -EINVAL);
	assert_int_equal(parse_bool("", &on), -EINVAL);
	assert_true(on);
}

TEST(names_have_plain_characters)
{
	char name[8] = "old";

	assert_int_equal(parse_name("n-1.a_B", name, sizeof(name)), 0);
	assert_string_equal(name, "n-1.a_B");
	assert_int_equal(parse_name("12345678", name, sizeof(name)), -ERANGE);
	assert_int_equal(parse_name("", name, sizeof(name)), -EINVAL);
	assert_int_equal(parse_name("a b", name, sizeof(name)), -EINVAL);
	assert_int_equal(parse_name("a/b", name, sizeof(name)), -EINVAL);
	assert_string_equal(name, "n-1.a_B");
}

TEST(addresses_are_host_and_port)
{
	static const char *const good[] = {
		"127.0.0.1:8740", "[::1]:8740",      "n1:1",
		"n1.example:1",   "[2001:db8::5]:2", "10.0.0.5:65535",
	};
	static const char *const bad[] = {
		"",          "8740",       "n1:",     ":8740",    "n1:0",
		"n1:65536",  "n1:-1",      "n1: 1",   "n1:1x",    "::1:8740",
		"[x]",       "[::1:8740",  "[]:8740", "[x]:1",    "n 1:1",
		"a:b:1",     "[::1%lo]:1", "-n:1",    "n1:8740 ", "n/1:1",
		"n1:008740",
	};
	char address[32] = "old";
	size_t i;

	for (i = 0; i < ARRAY_SIZE(bad); i++) {
		assert_int_equal(
			parse_address(bad[i], "9", address, sizeof(address)),
			-EINVAL);
	}
	assert_string_equal(address, "old");
	for (i = 0; i < ARRAY_SIZE(good); i++) {
		assert_int_equal(
			parse_address(good[i], "9", address, sizeof(address)),
			0);
		assert_string_equal(address, good[i]);
	}
	assert_int_equal(parse_address("a-very-very-very-long-host-name:8740",
				       "9", address, sizeof(address)),
			 -ERANGE);
}

TEST(each_address_of_a_list_gets_its_port)
{
	char list[sizeof("a:8740,[::1]:8740,b:1")];

	assert_int_equal(parse_addresses("a, ::1 b:1", list, sizeof(list)), 0);
	assert_string_equal(list, "a:8740,[::1]:8740,b:1");
	assert_int_equal(parse_addresses("a ::1 b:12", list, sizeof(list)),
			 -ERANGE);
	assert_int_equal(parse_addresses("a ::1 b:1 c", list, sizeof(list)),
			 -ERANGE);
	assert_int_equal(parse_addresses("a 8740", list, sizeof(list)),
			 -EINVAL);
}

struct fixture {
	char dir[TEMPDIR_MAX];
	char before[4096];
};

static struct fixture fixture;

static int set_up(void **state)
{
	char *real;

	tempdir_create(fixture.dir);
	assert_non_null(getcwd(fixture.before, sizeof(fixture.before)));
	assert_int_equal(chdir(fixture.dir), 0);
	real = getcwd(fixture.dir, sizeof(fixture.dir));
	assert_non_null(real);
	*state = &fixture;
	return 0;
}

static int tear_down(void **)
{
	assert_int_equal(chdir(fixture.before), 0);
	tempdir_remove(fixture.dir);
	return 0;
}

#define FIXTURE void *unused, set_up, tear_down

static void assert_path(const char *text, const char *want)
{
	char all[TEMPDIR_MAX + 64];
	char path[4096];

	(void)snprintf(all, sizeof(all), "%s%s", fixture.dir, want);
	assert_int_equal(parse_path(text, path, sizeof(path)), 0);
	assert_string_equal(path, all);
}

TEST(paths_become_absolute_as_far_as_they_exist, FIXTURE)
{
	char path[4096];

	assert_int_equal(mkdir("there", 0700), 0);
	assert_int_equal(symlink("there", "link"), 0);
	assert_path(".", "");
	assert_path("there", "/there");
	assert_path("there/", "/there");
	assert_path("link/..", "");
	assert_path("link/new", "/there/new");
	assert_path("./new", "/new");
	assert_path("./~new", "/~new");
	assert_path("new/newer//newest/", "/new/newer/newest");
	assert_int_equal(parse_path("/nowhere", path, sizeof(path)), 0);
	assert_string_equal(path, "/nowhere");
	assert_int_equal(parse_path("/", path, sizeof(path)), 0);
	assert_string_equal(path, "/");
}

TEST(invalid_paths_are_rejected, FIXTURE)
{
	char path[4096] = "old";
	char text[5000];

	assert_int_equal(parse_path("", path, sizeof(path)), -EINVAL);
	assert_int_equal(parse_path("new/../x", path, sizeof(path)), -EINVAL);
	/* These were meant to be expanded by a shell. */
	assert_int_equal(parse_path("~/kv", path, sizeof(path)), -EINVAL);
	assert_int_equal(parse_path("$HOME/kv", path, sizeof(path)), -EINVAL);
	assert_int_equal(parse_path("\"/srv/kv\"", path, sizeof(path)),
			 -EINVAL);
	assert_int_equal(parse_path("'/srv/kv'", path, sizeof(path)), -EINVAL);
	memset(text, 'x', sizeof(text));
	text[4999] = '\0';
	assert_int_equal(parse_path(text, path, sizeof(path)), -ERANGE);
	/* Too long only after the working directory is prepended. */
	text[4090] = '\0';
	assert_int_equal(parse_path(text, path, sizeof(path)), -ERANGE);
	assert_int_equal(parse_path("abcdef", path, 5), -ERANGE);
	assert_string_equal(path, "old");
	assert_int_equal(rmdir(fixture.dir), 0);
	assert_int_equal(parse_path("x", path, sizeof(path)), -EINVAL);
	assert_int_equal(mkdir(fixture.dir, 0700), 0);
}

TEST(is_within_compares_whole_components)
{
	assert_true(parse_path_is_within("/a/b", "/a"));
	assert_true(parse_path_is_within("/a", "/a"));
	assert_true(parse_path_is_within("/a", "/"));
	assert_false(parse_path_is_within("/ab", "/a"));
	assert_false(parse_path_is_within("/", "/a"));
}
