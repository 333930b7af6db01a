/*
 * mount.huffleraft: the same program, called by mount(8) for the type
 * huffleraft, with that one's conventions:
 *
 *   mount.huffleraft SOURCE DIR [-sfnv] [-N NAMESPACE] [-o OPT[,OPT]] [-t TYPE]
 *
 * The options of the daemon stand among the mount options, see options.c.
 */
#pragma once

#include <stdbool.h>

#include "store/base/err.h"

enum {
	MOUNT_HELPER_OPTIONS_MAX = 16, /* -o given so often. */
	MOUNT_HELPER_SOURCE_MAX = 256,
	/* As mount(8) says them. */
	MOUNT_HELPER_EXIT_USAGE = 1,
	MOUNT_HELPER_EXIT_FAILURE = 32,
};

struct mount_helper {
	const char *source;
	const char *directory;
	const char *namespace; /* -N: a path or a process id; or NULL. */
	const char *options[MOUNT_HELPER_OPTIONS_MAX];
	unsigned options_n;
	bool is_sloppy;  /* -s: unknown mount options are left out. */
	bool is_fake;    /* -f: all but mounting. */
	bool is_verbose; /* -v */
};

/* Whether the program was called by this name. */
bool mount_helper_is(const char *argv0);

/*
 * Reads the arguments; what *out points to is in argv. Reorders argv.
 * Errors: -EINVAL, with a text. Thread: before there is any other one (getopt).
 */
int mount_helper_parse(struct mount_helper *out, int argc, char **argv,
		       struct err *err);

/*
 * Moves the process into the mount namespace of -N, if that option was given.
 * Errors: those of open(2) and setns(2), with a text. Thread: main, alone.
 */
int mount_helper_enter_namespace(const struct mount_helper *helper,
				 struct err *err);

/* The exit status for one of ours. */
int mount_helper_exit(enum err_exit exit_status);
