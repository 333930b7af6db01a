/*
 * Looks up a mount in /proc/self/mountinfo, whose format is described in
 * proc_pid_mountinfo(5). No request reaches the mounted file system, so this
 * also works on dead and hung mounts.
 */
#include "fs/mount/mountinfo.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "fs/config/mount_options.h"

/* One parsed line. The strings point into the line. */
struct row {
	unsigned long id;
	unsigned long parent_id;
	const char *device;
	const char *point;
	char *options;
	bool is_shared;
	bool is_huffleraft;
};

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

/* Decodes the octal escapes of a path in place. */
static char *unescape(char *path)
{
	const char *in = path;
	char *out = path;

	while (*in != '\0') {
		if (in[0] == '\\' && strspn(in + 1, "01234567") >= 3) {
			*out++ = (char)((in[1] - '0') * 64 + (in[2] - '0') * 8 +
					(in[3] - '0'));
			in += 4;
		} else {
			*out++ = *in++;
		}
	}
	*out = '\0';
	return path;
}

static bool parse_row(char *line, struct row *out)
{
	enum { ID, PARENT_ID, DEVICE, ROOT, POINT, OPTIONS, FIXED_FIELDS };
	char *fields[FIXED_FIELDS];
	const char *field;

	for (int i = 0; i < FIXED_FIELDS; i++) {
		fields[i] = strsep(&line, " ");
		if (fields[i] == NULL) {
			return false;
		}
	}
	*out = (struct row){
		.id = strtoul(fields[ID], NULL, 10),
		.parent_id = strtoul(fields[PARENT_ID], NULL, 10),
		.device = fields[DEVICE],
		.point = unescape(fields[POINT]),
		.options = fields[OPTIONS],
	};
	while ((field = strsep(&line, " ")) != NULL &&
	       strcmp(field, "-") != 0) {
		if (strncmp(field, "shared:", strlen("shared:")) == 0) {
			out->is_shared = true;
		}
	}
	field = strsep(&line, " ");
	out->is_huffleraft =
		field != NULL && strcmp(field, "fuse." MOUNT_SUBTYPE) == 0;
	return true;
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
	FILE *file = fopen("/proc/self/mountinfo", "re");
	dev_t top = mountinfo_device(path);
	struct mountinfo info = {0};
	unsigned long parent_id = 0;
	bool found = false;
	char device[32];
	char *line = NULL;
	size_t size = 0;
	struct row row;

	if (file == NULL) {
		return info;
	}
	/* Match by device: line order does not show which mount is on top. */
	(void)snprintf(device, sizeof(device), "%u:%u", major(top), minor(top));
	while (getline(&line, &size, file) > 0) {
		if (parse_row(line, &row) && strcmp(row.point, path) == 0 &&
		    strcmp(row.device, device) == 0) {
			found = true;
			parent_id = row.parent_id;
			info.flags = parse_flags(row.options);
			info.is_huffleraft = row.is_huffleraft;
		}
	}
	found = found && fseek(file, 0, SEEK_SET) == 0;
	while (found && getline(&line, &size, file) > 0) {
		if (parse_row(line, &row) && row.id == parent_id) {
			info.parent_is_shared = row.is_shared;
			info.is_stacked = strcmp(row.point, path) == 0;
			info.is_on_huffleraft =
				info.is_stacked && row.is_huffleraft;
		}
	}
	free(line);
	(void)fclose(file); /* Nothing was written. */
	return info;
}
