/* Finds the earlier trees in .rev that users mean. */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "store/base/err.h"

enum {
	PAST_TIME_MAX = sizeof("2026-12-26T09:30:00.000000000Z"),
	PAST_PATH_MAX = PATH_MAX + sizeof("/.rev/18446744073709551615"),
};

enum past_kind { PAST_REVISION, PAST_TIME, PAST_NAME, PAST_NOW };

/* The value of an option such as --to. */
struct past {
	enum past_kind kind;
	uint64_t revision; /* Of PAST_REVISION. */
	int64_t time_ns;   /* Of PAST_TIME. */
	/* Its name in .rev. A time is in UTC: the daemon's zone may differ. */
	char name[NAME_MAX + 1];
};

/*
 * Parses a revision, a date, a duration before now, "now" or a point's name.
 * Errors: -EINVAL.
 */
int past_parse(const char *text, struct past *out, struct err *err);

/*
 * Returns the revision of a tree that the node keeps.
 * Errors: -ENODATA it does not keep that tree, and others.
 */
int64_t past_resolve(const char *mount, const struct past *past,
		     struct err *err);

/* Errors: -EINVAL if the path is that of a control file. */
int past_check_path(const char *path, struct err *err);

/* Writes the time in UTC, with nanoseconds. */
void past_format_time(int64_t time_ns, char out[PAST_TIME_MAX]);

/* Writes the path of a revision's tree. */
void past_locate(const char *mount, uint64_t revision, char out[PAST_PATH_MAX]);
