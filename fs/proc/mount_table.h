/*
 * Reads the mounts of this process's namespace. No request reaches a mounted
 * file system, so this also works while a mount is dead or hung. Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define MOUNT_TABLE_PATH "/proc/self/mountinfo"

struct mount_row {
	unsigned long id;
	unsigned long parent_id;
	dev_t device;
	const char *point;
	char *options;  /* Those of the mount point, such as "ro,noexec". */
	uid_t owner;    /* The user who made a FUSE mount, or else -1. */
	bool is_shared; /* Mount events propagate from it. */
	bool is_slave;  /* It receives those of another mount. */
	bool is_huffleraft;
};

struct mount_table {
	struct mount_row *rows; /* Their order does not show which is on top. */
	size_t n;
	char *text; /* Holds the rows' strings. */
};

/*
 * Returns 0, or a negative errno and an empty table.
 * Owns: the caller frees the table in both cases.
 */
int mount_table_read(struct mount_table *out);
int mount_table_read_file(const char *path, struct mount_table *out);
void mount_table_free(struct mount_table *table);

/* Returns the row of that mount, or NULL. */
const struct mount_row *mount_table_find(const struct mount_table *table,
					 uint64_t id);
bool mount_table_has_child(const struct mount_table *table, uint64_t id);
