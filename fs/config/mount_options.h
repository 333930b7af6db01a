/*
 * What -o takes: the words of fstab(5) and mount(8), and what is ours.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "store/base/err.h"

#define MOUNT_SUBTYPE "huffleraft"

enum mount_flag {
	MOUNT_READ_ONLY = 1 << 0,
	MOUNT_NO_EXEC = 1 << 1,
	MOUNT_NO_ATIME = 1 << 2,
	MOUNT_ALLOW_OTHER = 1 << 3,
	MOUNT_REMOUNT = 1 << 4, /* Change the mount that there is. */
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
	unsigned given; /* The flags that a word has set or cleared. */
	struct mount_label labels[MOUNT_LABELS];
	unsigned cache_s; /* cache=SECONDS: 0 to MOUNT_CACHE_S_MAX. */
	/*
	 * Is asked about words that are not known here. `value` is what stands
	 * after an equals sign, or NULL. Errors: -ENOENT it does not know it
	 * either; others with `err` filled. NULL: nobody is asked.
	 */
	int (*word_cb)(void *ctx, const char *name, const char *value,
		       const char *origin);
	void *ctx;
	bool is_sloppy; /* Words that nobody knows are left out. */
};

/*
 * Adds "word[,word]..."; of words that contradict each other the last one wins.
 * Words that mean something to mount(8) only are accepted and do nothing, and
 * so do empty ones. A value in double quotes may contain commas.
 * Errors: -EINVAL, with the word in `err` after `origin`; nothing was added,
 * but by word_cb.
 */
int mount_options_add(struct mount_options *options, const char *text,
		      const char *origin, struct err *err);

/*
 * For libfuse's -o. `size` is at least MOUNT_OPTIONS_TEXT_MAX. The kernel
 * always checks permissions by mode and owner (default_permissions).
 */
enum { MOUNT_OPTIONS_TEXT_MAX = 80 };
void mount_options_format(unsigned flags, char *out, size_t size);
