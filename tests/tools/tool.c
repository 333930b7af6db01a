/*
 * Helpers shared by the test tools and benchmarks: fatal errors, number
 * parsing, time, random numbers and file reading.
 *
 * Thread: any.
 */
#include "tests/tools/tool.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

void tool_die(int error, const char *format, ...)
{
	va_list args;

	(void)fprintf(stderr, "%s: ", program_invocation_short_name);
	va_start(args, format);
	(void)vfprintf(stderr, format, args);
	va_end(args);
	if (error != 0) {
		(void)fprintf(stderr, ": %s", strerror(error));
	}
	(void)fprintf(stderr, "\n");
	exit(2);
}

bool tool_parse(const char *text, uint64_t *out)
{
	char *end;

	errno = 0;
	*out = strtoull(text, &end, 10);
	return errno == 0 && end != text && *end == '\0' && text[0] != '-';
}

size_t tool_split(char *line, char **words, size_t max)
{
	size_t n = 0;
	char *rest = NULL;
	char *word;

	for (word = strtok_r(line, " \t\n", &rest); word != NULL && n < max;
	     word = strtok_r(NULL, " \t\n", &rest)) {
		words[n++] = word;
	}
	return n;
}

uint64_t tool_number(const char *text, uint64_t min, uint64_t max)
{
	uint64_t number;

	if (!tool_parse(text, &number) || number < min || number > max) {
		tool_die(0, "'%s' is not a number from %" PRIu64 " to %" PRIu64,
			 text, min, max);
	}
	return number;
}

uint64_t tool_now_ns(void)
{
	struct timespec now;

	if (clock_gettime(CLOCK_MONOTONIC, &now) != 0) {
		tool_die(errno, "clock");
	}
	return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

uint64_t tool_random(uint64_t *state)
{
	uint64_t x = *state;

	x ^= x << 13;
	x ^= x >> 7;
	x ^= x << 17;
	*state = x;
	return x;
}

ssize_t tool_read_file(const char *path, void *buf, size_t size)
{
	size_t len = 0;
	ssize_t n = -EFBIG;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0) {
		return -errno;
	}
	while (len < size) {
		n = read(fd, (char *)buf + len, size - len);
		if (n < 0) {
			n = -errno;
			break;
		}
		if (n == 0) {
			n = (ssize_t)len;
			break;
		}
		len += (size_t)n;
		n = -EFBIG;
	}
	(void)close(fd); /* Only read. */
	return n;
}
