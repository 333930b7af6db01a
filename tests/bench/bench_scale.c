/*
 * Fills trees of small files and compares the cost of operations in two of
 * them, for run_scale.sh.
 *
 *   bench_scale fill DATA_DIR LISTEN JOIN FILES
 *     Joins the cluster at JOIN as a learner, creates the files through the
 *     library with many calls in flight, and leaves the cluster.
 *   bench_scale compare ROUNDS MOUNT FILES MOUNT FILES
 *     Runs each operation on random files, in turn at the two mounts, and
 * prints the median times and their ratio.
 *
 * A directory holds 1,000 files. A value names its file and its version, so
 * every read is checked. Any error or wrong result ends the program.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/huffleraft.h"
#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum {
	FILES_PER_DIR = 1000,
	FILES_MAX = 100 * 1000 * 1000,
	ROUNDS_MAX = 1000 * 1000,
	VALUE_BYTES = 100,
	KEY_BYTES = 64,
	IN_FLIGHT = 512,
	TIMEOUT_MS = 60 * 1000,
};

struct tree {
	const char *mount;
	uint64_t files;
	uint32_t *versions; /* Of each file; 0 until this run overwrites it. */
	uint64_t created;   /* The file beside which create_file() added one. */
	uint64_t random;
};

static void format_key(char key[KEY_BYTES], uint64_t file)
{
	(void)snprintf(key, KEY_BYTES, "dir-%" PRIu64 "/file-%" PRIu64,
		       file / FILES_PER_DIR, file);
}

/* The version in decimal, then letters that compress badly. */
static void format_value(char value[VALUE_BYTES], uint64_t file,
			 uint32_t version)
{
	uint64_t random = (file + 1) << 32 | version;

	for (int i = snprintf(value, VALUE_BYTES, "%" PRIu32 " ", version);
	     i < VALUE_BYTES; i++) {
		value[i] = (char)('a' + tool_random(&random) % 26);
	}
}

/* ---- Filling --------------------------------------------------------- */

static void must(int rv, const char *what)
{
	if (rv != 0) {
		tool_die(-rv, "%s", what);
	}
}

static void set_cb(void *slots, int status)
{
	must(status, "huffle_set");
	(void)sem_post(slots);
}

static void take_slot(sem_t *slots)
{
	while (sem_wait(slots) != 0) {
	}
}

static void fill(const struct huffle_config *config, uint64_t files)
{
	char error[HUFFLE_ERROR_MAX];
	char value[VALUE_BYTES];
	char key[KEY_BYTES];
	struct huffle_node *node;
	sem_t slots;

	if (huffle_open(&node, config, error) != 0) {
		tool_die(0, "%s", error);
	}
	must(huffle_wait(node, TIMEOUT_MS), "huffle_wait");
	(void)sem_init(&slots, 0, IN_FLIGHT);
	for (uint64_t file = 0; file < files; file++) {
		format_key(key, file);
		format_value(value, file, 0);
		take_slot(&slots);
		if (file % FILES_PER_DIR == 0) {
			/* Only this call has to create the directory. */
			set_cb(&slots,
			       huffle_set(node, key, value, sizeof(value)));
		} else {
			must(huffle_set_async(node, key, value, sizeof(value),
					      set_cb, &slots),
			     "huffle_set_async");
		}
	}
	for (int i = 0; i < IN_FLIGHT; i++) {
		take_slot(&slots);
	}
	must(huffle_remove(node, config->listen), "huffle_remove");
	huffle_close(node);
	(void)sem_destroy(&slots);
}

/* ---- Comparing ------------------------------------------------------- */

static const char *path_of(const struct tree *tree, uint64_t file,
			   const char *suffix)
{
	static char path[PATH_MAX];
	char key[KEY_BYTES];

	format_key(key, file);
	(void)snprintf(path, sizeof(path), "%s/%s%s", tree->mount, key, suffix);
	return path;
}

static void write_value(const char *path, int flags, uint64_t file,
			uint32_t version)
{
	char value[VALUE_BYTES];
	int fd = open(path, O_WRONLY | O_CLOEXEC | flags, 0644);

	format_value(value, file, version);
	if (fd < 0 || write(fd, value, sizeof(value)) != sizeof(value) ||
	    close(fd) != 0) {
		tool_die(errno, "%s", path);
	}
}

