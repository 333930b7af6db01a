/*
 * Creates the keys dir/1 to dir/COUNT, and runs follow() of examples/registry.c
 * on them until it is killed. Meanwhile, another thread creates dir/last.
 *
 * Usage: library_follow DATA_DIR HOST:PORT COUNT
 */
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/huffleraft.h"

enum { READY_MS = 60000, HEAD_START_MS = 300 };

int follow(struct huffle_node *node, const char *directory);

static void *add_last(void *node)
{
	(void)poll(NULL, 0, HEAD_START_MS);
	(void)huffle_set(node, "dir/last", "", 0);
	return NULL;
}

int main(int argc, char **argv)
{
	struct huffle_config config = {.bootstrap = 1,
				       .request_timeout_ms = READY_MS};
	char error[HUFFLE_ERROR_MAX];
	struct huffle_node *node;
	pthread_t thread;
	char key[32];
	int rv;

	if (argc != 4) {
		return 2;
	}
	(void)setvbuf(stdout, NULL, _IOLBF, 0);
	config.data_dir = argv[1];
	config.listen = argv[2];
	if (huffle_open(&node, &config, error) != 0) {
		(void)fprintf(stderr, "%s\n", error);
		return 1;
	}
	rv = huffle_wait(node, READY_MS);
	for (long i = strtol(argv[3], NULL, 10); rv == 0 && i > 0; i--) {
		(void)snprintf(key, sizeof(key), "dir/%ld", i);
		rv = huffle_set(node, key, "", 0);
	}
	if (rv == 0 && pthread_create(&thread, NULL, add_last, node) == 0) {
		rv = follow(node, "dir");
		(void)pthread_join(thread, NULL);
	}
	(void)fprintf(stderr, "ended with %d\n", rv);
	huffle_close(node);
	return 1;
}
