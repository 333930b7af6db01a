/*
 * Parser for mount options (-o): the standard options of mount(8) and fstab(5),
 * SELinux contexts, and cache=SECONDS. Other options go to a callback.
 */
#pragma once

#include <stddef.h>

#include "store/base/err.h"

#define MOUNT_SUBTYPE "huffleraft"

enum mount_flag {
	MOUNT_READ_ONLY = 1 << 0,
	MOUNT_NO_EXEC = 1 << 1,
	MOUNT_NO_ATIME = 1 << 2,
	MOUNT_ALLOW_OTHER = 1 << 3,
	MOUNT_REMOUNT = 1 << 4, /* Change the flags of an existing mount. */
	MOUNT_NO_SYMFOLLOW = 1 << 5,
};

enum {
	MOUNT_CACHE_S_MAX = 3600,
	MOUNT_LABELS = 4,
	MOUNT_CONTEXT_MAX = 256, /* The limit of fsconfig(2). */
};

/* An SELinux option such as context=. Used entries of an array come first. */
struct mount_label {
	const char *option; /* NULL: unused. */
	char context[MOUNT_CONTEXT_MAX];
};

struct mount_options {
	unsigned flags; /* enum mount_flag */
	unsigned given; /* The flags that an option has set or cleared. */
	struct mount_label labels[MOUNT_LABELS];
	unsigned cache_s; /* cache=SECONDS: 0 to MOUNT_CACHE_S_MAX. */
	/*
	 * Handles an option that this module does not know; may be NULL.
	 * `value` is the text after the equals sign, or NULL. Returns 0,
	 * -ENOENT if it does not know the option either, or another error after
	 * filling `err`.
	 */
	int (*unknown_cb)(void *ctx, const char *name, const char *value,
			  const char *origin);
	void *ctx;
	bool is_sloppy; /* Ignore unknown options (mount -s). */
};

/*
 * Applies a comma-separated list of options. If options conflict, the last one
 * wins. Empty options, and those that matter only to mount(8), are ignored. A
 * value in double quotes may contain commas.
 * Errors: -EINVAL, with `origin` and the option in `err`. *options is then
 * unchanged, but unknown_cb may already have been called.
 */
int mount_options_add(struct mount_options *options, const char *text,
		      const char *origin, struct err *err);

enum { MOUNT_OPTIONS_TEXT_MAX = 80 };

/*
 * Formats `flags` as an -o string for libfuse. It always includes
 * default_permissions, so that the kernel checks modes and owners. `size` must
 * be at least MOUNT_OPTIONS_TEXT_MAX.
 */
void mount_options_format(unsigned flags, char *out, size_t size);
