/*
 * Runs a node of the library, and measures its blocking calls on request.
 *
 *    bench_library DATA_DIR TOKEN_FILE LISTEN [JOIN]
 *
 * Without JOIN, the node creates a cluster. Once it is ready, it answers each
 * line of the standard input with one line:
 *
 *    status                          its state, term and reachable voters
 *    get KEY                         the value
 *    OPERATION MILLISECONDS KEY...   as bench_mount: read, overwrite or mix
 *
 * Thread: main, and the workers of repeat.c.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/huffleraft.h"
#include "tests/bench/repeat.h"
#include "tests/tools/tool.h"

enum { READY_MS = 60000, WORDS_MAX = 2 + REPEAT_THREADS_MAX };

static struct huffle_node *node;

/* Owns: the caller frees the value. */
static char *get(const char *key)
{
	void *value;
	size_t len;
	const int rv = huffle_get(node, key, &value, &len);

	if (rv != 0) {
		tool_die(-rv, "%s", key);
	}
	if (len != OPERATION_VALUE_LEN) {
		tool_die(0, "%s: read %zu bytes", key, len);
	}
	return value;
}

static void read_key(struct operand *o)
{
	free(get(o->path));
}

static void overwrite(struct operand *o)
{
	char value[OPERATION_VALUE_LEN + 1];
	int rv;

	operation_format_value(value, o->count);
	rv = huffle_set(node, o->path, value, OPERATION_VALUE_LEN);
	if (rv != 0) {
		tool_die(-rv, "%s", o->path);
	}
}

static void mix(struct operand *o)
{
	if (o->count % OPERATION_MIX_PERIOD == 0) {
		overwrite(o);
	} else {
		read_key(o);
	}
}

static operation_fn find_operation(const char *name)
{
	if (strcmp(name, "read") == 0) {
		return read_key;
	}
	if (strcmp(name, "overwrite") == 0) {
		return overwrite;
	}
	if (strcmp(name, "mix") != 0) {
		tool_die(0, "%s: no such operation", name);
	}
	return mix;
}

static void answer(char **words, size_t n)
{
	struct huffle_status status;
	char *value;

	if (n == 1 && strcmp(words[0], "status") == 0) {
		huffle_status(node, &status);
		printf("%s %" PRIu64 " %u\n", status.state, status.term,
		       status.voters_reachable);
	} else if (n == 2 && strcmp(words[0], "get") == 0) {
		value = get(words[1]);
		printf("%s\n", value);
		free(value);
	} else if (n > 2) {
		repeat(find_operation(words[0]), words[1], words + 2, n - 2);
	} else {
		tool_die(0, "a request is malformed");
	}
	(void)fflush(stdout);
}

int main(int argc, char **argv)
{
	struct huffle_config config = {.bootstrap = argc == 4};
	char error[HUFFLE_ERROR_MAX];
	char *words[WORDS_MAX];
	char *line = NULL;
	size_t size = 0;

	if (argc != 4 && argc != 5) {
		tool_die(0, "usage: bench_library DATA_DIR TOKEN_FILE LISTEN "
			    "[JOIN]");
	}
	config.data_dir = argv[1];
	config.token_file = argv[2];
	config.listen = argv[3];
	config.join = argv[4];
	if (huffle_open(&node, &config, error) != 0) {
		tool_die(0, "%s", error);
	}
	if (huffle_wait(node, READY_MS) != 0) {
		huffle_explain(node, error);
		tool_die(0, "%s", error);
	}
	while (getline(&line, &size, stdin) > 0) {
		answer(words, tool_split(line, words, WORDS_MAX));
	}
	free(line);
	huffle_close(node);
	return 0;
}
