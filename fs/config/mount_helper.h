/*
 * Support for `mount -t huffleraft` and fstab(5). mount(8) runs
 * mount.huffleraft, a symbolic link to the daemon, as follows:
 *
 *   mount.huffleraft SOURCE DIR [-sfnv] [-N NAMESPACE] [-o OPT[,OPT]] [-t TYPE]
 *
 * The daemon's own options are passed among the mount options; see options.c.
 */
#pragma once

#include "store/base/err.h"

enum {
	MOUNT_HELPER_OPTIONS_MAX = 16, /* Occurrences of -o. */
	MOUNT_HELPER_SOURCE_MAX = 256,
	/* The exit statuses of mount(8). */
	MOUNT_HELPER_EXIT_USAGE = 1,
	MOUNT_HELPER_EXIT_FAILURE = 32,
};

struct mount_helper {
	const char *source;
	const char *directory;
	const char *namespace; /* -N: a path or a process id; or NULL. */
	const char *options[MOUNT_HELPER_OPTIONS_MAX];
	unsigned options_n;
	bool is_sloppy;  /* -s: ignore unknown mount options. */
	bool is_fake;    /* -f: do everything except mount. */
	bool is_verbose; /* -v */
};

/* Returns true if `argv0` shows that the program runs as a mount helper. */
bool mount_helper_is_invoked(const char *argv0);

/*
 * Parses the helper's arguments. The strings in *out point into `argv`, which
 * is reordered.
 * Errors: -EINVAL, with `err` filled.
 * Thread: main, before other threads exist (getopt is not thread-safe).
 */
int mount_helper_parse(struct mount_helper *out, int argc, char **argv,
		       struct err *err);

/*
 * Moves the process into the mount namespace of -N, if that option was given.
 * Errors: those of open(2) and setns(2), with `err` filled.
 * Thread: main, before other threads exist.
 */
int mount_helper_enter_namespace(const struct mount_helper *helper,
				 struct err *err);

/* Returns the mount(8) exit status for a failure of the daemon. */
int mount_helper_exit_status(enum err_exit exit_status);
