/*
 * Opens the data directory of a one-node cluster with the library, finishes its
 * upgrade, and prints the cluster version before and after.
 *
 * Usage: finish_upgrade DATA_DIR HOST:PORT
 */
#include <poll.h>
#include <stdio.h>

#include "cluster/huffleraft.h"

enum { READY_MS = 60000 };

int main(int argc, char **argv)
{
	struct huffle_config config = {.request_timeout_ms = READY_MS};
	char error[HUFFLE_ERROR_MAX];
	struct huffle_status before;
	struct huffle_status after;
	struct huffle_node *node;
	int rv;

	if (argc != 3) {
		return 2;
	}
	config.data_dir = argv[1];
	config.listen = argv[2];
	if (huffle_open(&node, &config, error) != 0) {
		printf("%s\n", error);
		return 1;
	}
	rv = huffle_wait(node, READY_MS);
	huffle_status(node, &before);
	if (rv == 0) {
		rv = huffle_finish_upgrade(node);
	}
	do { /* The status follows within a second. */
		(void)poll(NULL, 0, 1);
		huffle_status(node, &after);
	} while (rv == 0 && after.cluster_version == before.cluster_version);
	huffle_close(node);
	printf("result %d, from %u to %s\n", rv, before.cluster_version,
	       after.cluster_version == after.newest_version ? "the newest"
							     : "an older one");
	return 0;
}
