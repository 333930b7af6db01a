/*
 * Tests the logger's rate limits with a simulated clock.
 */
#include "store/base/logger.h"
#include "tests/lib/test.h"

static uint64_t now_ms = 1;
static struct logger logger;
static FILE *file;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_clock_ms(void);

uint64_t __wrap_clock_ms(void)
{
	return now_ms;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **)
{
	file = tmpfile();
	assert_non_null(file);
	logger = (struct logger){.fd = fileno(file), .level = LOGGER_INFO};
	return 0;
}

static int tear_down(void **)
{
	logger_flush(&logger, true);
	return fclose(file);
}

#define FIXTURE void *unused, set_up, tear_down

static void emit(const char *event, unsigned value)
{
	logger_event(&logger, LOGGER_WARNING, event, "value=%u", value);
}

/* Counts the lines with this text. A line with "lines=N" counts N times. */
static unsigned long count(const char *text)
{
	unsigned long n = 0;
	char line[256];

	assert_int_equal(fseek(file, 0, SEEK_SET), 0);
	while (fgets(line, sizeof(line), file) != NULL) {
		const char *lines = strstr(line, "lines=");

		if (strstr(line, text) != NULL) {
			n += lines == NULL ? 1 : strtoul(lines + 6, NULL, 10);
		}
	}
	return n;
}

TEST(a_flood_is_counted_and_hides_nothing_else, FIXTURE)
{
	for (unsigned i = 0; i < 2000; i++) {
		emit("flood", 1);
	}
	emit("flood", 2);
	emit("other", 1);
	assert_int_equal(count(" flood value=1"), LOGGER_REPEATS_MAX);
	assert_int_equal(count(" flood value=2"), 1);
	assert_int_equal(count(" other "), 1);
	now_ms += LOGGER_REPORT_MS;
	logger_flush(&logger, false);
	assert_int_equal(count("warning log-suppressed event=flood "),
			 2000 - LOGGER_REPEATS_MAX);
}

TEST(different_lines_are_limited_too, FIXTURE)
{
	for (unsigned i = 0; i < 2000; i++) {
		emit("flood", i);
	}
	logger_flush(&logger, true);
	assert_int_equal(count(" flood "), LOGGER_LINES_MAX);
	assert_int_equal(count("event=flood "), 2000 - LOGGER_LINES_MAX);
}

TEST(a_long_flood_costs_one_line_a_minute, FIXTURE)
{
	for (unsigned i = 0; i < 3600; i++) {
		emit("flood", 1);
		logger_flush(&logger, false);
		now_ms += 1000;
	}
	logger_flush(&logger, true);
	assert_int_equal(count(" flood "), LOGGER_REPEATS_MAX + 59);
	assert_int_equal(count(" flood ") + count("event=flood "), 3600);
}

TEST(the_level_debug_has_no_limit, FIXTURE)
{
	logger.level = LOGGER_DEBUG;
	for (unsigned i = 0; i < 200; i++) {
		emit("flood", 1);
	}
	assert_int_equal(count(" flood "), 200);
}

TEST(a_full_table_loses_no_line, FIXTURE)
{
	char event[32];

	for (unsigned i = 0; i < 1000; i++) {
		(void)snprintf(event, sizeof(event), "event-%u", i);
		emit(event, 1);
	}
	assert_int_equal(count(" event-"), 1000);
}
