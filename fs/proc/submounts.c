/*
 * Reads the mount table again whenever poll(2) reports that it has changed; see
 * proc(5) for both.
 */
#include "fs/proc/submounts.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/sysmacros.h>
#include <unistd.h>

/* With more bind mounts than this, submounts count as present. */
enum { OWN_MOUNTS_MAX = 64 };

static const char table_path[] = "/proc/self/mountinfo";

struct table_row {
	unsigned long id;
	unsigned long parent_id;
	dev_t device;
};

/* Parses "ID PARENT MAJOR:MINOR ...". Returns false at the end of the table. */
static bool read_row(FILE *table, struct table_row *out)
{
	char *line = NULL;
	size_t size = 0;
	bool found = getline(&line, &size, table) > 0;

	if (found) {
		unsigned major;
		char *at;

		out->id = strtoul(line, &at, 10);
		out->parent_id = strtoul(at, &at, 10);
		major = (unsigned)strtoul(at, &at, 10);
		at += *at == ':';
		out->device = makedev(major, (unsigned)strtoul(at, NULL, 10));
	}
	free(line);
	return found;
}

/* Returns true if `device` is mounted, and none of its mounts is a parent. */
static bool is_childless(FILE *table, dev_t device)
{
	unsigned long own[OWN_MOUNTS_MAX];
	struct table_row row;
	unsigned n = 0;

	while (read_row(table, &row)) {
		if (row.device != device) {
			continue;
		}
		if (n == OWN_MOUNTS_MAX) {
			return false;
		}
		own[n++] = row.id;
	}
	if (!feof(table) || fseek(table, 0, SEEK_SET) != 0) {
		return false;
	}
	while (read_row(table, &row)) {
		for (unsigned i = 0; i < n; i++) {
			if (row.parent_id == own[i]) {
				return false;
			}
		}
	}
	return n > 0 && feof(table);
}

static void read_table(struct submounts *submounts) REQUIRES(submounts->lock)
{
	FILE *table = fopen(table_path, "re");

	submounts->changes++;
	submounts->absent =
		table != NULL && is_childless(table, submounts->device);
	if (table != NULL) {
		(void)fclose(table);
	}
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
	submounts->fd = open(table_path, O_RDONLY | O_CLOEXEC);
}

uint64_t submounts_absent(struct submounts *submounts)
{
	struct pollfd change = {.fd = submounts->fd, .events = POLLPRI};
	uint64_t result;

	if (submounts->fd < 0) {
		return 0;
	}
	mutex_lock(&submounts->lock);
	/* The kernel reports each change once, so poll with the lock. */
	if (poll(&change, 1, 0) != 0 || submounts->changes == 0) {
		read_table(submounts);
	}
	result = submounts->absent ? submounts->changes : 0;
	mutex_unlock(&submounts->lock);
	return result;
}
