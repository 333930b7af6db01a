/* Finds a node through its configuration; see local.h. */
#include "fs/huffctl/client/local.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/disk/datadir.h"
#include "fs/config/parse.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/deadline.h"

enum { DISK_MS = 5000 };

struct peek {
	const char *data_dir;
	uint64_t id;
};

int local_read(const char *config, struct local_node *out, struct err *err)
{
	glob_t files;
	int rv;

	if (config != NULL) {
		return local_node_read(config, out, err);
	}
	local_node_list(&files);
	if (files.gl_pathc == 1) {
		rv = local_node_read(files.gl_pathv[0], out, err);
	} else {
		*out = (struct local_node){.unit = ""};
		rv = files.gl_pathc == 0 ? -ENOENT : -ENOTUNIQ;
	}
	globfree(&files);
	return rv;
}

static void run_peek(void *data)
{
	struct peek *peek = data;
	struct datadir datadir;

	(void)datadir_peek(&datadir, peek->data_dir, NULL);
	peek->id = datadir.node_id;
}

/* Reads in a child process: status and doctor must work if the disk hangs. */
uint64_t local_stored_id(const char *data_dir)
{
	struct peek peek = {.data_dir = data_dir};

	(void)deadline_run(run_peek, NULL, &peek, sizeof(peek), DISK_MS);
	return peek.id;
}

uint64_t local_running_id(const char *mount)
{
	static struct report report;

	if (control_report(mount, &report, NULL, &(struct err){0}) != 0) {
		return 0;
	}
	return strtoull(report.id, NULL, 16);
}

/*
 * Checks that `found` is the configured node. Another node may have taken the
 * mount point or port of a stopped one.
 */
static int check_same(const struct arguments *args,
		      const struct local_node *node, const char *found,
		      struct err *err)
{
	const struct options *o = &node->options;
	const uint64_t stored =
		local_node_names_data(node) ? local_stored_id(o->data_dir) : 0;
	const uint64_t running = stored != 0 ? local_running_id(found) : 0;
	bool is_same = args->mount != NULL;

	if (running != 0) {
		is_same = running == stored;
	} else if (local_node_names_mount(node)) {
		is_same = args->mount == NULL ||
			  parse_path_is_same(found, o->mountpoint);
	}
	if (is_same) {
		return 0;
	}
	return FAIL_WITH(
		args->mount != NULL ? -ENOTUNIQ : -ENODEV, err, ERR_EXIT_USAGE,
		"%s does not describe the node at %s; start its own node, or select one with --mount alone",
		o->config, found);
}

int local_find_mount(const struct arguments *args, char out[PATH_MAX],
		     struct local_node *node, struct err *err)
{
	int rv;

	if (args->config == NULL) {
		rv = mount_find(args->mount, out, err);
		if (rv != -ENODEV || args->mount != NULL) {
			return rv;
		}
		(void)local_read(NULL, node, NULL);
	} else if (args->mount != NULL) {
		(void)local_read(args->config, node, NULL);
		rv = mount_find(args->mount, out, err);
		return rv == 0 ? check_same(args, node, out, err) : rv;
	} else {
		/* Tolerate a bad file: its node may still be running. */
		const bool is_bad =
			local_read(args->config, node, err) == -EBADMSG;

		rv = -EBADMSG;
		if (!is_bad || options_is_set(&node->options, "mountpoint")) {
			rv = mount_find(node->options.mountpoint, out, err);
		}
	}
	if (node->options.witness) {
		return FAIL_WITH(
			-ENOMEDIUM, err, ERR_EXIT_FAILURE,
			"this node is a witness, which has no mount; run this on another member");
	}
	return rv == 0 ? check_same(args, node, out, err) : rv;
}

int local_find(const struct arguments *args, char out[PATH_MAX],
	       struct err *err)
{
	struct local_node node = {.unit = ""};
	const int rv = local_find_mount(args, out, &node, err);

	if (rv != -ENOMEDIUM) {
		return rv;
	}
	if (node.options.metrics_listen[0] == '\0') {
		return FAIL_WITH(
			rv, err, ERR_EXIT_FAILURE,
			"a witness reports only over HTTP; add \"metrics-listen = 127.0.0.1:PORT\" "
			"to %s, and run huffctl reload",
			node.options.config);
	}
	(void)snprintf(out, PATH_MAX, CONTROL_URL "%s",
		       node.options.metrics_listen);
	return check_same(args, &node, out, err);
}
