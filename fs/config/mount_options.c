/*
 * Parses the comma-separated list of -o. libfuse rejects many options that
 * mount(8) and fstab(5) allow (relatime, nofail, _netdev, user, x-*, an empty
 * one). This file therefore interprets every option itself, and builds a string
 * for libfuse from only those that libfuse understands.
 */
#include "fs/config/mount_options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/config/parse.h"
#include "store/base/check.h"

/* An option without a value, and the mount flags that it sets and clears. */
struct flag_option {
	const char *name;
	unsigned set;
	unsigned clear;
};

static const struct flag_option flag_options[] = {
	{"ro", MOUNT_READ_ONLY, 0},
	{"rw", 0, MOUNT_READ_ONLY},
	{"noexec", MOUNT_NO_EXEC, 0},
	{"exec", 0, MOUNT_NO_EXEC},
	{"noatime", MOUNT_NO_ATIME, 0},
	{"atime", 0, MOUNT_NO_ATIME},
	{"relatime", 0, MOUNT_NO_ATIME},
	{"strictatime", 0, MOUNT_NO_ATIME},
	{"nosymfollow", MOUNT_NO_SYMFOLLOW, 0},
	{"symfollow", 0, MOUNT_NO_SYMFOLLOW},
	{"allow_other", MOUNT_ALLOW_OTHER, 0},
	{"remount", MOUNT_REMOUNT, 0},
};

/* Options without a value that are accepted and change nothing. */
static const char *const ignored_options[] = {
	/* Always in effect. */
	"default_permissions", "nosuid", "nodev", "sync", "dirsync",
	/* Added by mount(8), or harmless. */
	"suid", "dev", "async", "lazytime", "nolazytime", "diratime",
	"nodiratime", "norelatime", "nostrictatime", "defaults", "auto",
	"noauto", "nofail", "_netdev", "silent", "loud", "user", "nouser",
	"users", "nousers", "owner", "noowner", "group", "nogroup", "mand",
	"nomand", "iversion", "noiversion", "seclabel"};

static const char *const label_options[MOUNT_LABELS] = {
	"context", "fscontext", "defcontext", "rootcontext"};

/*
 * Prefixes of options to ignore, because they are meant for systemd, mount(8)
 * or a human reader. The kernel adds the last two in /proc/mounts, from where
 * users copy them to fstab.
 */
static const char *const ignored_prefixes[] = {
	"x-", "X-", "comment=", "user=", "user_id=", "group_id="};

static bool is_ignored(const char *option)
{
	for (size_t i = 0; i < ARRAY_SIZE(ignored_options); i++) {
		if (strcmp(option, ignored_options[i]) == 0) {
			return true;
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(ignored_prefixes); i++) {
		if (strncmp(option, ignored_prefixes[i],
			    strlen(ignored_prefixes[i])) == 0) {
			return true;
		}
	}
	return false;
}

static int set_cache(struct mount_options *options, const char *value,
		     const char *origin, struct err *err)
{
	unsigned long seconds = 0;
	char *end = NULL;

	errno = 0;
	if (value != NULL && value[0] >= '0' && value[0] <= '9') {
		seconds = strtoul(value, &end, 10);
	}
	if (end == NULL || *end != '\0' || errno != 0 ||
	    seconds > MOUNT_CACHE_S_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"%s: cache: '%s' is not a number of seconds, 0 to %d",
			origin, value == NULL ? "" : value, MOUNT_CACHE_S_MAX);
		return -EINVAL;
	}
	options->cache_s = (unsigned)seconds;
	return 0;
}

/* Sets an SELinux context. `option` must be an element of label_options. */
static int set_label(struct mount_options *options, const char *option,
		     const char *value, const char *origin, struct err *err)
{
	struct mount_label *label = options->labels;

	if (value == NULL || value[0] == '\0' ||
	    strlen(value) >= MOUNT_CONTEXT_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"%s: %s: the context must be 1 to %d bytes long",
			origin, option, MOUNT_CONTEXT_MAX - 1);
		return -EINVAL;
	}
	while (label->option != NULL && label->option != option) {
		label++;
	}
	label->option = option;
	memcpy(label->context, value, strlen(value) + 1);
	return 0;
}

/* Applies one option. `value` is the text after its equals sign, or NULL. */
static int add_option(struct mount_options *options, const char *name,
		      const char *value, const char *origin, struct err *err)
{
	int rv = -ENOENT;

	for (size_t i = 0; value == NULL && i < ARRAY_SIZE(flag_options); i++) {
		const struct flag_option *flag = &flag_options[i];

		if (strcmp(name, flag->name) == 0) {
			options->flags =
				(options->flags & ~flag->clear) | flag->set;
			options->given |= flag->set | flag->clear;
			return 0;
		}
	}
	for (size_t i = 0; i < MOUNT_LABELS; i++) {
		if (strcmp(name, label_options[i]) == 0) {
			return set_label(options, label_options[i], value,
					 origin, err);
		}
	}
	if (strcmp(name, "cache") == 0) {
		return set_cache(options, value, origin, err);
	}
	if (options->unknown_cb != NULL) {
		rv = options->unknown_cb(options->ctx, name, value, origin);
	}
	if (rv == -ENOENT && options->is_sloppy) {
		return 0;
	}
	if (rv == -ENOENT) {
		err_set(err, ERR_EXIT_USAGE,
			"%s: unknown mount option '%s%s%s'", origin, name,
			value == NULL ? "" : "=", value == NULL ? "" : value);
	}
	return rv == 0 ? 0 : -EINVAL;
}

/*
 * Like strsep() with a comma, but commas between double quotes do not separate,
 * and the quotes are removed. Returns NULL if a quote is not closed.
 */
static char *next_option(char **rest)
{
	char *option = *rest;
	char *out = option;
	char *in = option;
	bool is_quoted = false;

	for (; *in != '\0' && (*in != ',' || is_quoted); in++) {
		if (*in == '"') {
			is_quoted = !is_quoted;
		} else {
			*out++ = *in;
		}
	}
	*rest = *in == ',' ? in + 1 : NULL;
	*out = '\0';
	return is_quoted ? NULL : option;
}

int mount_options_add(struct mount_options *options, const char *text,
		      const char *origin, struct err *err)
{
	struct mount_options updated = *options;
	char *copy = check_strdup(text);
	char *rest = copy;
	int rv = 0;

	while (rv == 0 && rest != NULL) {
		char *option = next_option(&rest);
		char *value;

		if (option == NULL) {
			err_set(err, ERR_EXIT_USAGE,
				"%s: missing closing quote", origin);
			rv = -EINVAL;
			break;
		}
		option = parse_trim(option); /* "ro, noexec" */
		value = strchr(option, '=');
		if (option[0] == '\0' || is_ignored(option)) {
			continue;
		}
		if (value != NULL) {
			*value++ = '\0';
		}
		rv = add_option(&updated, option, value, origin, err);
	}
	free(copy);
	if (rv == 0) {
		*options = updated;
	}
	return rv;
}

void mount_options_format(unsigned flags, char *out, size_t size)
{
	int n;

	CHECK(size >= MOUNT_OPTIONS_TEXT_MAX);
	n = snprintf(out, size, "default_permissions%s%s%s%s",
		     (flags & MOUNT_ALLOW_OTHER) != 0 ? ",allow_other" : "",
		     (flags & MOUNT_READ_ONLY) != 0 ? ",ro" : "",
		     (flags & MOUNT_NO_EXEC) != 0 ? ",noexec" : "",
		     (flags & MOUNT_NO_ATIME) != 0 ? ",noatime" : "");
	CHECK(n > 0 && (size_t)n < size);
}
