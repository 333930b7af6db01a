/*
 * Support code for the fuzz targets: the libFuzzer entry point, temporary
 * files, and a cursor that splits an input into values.
 *
 * Thread: main.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "tests/fuzz/fuzz.h"

static uint64_t accepted;
static char directory[FUZZ_PATH_MAX];

void (*fuzz_seed_cb)(const char *name, const void *data, size_t size);

void fuzz_seed(const char *name, const void *data, size_t size)
{
	fuzz_seed_cb(name, data, size);
}

void fuzz_accept(void)
{
	accepted++;
}

uint64_t fuzz_accepted(void)
{
	return accepted;
}

/* NOLINTNEXTLINE(readability-identifier-naming): named by libFuzzer. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	fuzz_one(data, size);
	return 0;
}

uint8_t *fuzz_copy(const uint8_t *data, size_t size)
{
	uint8_t *copy = check_malloc(size);

	if (size > 0) {
		memcpy(copy, data, size);
	}
	return copy;
}

/* ---- Files ------------------------------------------------------------ */

static void remove_dir(void)
{
	(void)file_remove_tree(directory);
}

const char *fuzz_dir(void)
{
	const char *base = getenv("TMPDIR");

	if (directory[0] == '\0') {
		(void)snprintf(directory, sizeof(directory),
			       "%s/huffleraft-fuzz-XXXXXX",
			       base == NULL ? "/tmp" : base);
		CHECK(mkdtemp(directory) != NULL);
		CHECK(atexit(remove_dir) == 0);
	}
	return directory;
}

void fuzz_path(char path[FUZZ_PATH_MAX], const char *name)
{
	CHECK(snprintf(path, FUZZ_PATH_MAX, "%s/%s", fuzz_dir(), name) <
	      FUZZ_PATH_MAX);
}

void fuzz_write(const char *path, const void *data, size_t size)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	CHECK(fd >= 0);
	CHECK(write(fd, data, size) == (ssize_t)size);
	CHECK(close(fd) == 0);
}

size_t fuzz_read(const char *path, void *out, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, out, size);

	CHECK(n >= 0);
	(void)close(fd); /* Only read. */
	return (size_t)n;
}

void fuzz_empty_dir(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;
	char inside[FUZZ_PATH_MAX + 256];

	CHECK(dir != NULL);
	while ((entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") == 0 ||
		    strcmp(entry->d_name, "..") == 0 ||
		    unlinkat(dirfd(dir), entry->d_name, 0) == 0) {
			continue;
		}
		(void)snprintf(inside, sizeof(inside), "%s/%s", path,
			       entry->d_name);
		CHECK(file_remove_tree(inside) == 0);
	}
	(void)closedir(dir);
}

/* ---- Input ------------------------------------------------------------ */

const uint8_t *fuzz_bytes(struct fuzz_input *in, size_t len, size_t *out_len)
{
	const uint8_t *at = in->at;

	*out_len = len < in->left ? len : in->left;
	in->at += *out_len;
	in->left -= *out_len;
	return at;
}

uint8_t fuzz_u8(struct fuzz_input *in)
{
	size_t len;
	const uint8_t *at = fuzz_bytes(in, 1, &len);

	return len == 1 ? *at : 0;
}

uint16_t fuzz_u16(struct fuzz_input *in)
{
	uint16_t low = fuzz_u8(in);

	return (uint16_t)(low | fuzz_u8(in) << 8);
}

uint64_t fuzz_u64(struct fuzz_input *in)
{
	uint8_t bytes[8] = {0};
	struct bytes_reader r = bytes_reader_init(bytes, sizeof(bytes));
	size_t len;
	const uint8_t *at = fuzz_bytes(in, sizeof(bytes), &len);

	if (len > 0) {
		memcpy(bytes, at, len);
	}
	return bytes_get_u64(&r);
}

char *fuzz_text(struct fuzz_input *in)
{
	size_t len =
		in->left == 0 ? 0 : strnlen((const char *)in->at, in->left);
	char *text = check_malloc(len + 1);

	if (len > 0) {
		memcpy(text, in->at, len);
	}
	text[len] = '\0';
	in->at += len;
	in->left -= len;
	if (in->left > 0) { /* Skip the NUL. */
		in->at++;
		in->left--;
	}
	return text;
}
