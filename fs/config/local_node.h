/*
 * Finds the nodes that are configured on this machine, and reads their options
 * as the units in packaging/systemd would. It knows nothing of options that a
 * drop-in, fstab or a command line adds.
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
	/* A line of fstab names the configuration file. `unit` is then "". */
	bool is_in_fstab;
	struct options options;
};

/* Lists the system's configuration files, sorted. Owns: globfree(). */
void local_node_list(glob_t *out);

/*
 * Reads the file `config`, and finds the unit that runs it.
 * /etc/huffleraft/NAME.conf belongs to huffleraft@NAME, unless the file sets
 * data-dir and that unit is not enabled and has no data directory.
 * Errors: as options_read_file(), which also says what `out` then holds.
 */
int local_node_read(const char *config, struct local_node *out,
		    struct err *err);

/*
 * These return true if the node's data directory or mount point is really
 * known. They return false if it is only a default, which may belong to another
 * node.
 */
bool local_node_names_data(const struct local_node *node);
bool local_node_names_mount(const struct local_node *node);
