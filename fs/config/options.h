/*
 * What the daemon was told: defaults, configuration file, environment and
 * command line (each beats the one before), checked, as one structure.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "fs/config/mount_helper.h"
#include "fs/config/mount_options.h"
#include "store/base/err.h"
#include "store/base/logger.h"

enum { OPTIONS_PATH_MAX = 4096 };

struct options {
	char mountpoint[OPTIONS_PATH_MAX];    /* Absolute. */
	char source[MOUNT_HELPER_SOURCE_MAX]; /* What mount(8) shows. */
	char data_dir[OPTIONS_PATH_MAX];      /* Absolute. */
	char config[OPTIONS_PATH_MAX];        /* "" when there is none. */
	char log_file[OPTIONS_PATH_MAX];      /* Absolute, or "". */
	char name[NODE_NAME_MAX];
	char listen[NODE_ADDRESS_MAX];
	char advertise[NODE_ADDRESS_MAX];
	char join[OPTIONS_PATH_MAX];       /* HOST:PORT,HOST:PORT... or "". */
	char token_file[OPTIONS_PATH_MAX]; /* Absolute, or "". */
	bool insecure;
	bool bootstrap;
	bool exit_on_remove;
	bool foreground;
	bool debug;
	unsigned mount_flags;  /* Of -o: enum mount_flag. */
	unsigned remount_mask; /* The flags that a remount changes. */
	struct mount_label mount_labels[MOUNT_LABELS];
	unsigned cache_s; /* cache=SECONDS; 0: the kernel keeps nothing. */
	bool fake;        /* To be checked only, by mount -f. */
	bool verbose;     /* mount -v */
	bool show_help;
	bool show_version;
	unsigned request_timeout_ms;
	unsigned election_timeout_ms;
	unsigned heartbeat_interval_ms;
	unsigned session_timeout_ms;
	uint64_t value_max_bytes;
	uint64_t quota_bytes; /* 0: no limit. */
	uint64_t inodes_max;  /* The same. */
	uint64_t disk_reserve_bytes;
	enum logger_level log_level;
	char mount_options[OPTIONS_PATH_MAX]; /* For libfuse, checked. */
};

/*
 * Called as mount.huffleraft, argv is what mount(8) says, see mount_helper.h.
 *
 * Reads `argv`, the environment and the configuration file; with show_help or
 * show_version nothing else is looked at. The mount point must exist (it may
 * be a dead mount); the data directory need not. Reorders argv.
 *
 * Errors: -EINVAL, with a text that names the option, the variable or the line
 * of the file, and ERR_EXIT_USAGE.
 * Thread: before there is any other one (getopt and the environment).
 */
int options_parse(struct options *out, int argc, char **argv, struct err *err);

/* For --help, on stdout. */
void options_print_help(void);
