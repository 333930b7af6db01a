/* Parses and resolves the names of earlier trees; see past.h. */
#include "cluster/huffctl/history/past.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <time.h>

#include "cluster/huffctl/online/control.h"
#include "cluster/huffctl/online/path.h"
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

static int64_t find_link(const char *mount, const void *ctx, struct err *err)
{
	const struct arguments *args = ctx;
	const bool is_dir = fnmatch("*/", args->operand, 0) == 0 ||
			    fnmatch("*/.", args->operand, 0) == 0;
	char root[PAST_PATH_MAX];

	(void)snprintf(root, sizeof(root), "%s/.stale", mount);
	if (path_open(root, args->path, O_PATH | (is_dir ? O_DIRECTORY : 0)) !=
	    -ENOTDIR) {
		return 0;
	}
	err_set(err, ERR_EXIT_FAILURE,
		"\"%.300s\": not a directory; symbolic links are not followed",
		args->operand);
	return -ENOTDIR;
}

int past_check_links(const struct arguments *args, struct err *err)
{
	return args->operand == NULL ? 0
				     : (int)control_read(args->mount, ".stale",
							 find_link, args, err);
}

void past_format(struct past past, char out[PAST_NAME_MAX])
{
	const time_t seconds = past.value / NS_PER_S;
	struct tm tm;
	size_t len;

	if (!past.is_time) {
		(void)snprintf(out, PAST_NAME_MAX, "%" PRId64, past.value);
		return;
	}
	CHECK(past.value >= 0 && gmtime_r(&seconds, &tm) != NULL);
	len = strftime(out, PAST_NAME_MAX, "%FT%T", &tm);
	(void)snprintf(out + len, PAST_NAME_MAX - len, ".%09dZ",
		       (int)(past.value % NS_PER_S));
}

void past_locate(const char *mount, uint64_t revision, char out[PAST_PATH_MAX])
{
	(void)snprintf(out, PAST_PATH_MAX, "%s/.rev/%" PRIu64, mount, revision);
}

static int64_t read_tree(const char *mount, const void *ctx, struct err *err)
{
	const char *name = ctx;
	char path[PAST_PATH_MAX + NAME_MAX];
	char text[sizeof("9223372036854775807")] = "";

	if (strcmp(name, "now") == 0) {
		return control_revision(mount);
	}
	(void)snprintf(path, sizeof(path), "%s/.rev/%s", mount, name);
	if (getxattr(path, "user.huffleraft.tree", text, sizeof(text) - 1) >
	    0) {
		return strtoll(text, NULL, 10);
	}
	if (errno != ENOENT || isdigit((unsigned char)name[0])) {
		return -errno;
	}
	err_set(err, ERR_EXIT_FAILURE,
		"no point is named \"%s\"; see ls %s/.rev", name, mount);
	return -ENOENT;
}

static int64_t resolve(const char *mount, const char *name, struct err *err)
{
	char file[sizeof(".rev/") + NAME_MAX] = ".revision";

	if (strcmp(name, "now") != 0) {
		(void)snprintf(file, sizeof(file), ".rev/%s", name);
	}
	return control_read(mount, file, read_tree, name, err);
}

int64_t past_resolve(const char *mount, struct past past, struct err *err)
{
	char name[PAST_NAME_MAX];

	past_format(past, name);
	return resolve(mount, name, err);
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

int past_parse(const char *mount, const char *text, struct past *out,
	       struct err *err)
{
	char *end;
	const uint64_t revision = strtoull(text, &end, 10);

	*out = (struct past){.value = (int64_t)revision};
	if (!isdigit((unsigned char)text[0])) {
		if (command_is_name(text, strlen(text))) {
			out->value = resolve(mount, text, err);
			return (int)MIN(out->value, 0);
		}
	} else if (*end == '\0' && revision <= INT64_MAX) {
		return 0;
	} else if (parse_time(text, &out->value)) {
		out->is_time = true;
		return 0;
	}
	err_set(err, ERR_EXIT_USAGE,
		"\"%.100s\" is not a revision, a time such as 10m or "
		"2026-12-26T09:30, or the name of a point",
		text);
	return -EINVAL;
}
