/*
 * Reads /proc/self/mountinfo again whenever poll(2) reports that the mount
 * table has changed. proc(5) describes the file and that use of poll(2).
 */
#include "fs/proc/submounts.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "fs/proc/mount_table.h"

/* Counts the mounts of `device`. Returns 0 if one of them has a submount. */
static unsigned count_childless(dev_t device)
{
	struct mount_table table;
	bool is_parent = false;
	unsigned n = 0;

	(void)mount_table_read(&table);
	for (size_t i = 0; !is_parent && i < table.n; i++) {
		if (table.rows[i].device == device) {
			n++;
			is_parent =
				mount_table_has_child(&table, table.rows[i].id);
		}
	}
	mount_table_free(&table);
	return is_parent ? 0 : n;
}

void submounts_init(struct submounts *submounts)
{
	*submounts = (struct submounts){.fd = -1};
	mutex_init(&submounts->lock);
}

void submounts_fini(struct submounts *submounts)
{
	if (submounts->fd >= 0) {
		(void)close(submounts->fd);
	}
	mutex_fini(&submounts->lock);
}

void submounts_watch(struct submounts *submounts, dev_t device)
{
	submounts->device = device;
	submounts->fd = open(MOUNT_TABLE_PATH, O_RDONLY | O_CLOEXEC);
}

uint64_t submounts_absent(struct submounts *submounts)
{
	struct pollfd change = {.fd = submounts->fd, .events = POLLPRI};
	uint64_t result;

	if (submounts->fd < 0) {
		return 0;
	}
	mutex_lock(&submounts->lock);
	/* Poll under the lock, because the kernel reports each change once. */
	if (poll(&change, 1, 0) != 0 || submounts->changes == 0) {
		submounts->changes++;
		submounts->childless_n = count_childless(submounts->device);
	}
	result = submounts->childless_n > 0 ? submounts->changes : 0;
	mutex_unlock(&submounts->lock);
	return result;
}

bool submounts_is_only_mount(struct submounts *submounts)
{
	return submounts_absent(submounts) != 0 && submounts->childless_n == 1;
}
