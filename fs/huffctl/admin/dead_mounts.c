/*
 * Reads the mount table of each mount namespace in /proc. Only a call shows
 * whether a mount is dead, and a call can hang, so a child process searches.
 */
#include "fs/huffctl/admin/dead_mounts.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/deadline.h"
#include "fs/proc/mount_table.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum { SEARCH_MS = 5000, LIST_MAX = REPORT_LINE_MAX - 128 };

static char *proc_path(char out[PATH_MAX], const char *pid, const char *name)
{
	(void)snprintf(out, PATH_MAX, "/proc/%s/%s", pid, name);
	return out;
}

/* Returns true if huffctl has that mount too, which the next one replaces. */
static bool is_in_table(const struct mount_table *table,
			const struct mount_row *row)
{
	for (size_t i = 0; i < table->n; i++) {
		if (table->rows[i].device == row->device &&
		    strcmp(table->rows[i].point, row->point) == 0) {
			return true;
		}
	}
	return false;
}

static bool is_dead(const char *pid, const struct mount_row *row)
{
	char root[PATH_MAX];
	struct statvfs st;
	const int fd =
		path_open(proc_path(root, pid, "root"),
			  row->point[1] != '\0' ? row->point + 1 : ".", O_PATH);
	const bool found =
		fd >= 0 && fstatvfs(fd, &st) != 0 && errno == ENOTCONN;

	if (fd >= 0) {
		(void)close(fd);
	}
	return found;
}

static bool has_dead_mount(const char *pid, const struct mount_table *own)
{
	struct mount_table table;
	char path[PATH_MAX];
	bool found = false;

	(void)mount_table_read_file(proc_path(path, pid, "mountinfo"), &table);
	for (size_t i = 0; !found && i < table.n; i++) {
		const struct mount_row *row = &table.rows[i];

		found = row->is_huffleraft && !is_in_table(own, row) &&
			is_dead(pid, row);
	}
	mount_table_free(&table);
	return found;
}

/*
 * Returns the outermost unit in the process's cgroups, or NULL. A user can
 * choose the names of the inner ones.
 */
static const char *unit_of(const char *pid)
{
	static char text[4 * PATH_MAX];
	char path[PATH_MAX];
	FILE *file = fopen(proc_path(path, pid, "cgroup"), "re");
	const char *name;
	char *rest = text;

	if (file == NULL) {
		return NULL;
	}
	text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
	(void)fclose(file); /* Nothing was written. */
	do {
		name = strsep(&rest, "/\n");
	} while (name != NULL &&
		 fnmatch("*.@(service|scope)", name, FNM_EXTMATCH) != 0);
	return name;
}

/* Returns false if the list is full. */
static bool append(char list[LIST_MAX], const char *pid)
{
	const size_t len = strlen(list);
	const char *comma = len > 0 ? ", " : "";
	const char *unit = unit_of(pid);
	const size_t room = LIST_MAX - len - sizeof(", ...");
	const int n = unit != NULL
			      ? snprintf(list + len, room, "%s%s (%s)", comma,
					 pid, unit)
			      : snprintf(list + len, room, "%s%s", comma, pid);

	if ((size_t)n >= room) {
		memcpy(list + len, ", ...", sizeof(", ..."));
	}
	return (size_t)n < room;
}

/* Notes the process's namespace. Returns false if it is hidden or was noted. */
static bool note_namespace(const char *pid)
{
	static ino_t *seen; /* Exit frees it. */
	static size_t n;
	static size_t size;
	char path[PATH_MAX];
	const ino_t ns = file_id_of(proc_path(path, pid, "ns/mnt")).inode;

	for (size_t i = 0; i < n; i++) {
		if (seen[i] == ns) {
			return false;
		}
	}
	check_grow((void **)&seen, n, &size, sizeof(*seen));
	seen[n++] = ns;
	return ns != 0;
}

static void search(void *list)
{
	DIR *processes = opendir("/proc");
	struct mount_table own; /* Exit frees both. */
	const struct dirent *entry;

	if (processes == NULL || mount_table_read(&own) != 0) {
		return;
	}
	while ((entry = readdir(processes)) != NULL) {
		const char *pid = entry->d_name;

		if (isdigit((unsigned char)pid[0]) && note_namespace(pid) &&
		    has_dead_mount(pid, &own) && !append(list, pid)) {
			return;
		}
	}
}

/* Any user can keep a dead mount, so this is a note and not a warning. */
bool dead_mounts_diagnose(struct machine_finding *out)
{
	char list[LIST_MAX] = "";

	if (deadline_run(search, NULL, list, sizeof(list), SEARCH_MS) != 0) {
		*out = (struct machine_finding){
			FINDING_NOTE, "sandbox",
			"the search for dead mounts did not finish",
			"Look for a hanging mount in a container."};
		return true;
	}
	*out = (struct machine_finding){
		FINDING_NOTE, "sandbox", "",
		"Restart those services or containers. To prevent this, see systemd.md."};
	(void)snprintf(out->text, sizeof(out->text),
		       "these processes still have a dead mount: %s", list);
	return list[0] != '\0';
}
