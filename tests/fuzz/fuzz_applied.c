/*
 * Fuzzes the applied file. It may name only an entry that is in the log, with
 * the right term, and only if this node wrote it.
 *
 * Input: one byte, whose bit 0 fixes the checksum; then the file.
 */
#include <errno.h>
#include <string.h>

#include "cluster/node/applied_file.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/repair.h"

enum {
	SUM_AT = 32,
	RECORD_BYTES = 40,
	NODE_ID = 7,
	LOG_LAST = 100,
	LOG_TERM = 3,
};

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_log_entry_info(const struct log *log, uint64_t index, uint64_t *term,
			  enum entry_type *type);

int __wrap_log_entry_info(const struct log *, uint64_t index, uint64_t *term,
			  enum entry_type *type)
{
	*term = LOG_TERM;
	*type = ENTRY_COMMAND;
	return index >= 1 && index <= LOG_LAST ? 0 : -ENOENT;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static uint64_t index_of(const uint8_t *bytes, size_t len)
{
	static const struct logger logger = {.fd = -1};
	static struct datadir datadir = {.node_id = NODE_ID};
	struct applied_file file;
	char path[FUZZ_PATH_MAX];
	uint64_t index;

	fuzz_path(path, "applied");
	fuzz_write(path, bytes, len);
	*strrchr(path, '/') = '\0';
	memcpy(datadir.path, path, strlen(path) + 1);
	applied_file_open(&file, &datadir, &logger);
	index = applied_file_index(&file, NULL);
	applied_file_close(&file);
	return index;
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	uint8_t flags = fuzz_u8(&in);
	uint8_t record[RECORD_BYTES] = {0};
	struct bytes_reader r = bytes_reader_init(record, sizeof(record));
	size_t len;
	const uint8_t *bytes = fuzz_bytes(&in, sizeof(record), &len);
	uint64_t index;

	if (len > 0) {
		memcpy(record, bytes, len);
	}
	if ((flags & 1) != 0) {
		repair_sum(record, SUM_AT);
	}
	index = index_of(record, len);
	if (index != 0) {
		(void)bytes_get_u64(&r);
		CHECK(bytes_get_u64(&r) == NODE_ID);
		CHECK(bytes_get_u64(&r) == index && index <= LOG_LAST);
		CHECK(bytes_get_u64(&r) == LOG_TERM);
		fuzz_accept();
	}
}

void fuzz_make_seeds(void)
{
	uint8_t input[1 + RECORD_BYTES] = {1};
	struct bytes_writer w = bytes_writer_init(input + 1, RECORD_BYTES);

	bytes_put(&w, "HUFFAPP\n", 8);
	bytes_put_u64(&w, NODE_ID);
	bytes_put_u64(&w, LOG_LAST);
	bytes_put_u64(&w, LOG_TERM);
	fuzz_seed("valid", input, sizeof(input));
}
