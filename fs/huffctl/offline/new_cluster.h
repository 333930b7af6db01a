/*
 * Turns a database into a cluster of one node, the last step of both `recover`
 * and `snapshot restore`.
 */
#pragma once

#include "cluster/disk/datadir.h"

/*
 * Makes this process create files as the node's daemon would. Sets the umask,
 * and if run as root switches to the user who owns the data directory `path`,
 * if that exists.
 */
int new_cluster_act_as_owner(const char *path, struct err *err);

/*
 * Gives the directory a new identity, with the closed database datadir->db as
 * its data. Records `command` and datadir->cluster_id as its origin.
 *
 * The directory is marked as unfinished before anything but that database
 * changes. The call can be repeated after an error or a crash.
 */
int new_cluster_create(struct datadir *datadir, enum datadir_origin command,
		       struct err *err);

/* Prints the result of new_cluster_create(), and the next steps. */
void new_cluster_print(const struct datadir *datadir);
