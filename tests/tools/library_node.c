/*
 * Runs a node of the library, and makes one call for each line of input. It
 * answers each with one line: the result, or the text of the error.
 *
 * Usage: library_node DATA_DIR HOST:PORT MEMBER
 *
 *   wait | revision | next | quit
 *   list DIR | get KEY | watch KEY | set KEY VALUE | ttl KEY MS
 *   put KEY VALUE TTL-MS IF-REVISION
 *
 * The key "." stands for the root.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/huffleraft.h"
#include "tests/tools/tool.h"

enum { READY_MS = 60000, WORDS_MAX = 5 };

static struct huffle_node *node;
static struct huffle_watcher *watcher;

static const char *const types[] = {"none", "value", "directory", "other"};

static int list(const char *key)
{
	struct huffle_entry *entries = NULL;
	int rv = huffle_list(node, key, NULL, HUFFLE_LIST_MAX, &entries);

	for (const struct huffle_entry *e = entries; e != NULL; e = e->next) {
		printf("%s:%s:%" PRIu64 " ", e->name, types[e->type],
		       e->revision);
	}
	free(entries);
	return rv;
}

static int get(const char *key)
{
	uint64_t revision;
	void *value;
	size_t len;
	int rv = huffle_get_rev(node, key, &value, &len, &revision);

	if (rv == 0) {
		printf("%s:%" PRIu64 " ", (char *)value, revision);
		free(value);
	}
	return rv;
}

static int put(char **words)
{
	const struct huffle_step steps[] = {
		{.op = HUFFLE_IF_REVISION,
		 .key = words[1],
		 .revision = tool_number(words[4], 0, UINT64_MAX)},
		{.op = HUFFLE_PUT,
		 .key = words[1],
		 .value = words[2],
		 .len = strlen(words[2]),
		 .ttl_ms = tool_number(words[3], 0, UINT64_MAX)},
	};

	return huffle_txn(node, steps, 2, NULL, NULL);
}

static int print_revision(void)
{
	uint64_t revision;
	int rv = huffle_revision(node, &revision);

	if (rv == 0) {
		printf("%" PRIu64 " ", revision);
	}
	return rv;
}

static int print_next(void)
{
	static const char *const ops[] = {
		"",           "create",   "modify", "attrib",  "delete",
		"moved_from", "moved_to", "gap",    "offline", "online"};
	struct huffle_event event;
	int rv = huffle_watch_next(watcher, READY_MS, &event);

	if (rv == 0) {
		printf("%s:%s:%s ", ops[event.op], types[event.type],
		       event.key);
	}
	return rv;
}

static int run(char **words, size_t n)
{
	const char *key = n < 2 || strcmp(words[1], ".") == 0 ? "" : words[1];

	if (strcmp(words[0], "wait") == 0) {
		return huffle_wait(node, READY_MS);
	}
	if (strcmp(words[0], "revision") == 0) {
		return print_revision();
	}
	if (strcmp(words[0], "next") == 0 && watcher != NULL) {
		return print_next();
	}
	if (strcmp(words[0], "list") == 0) {
		return list(key);
	}
	if (strcmp(words[0], "get") == 0) {
		return get(key);
	}
	if (strcmp(words[0], "watch") == 0) {
		huffle_watch_close(watcher);
		watcher = NULL;
		return huffle_watch(node, key, 0, &watcher);
	}
	if (strcmp(words[0], "set") == 0 && n == 3) {
		return huffle_set(node, key, words[2], strlen(words[2]));
	}
	if (strcmp(words[0], "ttl") == 0 && n == 3) {
		return huffle_set_ttl(node, key,
				      tool_number(words[2], 0, UINT64_MAX));
	}
	return strcmp(words[0], "put") == 0 && n == 5 ? put(words) : -ENOSYS;
}

int main(int argc, char **argv)
{
	/* The timeouts are those of the daemons in cluster_lib.sh. */
	struct huffle_config config = {
		.name = "embedded",
		.request_timeout_ms = 30000,
		.election_timeout_ms = 3000,
		.heartbeat_ms = 300,
		.log_fd = 2,
	};
	char error[HUFFLE_ERROR_MAX];
	char *words[WORDS_MAX];
	char line[1024];
	size_t n;

	if (argc != 4) {
		tool_die(0, "usage: library_node DATA_DIR HOST:PORT MEMBER");
	}
	config.data_dir = argv[1];
	config.listen = argv[2];
	config.join = argv[3];
	if (huffle_open(&node, &config, error) != 0) {
		tool_die(0, "%s", error);
	}
	while (fgets(line, sizeof(line), stdin) != NULL &&
	       (n = tool_split(line, words, WORDS_MAX)) > 0 &&
	       strcmp(words[0], "quit") != 0) {
		int rv = run(words, n);

		puts(rv == 0 ? "ok" : strerror(-rv));
		(void)fflush(stdout);
	}
	huffle_close(node);
	huffle_watch_close(watcher);
	return 0;
}
