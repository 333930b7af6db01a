#include "fs/huffctl/client/stranded.h"

#include <string.h>
#include <unistd.h>

bool mount_is_stranded(const struct mount_table *table,
		       const struct mount_row *dead, bool was_slave)
{
	const struct mount_row *parent =
		mount_table_find(table, dead->parent_id);

	if (was_slave && !dead->is_slave) {
		return true;
	}
	if (parent == NULL) {
		return false;
	}
	if (parent->is_slave) {
		return parent->is_huffleraft &&
		       parent->device != dead->device &&
		       strcmp(parent->point, dead->point) == 0 &&
		       mount_table_has_child(table, dead->id);
	}
	return !parent->is_shared && access("/dev/fuse", F_OK) != 0;
}
