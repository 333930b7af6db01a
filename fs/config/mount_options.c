/*
 * -o, word by word. libfuse refuses many words that mount(8) and fstab(5)
 * allow (relatime, nofail, _netdev, user, x-*, an empty one), so all of them
 * are sorted out here, and it gets only what it is known to understand.
 *
 * Thread: any.
 */
#include "fs/config/mount_options.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/config/parse.h"
#include "store/base/check.h"

struct word {
	const char *name;
	unsigned set;
	unsigned clear;
};

static const struct word words[] = {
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

	/* So it is in any case. */
	{"default_permissions", 0, 0},
	{"nosuid", 0, 0},
	{"nodev", 0, 0},
	{"sync", 0, 0},
	{"dirsync", 0, 0},

	/* Added by mount(8), or harmless: without effect. */
	{"suid", 0, 0},
	{"dev", 0, 0},
	{"async", 0, 0},
	{"lazytime", 0, 0},
	{"nolazytime", 0, 0},
	{"diratime", 0, 0},
	{"nodiratime", 0, 0},
	{"norelatime", 0, 0},
	{"nostrictatime", 0, 0},
	{"defaults", 0, 0},
	{"auto", 0, 0},
	{"noauto", 0, 0},
	{"nofail", 0, 0},
	{"_netdev", 0, 0},
	{"silent", 0, 0},
	{"loud", 0, 0},
	{"user", 0, 0},
	{"nouser", 0, 0},
	{"users", 0, 0},
	{"nousers", 0, 0},
	{"owner", 0, 0},
	{"noowner", 0, 0},
	{"group", 0, 0},
	{"nogroup", 0, 0},
	{"mand", 0, 0},
	{"nomand", 0, 0},
	{"iversion", 0, 0},
	{"noiversion", 0, 0},
	{"seclabel", 0, 0},
};

static const char *const label_options[MOUNT_LABELS] = {
	"context", "fscontext", "defcontext", "rootcontext"};

/*
 * Words that begin so are for others: systemd, mount(8), a person. The last two
 * are what the kernel adds when it shows a mount, and people save that line.
 */
static const char *const foreign_prefixes[] = {
	"x-", "X-", "comment=", "user=", "user_id=", "group_id="};

static bool is_foreign(const char *word)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(foreign_prefixes); i++) {
		if (strncmp(word, foreign_prefixes[i],
			    strlen(foreign_prefixes[i])) == 0) {
			return true;
		}
	}
	return false;
}

static const struct word *find_word(const char *name)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(words); i++) {
		if (strcmp(words[i].name, name) == 0) {
			return &words[i];
		}
	}
	return NULL;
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

/* `option` is an element of label_options. */
static int set_label(struct mount_options *options, const char *option,
		     const char *value, const char *origin, struct err *err)
{
	struct mount_label *label = options->labels;

	if (value == NULL || value[0] == '\0' ||
	    strlen(value) >= MOUNT_CONTEXT_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"%s: %s: an SELinux context has 1 to %d bytes", origin,
			option, MOUNT_CONTEXT_MAX - 1);
		return -EINVAL;
	}
	while (label->option != NULL && label->option != option) {
		label++;
	}
	label->option = option;
	memcpy(label->context, value, strlen(value) + 1);
	return 0;
}

/* A word with `value` after an equals sign, or NULL. */
static int add_word(struct mount_options *options, const char *name,
		    const char *value, const char *origin, struct err *err)
{
	const struct word *word = value == NULL ? find_word(name) : NULL;
	int rv = -ENOENT;

	if (word != NULL) {
		options->flags = (options->flags & ~word->clear) | word->set;
		options->given |= word->set | word->clear;
		return 0;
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
	if (options->word_cb != NULL) {
		rv = options->word_cb(options->ctx, name, value, origin);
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
static char *next_word(char **rest)
{
	char *word = *rest;
	char *out = word;
	char *in = word;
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
	return is_quoted ? NULL : word;
}

int mount_options_add(struct mount_options *options, const char *text,
		      const char *origin, struct err *err)
{
	struct mount_options sum = *options;
	char *copy = check_strdup(text);
	char *rest = copy;
	int rv = 0;

	while (rv == 0 && rest != NULL) {
		char *word = next_word(&rest);
		char *value;

		if (word == NULL) {
			err_set(err, ERR_EXIT_USAGE,
				"%s: a quote is not closed", origin);
			rv = -EINVAL;
			break;
		}
		word = value_trim(word); /* "ro, noexec" */
		value = strchr(word, '=');
		if (word[0] == '\0' || is_foreign(word)) {
			continue;
		}
		if (value != NULL) {
			*value++ = '\0';
		}
		rv = add_word(&sum, word, value, origin, err);
	}
	free(copy);
	if (rv == 0) {
		*options = sum;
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
