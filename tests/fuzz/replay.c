/*
 * Runs a fuzz target on its corpus as an ordinary test, without libFuzzer.
 *
 *    replay_NAME DIR          run each input in DIR unchanged, truncated and
 *                             with flipped bits; prints TAP
 *    replay_NAME --seeds DIR  regenerate the seed inputs in DIR
 *
 * The test also fails if DIR is empty, or if the target rejects a seed that the
 * real encoders produce.
 */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum {
	INPUT_MAX = 64 * 1024,
	VARIANTS = 64, /* Truncations and bit flips per input. */
	PATH_LEN_MAX = PATH_MAX + 256,
};

static char directory[PATH_MAX]; /* Absolute, since a target may chdir(). */
static unsigned tests;
static unsigned failed;

static void report(bool good, const char *what)
{
	tests++;
	failed += good ? 0 : 1;
	printf("%sok %u - %s\n", good ? "" : "not ", tests, what);
}

/* Runs truncated copies of the input, and copies with one bit flipped. */
static void run_variants(const uint8_t *data, size_t size)
{
	size_t step = size / VARIANTS + 1;
	uint8_t *changed = fuzz_copy(data, size);
	size_t i;

	for (i = 0; i < size; i += step) {
		(void)LLVMFuzzerTestOneInput(data, i);
		changed[i] ^= (uint8_t)(1 << i % 8);
		(void)LLVMFuzzerTestOneInput(changed, size);
		changed[i] = data[i];
	}
	free(changed);
}

static void replay_file(const char *path)
{
	static uint8_t data[INPUT_MAX];
	size_t size = fuzz_read(path, data, sizeof(data));
	uint8_t *copy = fuzz_copy(data, size);

	CHECK(size < INPUT_MAX);
	/* Name the input first, in case it crashes the target. */
	printf("# %s: %zu bytes\n", path, size);
	(void)fflush(stdout);
	(void)LLVMFuzzerTestOneInput(copy, size);
	run_variants(copy, size);
	free(copy);
	report(true, strrchr(path, '/') + 1);
}

static void replay(const char *dir_path)
{
	char path[PATH_LEN_MAX];
	DIR *dir = opendir(dir_path);
	const struct dirent *entry;
	unsigned before = tests;

	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		if (entry->d_name[0] == '.') {
			continue;
		}
		CHECK(snprintf(path, sizeof(path), "%s/%s", dir_path,
			       entry->d_name) < PATH_LEN_MAX);
		replay_file(path);
	}
	if (dir != NULL) {
		(void)closedir(dir);
	}
	report(tests > before, "there are inputs");
}

static void try_seed(const char *name, const void *data, size_t size)
{
	uint64_t before = fuzz_accepted();
	uint8_t *copy = fuzz_copy(data, size);

	(void)LLVMFuzzerTestOneInput(copy, size);
	free(copy);
	report(fuzz_accepted() > before, name);
}

static void write_seed(const char *name, const void *data, size_t size)
{
	char path[PATH_LEN_MAX];

	CHECK(snprintf(path, sizeof(path), "%s/%s", directory, name) <
	      PATH_LEN_MAX);
	fuzz_write(path, data, size);
}

int main(int argc, char **argv)
{
	if (argc == 3 && strcmp(argv[1], "--seeds") == 0) {
		CHECK(mkdir(argv[2], 0777) == 0 || errno == EEXIST);
		CHECK(realpath(argv[2], directory) != NULL);
		fuzz_seed_cb = write_seed;
		fuzz_make_seeds();
		return 0;
	}
	if (argc != 2) {
		(void)fprintf(stderr, "Usage: %s [--seeds] DIR\n", argv[0]);
		return 2;
	}
	/* A missing directory is reported as having no inputs. */
	if (realpath(argv[1], directory) == NULL) {
		(void)snprintf(directory, sizeof(directory), "%s", argv[1]);
	}
	fuzz_seed_cb = try_seed;
	fuzz_make_seeds();
	replay(directory);
	printf("1..%u\n", tests);
	return failed > 0;
}
