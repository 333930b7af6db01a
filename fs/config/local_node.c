/*
 * Implements local_node.h. It must match the units' options in
 * packaging/systemd/meson.build.
 */
#include "fs/config/local_node.h"

#include <libgen.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/config/parse.h"

#define SUFFIX ".conf"

void local_node_list(glob_t *out)
{
	*out = (glob_t){.gl_pathc = 0};
	(void)glob(LOCAL_NODE_CONFIG_DIR "*" SUFFIX, 0, NULL, out);
}

/* Returns true if `config` leads to /etc/huffleraft/NAME.conf; sets `name`. */
static bool find_name(const char *config, char name[NAME_MAX + 1])
{
	const char *slash = strrchr(config, '/');
	const char *base = slash == NULL ? config : slash + 1;
	const char *dot = strrchr(base, '.');
	char copy[PATH_MAX];
	struct stat system;
	struct stat parent;

	if (dot == NULL || dot == base || strcmp(dot, SUFFIX) != 0) {
		return false;
	}
	(void)snprintf(name, NAME_MAX + 1, "%.*s", (int)(dot - base), base);
	(void)snprintf(copy, sizeof(copy), "%s", config);
	return stat(LOCAL_NODE_CONFIG_DIR, &system) == 0 &&
	       stat(dirname(copy), &parent) == 0 &&
	       system.st_dev == parent.st_dev && system.st_ino == parent.st_ino;
}

/* Returns whether a line of fstab has conf=`config`, and its mount point. */
static bool find_in_fstab(const char *config, char mount[PATH_MAX])
{
	FILE *file = setmntent("/etc/fstab", "re");
	const struct mntent *line;
	bool found = false;

	if (file == NULL) {
		return false;
	}
	while (!found && (line = getmntent(file)) != NULL) {
		char *option = hasmntopt(line, "conf");

		if (option == NULL) {
			option = hasmntopt(line, "config");
		}
		(void)strsep(&option, "=");
		found = option != NULL &&
			strstr(line->mnt_type, "huffleraft") != NULL &&
			parse_path_is_same(strsep(&option, ","), config);
		(void)snprintf(mount, PATH_MAX, "%s", line->mnt_dir);
	}
	(void)endmntent(file);
	return found;
}

int local_node_read(const char *config, struct local_node *out, struct err *err)
{
	struct options *o = &out->options;
	const int rv = options_read_file(o, config, NULL, NULL, err);
	char name[NAME_MAX + 1];
	char data_dir[PATH_MAX];
	char path[PATH_MAX];
	struct stat st;

	out->unit[0] = '\0';
	out->is_in_fstab = find_in_fstab(o->config, path);
	if (out->is_in_fstab) {
		return options_read_file(o, config, NULL, path, err);
	}
	if (!find_name(config, name)) {
		return rv;
	}
	if (strcmp(name, "huffleraft") == 0) {
		(void)strcpy(out->unit, "huffleraft.service");
		return rv;
	}
	(void)snprintf(data_dir, sizeof(data_dir), LOCAL_NODE_DATA_DIR "%s",
		       name);
	(void)snprintf(path, sizeof(path),
		       "/etc/systemd/system/multi-user.target.wants/"
		       "huffleraft@%s.service",
		       name);
	if (options_is_set(o, "data-dir") && lstat(data_dir, &st) != 0 &&
	    lstat(path, &st) != 0) {
		return rv;
	}
	(void)snprintf(out->unit, sizeof(out->unit), "huffleraft@%s.service",
		       name);
	(void)snprintf(path, sizeof(path), "/mnt/%s", name);
	return options_read_file(o, config, data_dir, path, err);
}

bool local_node_names_data(const struct local_node *node)
{
	return node->unit[0] != '\0' ||
	       options_is_set(&node->options, "data-dir");
}

bool local_node_names_mount(const struct local_node *node)
{
	return node->unit[0] != '\0' || node->is_in_fstab ||
	       node->options.witness ||
	       options_is_set(&node->options, "mountpoint");
}
