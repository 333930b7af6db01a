/*
 * The interface between the fuzz targets and their drivers.
 *
 * A target is a file fuzz_NAME.c that defines fuzz_one() and fuzz_make_seeds().
 * It is built twice: with libFuzzer by tests/fuzz/run.sh, and with replay.c as
 * an ordinary test that replays tests/fuzz/corpus/NAME.
 *
 * A target reports a bug by aborting, through CHECK or a sanitizer. It must
 * keep no state between inputs.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { FUZZ_PATH_MAX = 512 };

/* Defined by the target. Runs one input. */
void fuzz_one(const uint8_t *data, size_t size);

/*
 * Defined by the target. Calls fuzz_seed() with inputs from the real encoders.
 */
void fuzz_make_seeds(void);

/* Submits a seed input. fuzz_one() must call fuzz_accept() when it runs it. */
void fuzz_seed(const char *name, const void *data, size_t size);
/* Receives the seeds. Set by replay.c. */
extern void (*fuzz_seed_cb)(const char *name, const void *data, size_t size);

/*
 * Counts an input that the decoder accepted. replay.c uses the count to check
 * that the seeds get past input validation.
 */
void fuzz_accept(void);
uint64_t fuzz_accepted(void);

/* The libFuzzer entry point, which replay.c calls too. */
/* NOLINTNEXTLINE(readability-identifier-naming): named by libFuzzer. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/*
 * Returns a heap copy of exactly `size` bytes, so that a sanitizer detects any
 * overrun. The caller frees it.
 */
uint8_t *fuzz_copy(const uint8_t *data, size_t size);

/* Returns this process's directory under $TMPDIR, removed on a normal exit. */
const char *fuzz_dir(void);
/* Writes the path of `name` in fuzz_dir() to `path`. */
void fuzz_path(char path[FUZZ_PATH_MAX], const char *name);
/* Creates or replaces a file with these bytes and mode 0600. */
void fuzz_write(const char *path, const void *data, size_t size);
/* Reads at most `size` bytes of a file, and returns the number read. */
size_t fuzz_read(const char *path, void *out, size_t size);
/* Removes the contents of a directory recursively. */
void fuzz_empty_dir(const char *path);

/*
 * A cursor for targets that split the input into values. Reading past the end
 * yields zeros.
 */
struct fuzz_input {
	const uint8_t *at;
	size_t left;
};

uint8_t fuzz_u8(struct fuzz_input *in);
uint16_t fuzz_u16(struct fuzz_input *in);
uint64_t fuzz_u64(struct fuzz_input *in);
/* Consumes up to `len` bytes, and stores their number in *out_len. */
const uint8_t *fuzz_bytes(struct fuzz_input *in, size_t len, size_t *out_len);
/* Consumes a string up to a NUL or the end. The caller frees the result. */
char *fuzz_text(struct fuzz_input *in);
