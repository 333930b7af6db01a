/* Parses and resolves the names of earlier trees; see past.h. */
#include "cluster/huffctl/history/past.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <time.h>

#include "cluster/huffctl/online/control.h"
#include "store/base/check.h"
#include "store/base/timestamp.h"
#include "store/format/command.h"
#include "store/format/reserved.h"
#include "store/format/value.h"

enum { NS_PER_MS = 1000000, NS_PER_S = 1000000000 };

int past_check_path(const char *path, struct err *err)
{
	if (!reserved_in_root(path, strcspn(path, "/"))) {
		return 0;
	}
	err_set(err, ERR_EXIT_USAGE, "\"%s\": control files have no history",
		path);
	return -EINVAL;
}

void past_format_time(int64_t time_ns, char out[PAST_TIME_MAX])
{
	const time_t seconds = time_ns / NS_PER_S;
	struct tm tm;
	size_t len;

	CHECK(time_ns >= 0 && gmtime_r(&seconds, &tm) != NULL);
	len = strftime(out, PAST_TIME_MAX, "%FT%T", &tm);
	(void)snprintf(out + len, PAST_TIME_MAX - len, ".%09dZ",
		       (int)(time_ns % NS_PER_S));
}

void past_locate(const char *mount, uint64_t revision, char out[PAST_PATH_MAX])
{
	(void)snprintf(out, PAST_PATH_MAX, "%s/.rev/%" PRIu64, mount, revision);
}

/* A time before 1970 becomes that year, which no history reaches either. */
static bool parse_time(const char *text, int64_t *time_ns)
{
	struct timespec now;
	uint64_t ago_ms;

	if (parse_duration(text, false, &ago_ms) == 0) {
		CHECK(clock_gettime(CLOCK_REALTIME, &now) == 0);
		*time_ns = now.tv_sec * NS_PER_S + now.tv_nsec;
		ago_ms = MIN(ago_ms, (uint64_t)*time_ns / NS_PER_MS);
		*time_ns -= (int64_t)ago_ms * NS_PER_MS;
	} else if (timestamp_parse(text, time_ns) != 0) {
		return false;
	}
	*time_ns = MAX(*time_ns, 0);
	return true;
}

int past_parse(const char *text, struct past *out, struct err *err)
{
	char *end;

	*out = (struct past){.revision = strtoull(text, &end, 10)};
	(void)snprintf(out->name, sizeof(out->name), "%s", text);
	if (!isdigit((unsigned char)text[0])) {
		out->kind = strcmp(text, "now") == 0 ? PAST_NOW : PAST_NAME;
		if (command_is_name(text, strlen(text))) {
			return 0;
		}
	} else if (*end == '\0' && out->revision <= INT64_MAX) {
		out->kind = PAST_REVISION;
		(void)snprintf(out->name, sizeof(out->name), "%" PRIu64,
			       out->revision);
		return 0;
	} else if (parse_time(text, &out->time_ns)) {
		out->kind = PAST_TIME;
		past_format_time(out->time_ns, out->name);
		return 0;
	}
	err_set(err, ERR_EXIT_USAGE,
		"\"%.100s\" is not a revision, a time such as 10m or "
		"2026-12-26T09:30, or the name of a point",
		text);
	return -EINVAL;
}

static int64_t read_tree(const char *mount, const void *ctx, struct err *err)
{
	const struct past *past = ctx;
	char path[PAST_PATH_MAX + NAME_MAX];
	char text[sizeof("9223372036854775807")] = "";

	if (past->kind == PAST_NOW) {
		return control_revision(mount);
	}
	(void)snprintf(path, sizeof(path), "%s/.rev/%s", mount, past->name);
	if (getxattr(path, "user.huffleraft.tree", text, sizeof(text) - 1) >
	    0) {
		return strtoll(text, NULL, 10);
	}
	if (errno != ENOENT || past->kind != PAST_NAME) {
		return -errno;
	}
	err_set(err, ERR_EXIT_FAILURE,
		"no point is named \"%s\"; see ls %s/.rev", past->name, mount);
	return -ENOENT;
}

int64_t past_resolve(const char *mount, const struct past *past,
		     struct err *err)
{
	char file[sizeof(".rev/") + NAME_MAX] = ".revision";

	if (past->kind != PAST_NOW) {
		(void)snprintf(file, sizeof(file), ".rev/%s", past->name);
	}
	return control_read(mount, file, read_tree, past, err);
}
