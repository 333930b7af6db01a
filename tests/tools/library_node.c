/*
 * Runs a node of the library, and makes one call for each line of input. It
 * answers each with one line: the result, or the text of the error.
 *
 * Usage: library_node DATA_DIR HOST:PORT MEMBER|--bootstrap
 *
 *   wait | explain | revision | next | quit
 *   list DIR | get KEY | watch KEY | set KEY VALUE | ttl KEY MS
 *   put KEY VALUE TTL-MS IF-REVISION | delete KEY
 *   members | backup FILE | register KEY VALUE | renew KEY VALUE
 *   fill N    sets N keys to 1 MB of random bytes
 *   pairs     keeps setting "first" and "last" to a counter, in one transaction
 *
 * The key "." stands for the root. $LIBRARY_TOKEN_FILE may name a token.
 */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "cluster/huffleraft.h"
#include "tests/tools/tool.h"

enum { READY_MS = 60000, WORDS_MAX = 5 };

/* From examples/. */
int print_members(struct huffle_node *node, FILE *out);
int save_backup(struct huffle_node *node, const char *path);
int register_instance(struct huffle_node *node, const char *key,
		      const char *address);
int renew_instance(struct huffle_node *node, const char *key,
		   const char *address);

static pthread_t pair_writer;
static atomic_bool writes_pairs;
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

static int print_members_on_one_line(void)
{
	char text[4096] = "";
	FILE *out = fmemopen(text, sizeof(text), "w");
	const int rv = print_members(node, out);

	(void)fclose(out);
	for (const char *at = text; *at != '\0'; at++) {
		(void)putchar(*at == '\n' ? ',' : *at);
	}
	return rv;
}

static int fill(uint64_t n)
{
	static char value[1000 * 1000];
	char key[32];
	int rv = 0;

	for (uint64_t i = 0; rv == 0 && i < n; i++) {
		(void)snprintf(key, sizeof(key), "huge%" PRIu64, i);
		(void)!getrandom(value, sizeof(value), 0);
		rv = huffle_set(node, key, value, sizeof(value));
	}
	return rv;
}

static void *write_pairs(void *unused)
{
	for (unsigned i = 1; writes_pairs; i++) {
		char value[16];
		const size_t len =
			(size_t)snprintf(value, sizeof(value), "%u", i);
		struct huffle_step steps[2] = {{.op = HUFFLE_PUT,
						.key = "first",
						.value = value,
						.len = len}};

		steps[1] = steps[0];
		steps[1].key = "last";
		if (huffle_txn(node, steps, 2, NULL, NULL) != 0) {
			tool_die(0, "a transaction has failed");
		}
	}
	return unused;
}

/* The commands of admin/library_guide.sh. */
static int operate(char **words, size_t n)
{
	if (strcmp(words[0], "explain") == 0) {
		char reason[HUFFLE_ERROR_MAX];

		huffle_explain(node, reason);
		printf("%s,", reason);
		return 0;
	}
	if (strcmp(words[0], "members") == 0) {
		return print_members_on_one_line();
	}
	if (strcmp(words[0], "pairs") == 0 && !writes_pairs) {
		writes_pairs = true;
		return -pthread_create(&pair_writer, NULL, write_pairs, NULL);
	}
	if (strcmp(words[0], "backup") == 0 && n == 2) {
		return save_backup(node, words[1]);
	}
	if (strcmp(words[0], "delete") == 0 && n == 2) {
		return huffle_delete(node, words[1]);
	}
	if (strcmp(words[0], "fill") == 0 && n == 2) {
		return fill(tool_number(words[1], 1, 10000));
	}
	if (strcmp(words[0], "register") == 0 && n == 3) {
		return register_instance(node, words[1], words[2]);
	}
	if (strcmp(words[0], "renew") == 0 && n == 3) {
		return renew_instance(node, words[1], words[2]);
	}
	return -ENOSYS;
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
	return strcmp(words[0], "put") == 0 && n == 5 ? put(words)
						      : operate(words, n);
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
		.token_file = getenv("LIBRARY_TOKEN_FILE"),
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
	if (strcmp(argv[3], "--bootstrap") == 0) {
		config.bootstrap = 1;
		config.key_uid = getuid();
	} else {
		config.join = argv[3];
	}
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
	if (atomic_exchange(&writes_pairs, false)) {
		(void)pthread_join(pair_writer, NULL);
	}
	huffle_close(node);
	huffle_watch_close(watcher);
	return 0;
}