static void read_file(struct tree *tree, uint64_t file)
{
	const char *path = path_of(tree, file, "");
	char found[2 * VALUE_BYTES] = "";
	char value[VALUE_BYTES];
	uint32_t version = tree->versions[file];
	ssize_t len = tool_read_file(path, found, sizeof(found));

	must(len < 0 ? (int)len : 0, path);
	if (version == 0) { /* An earlier run may have overwritten it. */
		version = (uint32_t)strtoul(found, NULL, 10);
	}
	format_value(value, file, version);
	if (len != VALUE_BYTES || memcmp(found, value, sizeof(value)) != 0) {
		tool_die(0, "%s: wrong contents", path);
	}
}

static void stat_file(struct tree *tree, uint64_t file)
{
	const char *path = path_of(tree, file, "");
	struct stat st;

	must(stat(path, &st) == 0 ? 0 : -errno, path);
	if (st.st_size != VALUE_BYTES) {
		tool_die(0, "%s: wrong size", path);
	}
}

static void overwrite_file(struct tree *tree, uint64_t file)
{
	tree->versions[file] = (uint32_t)tool_random(&tree->random) | 1;
	write_value(path_of(tree, file, ""), O_TRUNC, file,
		    tree->versions[file]);
}

static void create_file(struct tree *tree, uint64_t file)
{
	write_value(path_of(tree, file, ".new"), O_CREAT | O_EXCL, file, 0);
	tree->created = file;
}

/* Removes the file just created, so that the tree keeps its size. */
static void remove_file(struct tree *tree, uint64_t)
{
	const char *path = path_of(tree, tree->created, ".new");

	must(unlink(path) == 0 ? 0 : -errno, path);
}

static const struct operation {
	const char *name;
	void (*run)(struct tree *tree, uint64_t file);
} operations[] = {
	{"read", read_file},           {"stat", stat_file},
	{"overwrite", overwrite_file}, {"create", create_file},
	{"remove", remove_file},
};

enum { OPERATIONS = sizeof(operations) / sizeof(operations[0]) };

static void run_round(struct tree *tree, struct samples times[OPERATIONS])
{
	for (size_t i = 0; i < OPERATIONS; i++) {
		const uint64_t file = tool_random(&tree->random) % tree->files;
		const uint64_t began_ns = tool_now_ns();

		operations[i].run(tree, file);
		samples_add(&times[i], tool_now_ns() - began_ns);
	}
}

static void compare(struct tree trees[2], uint64_t rounds)
{
	struct samples times[2][OPERATIONS] = {0};

	for (uint64_t i = 0; i < 2 * rounds; i++) {
		run_round(&trees[i % 2], times[i % 2]);
	}
	printf("%-10s %10" PRIu64 " %10" PRIu64 "  ratio\n", "files",
	       trees[0].files, trees[1].files);
	for (size_t i = 0; i < OPERATIONS; i++) {
		const double first = samples_percentile_ms(&times[0][i], 50);
		const double second = samples_percentile_ms(&times[1][i], 50);

		printf("%-10s %7.3f ms %7.3f ms %6.2f\n", operations[i].name,
		       first, second, second / first);
		samples_fini(&times[0][i]);
		samples_fini(&times[1][i]);
	}
}

static struct tree tree_init(const char *mount, const char *files)
{
	struct tree tree = {.mount = mount,
			    .files = tool_number(files, 1, FILES_MAX),
			    .random = tool_now_ns()};

	tree.versions = calloc(tree.files, sizeof(tree.versions[0]));
	must(tree.versions == NULL ? -ENOMEM : 0, "calloc");
	return tree;
}

/* Reads back the files that were overwritten, and frees the tree. */
static void tree_fini(struct tree *tree)
{
	for (uint64_t file = 0; file < tree->files; file++) {
		if (tree->versions[file] != 0) {
			read_file(tree, file);
		}
	}
	free(tree->versions);
}

int main(int argc, char **argv)
{
	if (argc == 6 && strcmp(argv[1], "fill") == 0) {
		const struct huffle_config config = {
			.data_dir = argv[2],
			.listen = argv[3],
			.join = argv[4],
			.learner = 1,
			.request_timeout_ms = TIMEOUT_MS,
		};

		fill(&config, tool_number(argv[5], 1, FILES_MAX));
	} else if (argc == 7 && strcmp(argv[1], "compare") == 0) {
		struct tree trees[] = {tree_init(argv[3], argv[4]),
				       tree_init(argv[5], argv[6])};

		compare(trees, tool_number(argv[2], 1, ROUNDS_MAX));
		tree_fini(&trees[0]);
		tree_fini(&trees[1]);
	} else {
		tool_die(
			0,
			"usage: bench_scale fill DATA_DIR LISTEN JOIN FILES\n"
			"       bench_scale compare ROUNDS MOUNT FILES MOUNT FILES");
	}
	return 0;
}
