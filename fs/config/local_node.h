/*
 * Finds the nodes that are configured on this machine, and reads their options
 * as the units in fs/systemd would. It knows nothing of options that a drop-in,
 * fstab or a command line adds.
 *
 * Thread: main.
 */
#pragma once

#include <glob.h>
#include <limits.h>

#include "fs/config/options.h"

#define LOCAL_NODE_CONFIG_DIR "/etc/huffleraft/"
#define LOCAL_NODE_DATA_DIR   "/var/lib/huffleraft/"

struct local_node {
	/* huffleraft.service, huffleraft@NAME.service or "". */
	char unit[NAME_MAX + sizeof("huffleraft@.service")];
	bool is_in_fstab; /* A line of fstab names the file; no unit. */
	struct options options;
};

/* Lists the system's configuration files, sorted. Owns: globfree(). */
void local_node_list(glob_t *out);

/*
 * Reads the file `config`. The system's NAME.conf belongs to huffleraft@NAME,
 * unless it sets data-dir and that unit is neither enabled nor has a directory.
 * Errors: as options_read_file(), which also says what `out` then holds.
 */
int local_node_read(const char *config, struct local_node *out,
		    struct err *err);

/*
 * These return true if the data directory or the mount point is known, and not
 * just a default that may belong to another node.
 */
bool local_node_names_data(const struct local_node *node);
bool local_node_names_mount(const struct local_node *node);
