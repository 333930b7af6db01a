/* Finds a node through its configuration; see local.h. */
#include "fs/huffctl/online/local.h"

#include <errno.h>
#include <stdio.h>

#include "fs/huffctl/online/control.h"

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
		return mount_find(args->mount, out, err);
	} else {
		/* A running node outlasts a mistake in its file. */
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
	return rv;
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
	return 0;
}
