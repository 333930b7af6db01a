/* Finds a node through its configuration file, if no mount leads to it. */
#pragma once

#include "fs/config/local_node.h"
#include "fs/huffctl/commands.h"

/*
 * Reads `config`, or if that is NULL the system's only configuration.
 * Errors: -ENOENT there is none, -ENOTUNIQ several; those of local_node_read().
 */
int local_read(const char *config, struct local_node *out, struct err *err);

/* These return the ID of a node, or 0 if it cannot be read. */
uint64_t local_stored_id(const char *data_dir);
uint64_t local_running_id(const char *mount);

/*
 * Like mount_find(), but also takes --config.
 * Errors: also -ENOMEDIUM the node is a witness, and is described in `node`;
 * -ENOTUNIQ --mount and --config mean different nodes.
 */
int local_find_mount(const struct arguments *args, char out[PATH_MAX],
		     struct local_node *node, struct err *err);

/* Finds what control_report() takes: the mount, or the URL of a witness. */
int local_find(const struct arguments *args, char out[PATH_MAX],
	       struct err *err);
