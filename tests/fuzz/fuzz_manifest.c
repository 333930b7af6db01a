/*
 * Fuzzes the conversion of RocksDB's manifest. It may only lower the types of
 * keys, must keep intact fragments intact, and must leave the others alone.
 *
 * Input: one byte of flags, then the manifest. Bit 0 fixes the checksums. Bit 1
 * puts a fragment before it, which ends flags / 4 bytes before its block does.
 */
#include <glob.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/db/db_i.h"
#include "tests/fuzz/fuzz.h"

enum {
	FIXES_SUMS = 1,
	IS_PADDED = 2,
	BLOCK_BYTES = 32 * 1024,
	FILE_MAX = 2 * BLOCK_BYTES,
	HEADER_BYTES = 7,
	TAG_LOG = 2,
	RANGE_DELETION = 0x0f,
	PLACEHOLDER = 0x1a,
};

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_fsync(int fd);

int __wrap_fsync(int)
{
	return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Skips a block's padding, and returns the size of the fragment there, or 0. */
static size_t find_fragment(const uint8_t *file, size_t size, size_t *at)
{
	const size_t left = BLOCK_BYTES - *at % BLOCK_BYTES;
	size_t len;

	*at += left < HEADER_BYTES ? left : 0;
	if (*at + HEADER_BYTES > size) {
		return 0;
	}
	len = HEADER_BYTES + file[*at + 4] + 256U * file[*at + 5];
	return *at + len <= size ? len : 0;
}

/* Returns true if the checksum was right already. */
static bool fix_sum(uint8_t *fragment, size_t len)
{
	struct bytes_reader r = bytes_reader_init(fragment, len);
	struct bytes_writer w = bytes_writer_init(fragment, len);
	const uint32_t old = bytes_get_u32(&r);
	uint32_t crc = UINT32_MAX;

	for (size_t i = HEADER_BYTES - 1; i < len; i++) {
		crc ^= fragment[i];
		for (int bit = 0; bit < 8; bit++) {
			crc = (crc >> 1) ^ ((crc & 1) * 0x82f63b78);
		}
	}
	crc = ((~crc >> 15) | (~crc << 17)) + 0xa282ead8;
	bytes_put_u32(&w, crc);
	return crc == old;
}

/* Writes a fragment of harmless fields. An odd byte lengthens the first one. */
static size_t pad(uint8_t *file, size_t len)
{
	struct bytes_writer w = bytes_writer_init(file + 4, 2);

	memset(file, TAG_LOG, len);
	bytes_put_u16(&w, (uint16_t)(len - HEADER_BYTES));
	file[HEADER_BYTES + 1] = (len - HEADER_BYTES) % 2 == 0 ? 0 : 0x80;
	return len;
}

static void check_changes(uint8_t *before, uint8_t *after, size_t size)
{
	size_t len;

	for (size_t at = 0; (len = find_fragment(before, size, &at)) != 0;
	     at += len) {
		if (memcmp(before + at, after + at, len) == 0) {
			continue;
		}
		CHECK(fix_sum(before + at, len));
		for (size_t i = at + HEADER_BYTES; i < at + len; i++) {
			if (before[i] > RANGE_DELETION &&
			    after[i] == RANGE_DELETION) {
				before[i] = RANGE_DELETION;
			}
		}
		(void)fix_sum(before + at, len);
		fuzz_accept();
	}
	CHECK(memcmp(before, after, size) == 0);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	static uint8_t before[FILE_MAX];
	static uint8_t after[FILE_MAX + 1];
	struct fuzz_input in = {data, size};
	const uint8_t flags = fuzz_u8(&in);
	size_t n = (flags & IS_PADDED) != 0
			   ? pad(before, BLOCK_BYTES - flags / 4U)
			   : 0;
	char path[FUZZ_PATH_MAX];
	struct err err;
	size_t len;

	while (in.left > 0 && n < FILE_MAX) {
		before[n++] = fuzz_u8(&in);
	}
	for (size_t at = 0; (flags & FIXES_SUMS) != 0 &&
			    (len = find_fragment(before, n, &at)) != 0;
	     at += len) {
		(void)fix_sum(before + at, len);
	}
	fuzz_path(path, "CURRENT");
	fuzz_write(path, "MANIFEST\n", 9);
	fuzz_path(path, "MANIFEST");
	fuzz_write(path, before, n);
	CHECK((db_manifest_convert(fuzz_dir(), &err) == 0) == (n > 0));
	CHECK(fuzz_read(path, after, sizeof(after)) == n);
	check_changes(before, after, n);
}

/* Returns the size of the manifest of a real database with one table. */
static size_t make_manifest(const char *key, uint8_t *out, size_t size)
{
	char path[FUZZ_PATH_MAX];
	const struct db_config config = {.dir = path, .buffer_bytes = 1 << 20};
	struct db_batch *batch = db_batch_new();
	struct db *db;
	struct err err;
	glob_t found;

	fuzz_path(path, "db");
	CHECK(db_open(&db, &config, &err) == 0);
	db_batch_put(batch, key, strlen(key), "v", 1);
	CHECK(db_write(db, batch, &err) == 0 && db_flush(db, &err) == 0);
	db_batch_free(batch);
	db_close(db);
	fuzz_path(path, "db/MANIFEST-*");
	CHECK(glob(path, 0, NULL, &found) == 0);
	size = fuzz_read(found.gl_pathv[found.gl_pathc - 1], out, size);
	globfree(&found);
	fuzz_empty_dir(fuzz_dir());
	return size;
}

void fuzz_make_seeds(void)
{
	static const char key[] = "smallest";
	uint8_t input[1024] = {FIXES_SUMS};
	const size_t n = 1 + make_manifest(key, input + 1, sizeof(input) - 1);
	uint8_t *found = memmem(input, n, key, strlen(key));

	CHECK(found != NULL);
	found[strlen(key)] = PLACEHOLDER;
	fuzz_seed("placeholder", input, n);
	input[0] |= IS_PADDED;
	fuzz_seed("second_block", input, n);
}
