/* Tests dates in a zone with daylight saving time, which needs no tzdata. */
#include <errno.h>
#include <stdlib.h>

#include "store/base/check.h"
#include "store/base/timestamp.h"
#include "tests/lib/test.h"

#define SECOND   INT64_C(1000000000)
#define HOUR     (3600 * SECOND)
#define WINTER   (1798273800 * SECOND) /* 2026-12-26T08:30Z */
#define REPEATED (1792888200 * SECOND) /* 2026-10-25T00:30Z */

static void use_central_european_time(void)
{
	assert_int_equal(setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1), 0);
}

static int64_t parsed(const char *text)
{
	int64_t time_ns;

	assert_int_equal(timestamp_parse(text, &time_ns), 0);
	return time_ns;
}

TEST(a_time_is_local_unless_it_has_a_zone)
{
	use_central_european_time();
	assert_int_equal(parsed("2026-12-26T09:30"), WINTER);
	assert_int_equal(parsed("2026-12-26 09:30:07"), WINTER + 7 * SECOND);
	assert_int_equal(parsed("2026-12-26"), WINTER - 19 * HOUR / 2);
	assert_int_equal(parsed("2026-12-26Z"), WINTER - 17 * HOUR / 2);
	assert_int_equal(parsed("2026-12-26T08:30Z"), WINTER);
	assert_int_equal(parsed("2026-12-26T10:30+02"), WINTER);
	assert_int_equal(parsed("2026-12-26 08:30:00 UTC"), WINTER);
	assert_int_equal(parsed("2026-12-26 08:30 gmt"), WINTER);
	assert_int_equal(parsed("2026-12-26 09:30:00 +0100"), WINTER);
	assert_int_equal(parsed("2026-12-26 09:30:00 +0100 CET"), WINTER);
	assert_int_equal(parsed("2026-12-26 UTC"), WINTER - 17 * HOUR / 2);
	assert_int_equal(parsed("2026-12-26T14:00+05:30"), WINTER);
	assert_int_equal(parsed("2026-12-26T05:00-0330"), WINTER);
	assert_int_equal(parsed("2028-02-29Z"), 1835395200 * SECOND);
}

static int64_t relative(const char *text, int64_t now_ns)
{
	int64_t time_ns;

	return timestamp_parse_relative(text, now_ns, &time_ns) == 0 ? time_ns
								     : -1;
}

TEST(a_day_can_be_relative_to_the_local_date)
{
	const int64_t midnight = WINTER - 19 * HOUR / 2;

	use_central_european_time();
	assert_int_equal(relative("9:30", midnight), WINTER);
	assert_int_equal(relative("08:30:07Z", WINTER), WINTER + 7 * SECOND);
	assert_int_equal(relative("today", WINTER), midnight);
	assert_int_equal(relative("yesterday", WINTER), midnight - 24 * HOUR);
	assert_int_equal(relative("yesterday 9:30", WINTER + 24 * HOUR),
			 WINTER);
	assert_int_equal(relative("2026-12-26T09:30", 0), WINTER);
	/* That day has 25 hours. */
	assert_int_equal(relative("yesterday", REPEATED + 24 * HOUR),
			 REPEATED - 5 * HOUR / 2);
	assert_int_equal(relative("24:00", WINTER), -1);
	assert_int_equal(relative("yesterday9:30", WINTER), -1);
	assert_int_equal(relative("today ", WINTER), -1);
	assert_int_equal(relative("", WINTER), -1);
}

TEST(a_missing_zone_is_not_taken_for_utc)
{
	static const char *const usable[] = {"", "UTC", "Etc/UTC", "<+03>-3",
					     ":/dev/null"};
	char text[TIMESTAMP_MAX];

	assert_int_equal(setenv("TZDIR", "/nonexistent", 1), 0);
	for (size_t i = 0; i < ARRAY_SIZE(usable); i++) {
		assert_int_equal(setenv("TZ", usable[i], 1), 0);
		assert_null(timestamp_missing_zone());
	}
	assert_int_equal(setenv("TZ", "Europe/Berlin", 1), 0);
	assert_string_equal(timestamp_missing_zone(), "Europe/Berlin");
	assert_int_equal(relative("2026-12-26T09:30", 0), -1);
	timestamp_format(WINTER, false, text);
	assert_string_equal(text, "2026-12-26T08:30+0000");
	assert_int_equal(parsed(text), WINTER);
}

TEST(a_fraction_is_cut_after_nanoseconds)
{
	assert_int_equal(parsed("2026-12-26T08:30:00.5Z"), WINTER + SECOND / 2);
	assert_int_equal(parsed("2026-12-26T08:30:00.0000000019Z"), WINTER + 1);
}

TEST(other_forms_and_times_that_do_not_exist_are_refused)
{
	static const char *const texts[] = {
		"",
		"2026",
		"2026-1-26",
		" 2026-12-26",
		"2026-12-26T",
		"2026-12-26T09",
		"2026-12-26T09:30:",
		"2026-12-26T09:30.5",
		"2026-12-26T09:30:00.",
		"2026-12-26T09:30Zx",
		"2026-12-26T09:30 ",
		"2026-12-26T09:30 CST", /* Several zones have this name. */
		"2026-12-26T09:30 UTC+1",
		"2026-12-26T09:30+1",
		"2026-12-26T09:30+01:",
		"2026-12-26T09:30+01000",
		"2026-12-26T09:30+24",
		"2026-12-26T24:00",
		"2026-12-26T09:60",
		"2026-12-26T09:30:60",
		"2026-00-26",
		"2026-13-26",
		"2026-12-00",
		"2026-02-29",
		"2026-03-29T02:30", /* The clocks skip it. */
		"0000-01-01",
		"2262-04-11T23:59Z",
	};
	int64_t time_ns;

	use_central_european_time();
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		if (timestamp_parse(texts[i], &time_ns) != -EINVAL) {
			fail_msg("\"%s\" is accepted", texts[i]);
		}
	}
}

TEST(only_the_second_of_two_equal_local_times_gets_a_zone)
{
	char text[TIMESTAMP_MAX];

	use_central_european_time();
	timestamp_format(REPEATED + SECOND, false, text);
	assert_string_equal(text, "2026-10-25T02:30");
	timestamp_format(REPEATED + HOUR + 2 * SECOND - 1, true, text);
	assert_string_equal(text, "2026-10-25T02:30:01+0100");
}

TEST(each_hour_of_a_year_is_read_as_it_was_written)
{
	char text[TIMESTAMP_MAX];

	use_central_european_time();
	for (int64_t hours = 0; hours < 366L * 24; hours++) {
		timestamp_format(WINTER - hours * HOUR, hours % 2 == 0, text);
		assert_int_equal(parsed(text), WINTER - hours * HOUR);
	}
}
