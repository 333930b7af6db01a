/* The line is "2026-11-23T03:31:07Z VERB PATH: REASON"; see last_error.h. */
#include "cluster/huffctl/reason.h"

#include <string.h>

const char *reason_find(const char *line, const char *subject, time_t since)
{
	const size_t len = strlen(subject);
	struct tm tm = {0};
	const char *call = strptime(line, "%Y-%m-%dT%H:%M:%SZ", &tm);
	const char *end = call == NULL ? NULL : strstr(call, ": ");
	const char *name;

	if (end == NULL || timegm(&tm) < since || (size_t)(end - call) <= len) {
		return NULL;
	}
	name = end - len;
	if (strncmp(name, subject, len) != 0 ||
	    (name[-1] != '/' && name[-1] != ' ')) {
		return NULL;
	}
	return end + strlen(": ");
}
