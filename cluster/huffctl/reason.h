/* Parses .error, the daemon's explanation of the user's last failed call. */
#pragma once

#include <time.h>

/*
 * Returns the reason within `line` if the line describes a call on `subject`,
 * a file name or a member, that failed at or after `since`. Otherwise the line
 * belongs to another call, and the result is NULL.
 */
const char *reason_find(const char *line, const char *subject, time_t since);
