/*
 * Tells whether a node's next mount can replace a dead one in this mount
 * namespace. If it cannot, the dead mount is "stranded", and a wait for the
 * node would never end. Three kinds are known; see mount_namespaces(7).
 *
 * 1. The mount has come from outside, and has stayed when its original was
 *    unmounted. That happens to a bind mount at another path, and to a mount
 *    with another one inside, as from systemd's ReadWritePaths=.
 * 2. The next mount has arrived, but beneath one that has another inside.
 * 3. No mount propagates to this place, and no daemon can run here, as in a
 *    container's volume.
 */
#pragma once

#include "fs/proc/mount_table.h"

/* `was_slave`: the mount at this place has once received mount events. */
bool mount_is_stranded(const struct mount_table *table,
		       const struct mount_row *dead, bool was_slave);
