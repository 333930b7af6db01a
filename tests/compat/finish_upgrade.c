/*
 * Opens the data directory of a one-node cluster with the library, finishes its
 * upgrade, and waits for the newest cluster version.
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
	struct huffle_status status;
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
	if (rv == 0) {
		rv = huffle_finish_upgrade(node);
	}
	do { /* The status follows within a second. */
		(void)poll(NULL, 0, 1);
		huffle_status(node, &status);
	} while (rv == 0 && status.cluster_version != status.newest_version);
	huffle_close(node);
	printf("result %d, at version %u\n", rv, status.cluster_version);
	return 0;
}
