/*
 * An example of the huffleraft library. It opens five nodes in one process and
 * joins them into a cluster, each through a different member. It then sets,
 * reads and deletes keys on different nodes, also after stopping the leader.
 *
 * Usage: five_nodes [-v] [DIRECTORY [PORT PORT PORT PORT PORT]]
 *
 * Without a directory, it uses a temporary one and removes it at the end. With
 * -v, node n2 logs each of its Raft steps to the standard error.
 */
#ifndef _GNU_SOURCE
/* nftw(). NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl*-c) */
#define _XOPEN_SOURCE 700
#endif

#include <ftw.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include <huffleraft.h>

enum { NODES = 5, READY_MS = 20000 };

static struct huffle_node *nodes[NODES];
static char addresses[NODES][32];
static char token[32]; /* The secret that all members share. */

static void must(const char *what, int rv)
{
	if (rv != 0) {
		fprintf(stderr, "five_nodes: %s: %s\n", what, strerror(-rv));
		exit(1);
	}
}

static void expect(const char *what, bool condition)
{
	if (!condition) {
		fprintf(stderr, "five_nodes: %s\n", what);
		exit(1);
	}
}

static void open_node(int i, const char *directory, bool logs)
{
	char error[HUFFLE_ERROR_MAX] = "";
	char data_dir[512];
	char name[16];
	struct huffle_config config = {
		.data_dir = data_dir,
		.name = name,
		.listen = addresses[i],
		.token = token,
		.token_len = sizeof(token),
		.bootstrap = i == 0, /* The first node creates the cluster. */
		.log_fd = logs ? STDERR_FILENO : 0,
		.log_level = HUFFLE_LOG_DEBUG,
	};
	int rv;

	(void)snprintf(data_dir, sizeof(data_dir), "%s/node%d", directory,
		       i + 1);
	(void)snprintf(name, sizeof(name), "n%d", i + 1);
	rv = huffle_open(&nodes[i], &config, error);
	if (rv != 0) {
		fprintf(stderr, "five_nodes: %s\n", error);
		exit(1);
	}
}

/* Asks member `through` to add node `i` to the cluster. */
static void join(int i, int through)
{
	must("join", huffle_join(nodes[through], addresses[i]));
	must("wait", huffle_wait(nodes[i], READY_MS));
	printf("n%d at %s joined through n%d\n", i + 1, addresses[i],
	       through + 1);
}

static void set(int i, const char *key, const char *value)
{
	must(key, huffle_set(nodes[i], key, value, strlen(value)));
	printf("n%d: set %s = %s\n", i + 1, key, value);
}

/* Reads `key` on node `i` and checks its value. NULL expects a missing key. */
static void get(int i, const char *key, const char *value)
{
	void *found = NULL;
	size_t len = 0;
	int rv = huffle_get(nodes[i], key, &found, &len);

	if (value == NULL) {
		expect("a deleted key is still there", rv != 0);
		printf("n%d: get %s: %s\n", i + 1, key, strerror(-rv));
		return;
	}
	must(key, rv);
	expect("read a different value than was set",
	       len == strlen(value) && memcmp(found, value, len) == 0);
	printf("n%d: get %s = %s\n", i + 1, key, (const char *)found);
	free(found);
}

static void remove_key(int i, const char *key)
{
	must(key, huffle_delete(nodes[i], key));
	printf("n%d: delete %s\n", i + 1, key);
}

static void exercise_keys(void)
{
	set(3, "name", "huffleraft");
	get(0, "name", "huffleraft");
	get(4, "name", "huffleraft");
	set(2, "config/web/port", "8080"); /* Creates the directories. */
	get(1, "config/web/port", "8080");
	set(4, "name", "five nodes");
	get(3, "name", "five nodes");
	remove_key(1, "name");
	get(0, "name", NULL);
	get(2, "name", NULL);
}

static int find_leader(void)
{
	struct huffle_status status;

	for (int tries = 0; tries < READY_MS; tries++) {
		huffle_status(nodes[0], &status);
		for (int i = 0; i < NODES; i++) {
			if (strcmp(addresses[i], status.leader_address) == 0) {
				return i;
			}
		}
		(void)poll(NULL, 0, 1); /* An election is under way. */
	}
	return -1;
}

static void lose_leader(void)
{
	const int leader = find_leader();

	expect("there is no leader", leader >= 0);
	huffle_close(nodes[leader]);
	nodes[leader] = NULL;
	printf("n%d, the leader, has stopped\n", leader + 1);
	set((leader + 1) % NODES, "name", "four nodes");
	get((leader + 2) % NODES, "name", "four nodes");
	get((leader + 3) % NODES, "config/web/port", "8080");
}

static int remove_entry(const char *path, const struct stat *st, int type,
			struct FTW *ftw)
{
	(void)st;
	(void)type;
	(void)ftw;
	return remove(path);
}

int main(int argc, char **argv)
{
	static const char *const ports[NODES] = {"8790", "8795", "8798", "8750",
						 "8755"};
	char temporary[] = "/tmp/five_nodes-XXXXXX";
	const bool verbose = argc > 1 && strcmp(argv[1], "-v") == 0;
	struct huffle_status status;
	const char *directory;
	int i;

	if (verbose) {
		argc--;
		argv++;
	}
	expect("usage: five_nodes [-v] [DIRECTORY [PORT PORT PORT PORT PORT]]",
	       argc <= 1 ||
		       (argv[1][0] != '-' && (argc == 2 || argc == 2 + NODES)));
	directory = argc > 1 ? argv[1] : mkdtemp(temporary);
	expect("cannot create a temporary directory", directory != NULL);
	expect("cannot make a token", getentropy(token, sizeof(token)) == 0);
	for (i = 0; i < NODES; i++) {
		(void)snprintf(addresses[i], sizeof(addresses[i]),
			       "127.0.0.1:%.5s",
			       argc > 2 ? argv[2 + i] : ports[i]);
		open_node(i, directory, verbose && i == 1);
	}
	must("wait", huffle_wait(nodes[0], READY_MS));
	join(1, 0);
	join(2, 1);
	join(3, 2);
	join(4, 3);
	exercise_keys();
	huffle_status(nodes[4], &status);
	expect("not all nodes are voters", status.voters == NODES);
	lose_leader();
	for (i = 0; i < NODES; i++) {
		huffle_close(nodes[i]);
	}
	if (argc <= 1) {
		expect("cannot remove the temporary directory",
		       nftw(temporary, remove_entry, 16,
			    FTW_DEPTH | FTW_PHYS) == 0);
	}
	return 0;
}
