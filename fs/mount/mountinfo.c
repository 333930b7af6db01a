/* Finds a mount and its parent in the mount table. */
#include "fs/mount/mountinfo.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "fs/config/mount_options.h"
#include "fs/proc/mount_table.h"

dev_t mountinfo_device(const char *path)
{
	struct statx st;

	/* FUSE answers this from its cache, even if the daemon is gone. */
	if (statx(AT_FDCWD, path,
		  AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT, 0,
		  &st) != 0) {
		return 0;
	}
	return makedev(st.stx_dev_major, st.stx_dev_minor);
}

static unsigned parse_flags(char *options)
{
	unsigned flags = 0;
	const char *word;

	while ((word = strsep(&options, ",")) != NULL) {
		flags |= strcmp(word, "ro") == 0 ? MOUNT_READ_ONLY : 0;
		flags |= strcmp(word, "noexec") == 0 ? MOUNT_NO_EXEC : 0;
		flags |= strcmp(word, "noatime") == 0 ? MOUNT_NO_ATIME : 0;
		flags |= strcmp(word, "nosymfollow") == 0 ? MOUNT_NO_SYMFOLLOW
							  : 0;
	}
	return flags;
}

struct mountinfo mountinfo_at(const char *path)
{
	const dev_t device = mountinfo_device(path);
	const struct mount_row *top = NULL;
	const struct mount_row *parent;
	struct mountinfo info = {0};
	struct mount_table table;

	(void)mount_table_read(&table);
	for (size_t i = 0; i < table.n; i++) {
		const struct mount_row *row = &table.rows[i];

		if (row->device == device && strcmp(row->point, path) == 0) {
			top = row;
			info.flags = parse_flags(row->options);
			info.is_huffleraft = row->is_huffleraft;
		}
	}
	parent = top != NULL ? mount_table_find(&table, top->parent_id) : NULL;
	if (parent != NULL) {
		info.parent_is_shared = parent->is_shared;
		info.is_stacked = strcmp(parent->point, path) == 0;
		info.is_on_huffleraft =
			info.is_stacked && parent->is_huffleraft;
	}
	mount_table_free(&table);
	return info;
}
